//! The signs of a restore from a snapshot that a replica has seen since its machine booted (safety rules R38 and R39). This module
//! does no IO.
//!
//! The record is kept beside the anchor, so that restarting the process hides nothing.

use std::time::Duration;

use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

use super::recent_limits::millis;
use crate::primitives::chain::TermIndex;

/// The signs of a restore since the machine booted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootRecord {
    /// The last log entry when the replica first started after the boot. Entries up to it are only replayed. A replica that
    /// began with an empty store may be replaying any entry.
    log_end: Option<TermIndex>,
    /// True if the replica has applied a closing that it has not merely replayed.
    has_new_closing: bool,
    /// The lowest difference between the wall clock and the uptime since the last jump, in milliseconds. Only a step of the wall
    /// clock changes that difference.
    least_offset_ms: Option<i64>,
    /// The uptime at which the wall clock last jumped ahead, until the jump is settled.
    jumped_at: Option<Duration>,
}

/// The amount by which the offset must fall to be recorded. The two clocks are not read at the same moment, so it jitters.
const OFFSET_JITTER_MS: i64 = 100;

impl BootRecord {
    pub(crate) fn at_first_start(log_end: Option<TermIndex>) -> Self {
        Self { log_end, ..Self::default() }
    }

    /// Records that the closing in the log entry `entry` has been applied.
    pub(crate) fn record_closing(&mut self, entry: TermIndex) {
        // The term counts too, because a new leader may overwrite the end of the log.
        self.has_new_closing |= self.log_end.is_some_and(|log_end| entry > log_end);
    }

    /// Records that a closing has settled a demand that this replica knew to be open. Such a closing is never a replayed one.
    pub(crate) const fn record_settled_demand(&mut self) {
        self.has_new_closing = true;
    }

    /// Returns for how much longer claims must wait, if they wait until the machine has been up for `wait`.
    pub(crate) fn remaining_wait(&self, wait: Duration, uptime: Duration) -> Option<Duration> {
        wait.checked_sub(uptime).filter(|_| self.has_new_closing && !planted(Fault::NoWaitAfterBoot))
    }

    /// Records a reading of both clocks. A gain of more than `slot` is a jump, also if the wall clock took several steps for it.
    pub(crate) fn record_clocks(&mut self, wall: Duration, uptime: Duration, slot: Duration) {
        let offset_ms = millis(wall).saturating_sub(millis(uptime));
        let gain_ms = offset_ms.saturating_sub(*self.least_offset_ms.get_or_insert(offset_ms));
        let has_jumped = gain_ms > millis(slot) && !planted(Fault::ClockJumpForgotten);
        if has_jumped {
            self.jumped_at = Some(uptime);
        }
        if has_jumped || gain_ms < -OFFSET_JITTER_MS {
            self.least_offset_ms = Some(offset_ms);
        }
    }

    /// Returns the time since the wall clock jumped, or `None` if no jump is unsettled.
    pub(crate) fn jump_age(&self, uptime: Duration) -> Option<Duration> {
        self.jumped_at.map(|at| uptime.saturating_sub(at))
    }

    pub(crate) const fn forget_jump(&mut self) {
        self.jumped_at = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT: Duration = Duration::from_secs(72);

    /// Returns whether a jump is found in these readings of the wall clock and the uptime, in seconds.
    fn has_jump(readings: &[(u64, u64)]) -> bool {
        let mut record = BootRecord::default();
        for (wall, uptime) in readings {
            record.record_clocks(Duration::from_secs(*wall), Duration::from_secs(*uptime), SLOT);
        }
        record.jump_age(Duration::MAX).is_some()
    }

    #[test]
    fn only_a_gain_of_more_than_a_slot_on_the_uptime_is_a_jump() {
        assert!(has_jump(&[(1000, 10), (1074, 11)]), "one step");
        assert!(has_jump(&[(1000, 10), (1041, 11), (1082, 12)]), "two steps");
        assert!(has_jump(&[(1000, 10), (1101, 11), (1002, 12)]), "a step that is undone");
        assert!(!has_jump(&[(1000, 10), (1073, 11)]), "a gain of one slot");
        assert!(!has_jump(&[(1000, 10), (5000, 4010)]), "a suspend that the uptime counts");
        assert!(!has_jump(&[(1000, 10), (500, 11)]), "a step back");
    }

    #[test]
    fn a_jump_that_is_settled_is_not_found_again() {
        let (mut record, seconds) = (BootRecord::default(), Duration::from_secs);
        record.record_clocks(seconds(1000), seconds(10), SLOT);
        record.record_clocks(seconds(1200), seconds(11), SLOT);
        assert_eq!(record.jump_age(seconds(15)), Some(seconds(4)));
        record.forget_jump();
        record.record_clocks(seconds(1205), seconds(16), SLOT);
        assert_eq!(record.jump_age(seconds(16)), None);
    }

    #[test]
    fn claims_wait_only_after_a_new_closing_and_only_soon_after_the_boot() {
        let remaining_s = |closing: TermIndex, uptime_s| {
            let mut record = BootRecord::at_first_start(Some((5, 100)));
            record.record_closing(closing);
            record.remaining_wait(Duration::from_secs(228), Duration::from_secs(uptime_s)).map(|wait| wait.as_secs())
        };
        assert_eq!(remaining_s((5, 100), 30), None, "a replayed closing");
        assert_eq!(remaining_s((6, 102), 30), Some(198), "a new closing");
        assert_eq!(remaining_s((6, 99), 30), Some(198), "a closing that overwrites the end of the log");
        assert_eq!(remaining_s((6, 102), 229), None, "a machine that has long been up");
    }

    #[test]
    fn a_new_member_does_not_wait_for_the_closings_in_the_log_that_it_receives() {
        let (mut record, wait) = (BootRecord::at_first_start(None), Duration::from_secs(228));
        record.record_closing((5, 100));
        assert_eq!(record.remaining_wait(wait, Duration::ZERO), None);
        record.record_settled_demand();
        assert_eq!(record.remaining_wait(wait, Duration::ZERO), Some(wait));
    }
}
