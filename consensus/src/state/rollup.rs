//! The parameters of the rollup that the log stores from rules version 5 on, so that a replica that only signs can start while
//! L1 is down.

use std::num::NonZeroU64;

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

use super::ReplicatedState;
use crate::primitives::rules::RulesVersion;

/// Everything that a replica that only signs reads from L1 at its start, except for the time.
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

impl ReplicatedState {
    pub(crate) fn rollup(&self) -> Option<RollupParameters> {
        self.rollup
    }

    pub(super) fn record_rollup(&mut self, parameters: &RollupParameters) {
        if self.rules >= RulesVersion::LOGINS_AND_TIME {
            self.rollup = Some(*parameters);
        }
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
            assert_eq!([state.rollup(), ReplicatedState::decode(&state.encode()).unwrap().rollup()], [expected; 2]);
        }
    }
}
