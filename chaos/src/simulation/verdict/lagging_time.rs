//! Finds the signatures that a lagging time excuses. `docs/clocks.md` lists both cases as limits of the promises.
//!
//! - A leader whose clock and L1 endpoints agree on a time in the past cannot know that it has forgotten later slots.
//! - A closing by such a time is repeated only if a replica with the right time has heard of it (safety rule R36).
//!
//! Neither excuses a signature before the restored machines have been up for three slots (safety rule R39).

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use crate::simulation::drop_in::rollup::START;
use crate::simulation::fault::SimulatedFault;
use crate::simulation::trace::{SimulationEvent, SimulationTrace, TimedEvent};

/// The time by which a replica's recorded lag may trail its real one.
const LAG_SAMPLING: Duration = Duration::from_millis(250);
/// The time without a fault that the replicas need after a closing, in order to tell each other of it.
const SHARING_TIME: Duration = Duration::from_millis(600);

/// Returns the trace without the signatures that one of these cases excuses. Only slots that the cluster may have forgotten count.
pub(super) fn without_excused_signatures(story: &SimulationTrace) -> SimulationTrace {
    let Some(quorum_lost_at) = story.quorum_lost_data_at() else { return story.clone() };
    let is_loss =
        |told: &&TimedEvent| matches!(told.event, SimulationEvent::DiskLostData { .. } | SimulationEvent::CloneWasAhead { .. });
    let losses = story.events.iter().filter(is_loss).map(|told| told.at).filter(|at| *at >= quorum_lost_at);
    let losses: Vec<_> = losses.map(|at| (at, may_miss_closing(story, at))).collect();
    let (lagging, mut removed, mut story) = (periods_of_lagging_leaders(story), BTreeSet::new(), story.clone());
    story.events.retain(|told| match told.event {
        SimulationEvent::Signed { rollup, duty, took, .. } => {
            let leader_lags = lagging.iter().any(|period| period.start <= told.at && told.at - took < period.end);
            let is_excused = losses.iter().any(|&(lost_at, is_closing_missed)| {
                let has_waited = lost_at + story.rollups.wait_after_boot(rollup) < told.at;
                let is_forgotten = has_waited && duty.slot <= story.rollups.slot_being_built(rollup, START + lost_at);
                is_forgotten && (leader_lags || is_closing_missed)
            });
            removed.extend(is_excused.then_some((rollup, duty)));
            !is_excused
        }
        SimulationEvent::NodeSigned { rollup, duty, .. } => !removed.contains(&(rollup, duty)),
        _ => true,
    });
    story
}

fn periods_of_lagging_leaders(story: &SimulationTrace) -> Vec<Range<Duration>> {
    let (mut leading, mut lagging, mut periods, mut since) = (BTreeSet::new(), BTreeSet::new(), Vec::new(), None);
    for told in &story.events {
        match told.event {
            SimulationEvent::Role { host, role, .. } if role.active_term().is_some() => drop(leading.insert(host)),
            SimulationEvent::Role { host, .. } => drop(leading.remove(&host)),
            SimulationEvent::TimeLags { host, lags: true } => drop(lagging.insert(host)),
            SimulationEvent::TimeLags { host, .. } => drop(lagging.remove(&host)),
            SimulationEvent::Killed { host, .. } => drop((leading.remove(&host), lagging.remove(&host))),
            _ => continue,
        }
        if leading.is_disjoint(&lagging) {
            periods.extend(since.take().map(|since| since..told.at));
        } else {
            since.get_or_insert(told.at.saturating_sub(LAG_SAMPLING));
        }
    }
    periods.extend(since.map(|since| since..Duration::MAX));
    periods
}

/// Checks whether a lagging replica may have made the closing after a loss of data, while another fault kept the replicas apart.
fn may_miss_closing(story: &SimulationTrace, lost_at: Duration) -> bool {
    let is_closed = |told: &&TimedEvent| {
        told.at >= lost_at && matches!(told.event, SimulationEvent::Role { role, .. } if role.active_term().is_some())
    };
    let Some(shared_at) = story.events.iter().find(is_closed).map(|told| told.at + SHARING_TIME) else { return false };
    let has_lagged =
        story.events.iter().any(|told| told.at < shared_at && matches!(told.event, SimulationEvent::TimeLags { lags: true, .. }));
    let separates = |(at, fault): (Duration, &SimulatedFault)| {
        at != lost_at && at < shared_at && fault.separates_for().is_some_and(|length| at.saturating_add(length) > lost_at)
    };
    has_lagged && story.faults().any(separates)
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::ReplicaId;

    use super::super::fixture::{acts, signed, story};
    use super::*;
    use crate::simulation::HostId;

    #[test]
    fn a_signature_is_excused_only_for_a_forgotten_slot_and_only_while_the_leader_lags_after_its_wait() {
        let is_kept = |at_ms, slot| {
            let lost = |id| (10_000, SimulationEvent::DiskLostData { host: HostId(id), replica: ReplicaId::new(id) });
            let lags = |at_ms, lags| (at_ms, SimulationEvent::TimeLags { host: HostId(1), lags });
            let mut events =
                vec![lost(1), lost(2), lags(10_500, true), (11_000, acts(1)), lags(19_000, false), (at_ms, signed(1, slot, 7))];
            events.sort_by_key(|(at_ms, _)| *at_ms);
            without_excused_signatures(&story(events)).signatures() == 1
        };
        assert_eq!([is_kept(18_000, 506), is_kept(18_000, 507), is_kept(20_000, 506)], [false, true, true]);
        assert!(is_kept(12_000, 506), "the leader had to wait");
    }
}
