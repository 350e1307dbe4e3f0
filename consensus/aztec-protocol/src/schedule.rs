//! Converts between timestamps, slots and epochs, and computes the deadlines within a slot. The caller supplies the time, and
//! this module never reads a clock.

mod timetable;
mod window;

pub use timetable::{Timetable, TimetableError};
pub use window::{MessageTiming, SlotWindow};

use crate::units::{Epoch, Slot};

/// The rollup's timing parameters, which map timestamps to slots and epochs. Times are L1 timestamps in seconds, and arithmetic
/// saturates instead of overflowing.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `TimeLib`; npm @aztec/stdlib 4.1.2, `src/epoch-helpers`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The Unix time at which slot 0 starts, from `Rollup.getGenesisTime()`.
    pub genesis_time: u64,
    /// The length of a slot in seconds, from `Rollup.getSlotDuration()`.
    pub slot_duration: u64,
    /// The number of slots in an epoch, from `Rollup.getEpochDuration()`.
    pub epoch_duration: u64,
    /// The length of an L1 slot in seconds.
    pub ethereum_slot_duration: u64,
}

impl Schedule {
    /// Returns the slot that contains `timestamp`, or `None` before genesis or if the slot duration is zero.
    pub fn slot_at(&self, timestamp: u64) -> Option<Slot> {
        timestamp.checked_sub(self.genesis_time)?.checked_div(self.slot_duration).map(Slot::new)
    }

    /// Returns the slot that contains the next L1 block, which comes one L1 slot after `timestamp`. Proposers build this slot at
    /// `timestamp`.
    pub fn slot_of_next_block(&self, timestamp: u64) -> Option<Slot> {
        self.slot_at(timestamp.saturating_add(self.ethereum_slot_duration))
    }

    /// Returns the time at which `slot` starts. This is also the timestamp in the slot's block and checkpoint headers.
    pub const fn slot_start(&self, slot: Slot) -> u64 {
        self.genesis_time.saturating_add(slot.get().saturating_mul(self.slot_duration))
    }

    /// Returns the time at which `slot` ends, which is the start of the next slot.
    pub const fn slot_end(&self, slot: Slot) -> u64 {
        self.slot_start(slot).saturating_add(self.slot_duration)
    }

    /// Returns the time at which the proposer may start building `slot`, which is one L1 slot before the slot starts.
    pub const fn build_start(&self, slot: Slot) -> u64 {
        self.slot_start(slot).saturating_sub(self.ethereum_slot_duration)
    }

    /// Returns the epoch that contains `slot`. An epoch duration of zero is treated as one slot.
    pub fn epoch_of(&self, slot: Slot) -> Epoch {
        Epoch::new(slot.get() / self.epoch_duration.max(1))
    }

    pub const fn epoch_start(&self, epoch: Epoch) -> Slot {
        Slot::new(epoch.get().saturating_mul(self.epoch_duration))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAINNET: Schedule = Schedule { genesis_time: 1000, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

    #[test]
    fn a_slot_ends_where_the_next_one_starts() {
        let slot = Slot::new(41);
        assert_eq!(MAINNET.slot_start(slot), 1000 + 41 * 72);
        assert_eq!(MAINNET.slot_end(slot), MAINNET.slot_start(Slot::new(42)));
        assert_eq!(MAINNET.build_start(slot), MAINNET.slot_start(slot) - 12);
        assert_eq!(MAINNET.slot_at(MAINNET.slot_end(slot) - 1), Some(slot));
        assert_eq!(MAINNET.slot_at(MAINNET.slot_end(slot)), Some(Slot::new(42)));
    }

    #[test]
    fn a_timestamp_has_no_slot_before_genesis_or_if_the_slot_duration_is_zero() {
        assert_eq!(MAINNET.slot_at(999), None);
        assert_eq!(MAINNET.slot_at(1000), Some(Slot::new(0)));
        assert_eq!(Schedule { slot_duration: 0, ..MAINNET }.slot_at(2000), None);
    }

    #[test]
    fn a_mainnet_epoch_spans_32_consecutive_slots() {
        assert_eq!(MAINNET.epoch_of(Slot::new(31)), Epoch::new(0));
        assert_eq!(MAINNET.epoch_of(Slot::new(32)), Epoch::new(1));
        assert_eq!(MAINNET.epoch_start(Epoch::new(2)), Slot::new(64));
    }

    #[test]
    fn the_end_time_of_the_largest_slot_saturates_instead_of_overflowing() {
        assert_eq!(MAINNET.slot_end(Slot::new(u64::MAX)), u64::MAX);
    }
}
