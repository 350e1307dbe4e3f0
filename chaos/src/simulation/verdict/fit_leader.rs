//! Checks that leadership moves to a fitter replica when needed, and does not move back and forth. `docs/dev/testing.md` calls
//! this property V3.

use std::collections::BTreeMap;
use std::time::Duration;

use ollin_leader_policy::fitness::{FitnessClass, HandOverRules};

use super::SimulationViolation;
use crate::simulation::fault::SimulatedFault;
use crate::simulation::l1::L1EndpointFault;
use crate::simulation::trace::{HostId, SimulationEvent, SimulationTrace};

/// The maximum time for which a replica that is unable to work may keep leading while a fit replica is available.
///
/// It is counted from when the leader classes itself as unable, so it only has to cover the exchange of health reports, the
/// hand-over and the successor's first poll.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks three conditions on fitness-based hand-overs:
///
/// - A leader that is unable to work hands over in time if a fit replica is available and no other fault is active.
/// - Every hand-over goes to a replica of a better fitness class.
/// - The number of hand-overs stays within the leader policy's limit.
pub fn fit_leader(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let mut findings = Vec::new();
    let mut count = 0_usize;
    let (mut classes, mut unfit): (BTreeMap<HostId, FitnessClass>, Option<(HostId, Duration)>) = (BTreeMap::new(), None);
    let mut acting = None;
    for told in &story.events {
        if let Some((host, since)) = unfit.filter(|(_, since)| told.at > *since + HAND_OVER_TIMEOUT) {
            if count == 0 && is_calm(story, host, since) {
                findings.push(SimulationViolation::UnfitLeader { host, since, limit: HAND_OVER_TIMEOUT });
            }
            unfit = None;
        }
        match &told.event {
            SimulationEvent::Role { host, role, .. } if role.active_term().is_some() => acting = Some(*host),
            SimulationEvent::Role { host, .. } if acting == Some(*host) => acting = None,
            SimulationEvent::Killed { host, .. } => {
                classes.remove(host);
                acting = acting.filter(|acting| acting != host);
            }
            SimulationEvent::Class { host, class, .. } => {
                classes.insert(*host, *class);
            }
            SimulationEvent::HandsOver { host, own, to, class } => {
                count += 1;
                if class <= own {
                    findings.push(SimulationViolation::HandedDown {
                        host: *host,
                        at: told.at,
                        own: *own,
                        to: *to,
                        class: *class,
                    });
                }
            }
            _ => continue,
        }
        let is_unfit = |host: &HostId| classes.get(host) == Some(&FitnessClass::Unable);
        let has_better = classes.values().any(|class| *class == FitnessClass::Fit);
        let now = acting.filter(|host| is_unfit(host) && has_better);
        unfit = now.map(|host| unfit.filter(|(before, _)| *before == host).unwrap_or((host, told.at)));
    }
    if count > usize::try_from(HandOverRules::max_hand_overs_in_window(3)).unwrap_or(usize::MAX) {
        findings.push(SimulationViolation::LeadershipFlapped { count });
    }
    findings
}

/// Checks whether the loss of `host`'s L1 connection is the only disturbance around the time `since`.
fn is_calm(story: &SimulationTrace, host: HostId, since: Duration) -> bool {
    // Ignore the process starts at time zero. They are no disturbance, because faults begin only after the cluster is created.
    let near = |at: Duration| !at.is_zero() && at + Duration::from_secs(4) > since && at < since + HAND_OVER_TIMEOUT;
    let own = |fault: &SimulatedFault| matches!(fault, SimulatedFault::L1 { host: struck, trouble: L1EndpointFault::Gone, .. } if *struck == host);
    let disturbs = |event: &SimulationEvent| match event {
        SimulationEvent::FaultInjected(fault) => !own(fault),
        SimulationEvent::Killed { .. }
        | SimulationEvent::Started { .. }
        | SimulationEvent::Halted { .. }
        | SimulationEvent::Panicked { .. }
        | SimulationEvent::Stopped { .. } => true,
        SimulationEvent::Ordered { .. } | SimulationEvent::Leaving { .. } => true,
        _ => false,
    };
    !story.events.iter().any(|told| near(told.at) && disturbs(&told.event))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{acts, class, hands_over, story};
    use super::*;

    fn unable(at_ms: u64) -> Vec<(u64, SimulationEvent)> {
        let fault = SimulatedFault::L1 { host: HostId(1), trouble: L1EndpointFault::Gone, down: Duration::from_secs(3) };
        vec![
            (0, acts(1)),
            (1, class(1, FitnessClass::Fit)),
            (1, class(2, FitnessClass::Fit)),
            (at_ms - 300, SimulationEvent::FaultInjected(fault)),
            (at_ms, class(1, FitnessClass::Unable)),
        ]
    }

    #[test]
    fn an_unfit_leader_must_hand_over_unless_another_fault_occurs_or_no_replica_is_fitter() {
        let until = |mut events: Vec<(u64, SimulationEvent)>, rest: Vec<(u64, SimulationEvent)>| {
            events.extend(rest);
            events.push((9_900, class(3, FitnessClass::Degraded)));
            fit_leader(&story(events))
        };
        assert_eq!(
            until(unable(5_000), vec![(6_000, hands_over(1, FitnessClass::Unable, 2, FitnessClass::Fit)), (6_100, acts(2))]),
            []
        );
        assert_matches!(until(unable(5_000), Vec::new())[..], [SimulationViolation::UnfitLeader { host: HostId(1), .. }]);
        let more = vec![(5_500, SimulationEvent::FaultInjected(SimulatedFault::Reorg { depth: 1 }))];
        assert_eq!(until(unable(5_000), more), []);
        let nobody = vec![(5_100, class(2, FitnessClass::Unable))];
        assert_eq!(until(unable(5_000), nobody), []);
    }

    #[test]
    fn leadership_flapping_or_a_transfer_to_an_equally_unfit_replica_is_a_violation() {
        let down = [(1, acts(1)), (2, hands_over(1, FitnessClass::Degraded, 2, FitnessClass::Degraded))];
        assert_matches!(fit_leader(&story(down))[..], [SimulationViolation::HandedDown { .. }]);
        let to_and_fro = (1..=23).map(|at| (at, hands_over(1, FitnessClass::Unable, 2, FitnessClass::Fit)));
        assert_eq!(fit_leader(&story(to_and_fro)), [SimulationViolation::LeadershipFlapped { count: 23 }]);
    }
}
