//! Which sub-slot it is: a plain function of the official timetable.
//!
//! Source: npm @aztec/sequencer-client 4.1.2, `src/sequencer/{timetable,checkpoint_proposal_job}.ts`.

use std::time::Duration;

use ollin_protocol::schedule::Timetable;

/// The time in which one block is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubSlot {
    /// From 0.
    pub number: u64,
    /// How many the slot has.
    pub count: u64,
    /// For executing and hashing the block. Another replica needs as long again before it is claimed.
    pub time: Duration,
}

/// What the timetable allows now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// A block may be begun.
    Build(SubSlot),
    /// The next sub-slot has not begun.
    Wait,
    /// No sub-slot is left.
    Over,
}

impl SubSlot {
    /// The last one, at its latest moment. A slot without sub-slots has no other.
    pub fn latest(timetable: &Timetable) -> Self {
        let count = timetable.maximum_blocks;
        Self { number: count.saturating_sub(1), count, time: least(timetable) / 2 }
    }

    /// Its block is claimed with the checkpoint.
    pub const fn is_last(self) -> bool {
        self.number.saturating_add(1) >= self.count
    }
}

/// What is allowed `elapsed` after the build start, when the sub-slots before `first_free` are spent.
pub fn pace(timetable: &Timetable, elapsed: Duration, first_free: u64) -> Pace {
    let Some(length) = timetable.block_duration else {
        return if first_free == 0 { Pace::Build(SubSlot::latest(timetable)) } else { Pace::Over };
    };
    let count = timetable.maximum_blocks;
    let left = |number| Some((number, timetable.block_deadline(number)?.checked_sub(elapsed)?));
    match (first_free..count).filter_map(left).find(|(_, left)| *left >= least(timetable)) {
        None => Pace::Over,
        Some((1.., left)) if left > length => Pace::Wait,
        // A third: the last transaction may overrun it, and a follower is to repeat the block within half a sub-slot.
        Some((number, left)) => Pace::Build(SubSlot { number, count, time: left.min(length) / 3 }),
    }
}

/// The latest moment to begin a checkpoint. An idle slot waits for its last sub-slot, and a failover then must not cost it: so it may
/// still begin in the time that the timetable leaves behind that one.
pub fn start_deadline(timetable: &Timetable) -> Duration {
    let latest = timetable.block_duration.map(|_| timetable.assemble_deadline.saturating_sub(least(timetable)));
    timetable.initialize_deadline.max(latest.unwrap_or_default())
}

/// What must be left of a sub-slot for a block to be begun. The official minimum, unless that would leave a short one no moment at all.
fn least(timetable: &Timetable) -> Duration {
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

    fn build(number: u64, count: u64, time_ms: u64) -> Pace {
        Pace::Build(SubSlot { number, count, time: Duration::from_millis(time_ms) })
    }

    #[test]
    fn a_block_is_begun_from_the_start_of_its_sub_slot_until_two_seconds_are_left() {
        let at = |ms, first_free| pace(&mainnet(Some(6)), Duration::from_millis(ms), first_free);
        assert_eq!([at(0, 0), at(4_000, 0), at(5_001, 0)], [build(0, 4, 2_000), build(0, 4, 1_000), Pace::Wait]);
        assert_eq!([at(100, 1), at(6_999, 1), at(7_000, 1)], [Pace::Wait, Pace::Wait, build(1, 4, 2_000)]);
        assert_eq!([at(19_000, 1), at(23_001, 1), at(19_000, 4)], [build(3, 4, 2_000), Pace::Over, Pace::Over]);
    }

    #[test]
    fn a_slot_without_sub_slots_has_one_block_whenever_it_is_begun() {
        let at = |seconds, first_free| pace(&mainnet(None), Duration::from_secs(seconds), first_free);
        assert_eq!([at(0, 0), at(25, 0), at(0, 1)], [build(0, 1, 1_000), build(0, 1, 1_000), Pace::Over]);
        assert_eq!(start_deadline(&mainnet(None)), Duration::from_secs(26));
    }

    #[test]
    fn an_idle_slot_has_seconds_to_begin_in_once_its_last_sub_slot_has_come() {
        for block_s in 1..=15 {
            let timetable = mainnet(Some(block_s));
            let is_last = |at: &Duration| matches!(pace(&timetable, *at, 0), Pace::Build(sub_slot) if sub_slot.is_last());
            let from = (0..72_000).step_by(100).map(Duration::from_millis).find(is_last).unwrap();
            assert!(start_deadline(&timetable) - from >= Duration::from_secs(2 * block_s - 1), "blocks of {block_s} s");
        }
    }
}
