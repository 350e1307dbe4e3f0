//! Checks that if the leader dies while no other fault is active, a new leader is active within one second (with the `one-region`
//! timer profile). `docs/dev/testing.md` calls this property V1.

use std::time::Duration;

use super::SimulationViolation;
use crate::simulation::trace::{HostId, SimulationEvent, SimulationTrace};

/// The maximum failover time with single-region timers. It is scaled up for runs with slower timers.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks that a new leader became active in time whenever the leader died while no other fault was active.
pub fn resume(story: &SimulationTrace) -> Vec<SimulationViolation> {
    if story.slow_cluster.is_some() {
        return Vec::new();
    }
    let limit = limit(story);
    let mut acting = Vec::new();
    let mut findings = Vec::new();
    for told in &story.events {
        match &told.event {
            SimulationEvent::Role { host, role, .. } => {
                acting.retain(|acts| acts != host);
                acting.extend(role.active_term().map(|_| *host));
            }
            SimulationEvent::Killed { host, .. } => {
                let acted = acting.contains(host);
                acting.retain(|acts| acts != host);
                if acted && acting.is_empty() && is_calm(story, *host, told.at) && !is_succeeded(story, told.at) {
                    findings.push(SimulationViolation::NoSuccessor { host: *host, at: told.at, limit });
                }
            }
            _ => {}
        }
    }
    findings
}

fn limit(story: &SimulationTrace) -> Duration {
    FAILOVER_TIMEOUT * story.timer_scale.max(1)
}

/// Checks whether the death of `died` at time `at` is the only disturbance, with no earlier fault that could still be active.
fn is_calm(story: &SimulationTrace, died: HostId, at: Duration) -> bool {
    let longest = Duration::from_secs(5);
    let limit = limit(story);
    // Ignore the process starts at time zero. They are no disturbance, because faults begin only after the cluster is created.
    let near = |told: Duration| !told.is_zero() && told + longest > at && told < at + limit;
    let struck = story.events.iter().filter(|told| near(told.at));
    let mut strikes = 0;
    for told in struck {
        match &told.event {
            SimulationEvent::FaultInjected(_) => strikes += 1,
            SimulationEvent::Killed { host, .. } if *host != died => return false,
            SimulationEvent::Started { host, .. } if *host != died => return false,
            // A membership change or hand-over is a disturbance too, because it can remove the leader or a voter.
            SimulationEvent::Ordered { .. } | SimulationEvent::Leaving { .. } | SimulationEvent::HandsOver { .. } => {
                return false;
            }
            SimulationEvent::Halted { .. } | SimulationEvent::Panicked { .. } | SimulationEvent::Stopped { .. } => return false,
            _ => {}
        }
    }
    let ends = story.events.iter().any(|told| told.at >= at + limit);
    strikes <= 1 && ends
}

fn is_succeeded(story: &SimulationTrace, at: Duration) -> bool {
    let limit = limit(story);
    story.events.iter().any(|told| {
        (at..=at + limit).contains(&told.at)
            && matches!(&told.event, SimulationEvent::Role { role, .. } if role.active_term().is_some())
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{acts, killed, signed, started, story};
    use super::*;
    use crate::simulation::fault::SimulatedFault;

    fn death(successor_after_ms: u64) -> Vec<(u64, SimulationEvent)> {
        let fault = SimulatedFault::Crash { host: HostId(1), kept: 0, down: Duration::from_secs(5) };
        vec![
            (900, acts(1)),
            (7000, SimulationEvent::FaultInjected(fault)),
            (7000, killed(1)),
            (7000 + successor_after_ms, acts(2)),
            (12_000, signed(2, 7, 0xaa)),
        ]
    }

    #[test]
    fn a_slow_failover_is_a_violation_unless_another_fault_interferes() {
        assert_eq!(resume(&story(death(700))), []);
        assert_matches!(resume(&story(death(1500)))[..], [SimulationViolation::NoSuccessor { .. }]);
        let mut another_died = death(1500);
        another_died.insert(1, (5000, killed(3)));
        another_died.insert(2, (6900, started(3)));
        assert_eq!(resume(&story(another_died)), []);
    }
}
