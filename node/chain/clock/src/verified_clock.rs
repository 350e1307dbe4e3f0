//! Computes the verified current time that safety rule R7 relies on. It takes the last time at which the wall clock and L1
//! agreed, and advances it with the monotonic clock. This module does no IO.
//!
//! The time stays valid while L1 does not respond. Official nodes use their own L1 endpoints, so an outage of ours must not stop
//! their signing.

use std::time::{Duration, Instant};

use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;

/// A clock that reports the time only while the wall clock, the monotonic clock and L1 are consistent.
#[derive(Debug)]
pub(crate) struct VerifiedClock {
    schedule: Schedule,
    /// The timestamp of the latest L1 block when the clock was last read, in Unix seconds.
    head: Option<u64>,
    /// The time that the last call to `read` returned, paired with the monotonic clock's value at that call.
    known: Option<(Duration, Instant)>,
}

impl VerifiedClock {
    pub(crate) const fn new(schedule: Schedule) -> Self {
        Self { schedule, head: None, known: None }
    }

    /// Returns the verified time since the Unix epoch, given the wall clock, the monotonic clock and the L1 head's timestamp.
    /// Once the clocks disagree, it returns `None` until a new head agrees with the wall clock.
    pub(crate) fn read(&mut self, wall: Duration, now: Instant, head: Option<u64>) -> Option<Duration> {
        // Only a new head can confirm the time. If L1 stalls and the wall clock is set back, the clock would wrongly agree with
        // the old head.
        let new_head = head.filter(|_| head != self.head);
        self.head = head;
        let present = new_head.and_then(|head| agreed_time(&self.schedule, wall, head)).or_else(|| self.extrapolate(wall, now));
        self.known = present.map(|present| (present, now));
        present
    }

    fn extrapolate(&self, wall: Duration, now: Instant) -> Option<Duration> {
        let (known, at) = self.known?;
        let (slot, passed) = (self.schedule.slot_duration, now.saturating_duration_since(at));
        let present = known.saturating_add(passed);
        let is_head_ahead = self.head.is_some_and(|head| head > present.as_secs().saturating_add(slot));
        // This is called many times a second. A gap of more than a slot means that the machine was paused or that both of its
        // clocks jumped.
        let has_jumped = wall.abs_diff(present).max(passed).as_secs() > slot;
        (!is_head_ahead && !has_jumped).then_some(present)
    }
}

/// Returns the later of the wall clock and the L1 head's timestamp. Returns `None` if they are more than a slot apart, because
/// one of them must then be wrong.
pub(crate) fn agreed_time(schedule: &Schedule, wall: Duration, head: u64) -> Option<Duration> {
    let agree = wall.as_secs().abs_diff(head) <= schedule.slot_duration || planted(Fault::ClockAgainstL1);
    agree.then(|| wall.max(Duration::from_secs(head)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sets up a `VerifiedClock` that has seen no new L1 block for ten slots, since a block with timestamp 1000. The returned
    /// closure reads the clock, given the seconds since the test's start, the wall clock and the latest L1 block's timestamp.
    fn after_silence() -> impl FnMut(u64, u64, u64) -> Option<u64> {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let (mut present, start) = (VerifiedClock::new(schedule), Instant::now());
        assert_eq!(present.read(Duration::from_secs(1000), start, None), None, "L1 has never answered");
        let mut look = move |passed, wall, head| {
            present
                .read(Duration::from_secs(wall), start + Duration::from_secs(passed), Some(head))
                .map(|present| present.as_secs())
        };
        for passed in 0..=720 {
            assert_eq!(look(passed, 1000 + passed, 1000), Some(1000 + passed));
        }
        look
    }

    #[test]
    fn the_present_follows_the_monotonic_clock_while_l1_is_silent_or_catches_up() {
        let mut look = after_silence();
        assert_eq!(look(721, 1700, 1000), Some(1721));
        assert_eq!(look(722, 1701, 1200), Some(1722));
        assert_eq!(look(723, 1702, 1692), Some(1702), "clock and L1 agree anew");
    }

    #[test]
    fn a_head_more_than_a_slot_ahead_ends_the_present() {
        assert_eq!(after_silence()(720, 1720, 1792), Some(1792));
        assert_eq!(after_silence()(720, 1720, 1793), None);
    }

    #[test]
    fn a_wall_clock_that_jumps_ends_the_present_until_a_new_head_agrees() {
        for wall in [1000, 1647, 1793] {
            let mut look = after_silence();
            assert_eq!([look(720, wall, 1000), look(721, 1721, 1000), look(722, 1722, 1716)], [None, None, Some(1722)], "{wall}");
        }
    }

    #[test]
    fn both_clocks_jumping_together_are_not_believed() {
        assert_eq!(after_silence()(7920, 8920, 1716), None);
    }
}
