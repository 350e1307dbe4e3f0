//! Which slot it is. Every room asks here, so that all mean the same slot.
//!
//! Two tasks move the log's lines with time, on a replica that builds and on one that only signs: the [`Horizon`] of safety rule R7, and
//! [`Retention`] behind it.

mod head;
mod horizon;
mod present;
mod retention;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

pub use head::{HeadFeed, HeadPoll};
pub use horizon::Horizon;
pub use retention::Retention;

/// This host's wall clock, from 1970.
pub fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the time that is left until a moment of the wall clock, counted from 1970.
pub fn time_until(moment: Duration) -> Duration {
    moment.saturating_sub(now())
}

/// The slot that is running; `None` before genesis.
pub fn current_slot(schedule: &Schedule) -> Option<Slot> {
    schedule.slot_at(now().as_secs())
}

/// The slot whose building time it is: the one of the next L1 block.
pub fn slot_to_build(schedule: &Schedule) -> Option<Slot> {
    schedule.slot_of_next_block(now().as_secs())
}

/// The slot in which a transaction can land: that of the block after `head`, unless L1 has left blocks out since.
pub fn slot_to_publish(schedule: &Schedule, head: u64) -> Option<Slot> {
    schedule.slot_of_next_block(head).max(current_slot(schedule))
}

/// How long ago a slot's building time began.
pub fn since_build_start(schedule: &Schedule, slot: Slot) -> Duration {
    now().saturating_sub(Duration::from_secs(schedule.build_start(slot)))
}

/// The horizon when a new head is seen, by the clock and that head, both in seconds; `None` if they are more than a slot apart, and before
/// genesis.
pub fn latest_slot(schedule: &Schedule, clock: u64, head: u64) -> Option<Slot> {
    schedule.slot_of_next_block(present::agreed(schedule, Duration::from_secs(clock), head)?.as_secs())
}

/// The last slot that may have begun anywhere: nothing is bound at or below it by whoever comes new, to a cluster or as one. A slot more than
/// the latest one here, as another replica's clock may have been ahead by so much, and it may have signed by that. Before genesis it is the
/// first one; `None` if clock and head are more than a slot apart.
pub fn begun_slot(schedule: &Schedule, clock: u64, head: u64) -> Option<Slot> {
    let margin = if planted(Fault::FloorWithoutMargin) { 0 } else { schedule.slot_duration };
    let latest = present::agreed(schedule, Duration::from_secs(clock), head)?.as_secs().saturating_add(margin);
    Some(schedule.slot_of_next_block(latest).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEDULE: Schedule = Schedule { genesis_time: 1000, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

    #[test]
    fn the_latest_slot_follows_the_later_of_clock_and_l1_and_is_unknown_while_they_disagree() {
        let latest = |clock, head| latest_slot(&SCHEDULE, clock, head).map(Slot::get);
        assert_eq!(latest(1000, 1000), Some(0));
        assert_eq!(latest(1060, 1000), Some(1), "the next L1 block may be in the next slot");
        assert_eq!(latest(1000, 1060), Some(1), "L1 is ahead of the clock");
        assert_eq!(latest(1072, 1000), Some(1));
        assert_eq!(latest(1073, 1000), None, "L1 lags, or the clock jumped");
        assert_eq!(latest(1000, 1073), None);
    }

    #[test]
    fn whatever_clock_a_claim_was_admitted_by_a_later_floor_is_not_below_it() {
        // From before genesis on.
        for head in 900..1300 {
            // The clock of before was as wrong as it may be, either way; the one of now is right.
            for (wrong, now) in (head - 72..=head + 72).flat_map(|wrong| [(wrong, head), (wrong, head + 11)]) {
                let (admitted, floor) = (latest_slot(&SCHEDULE, wrong, head), begun_slot(&SCHEDULE, now, head));
                assert!(admitted <= floor, "admitted by {wrong}, floor at {now}, head {head}: {admitted:?} {floor:?}");
            }
        }
        assert_eq!(begun_slot(&SCHEDULE, 1000, 1000), Some(Slot::new(1)));
        assert_eq!(begun_slot(&SCHEDULE, 1000, 1073), None, "one of them is wrong");
    }
}
