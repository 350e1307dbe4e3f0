//! Checks that the cluster signs without help while one host's faults stay. `docs/testing.md` calls this property V4.

use std::ops::Range;
use std::time::Duration;

use ollin_protocol::units::{ReplicaId, Slot};

use super::SimulationViolation;
use crate::simulation::drop_in::rollup::START;
use crate::simulation::fault::SimulatedFault;
use crate::simulation::host::{SLOT, slot_at, start_of};
use crate::simulation::payload::ROLLUP;
use crate::simulation::trace::{SimulationEvent, SimulationTrace, TimedEvent};
use crate::simulation::{FaultyHost, SimulatedMode, whole_slots_between};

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
    [pause, refusal, closing, unnamed_fault(story, faulty)].into_iter().flatten().collect()
}

/// Returns the time from the first to the last claim that a faulty host has held up. In native mode, that is the time from the first
/// to the last slot without a checkpoint on L1.
pub fn signing_pause(story: &SimulationTrace) -> Option<Range<Duration>> {
    let faulty = story.faulty_host?;
    let mut landed = &Vec::new();
    let mut pauses = Vec::new();
    for told in &story.events {
        match &told.event {
            SimulationEvent::PunctualClaimHeldUp { asked_at } => pauses.push(*asked_at..told.at),
            SimulationEvent::Landed { slots } => landed = slots,
            _ => {}
        }
    }
    if story.mode == SimulatedMode::Native {
        let missed = whole_slots_between(faulty.since - SLOT, faulty.until).filter(|slot| !landed.contains(slot));
        pauses.extend(missed.map(|slot| start_of(slot)..start_of(slot) + SLOT));
    }
    Some(pauses.first()?.start..pauses.last()?.end)
}

/// Returns the closed slot of a run whose host was paused and has a faulty network too. That host may reach no quorum that could
/// correct the age of a limit, and must then demand a closing. `docs/reliability.md` lists this case under "Not promised".
fn excused_closing(story: &SimulationTrace) -> Option<Slot> {
    story.faults().find(|(_, fault)| matches!(fault, SimulatedFault::MachinePause { .. }))?;
    story.faults().find(|(_, fault)| matches!(fault, SimulatedFault::Cut { .. }))?;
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
    let by = faulty.since + story.rollups.slot() + NAMING_DELAY;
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
    use super::super::fixture::story;
    use super::*;
    use crate::simulation::{HostId, Outage};

    fn judge(events: impl IntoIterator<Item = (u64, SimulationEvent)>) -> Vec<SimulationViolation> {
        let faulty_host = Some(FaultyHost { host: HostId(1), since: Duration::from_secs(10), until: Duration::from_secs(40) });
        one_faulty_host(&SimulationTrace { mode: SimulatedMode::DropIn, faulty_host, ..story(events) })
    }

    #[test]
    fn a_pause_counts_from_the_first_claim_that_is_held_up_to_the_last() {
        let held_up = |ms| (ms + 2_000, SimulationEvent::PunctualClaimHeldUp { asked_at: Duration::from_millis(ms) });
        assert_eq!(judge([15_000, 23_000].map(held_up)), []);
        assert!(matches!(judge([15_000, 23_001].map(held_up))[..], [SimulationViolation::LongPause { .. }]));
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
