//! Checks that a cluster that is slow everywhere keeps its leader and signs. `docs/dev/testing.md` calls this property V5.

use std::ops::Range;
use std::time::Duration;

use super::SimulationViolation;
use crate::simulation::trace::{SimulationEvent, SimulationTrace};
use crate::simulation::{SimulatedMode, SlownessCourse};

/// Checks the waits and the leadership of a run with a slow cluster, from the moment at which the pace must have adapted.
pub fn slow_cluster(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let Some(slow) = story.slow_cluster else { return Vec::new() };
    let wait = longest_wait(story).filter(|wait| wait.end - wait.start > slow.max_wait());
    let wait = wait.map(|wait| SimulationViolation::SlowClusterStops { from: wait.start, until: wait.end });
    // An election that is under way when the judging begins may end. The limit of the waits bounds it.
    let first_signed_at = signatures(story).map(|(at, _)| at).find(|at| *at > slow.judged_from).unwrap_or(slow.until);
    let failover = if slow.course == SlownessCourse::LeaderKilled { slow.max_wait() } else { Duration::ZERO };
    let settled_at = first_signed_at.max(slow.judged_from + failover);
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
    let mut asked_at = slow.judged_from;
    let signatures = signatures(story).chain([(slow.until, slow.until)]);
    let waits = signatures.map(|(at, next_at)| std::mem::replace(&mut asked_at, next_at.max(slow.judged_from)).min(at)..at);
    waits.max_by_key(|wait| wait.end - wait.start)
}

/// Returns the time of each awaited signature, with that of the next request. A native leader always has a duty, and a node asks
/// for the next one after a pause.
fn signatures(story: &SimulationTrace) -> impl Iterator<Item = (Duration, Duration)> {
    story.events.iter().filter_map(|told| match (&told.event, story.mode) {
        (SimulationEvent::Signed { .. }, SimulatedMode::Native) => Some((told.at, told.at)),
        (SimulationEvent::PatientNodeSigned { next_at }, SimulatedMode::DropIn) => Some((told.at, *next_at)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{acts_in, story};
    use super::*;
    use crate::simulation::{SlowCluster, SlownessCause};

    fn violations(size_ms: u64, signed_at_s: &[u64]) -> usize {
        violations_with_leaders(size_ms, signed_at_s, &[])
    }

    fn violations_with_leaders(size_ms: u64, signed_at_s: &[u64], elected_at_s: &[u64]) -> usize {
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
        let elections = elected_at_s.iter().zip(1..).map(|(second, term)| (second * 1_000, acts_in(1, term)));
        let story = story(signed_at_s.iter().map(signed).chain(elections));
        slow_cluster(&SimulationTrace { mode: SimulatedMode::DropIn, slow_cluster: Some(slow), ..story }).len()
    }

    #[test]
    fn every_wait_counts_from_the_adaptation_to_the_end() {
        assert_eq!(violations(1_000, &[1, 40, 52]), 0);
        assert_eq!([violations(1_000, &[41, 52]), violations(1_000, &[40, 53]), violations(1_000, &[40, 47])], [1; 3]);
        assert_eq!([violations(1_001, &[50]), violations(1_001, &[])], [0, 1]);
    }

    #[test]
    fn only_an_election_before_the_first_judged_signature_is_excused() {
        assert_eq!([34, 45].map(|second| violations_with_leaders(1_000, &[1, 40, 52], &[0, second])), [0, 1]);
    }
}
