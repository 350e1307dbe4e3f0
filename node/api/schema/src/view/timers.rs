//! The part of the status that shows a replica's pace, its causes, and the timers that it has stretched.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The time, in milliseconds, without a health report after which a member of a quick cluster counts as unreachable.
pub const MEMBER_TIMEOUT_MS: u64 = 3_000;
/// The limit of that time at any pace. A dead member must not pass for a running one while an operator stops the next.
const MAX_MEMBER_TIMEOUT_MS: u64 = 9_000;
const PERCENT: u32 = 100;

/// A replica's pace, the delays that it follows, and Raft's timers at that pace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimersSection {
    /// The current pace.
    pub pace: PaceFactor,
    /// The value of `OLLIN_TIMER_PROFILE`.
    pub profile: String,
    /// The interval between the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// The minimum time that a follower waits after the leader's lease has expired before it starts an election, in milliseconds.
    pub election_timeout_ms: u64,
    /// The leader's lease, in milliseconds. For this long after a message from the leader, a voter does not vote for another
    /// candidate.
    pub lease_ms: u64,
    /// The median time to sync the log to disk, in microseconds.
    pub sync_us: Option<u64>,
    /// The median round-trip time to the farthest voter, in microseconds.
    pub round_trip_us: Option<u64>,
    /// The round-trip time to the nearest quorum, in microseconds.
    pub quorum_round_trip_us: Option<u64>,
    /// The time by which the process has lately woken up late again and again, in microseconds.
    pub stall_us: Option<u64>,
    /// An empty list, without which the commands of release 0.9.0 cannot read the status. This release does not require it.
    #[serde(default)]
    pub misfits: Vec<String>,
}

impl TimersSection {
    /// Returns the time without a health report or an answer after which a member counts as unreachable, in milliseconds.
    pub fn member_timeout_ms(&self) -> u64 {
        (MEMBER_TIMEOUT_MS * u64::from(self.pace.percent) / u64::from(PERCENT)).min(MAX_MEMBER_TIMEOUT_MS)
    }

    /// Returns the pace, unless the replica is quick.
    pub fn slow_pace(&self) -> Option<PaceFactor> {
        (self.pace.percent > PERCENT).then_some(self.pace)
    }
}

/// The factor by which a replica stretches its timeouts. In JSON it is a number of at least 1, with up to two decimals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Option<f64>", into = "f64")]
pub struct PaceFactor {
    percent: u32,
}

impl PaceFactor {
    /// Multiplies a timeout by this factor.
    pub fn stretch(self, timeout: Duration) -> Duration {
        timeout.saturating_mul(self.percent) / PERCENT
    }
}

impl Default for PaceFactor {
    fn default() -> Self {
        Self { percent: PERCENT }
    }
}

/// Release 0.9.0 sends `null` while its leader policy does not run, as during its start.
impl From<Option<f64>> for PaceFactor {
    fn from(factor: Option<f64>) -> Self {
        factor.map(Self::from).unwrap_or_default()
    }
}

impl From<f64> for PaceFactor {
    #[expect(clippy::cast_possible_truncation, reason = "the number is rounded, and the cast saturates")]
    fn from(factor: f64) -> Self {
        Self { percent: ((factor * f64::from(PERCENT)).round() as u32).max(PERCENT) }
    }
}

impl From<PaceFactor> for f64 {
    fn from(pace: PaceFactor) -> Self {
        Self::from(pace.percent) / Self::from(PERCENT)
    }
}

impl fmt::Display for PaceFactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", f64::from(*self))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at_pace(factor: f64) -> TimersSection {
        TimersSection { pace: factor.into(), ..TimersSection::default() }
    }

    #[test]
    fn a_section_without_misfits_is_read() {
        let section = json!({"pace": 2.5, "profile": "", "heartbeat_ms": 0, "election_timeout_ms": 0, "lease_ms": 0});
        assert_eq!(TimersSection::deserialize(&section).unwrap(), at_pace(2.5));
    }

    #[test]
    fn the_section_of_release_0_9_0_is_read_and_its_required_fields_are_written() {
        let required = json!({"profile": "", "heartbeat_ms": 0, "election_timeout_ms": 0, "lease_ms": 0, "misfits": []});
        let mut starting = required.clone();
        starting["pace"] = json!(null);
        assert_eq!(TimersSection::deserialize(&starting).unwrap(), at_pace(1.0));
        let written = json!(at_pace(2.504));
        assert_eq!(written["pace"], 2.5);
        for (name, value) in required.as_object().unwrap() {
            assert_eq!(written[name], *value, "{name}");
        }
    }

    #[test]
    fn the_timeout_for_a_member_follows_the_pace_between_its_limits() {
        assert_eq!(TimersSection::default().member_timeout_ms(), 3_000);
        let timeouts = [-1.0, 1.0, 2.5, 16.0, f64::MAX].map(|factor| at_pace(factor).member_timeout_ms());
        assert_eq!(timeouts, [3_000, 3_000, 7_500, 9_000, 9_000]);
    }
}
