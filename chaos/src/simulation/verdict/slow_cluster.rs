//! Checks that a cluster that is slow everywhere keeps its leader and signs. `docs/dev/testing.md` calls this property V5.

use std::ops::Range;
use std::time::Duration;

use super::SimulationViolation;
use crate::simulation::trace::{SimulationEvent, SimulationTrace, TimedEvent};
use crate::simulation::{SimulatedMode, SlownessCourse};

/// Checks the waits and the leadership of a run with a slow cluster, from the moment at which the pace must have adapted.
pub fn slow_cluster(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let Some(slow) = story.slow_cluster else { return Vec::new() };
    let wait = longest_wait(story).filter(|wait| wait.end - wait.start > slow.max_wait());
    let wait = wait.map(|wait| SimulationViolation::SlowClusterStops { from: wait.start, until: wait.end });
    let settled_at =
        slow.judged_from + if slow.course == SlownessCourse::LeaderKilled { slow.max_wait() } else { Duration::ZERO };
    let mut latest_term = None;
    let change = story.events.iter().find_map(|told| {
        let SimulationEvent::Role { host, role, .. } = told.event else { return None };
        let term = role.active_term()?;
        let is_new = latest_term.replace(term).is_some_and(|before| before != term);
        (is_new && told.at > settled_at).then_some(SimulationViolation::SlowClusterElects { host, at: told.at })
    });
    [wait, change].into_iter().flatten().collect()
}

/// Returns the longest time for which a duty has waited while the slow cluster was judged. The last one may still be waiting.
pub fn longest_wait(story: &SimulationTrace) -> Option<Range<Duration>> {
    let slow = story.slow_cluster?;
    // A native leader always has a duty. A node asks for the next one after a pause.
    let progress = |told: &TimedEvent| match (&told.event, story.mode) {
        (SimulationEvent::Signed { .. }, SimulatedMode::Native) => Some((told.at, told.at)),
        (SimulationEvent::PatientNodeSigned { next_at }, SimulatedMode::DropIn) => Some((told.at, *next_at)),
        _ => None,
    };
    let mut asked_at = slow.judged_from;
    let signatures = story.events.iter().filter_map(progress).chain([(slow.until, slow.until)]);
    let waits = signatures.map(|(at, next_at)| std::mem::replace(&mut asked_at, next_at.max(slow.judged_from)).min(at)..at);
    waits.max_by_key(|wait| wait.end - wait.start)
}

#[cfg(test)]
mod tests {
    use super::super::fixture::story;
    use super::*;
    use crate::simulation::{SlowCluster, SlownessCause};

    fn violations(size_ms: u64, signed_at_s: &[u64]) -> usize {
        let seconds = Duration::from_secs;
        let slow = SlowCluster {
            cause: SlownessCause::Links,
            size: Duration::from_millis(size_ms),
            course: SlownessCourse::Steady,
            judged_from: seconds(30),
            until: seconds(60),
            is_idle: true,
        };
        let signed = |second: &u64| (second * 1_000, SimulationEvent::PatientNodeSigned { next_at: seconds(second + 2) });
        let story = story(signed_at_s.iter().map(signed));
        slow_cluster(&SimulationTrace { mode: SimulatedMode::DropIn, slow_cluster: Some(slow), ..story }).len()
    }

    #[test]
    fn every_wait_counts_from_the_adaptation_to_the_end() {
        assert_eq!(violations(1_000, &[1, 40, 52]), 0);
        assert_eq!([violations(1_000, &[41, 52]), violations(1_000, &[40, 53]), violations(1_000, &[40, 47])], [1; 3]);
        assert_eq!([violations(1_001, &[50]), violations(1_001, &[])], [0, 1]);
    }
}
