//! The one host whose faults stay to the end of a run, while the other two hosts are healthy.

mod plan;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub(super) use plan::FOREVER;

use super::fault::{DroppedTraffic, Outage, SimulatedFault};
use super::slow_link::{LinkFault, SlowLink};
use super::trace::{HostId, SimulationEvent, SimulationTrace, TimedEvent};

/// The only host of a run that has faults, with the duties that show their effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultyHost {
    pub host: HostId,
    /// The time at which its faults begin. The floor of the cluster's creation has passed by then.
    pub since: Duration,
    /// The time at which the run ends.
    pub until: Duration,
    /// True if the cluster has no duty before `first_duty`. A stream of claims can hide a fault.
    pub is_idle: bool,
    /// The time of the first duty whose delay is measured.
    pub first_duty: Duration,
    /// The time between two of those duties in drop-in mode.
    pub duty_interval: Duration,
    /// The length of a slot for the leader policy in drop-in mode, which determines its backoff and how often it checks the paths.
    pub policy_slot: Duration,
}

impl FaultyHost {
    /// Describes the kind of fault that this host has in `story`, and the host's role before it.
    pub fn describe(&self, story: &SimulationTrace) -> String {
        // Earlier events are harmless, and a later one is only the correction of a paused machine's clock.
        let faults = Vec::from_iter(story.faults().filter(|(at, _)| *at == self.since).filter_map(|(_, fault)| kind_of(fault)));
        let kind = if let [only] = faults[..] { only } else { "two faults" };
        let became_leader = |told: &TimedEvent| {
            let SimulationEvent::Role { host, role, .. } = told.event else { return None };
            role.active_term().map(|_| host)
        };
        let leader = story.events.iter().filter(|told| told.at < self.since).filter_map(became_leader).next_back();
        format!("{kind}, at {}", if leader == Some(self.host) { "the leader" } else { "a follower" })
    }

    /// Returns host 1 with faults that begin at `second`, in a busy cluster with short slots.
    #[cfg(test)]
    pub(super) const fn from_second(second: u64) -> Self {
        Self {
            host: HostId(1),
            since: Duration::from_secs(second),
            until: Duration::from_secs(second + 26),
            is_idle: false,
            first_duty: Duration::from_secs(second),
            duty_interval: Duration::from_millis(700),
            policy_slot: Duration::from_secs(2),
        }
    }
}

/// Names the kind of a lasting fault. Returns `None` for an operator's command.
#[allow(clippy::wildcard_enum_match_arm, reason = "runs with a faulty host have no other faults")]
fn kind_of(fault: &SimulatedFault) -> Option<&'static str> {
    Some(match fault {
        SimulatedFault::Cut { outage: Outage::Filter { drops: DroppedTraffic::LargerThan(_), .. }, .. } => {
            "large packets are lost"
        }
        SimulatedFault::Cut { outage: Outage::Filter { .. }, .. } => "a firewall",
        SimulatedFault::Cut { .. } => "a broken link",
        SimulatedFault::Slow { link: SlowLink { fault: LinkFault::Delay(_), .. }, .. } => "delay",
        SimulatedFault::Slow { link: SlowLink { fault: LinkFault::Jitter(_), .. }, .. } => "jitter",
        SimulatedFault::Slow { .. } => "packet loss",
        SimulatedFault::Pause { .. } => "one stall",
        SimulatedFault::Recurring { fault, .. } if matches!(**fault, SimulatedFault::Pause { .. }) => "recurring stalls",
        SimulatedFault::Recurring { .. } => "a link that comes and goes",
        SimulatedFault::WrongClock { .. } => "a clock that jumps",
        SimulatedFault::Drift { .. } => "a clock that drifts",
        SimulatedFault::MachinePause { .. } => "a paused machine",
        SimulatedFault::SlowDisk { .. } => "a slow disk",
        SimulatedFault::L1 { .. } | SimulatedFault::Endpoints { .. } => "faulty L1 endpoints",
        SimulatedFault::OldLoginKeys { .. } => "old login keys",
        _ => return None,
    })
}
