//! The parameters of a rollup that the log stores from rules version 5 on, so that a drop-in replica can start while
//! L1 is down.

use std::num::NonZeroU64;

use alloy_primitives::{Address, B256};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::ReplicatedState;
use super::rollup_state::RollupKey;
use crate::primitives::rules::RulesVersion;

/// Everything that a drop-in replica reads from L1 at its start, except for the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollupParameters {
    /// The start of slot 0, in Unix seconds.
    pub genesis_time: u64,
    /// The length of a slot, in seconds.
    pub slot_duration: NonZeroU64,
    /// The length of an epoch, in slots.
    pub epoch_duration: NonZeroU64,
    /// The verification key tree root and the protocol contracts hash, which identify the rollup's release.
    pub circuits: [B256; 2],
    /// The contract that counts signals for governance payloads, if it is known.
    pub governance_proposer: Option<Address>,
    /// The contract that counts votes to slash, if it is known.
    pub slashing_proposer: Option<Address>,
}

impl RollupParameters {
    /// Returns the rollup's schedule on an L1 whose slots last `ethereum_slot_duration` seconds.
    pub const fn schedule(&self, ethereum_slot_duration: u64) -> Schedule {
        Schedule {
            genesis_time: self.genesis_time,
            slot_duration: self.slot_duration.get(),
            epoch_duration: self.epoch_duration.get(),
            ethereum_slot_duration,
        }
    }

    /// Returns the slot that contains the Unix time `time`, or `None` before genesis.
    pub(crate) fn slot_at(&self, time: u64) -> Option<Slot> {
        self.schedule(0).slot_at(time)
    }

    pub(crate) const fn first_second_of(&self, slot: Slot) -> u64 {
        self.schedule(0).slot_start(slot)
    }

    pub(crate) const fn last_second_of(&self, slot: Slot) -> u64 {
        self.schedule(0).slot_end(slot).saturating_sub(1)
    }
}

impl ReplicatedState {
    /// Returns the parameters that the rollup would have after `read` was recorded.
    ///
    /// Once the cluster has several rollups, only the vote contracts can change. Otherwise a closing could be converted with
    /// another schedule than the one that admitted the claims (safety rule R31).
    pub(crate) fn parameters_after(&self, key: RollupKey, read: &RollupParameters) -> Option<RollupParameters> {
        if self.later.is_empty() {
            return (self.rules >= RulesVersion::LOGINS_AND_TIME).then_some(*read);
        }
        let RollupParameters { governance_proposer, slashing_proposer, .. } = *read;
        Some(RollupParameters { governance_proposer, slashing_proposer, ..self.rollup(key).parameters? })
    }

    pub(super) fn record_parameters(&mut self, key: RollupKey, read: &RollupParameters) {
        let parameters = self.parameters_after(key, read);
        self.change_rollup(key, |rollup| rollup.parameters = parameters);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::state::command::Command;

    pub(crate) const PARAMETERS: RollupParameters = RollupParameters {
        genesis_time: 1000,
        slot_duration: NonZeroU64::new(72).unwrap(),
        epoch_duration: NonZeroU64::new(32).unwrap(),
        circuits: [B256::repeat_byte(1); 2],
        governance_proposer: Some(Address::repeat_byte(2)),
        slashing_proposer: None,
    };

    #[test]
    fn rollup_parameters_are_stored_from_rules_version_5_and_survive_a_snapshot() {
        for (rules, expected) in [(RulesVersion::VOTES, None), (RulesVersion::LOGINS_AND_TIME, Some(PARAMETERS))] {
            let mut state = ReplicatedState { rules, ..ReplicatedState::default() };
            state.execute(&Command::RecordRollup(PARAMETERS), 0);
            assert_eq!(
                [state.first.parameters, ReplicatedState::decode(&state.encode()).unwrap().first.parameters],
                [expected; 2]
            );
        }
    }
}
