//! Describes the pace, and the timers that it has stretched, for the status.

use std::time::Duration;

use ollin_consensus::SigningLog;
use ollin_schema::view::{PaceFactor, TimersSection};

/// Returns the status section of this replica. `profile` is the value of `OLLIN_TIMER_PROFILE`.
pub(crate) fn timers_section(log: &SigningLog, profile: &str) -> TimersSection {
    let leadership = log.leadership();
    let timers = leadership.timers();
    let slowness = leadership.slowness();
    let voters = leadership.members().into_iter().filter(|member| member.voter && member.id != log.replica());
    TimersSection {
        pace: PaceFactor::from(leadership.pace().factor()),
        profile: profile.to_owned(),
        heartbeat_ms: millis(timers.heartbeat),
        election_timeout_ms: millis(timers.election_timeout_min),
        lease_ms: millis(timers.election_timeout_max),
        sync_us: leadership.condition().sync.map(micros),
        round_trip_us: voters.filter_map(|member| member.round_trip).max().map(micros),
        quorum_round_trip_us: slowness.round_trip.map(micros),
        stall_us: Some(micros(slowness.stall)),
        misfits: Vec::new(),
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
