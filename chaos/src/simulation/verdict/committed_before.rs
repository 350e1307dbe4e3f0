//! Checks invariant S2: a process releases a signature only after the claim is durable on a quorum and that same process has
//! applied it.

use super::SimulationViolation;
use crate::simulation::trace::{SimulationEvent, SimulationTrace};

/// Checks that each signature's claim was durable on a quorum and applied, using the evidence read from the disks at the time of
/// signing.
pub fn committed_before(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let bad = story.events.iter().filter_map(|told| match &told.event {
        SimulationEvent::Signed { host, duty, evidence, .. } if evidence.durable < evidence.quorum || !evidence.applied => {
            Some(SimulationViolation::NotCommitted {
                duty: *duty,
                host: *host,
                at: told.at,
                durable: evidence.durable,
                quorum: evidence.quorum,
                applied: evidence.applied,
            })
        }
        _ => None,
    });
    bad.collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{signed, signed_with, story};
    use super::*;
    use crate::simulation::trace::DurabilityEvidence;

    #[test]
    fn signing_before_the_claim_is_durable_on_a_quorum_and_applied_locally_is_a_violation() {
        assert_eq!(committed_before(&story([(1, signed(1, 7, 0xaa))])), []);
        for evidence in [
            DurabilityEvidence { durable: 1, quorum: 2, applied: true },
            DurabilityEvidence { durable: 2, quorum: 3, applied: true },
            DurabilityEvidence { durable: 3, quorum: 2, applied: false },
        ] {
            let findings = committed_before(&story([(1, signed(1, 6, 0xaa)), (2, signed_with(2, 7, 0xaa, evidence))]));
            assert_matches!(findings[..], [SimulationViolation::NotCommitted { host, .. }] if host.0 == 2, "{evidence:?}");
        }
    }
}
