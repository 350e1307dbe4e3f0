//! Which slot it is. Every room asks here, so that all mean the same slot; and the horizon of safety rule R7 has a task of its own.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ollin_archiver::ArchiverHandle;
use ollin_consensus::SigningLog;
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use tokio_util::sync::CancellationToken;

/// Pause between two looks at the clock.
const TICK: Duration = Duration::from_millis(50);

/// Tells the log up to which slot claims are admitted.
#[derive(Clone)]
pub struct Horizon {
    log: SigningLog,
    archiver: ArchiverHandle,
    schedule: Schedule,
}

impl Horizon {
    /// The horizon of `log`, by this host's clock and the head of L1 that `archiver` has seen.
    pub const fn new(log: SigningLog, archiver: ArchiverHandle, schedule: Schedule) -> Self {
        Self { log, archiver, schedule }
    }

    /// Keeps the horizon moving until `shutdown`, however long a slot's work takes, and also where this replica does not act: a new leader
    /// may have to close the slots that have begun.
    pub async fn run(self, shutdown: CancellationToken) {
        while !shutdown.is_cancelled() {
            self.advance();
            tokio::time::sleep(TICK).await;
        }
    }

    /// The one look at the clock that admits claims: no slot later than that of the next L1 block.
    pub fn advance(&self) {
        let head = self.archiver.view().borrow().l1_head;
        if let Some(latest) = head.and_then(|head| latest_slot(&self.schedule, now().as_secs(), head.timestamp)) {
            self.log.set_slot_horizon(latest);
        }
    }
}

/// This host's wall clock, from 1970.
pub fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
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

/// The slot of now and one L1 slot, where now is the later of the clock and L1's head, both in seconds; `None` if they are more than
/// a slot apart: one of them is wrong, and nothing is to be decided by either. `None` also before genesis.
pub fn latest_slot(schedule: &Schedule, clock: u64, head: u64) -> Option<Slot> {
    schedule.slot_of_next_block(present(schedule, clock, head)?)
}

/// The last slot that may have begun anywhere: nothing is bound at or below it by whoever comes new, to a cluster or as one. A slot more than
/// the latest one here, as another replica's clock may have been ahead by so much, and it may have signed by that. Before genesis it is the
/// first one; `None` if clock and head are more than a slot apart.
pub fn begun_slot(schedule: &Schedule, clock: u64, head: u64) -> Option<Slot> {
    let margin = if planted(Fault::FloorWithoutMargin) { 0 } else { schedule.slot_duration };
    let latest = present(schedule, clock, head)?.saturating_add(margin);
    Some(schedule.slot_of_next_block(latest).unwrap_or_default())
}

fn present(schedule: &Schedule, clock: u64, head: u64) -> Option<u64> {
    let agree = clock.abs_diff(head) <= schedule.slot_duration || planted(Fault::ClockAgainstL1);
    agree.then(|| clock.max(head))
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
