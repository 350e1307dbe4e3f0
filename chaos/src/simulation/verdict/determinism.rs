//! Checks invariant S5: replicas at the same applied index hold identical state.

use std::collections::BTreeMap;
use std::time::Duration;

use super::SimulationViolation;
use crate::simulation::trace::{SimulationEvent, SimulationTrace};

/// Checks that replicas that applied the same log entries have the same state, by comparing the samples taken from all machines.
///
/// Two samples with the same log hash must always have the same state hash. Two samples at the same log index must also have the
/// same log hash, unless so many disks have lost data that a quorum may have lost the end of the log.
pub fn determinism(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let end = story.quorum_lost_data_at().unwrap_or(Duration::MAX);
    let (mut states, mut histories) = (BTreeMap::new(), BTreeMap::new());
    let mut findings = Vec::new();
    for told in &story.events {
        let SimulationEvent::Sampled { host, state } = &told.event else { continue };
        let digest = state.digest;
        let (first, held) = *states.entry(digest.chain).or_insert((*host, digest));
        if held != digest {
            findings.push(SimulationViolation::StatesDiffer { index: digest.index, first, second: *host });
        }
        let (first, chain) = *histories.entry(digest.index).or_insert((*host, digest.chain));
        if chain != digest.chain && told.at < end {
            findings.push(SimulationViolation::HistoriesDiffer { index: digest.index, first, second: *host });
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{sampled, sampled_of, story, taken};
    use super::*;

    #[test]
    fn different_states_after_applying_the_same_log_are_a_violation() {
        let same = story([(1, sampled(1, 5, 1, 3)), (2, sampled(2, 5, 1, 3)), (3, sampled(2, 6, 2, 3))]);
        assert_eq!(determinism(&same), []);
        let other = story([(1, sampled_of(1, 5, 7, 1)), (2, sampled_of(2, 5, 7, 9))]);
        assert_matches!(determinism(&other)[..], [SimulationViolation::StatesDiffer { index: 5, .. }]);
    }

    #[test]
    fn diverging_logs_are_a_violation_unless_a_quorum_lost_its_disks() {
        let two = || [(1, sampled_of(1, 5, 7, 1)), (9, sampled_of(2, 5, 8, 2))];
        assert_matches!(determinism(&story(two()))[..], [SimulationViolation::HistoriesDiffer { index: 5, .. }]);
        let [first, second] = two();
        let forgotten = story([first, (2, taken(1, 1)), (3, taken(2, 2)), second]);
        assert_eq!(determinism(&forgotten), []);
        let [first, second] = two();
        let one = story([first, (2, taken(1, 1)), (3, taken(1, 1)), second]);
        assert_eq!(determinism(&one).len(), 1, "one replica's forgetting changes no history");
    }
}
