//! The rollups of a run in drop-in mode. Their slots differ in length, and their slot numbers overlap.

use std::num::NonZeroU64;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::RollupParameters;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::tx::{PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};
use ollin_protocol::units::Slot;

pub(in crate::simulation) use crate::simulation::payload::ROLLUP as FIRST;

/// The Unix time at the start of a run.
pub(in crate::simulation) const START: Duration = Duration::from_secs(1000);

/// A rollup with shorter slots than the first.
pub(in crate::simulation) const FAST: Address = Address::repeat_byte(1);
/// A rollup with longer slots than the first.
pub(in crate::simulation) const SLOW: Address = Address::repeat_byte(2);
/// A rollup with the circuits of 4.1.2, whose signatures do not name it.
pub(in crate::simulation) const UNNAMED: Address = Address::repeat_byte(3);

/// The schedules of a run's rollups. L1 has a block in every second, and the variant says how many a slot of the first rollup has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RollupSchedules {
    #[default]
    TwoBlocksPerSlot,
    /// This is mainnet's ratio.
    SixBlocksPerSlot,
}

impl RollupSchedules {
    /// Returns the length of the first rollup's slots.
    pub(in crate::simulation) const fn slot(self) -> Duration {
        Duration::from_secs(match self {
            Self::TwoBlocksPerSlot => 2,
            Self::SixBlocksPerSlot => 6,
        })
    }

    pub(in crate::simulation) const fn first(self) -> Schedule {
        Schedule { genesis_time: 0, slot_duration: self.slot().as_secs(), epoch_duration: 32, ethereum_slot_duration: 1 }
    }

    pub(in crate::simulation) fn of(self, rollup: Address) -> Schedule {
        match rollup {
            FAST => Schedule { genesis_time: 510, slot_duration: 1, ..self.first() },
            SLOW => Schedule { genesis_time: 993, slot_duration: self.slot().as_secs() + 3, ..self.first() },
            _ => self.first(),
        }
    }

    pub(super) fn parameters(self, rollup: Address) -> RollupParameters {
        let Schedule { genesis_time, slot_duration, epoch_duration, .. } = self.of(rollup);
        let [slot_duration, epoch_duration] = [slot_duration, epoch_duration]
            .map(|length| NonZeroU64::new(length).expect("no simulated schedule has a length of 0"));
        let circuits = if rollup == UNNAMED { [VK_TREE_ROOT, PROTOCOL_CONTRACTS_HASH] } else { [B256::ZERO; 2] };
        RollupParameters {
            genesis_time,
            slot_duration,
            epoch_duration,
            circuits,
            governance_proposer: None,
            slashing_proposer: None,
        }
    }

    /// Returns three slots of `rollup` and one L1 slot, for which a machine that has booted admits no claim after a closing.
    pub(in crate::simulation) fn wait_after_boot(self, rollup: Address) -> Duration {
        let schedule = self.of(rollup);
        Duration::from_secs(3 * schedule.slot_duration + schedule.ethereum_slot_duration)
    }

    /// Returns the latest slot of `rollup` that a node may work on at the Unix time `time`. Nodes of 5 and 6 build one slot ahead.
    pub(in crate::simulation) fn slot_being_built(self, rollup: Address, time: Duration) -> Slot {
        self.of(rollup).slot_of_next_block(time.as_secs()).unwrap_or_default().saturating_add(1)
    }
}
