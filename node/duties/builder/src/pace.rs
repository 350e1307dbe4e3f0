//! Computes the current sub-slot, as a pure function of the official timetable and the elapsed time.
//!
//! Source: npm @aztec/sequencer-client 4.1.2, `src/sequencer/{timetable,checkpoint_proposal_job}.ts`.

use std::time::Duration;

use ollin_protocol::schedule::Timetable;

/// The part of a slot in which one block is built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubSlot {
    /// The sub-slot's position in the slot, starting at 0.
    pub number: u64,
    pub count: u64,
    /// The time allowed for executing and hashing the block. A follower needs the same time again to re-execute the block before
    /// it is claimed.
    pub time: Duration,
}

/// The timetable's decision on whether a block may be started now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubSlotDecision {
    /// A block may be started in this sub-slot.
    Build(SubSlot),
    /// No block may be started until the next sub-slot begins.
    Wait,
    /// The slot has no sub-slot left in which a block could be started.
    Over,
}

impl SubSlot {
    /// Returns the slot's last sub-slot, with the time budget of a block started at the last possible moment. A slot that is not
    /// divided into sub-slots always uses this value.
    pub fn latest(timetable: &Timetable) -> Self {
        let count = timetable.maximum_blocks;
        Self { number: count.saturating_sub(1), count, time: min_time_to_start(timetable) / 2 }
    }

    /// Checks whether this is the slot's last sub-slot, whose block is claimed together with the checkpoint.
    pub const fn is_last(self) -> bool {
        self.number.saturating_add(1) >= self.count
    }
}

/// Decides whether a block may be started now. `elapsed` is the time since building could begin for this slot, and `first_free`
/// is the number of the first sub-slot that is not used yet.
pub fn pace(timetable: &Timetable, elapsed: Duration, first_free: u64) -> SubSlotDecision {
    let Some(length) = timetable.block_duration else {
        return if first_free == 0 { SubSlotDecision::Build(SubSlot::latest(timetable)) } else { SubSlotDecision::Over };
    };
    let count = timetable.maximum_blocks;
    let left = |number| Some((number, timetable.block_deadline(number)?.checked_sub(elapsed)?));
    match (first_free..count).filter_map(left).find(|(_, left)| *left >= min_time_to_start(timetable)) {
        None => SubSlotDecision::Over,
        Some((1.., left)) if left > length => SubSlotDecision::Wait,
        // Allow only a third of the time. The last transaction may overrun it, and a follower should re-execute the block within
        // half a sub-slot.
        Some((number, left)) => SubSlotDecision::Build(SubSlot { number, count, time: left.min(length) / 3 }),
    }
}

/// Returns the latest time at which a checkpoint may be started, counted from the moment at which building could begin for its
/// slot.
///
/// With sub-slots, this can be later than the official node's deadline, because it includes the spare time after the last
/// sub-slot. A slot without transactions builds nothing until its last sub-slot, and a new leader that takes over at that point
/// must still be able to start.
pub fn start_deadline(timetable: &Timetable) -> Duration {
    let latest = timetable.block_duration.map(|_| timetable.assemble_deadline.saturating_sub(min_time_to_start(timetable)));
    timetable.initialize_deadline.max(latest.unwrap_or_default())
}

/// Returns the time that must remain in a sub-slot for a block to be started. This is the official minimum, capped at half a
/// sub-slot so that short sub-slots stay usable.
fn min_time_to_start(timetable: &Timetable) -> Duration {
    timetable.block_duration.map_or(timetable.minimum_execution, |length| timetable.minimum_execution.min(length / 2))
}

#[cfg(test)]
mod tests {
    use ollin_protocol::schedule::Schedule;

    use super::*;

    fn mainnet(block_s: Option<u64>) -> Timetable {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        Timetable::new(&schedule, Duration::from_secs(36), Duration::from_secs(2), block_s.map(Duration::from_secs)).unwrap()
    }

    fn build(number: u64, count: u64, time_ms: u64) -> SubSlotDecision {
        SubSlotDecision::Build(SubSlot { number, count, time: Duration::from_millis(time_ms) })
    }

    #[test]
    fn a_block_may_start_from_the_beginning_of_its_sub_slot_until_two_seconds_remain() {
        let at = |ms, first_free| pace(&mainnet(Some(6)), Duration::from_millis(ms), first_free);
        assert_eq!([at(0, 0), at(4_000, 0), at(5_001, 0)], [build(0, 4, 2_000), build(0, 4, 1_000), SubSlotDecision::Wait]);
        assert_eq!([at(100, 1), at(6_999, 1), at(7_000, 1)], [SubSlotDecision::Wait, SubSlotDecision::Wait, build(1, 4, 2_000)]);
        assert_eq!(
            [at(19_000, 1), at(23_001, 1), at(19_000, 4)],
            [build(3, 4, 2_000), SubSlotDecision::Over, SubSlotDecision::Over]
        );
    }

    #[test]
    fn a_slot_without_sub_slots_builds_one_block_even_after_a_late_start() {
        let at = |seconds, first_free| pace(&mainnet(None), Duration::from_secs(seconds), first_free);
        assert_eq!([at(0, 0), at(25, 0), at(0, 1)], [build(0, 1, 1_000), build(0, 1, 1_000), SubSlotDecision::Over]);
        assert_eq!(start_deadline(&mainnet(None)), Duration::from_secs(26));
    }

    #[test]
    fn the_slot_start_deadline_leaves_time_to_start_in_the_last_sub_slot() {
        for block_s in 1..=15 {
            let timetable = mainnet(Some(block_s));
            let is_last =
                |at: &Duration| matches!(pace(&timetable, *at, 0), SubSlotDecision::Build(sub_slot) if sub_slot.is_last());
            let from = (0..72_000).step_by(100).map(Duration::from_millis).find(is_last).unwrap();
            assert!(start_deadline(&timetable) - from >= Duration::from_secs(2 * block_s - 1), "blocks of {block_s} s");
        }
    }
}
