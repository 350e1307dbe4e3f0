//! Computes the deadlines that the official node uses for building and publishing a checkpoint.

use std::time::Duration;

use super::Schedule;

/// The L1 slot duration below which the official node assumes a test chain with no gossip propagation delay.
const TEST_CHAIN_SLOT_THRESHOLD: Duration = Duration::from_secs(8);

/// The proposer's deadlines within a slot, as offsets from [`Schedule::build_start`]. All values are sums of whole milliseconds.
///
/// Source: npm @aztec/sequencer-client 4.1.2, `src/sequencer/timetable.ts`; npm @aztec/stdlib 4.1.2, `src/timetable`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timetable {
    /// The latest time at which the proposer may begin a checkpoint, counted from the start of building for the slot.
    pub initialize_deadline: Duration,
    /// The latest time at which the proposer may wait for transactions or create a block, counted from the start of building for
    /// the slot.
    pub create_deadline: Duration,
    /// The latest time at which the proposer may assemble the checkpoint and begin collecting attestations, counted from the
    /// start of building for the slot.
    pub assemble_deadline: Duration,
    /// The latest time at which the proposer may begin publishing to L1, counted from the start of building for the slot.
    /// Attestations are collected until then.
    pub publish_deadline: Duration,
    /// The time at which the L1 transaction is abandoned, which is one slot duration after the build start.
    pub transaction_deadline: Duration,
    /// The time reserved after the last block for assembling the checkpoint, one gossip round trip for attestations, and
    /// publishing to L1.
    pub finalization: Duration,
    /// The time reserved for setup before the first sub-slot begins.
    pub initialization: Duration,
    /// The minimum time allowed for executing a block.
    pub minimum_execution: Duration,
    /// The length of a sub-slot, or `None` if each slot has a single block.
    pub block_duration: Option<Duration>,
    pub maximum_blocks: u64,
}

/// An error from computing a timetable for a slot that is too short for the configured timings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimetableError {
    /// The work planned for a checkpoint does not fit in the slot, even if it begins as early as possible.
    #[error("slots of {slot_ms} ms leave no time to begin a checkpoint, which needs {needed_ms} ms")]
    SlotTooShort { slot_ms: u128, needed_ms: u128 },
    /// The slot has no time for even one sub-slot of the configured length.
    #[error("no block of {block_ms} ms fits a slot of {slot_ms} ms")]
    NoBlockFits { block_ms: u128, slot_ms: u128 },
}

impl Timetable {
    /// Computes the deadlines for the slots of `schedule`.
    ///
    /// `publishing_allowance` is the time that a transaction needs to be included on L1. `propagation` is the one-way gossip
    /// delay, which is treated as zero if L1 slots are shorter than 8 s, as in the official node.
    ///
    /// # Errors
    /// [`TimetableError`] if the slot is too short for a checkpoint or for one sub-slot.
    pub fn new(
        schedule: &Schedule,
        publishing_allowance: Duration,
        propagation: Duration,
        block_duration: Option<Duration>,
    ) -> Result<Self, TimetableError> {
        let slot = Duration::from_secs(schedule.slot_duration);
        let test_chain = Duration::from_secs(schedule.ethereum_slot_duration) < TEST_CHAIN_SLOT_THRESHOLD;
        let half = Duration::from_millis(500);
        let second = Duration::from_secs(1);
        let (initialization, assembly, minimum) = if test_chain { (half, half, second) } else { (second, second, second * 2) };
        let round_trip = if test_chain { Duration::ZERO } else { propagation.saturating_mul(2) };
        let minimum_execution = block_duration.map_or(minimum, |block| minimum.min(block));
        let finalization = assembly.saturating_add(round_trip).saturating_add(publishing_allowance);
        let work = initialization.saturating_add(minimum_execution * 2).saturating_add(finalization);
        let too_short = TimetableError::SlotTooShort { slot_ms: slot.as_millis(), needed_ms: work.as_millis() };
        let initialize_deadline = slot.checked_sub(work).filter(|left| !left.is_zero()).ok_or_else(|| too_short.clone())?;
        let publish_deadline = slot.checked_sub(publishing_allowance).ok_or_else(|| too_short.clone())?;
        let assemble_deadline = publish_deadline.checked_sub(round_trip).ok_or(too_short)?;
        Ok(Self {
            initialize_deadline,
            create_deadline: initialize_deadline + initialization,
            assemble_deadline,
            publish_deadline,
            transaction_deadline: slot,
            finalization,
            initialization,
            minimum_execution,
            block_duration,
            maximum_blocks: maximum_blocks(slot, initialization.saturating_add(finalization), block_duration)?,
        })
    }

    /// Returns the deadline for finishing the block at `index`, counted from 0. Returns `None` if the index is beyond the last
    /// sub-slot, or there are no sub-slots.
    pub fn block_deadline(&self, index: u64) -> Option<Duration> {
        let number = u32::try_from(index.checked_add(1)?).ok()?;
        let block = self.block_duration?;
        (u64::from(number) <= self.maximum_blocks).then(|| self.initialization.saturating_add(block.saturating_mul(number)))
    }
}

/// Returns the number of sub-slots that fit in a slot. One additional sub-slot is reserved for other validators to re-execute the
/// last block.
fn maximum_blocks(slot: Duration, reserved: Duration, block: Option<Duration>) -> Result<u64, TimetableError> {
    let Some(block) = block else { return Ok(1) };
    let none = TimetableError::NoBlockFits { block_ms: block.as_millis(), slot_ms: slot.as_millis() };
    let available = slot.checked_sub(reserved).and_then(|left| left.checked_sub(block)).unwrap_or_default();
    let count = available.as_millis().checked_div(block.as_millis()).unwrap_or_default();
    u64::try_from(count).ok().filter(|count| *count > 0).ok_or(none)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const fn seconds(number: u64) -> Duration {
        Duration::from_secs(number)
    }

    const fn schedule(slot_duration: u64, ethereum_slot_duration: u64) -> Schedule {
        Schedule { genesis_time: 0, slot_duration, epoch_duration: 32, ethereum_slot_duration }
    }

    #[test]
    fn the_mainnet_timetable_fits_four_blocks_and_its_publish_deadline_is_mid_slot() {
        let table = Timetable::new(&schedule(72, 12), seconds(36), seconds(2), Some(seconds(6))).unwrap();
        assert_eq!(table.finalization, seconds(41));
        assert_eq!(table.maximum_blocks, 4);
        let deadlines: Vec<_> = (0..5).map(|index| table.block_deadline(index)).collect();
        assert_eq!(deadlines, [Some(seconds(7)), Some(seconds(13)), Some(seconds(19)), Some(seconds(25)), None]);
        assert_eq!((table.initialize_deadline, table.create_deadline), (seconds(26), seconds(27)));
        assert_eq!((table.assemble_deadline, table.publish_deadline), (seconds(32), seconds(36)));
    }

    #[test]
    fn the_default_aztec_timetable_fits_eight_blocks_per_slot() {
        let table = Timetable::new(&schedule(72, 12), seconds(12), seconds(2), Some(seconds(6))).unwrap();
        assert_eq!((table.finalization, table.maximum_blocks), (seconds(17), 8));
        assert_eq!((table.block_deadline(0), table.block_deadline(7)), (Some(seconds(7)), Some(seconds(49))));
        assert_eq!(
            (table.initialize_deadline, table.assemble_deadline, table.publish_deadline),
            (seconds(50), seconds(56), seconds(60))
        );
    }

    #[test]
    fn a_single_block_timetable_keeps_the_slot_deadlines_and_has_no_block_deadline() {
        let table = Timetable::new(&schedule(72, 12), seconds(12), seconds(2), None).unwrap();
        assert_eq!((table.maximum_blocks, table.block_deadline(0)), (1, None));
        assert_eq!(
            (table.initialize_deadline, table.assemble_deadline, table.publish_deadline),
            (seconds(50), seconds(56), seconds(60))
        );
    }

    #[test]
    fn a_six_second_slot_with_one_second_l1_slots_has_a_two_second_initialize_deadline() {
        let table = Timetable::new(&schedule(6, 1), seconds(1), seconds(2), None).unwrap();
        assert_eq!((table.maximum_blocks, table.initialize_deadline), (1, seconds(2)));
        assert_eq!((table.initialization, table.minimum_execution), (Duration::from_millis(500), seconds(1)));
        assert_eq!(
            (table.finalization, table.assemble_deadline, table.publish_deadline),
            (Duration::from_millis(1500), seconds(5), seconds(5))
        );
    }

    #[test]
    fn a_short_block_duration_lowers_the_minimum_execution_time() {
        let table = Timetable::new(&schedule(72, 12), seconds(12), seconds(2), Some(Duration::from_millis(1500))).unwrap();
        assert_eq!(table.minimum_execution, Duration::from_millis(1500));
        assert_eq!(table.initialize_deadline, seconds(51));
    }

    #[test]
    fn a_timetable_is_rejected_if_no_block_fits_in_the_slot() {
        let error = Timetable::new(&schedule(22, 12), seconds(12), seconds(2), None).unwrap_err();
        assert_eq!(error, TimetableError::SlotTooShort { slot_ms: 22_000, needed_ms: 22_000 });
        assert!(Timetable::new(&schedule(6, 1), seconds(9), seconds(2), None).is_err());
        assert_matches!(
            Timetable::new(&schedule(72, 12), seconds(12), seconds(2), Some(seconds(40))),
            Err(TimetableError::NoBlockFits { .. })
        );
        assert!(Timetable::new(&schedule(72, 12), seconds(12), seconds(2), Some(Duration::ZERO)).is_err());
    }
}
