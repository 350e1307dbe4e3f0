//! Checks that the cluster signs without help while one host's faults stay. `docs/dev/testing.md` calls this property V4.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use ollin_protocol::units::{ReplicaId, Slot};

use super::SimulationViolation;
use crate::simulation::drop_in::ENDPOINT_COUNT;
use crate::simulation::drop_in::rollup::START;
use crate::simulation::fault::SimulatedFault;
use crate::simulation::host::{SLOT, slot_at, start_of};
use crate::simulation::payload::ROLLUP;
use crate::simulation::trace::{SimulationEvent, SimulationTrace, TimedEvent};
use crate::simulation::{EndpointFault, FaultyHost, LinkFault, SimulatedMode, SlowLink, whole_slots_between};

const MAX_PAUSE: Duration = Duration::from_secs(10);
/// The time that a faulty network may take to be named, beyond the slot until its next check. With slots of 5 s or more, the sum
/// is within the promised three slots.
const NAMING_DELAY: Duration = Duration::from_secs(10);

/// Checks the pause, the refusals, the closed slots and the status of a run with a faulty host.
pub fn one_faulty_host(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let Some(faulty) = story.faulty_host else { return Vec::new() };
    let excused_closing = excused_closing(story);
    let pause = signing_pause(story).filter(|pause| pause.end - pause.start > MAX_PAUSE);
    let refusal = story.events.iter().find_map(|told| match told.event {
        SimulationEvent::PunctualClaimRefused { duty } if Some(duty.slot) > excused_closing => {
            Some(SimulationViolation::NeedlessRefusal { duty, at: told.at })
        }
        _ => None,
    });
    let pause = pause.map(|pause| SimulationViolation::LongPause { from: pause.start, until: pause.end });
    let closing = needless_closing(story, faulty).filter(|_| excused_closing.is_none());
    [pause, refusal, closing, needless_hand_over(story), unnamed_fault(story, faulty)].into_iter().flatten().collect()
}

/// Returns the time from the first to the last duty that a faulty host has held up. If the fault strikes at random or comes and goes,
/// this is the longest stretch in which some duty was held up at every moment.
pub fn signing_pause(story: &SimulationTrace) -> Option<Range<Duration>> {
    let faulty = story.faulty_host?;
    let mut waits = match story.mode {
        SimulatedMode::DropIn => held_up_claims(story),
        SimulatedMode::Native => missed_slots(story, faulty),
    };
    waits.sort_by_key(|wait| wait.start);
    let is_steady = !story.faults().any(|(_, fault)| is_irregular(fault));
    let mut pauses: Vec<Range<Duration>> = Vec::new();
    for wait in waits {
        match pauses.last_mut() {
            Some(pause) if is_steady || wait.start <= pause.end => pause.end = pause.end.max(wait.end),
            _ => pauses.push(wait),
        }
    }
    pauses.into_iter().max_by_key(|pause| pause.end - pause.start)
}

fn is_irregular(fault: &SimulatedFault) -> bool {
    matches!(
        fault,
        SimulatedFault::Recurring { .. }
            | SimulatedFault::Slow { link: SlowLink { fault: LinkFault::Jitter(_) | LinkFault::Loss { .. }, .. }, .. }
    )
}

fn held_up_claims(story: &SimulationTrace) -> Vec<Range<Duration>> {
    let waits = story.events.iter().filter_map(|told| match told.event {
        SimulationEvent::PunctualClaimHeldUp { asked_at } => Some(asked_at..told.at),
        _ => None,
    });
    waits.collect()
}

/// Returns the slots without a checkpoint on L1. While a host that is only slowed down still leads, one signature for a slot or
/// during it is enough. A simulated slot lasts a second, which is less than the claims of a distant leader take in all.
fn missed_slots(story: &SimulationTrace, faulty: FaultyHost) -> Vec<Range<Duration>> {
    let slows_down =
        story.faults().any(|(_, fault)| matches!(fault, SimulatedFault::Slow { .. } | SimulatedFault::Recurring { .. }));
    let mut done = BTreeSet::new();
    for told in &story.events {
        match &told.event {
            SimulationEvent::Landed { slots } => done.extend(slots),
            SimulationEvent::Signed { host, duty, .. } if slows_down && *host == faulty.host => {
                done.extend([duty.slot, slot_at(told.at)])
            }
            _ => {}
        }
    }
    let from = if faulty.is_idle { faulty.first_duty } else { faulty.since - SLOT };
    let missed = whole_slots_between(from, faulty.until).filter(|slot| !done.contains(slot));
    missed.map(|slot| start_of(slot)..start_of(slot) + SLOT).collect()
}

/// Returns a violation if a leader hands over although nothing but spare endpoints has failed so far.
fn needless_hand_over(story: &SimulationTrace) -> Option<SimulationViolation> {
    for told in &story.events {
        match &told.event {
            SimulationEvent::FaultInjected(SimulatedFault::Command(_)) => {}
            SimulationEvent::FaultInjected(SimulatedFault::Endpoints { selection, fault: EndpointFault::Down, .. })
                if selection.count < ENDPOINT_COUNT => {}
            SimulationEvent::FaultInjected(_) => return None,
            SimulationEvent::HandsOver { host, .. } if story.mode == SimulatedMode::DropIn => {
                return Some(SimulationViolation::NeedlessHandOver { host: *host, at: told.at });
            }
            _ => {}
        }
    }
    None
}

/// Returns the closed slot of a run whose host was paused and has a faulty network too. That host may reach no quorum that could
/// correct the age of a limit, and must then demand a closing. `docs/clocks.md` lists this case under "Wrong clocks".
fn excused_closing(story: &SimulationTrace) -> Option<Slot> {
    story.faults().find(|(_, fault)| matches!(fault, SimulatedFault::MachinePause { .. }))?;
    story.faults().find(|(_, fault)| matches!(fault, SimulatedFault::Cut { .. } | SimulatedFault::Slow { .. }))?;
    story.final_limits(ROLLUP).closed
}

fn needless_closing(story: &SimulationTrace, faulty: FaultyHost) -> Option<SimulationViolation> {
    let first_slot = match story.mode {
        SimulatedMode::Native => slot_at(faulty.since),
        SimulatedMode::DropIn => story.rollups.slot_being_built(ROLLUP, START + faulty.since),
    };
    story.final_limits(ROLLUP).closed.filter(|slot| *slot >= first_slot).map(|slot| SimulationViolation::NeedlessClosing { slot })
}

fn unnamed_fault(story: &SimulationTrace, faulty: FaultyHost) -> Option<SimulationViolation> {
    story.faults().find(|(_, fault)| matches!(fault, SimulatedFault::Cut { .. }))?;
    // After a slow spell, the checks of the paths wait for longer than the rest of a run lasts.
    let is_spell = |fault: &SimulatedFault| matches!(fault, SimulatedFault::SlowDisk { .. } | SimulatedFault::Slow { .. });
    if story.faults().any(|(at, fault)| at < faulty.since && is_spell(fault)) {
        return None;
    }
    let by = Some(faulty.since + faulty.policy_slot + NAMING_DELAY).filter(|by| *by <= faulty.until)?;
    let names_host = |told: &TimedEvent| match &told.event {
        SimulationEvent::SuspectsNetwork { host, replicas } => {
            *host != faulty.host && replicas.iter().eq([&ReplicaId::new(faulty.host.0)])
        }
        _ => false,
    };
    let is_named = story.events.iter().filter(|told| (faulty.since..by).contains(&told.at)).any(names_host);
    (!is_named).then_some(SimulationViolation::FaultNotNamed { host: faulty.host, by })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use ollin_leader_policy::fitness::FitnessClass;

    use super::super::fixture::{hands_over, story};
    use super::*;
    use crate::simulation::{EndpointSelection, HostId, Outage};

    fn judge(events: impl IntoIterator<Item = (u64, SimulationEvent)>) -> Vec<SimulationViolation> {
        let faulty_host = Some(FaultyHost::from_second(10));
        one_faulty_host(&SimulationTrace { mode: SimulatedMode::DropIn, faulty_host, ..story(events) })
    }

    #[test]
    fn a_pause_counts_from_the_first_claim_that_is_held_up_to_the_last() {
        let held_up = |ms| (ms + 2_000, SimulationEvent::PunctualClaimHeldUp { asked_at: Duration::from_millis(ms) });
        assert_eq!(judge([15_000, 23_000].map(held_up)), []);
        assert_matches!(judge([15_000, 23_001].map(held_up))[..], [SimulationViolation::LongPause { .. }]);
    }

    #[test]
    fn a_fault_that_comes_and_goes_is_judged_by_its_longest_pause() {
        let stall = Box::new(SimulatedFault::Pause { host: HostId(1), down: Duration::from_secs(3) });
        let recurring =
            SimulationEvent::FaultInjected(SimulatedFault::Recurring { fault: stall, period: Duration::from_secs(6) });
        let violations = |starts_ms: [u64; 4]| {
            let held_up = |ms| (ms + 3_000, SimulationEvent::PunctualClaimHeldUp { asked_at: Duration::from_millis(ms) });
            judge([(10_000, recurring.clone())].into_iter().chain(starts_ms.map(held_up))).len()
        };
        assert_eq!([violations([10_000, 16_000, 22_000, 28_000]), violations([10_000, 13_000, 16_000, 19_000])], [0, 1]);
    }

    #[test]
    fn a_hand_over_is_needless_while_only_a_spare_endpoint_is_down() {
        let violations = |count| {
            let selection = EndpointSelection { host: Some(HostId(1)), count };
            let down = SimulatedFault::Endpoints { selection, fault: EndpointFault::Down, down: Duration::from_secs(12) };
            judge([
                (1_000, SimulationEvent::FaultInjected(down)),
                (11_000, hands_over(1, FitnessClass::Degraded, 2, FitnessClass::Fit)),
            ])
            .len()
        };
        assert_eq!([violations(1), violations(ENDPOINT_COUNT)], [1, 0]);
    }

    #[test]
    fn a_healthy_replica_must_name_the_faulty_network_in_time() {
        let violations = |ms, host, suspect| {
            let cut = SimulatedFault::Cut { outage: Outage::Alone(HostId(1)), down: Duration::MAX };
            let named = SimulationEvent::SuspectsNetwork { host: HostId(host), replicas: [ReplicaId::new(suspect)].into() };
            judge([(10_000, SimulationEvent::FaultInjected(cut)), (ms, named)]).len()
        };
        assert_eq!(
            [violations(21_000, 2, 1), violations(23_000, 2, 1), violations(12_000, 2, 3), violations(12_000, 1, 1)],
            [0, 1, 1, 1]
        );
    }
}
