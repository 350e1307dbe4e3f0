//! Formats a replica's pace.

use ollin_schema::view::TimersSection;

use super::Verbosity;
use super::builder::StatusTextBuilder;
use super::details::milliseconds;

/// Appends the pace with the delays that it follows. The verbose form adds the timers.
pub(super) fn append(text: &mut StatusTextBuilder, timers: &TimersSection, verbosity: Verbosity) {
    let [round_trip, sync, stall] =
        [timers.quorum_round_trip_us, timers.sync_us, timers.stall_us].map(|micros| micros.map_or("-".to_owned(), milliseconds));
    let is_verbose = verbosity == Verbosity::Verbose;
    let pace = timers.pace;
    if is_verbose || timers.slow_pace().is_some() {
        text.line("pace", &format!("{pace}: round trip to a quorum {round_trip}, sync {sync}, wait for the processor {stall}"));
    } else {
        text.line("pace", &pace.to_string());
    }
    if is_verbose {
        let TimersSection { heartbeat_ms, lease_ms, election_timeout_ms, .. } = timers;
        text.line("timers", &format!("heartbeat {heartbeat_ms} ms, lease {lease_ms} ms, election {election_timeout_ms} ms"));
    }
}
