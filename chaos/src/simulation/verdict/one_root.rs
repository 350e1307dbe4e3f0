//! Checks invariant S1: across all replicas, at most one signing root is ever signed for each duty.

use std::collections::BTreeMap;

use super::SimulationViolation;
use crate::simulation::trace::{SimulationEvent, SimulationTrace};

/// Checks that all signatures for a duty of a rollup have the same root, across all machines, including cloned and rolled-back machines.
pub fn one_root(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let mut seen = BTreeMap::new();
    let mut findings = Vec::new();
    for told in &story.events {
        let SimulationEvent::Signed { host, rollup, duty, root, .. } = &told.event else { continue };
        let (first, first_host, first_at) = *seen.entry((*rollup, *duty)).or_insert((*root, *host, told.at));
        if first != *root {
            let (second, second_host, second_at) = (*root, *host, told.at);
            findings.push(SimulationViolation::TwoRoots {
                duty: *duty,
                first,
                first_host,
                first_at,
                second,
                second_host,
                second_at,
            });
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{signed, story};
    use super::*;

    #[test]
    fn two_signed_roots_for_one_duty_are_a_violation_on_any_host() {
        let same_again = story([(1, signed(1, 7, 0xaa)), (9000, signed(2, 7, 0xaa)), (9001, signed(1, 8, 0xbb))]);
        assert_eq!(one_root(&same_again), []);
        for host in [1, 2, 13] {
            let other = story([(1, signed(1, 7, 0xaa)), (2, signed(3, 7, 0xaa)), (9000, signed(host, 7, 0xbb))]);
            assert_matches!(one_root(&other)[..], [SimulationViolation::TwoRoots { second_host, .. }] if second_host.0 == host);
        }
    }
}
