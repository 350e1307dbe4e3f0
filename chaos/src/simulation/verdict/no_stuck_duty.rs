//! Checks that the cluster completes its slots again once all faults are repaired, so that no duty stays blocked by a dead
//! process. `docs/dev/testing.md` calls this property V2.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ollin_consensus::RecoveryStatus;
use ollin_guard::DutyKind;
use ollin_protocol::units::Slot;

use super::SimulationViolation;
use crate::simulation::drop_in::rollup::{SLOW, START};
use crate::simulation::fault::SimulatedFault;
use crate::simulation::payload::ROLLUP;
use crate::simulation::trace::{HostId, SimulationEvent, SimulationTrace};
use crate::simulation::{SimulatedMode, whole_slots_between};

/// Checks that every slot is completed once the faults are repaired, and that no replica halts or panics unless its disk has lost
/// data.
///
/// The checks stop applying once a second replica has lost data, because the two together may have been the only quorum that held
/// some entries.
pub fn no_stuck_duty(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let forgetful: BTreeSet<HostId> = story
        .events
        .iter()
        .filter_map(|told| match told.event {
            SimulationEvent::DiskLostData { host, .. } | SimulationEvent::CloneWasAhead { host, .. } => Some(host),
            _ => None,
        })
        .collect();
    let taken_at = story.quorum_lost_data_at();
    let others_remember = taken_at.is_none();
    let mut findings = Vec::new();
    let (mut first, mut leaving, mut excused) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for told in &story.events {
        let (host, reason) = match &told.event {
            // Only faults from before a machine stopped can excuse it. An operator who repairs it afterwards also wipes its disk,
            // which must not count.
            SimulationEvent::DiskLostData { host, .. }
            | SimulationEvent::CloneWasAhead { host, .. }
            | SimulationEvent::FaultInjected(SimulatedFault::Cloned { host, .. }) => {
                excused.insert(*host);
                continue;
            }
            SimulationEvent::Started { host, .. } if told.at.is_zero() => {
                first.insert(*host);
                continue;
            }
            SimulationEvent::Leaving { replica } => {
                leaving.insert(HostId(replica.get()));
                continue;
            }
            SimulationEvent::Stuck { reason } => {
                findings.push(SimulationViolation::Livelock { at: told.at, reason: reason.clone() });
                continue;
            }
            SimulationEvent::Halted { host, reason } if !reason.contains("no medium") => (host, reason),
            SimulationEvent::Panicked { host, message } => (host, message),
            _ => continue,
        };
        // Check only founding members that are not being removed. A joining or leaving machine may legitimately stop while it is
        // not a member.
        if taken_at.is_none_or(|end| told.at < end) && !excused.contains(host) && first.contains(host) && !leaving.contains(host)
        {
            findings.push(SimulationViolation::StoppedForGood { host: *host, at: told.at, reason: reason.clone() });
        }
    }
    if forgetful.is_empty() || is_one_restore(story) || others_remember && others_suffice(story, &forgetful) {
        findings.extend(stuck_slots(story));
        findings.extend(duties_not_taken_over(story));
    }
    findings
}

/// Checks whether a run in drop-in mode has lost data only in one restore of all hosts, from which no operator has to help it.
fn is_one_restore(story: &SimulationTrace) -> bool {
    use SimulatedFault::{AllRestoredWithMemory, AllRolledBack, Cloned, Members, RolledBack, Wiped};
    let mut faults = story.faults().filter(|(_, fault)| {
        matches!(
            fault,
            AllRestoredWithMemory { .. } | AllRolledBack { .. } | RolledBack { .. } | Wiped { .. } | Cloned { .. } | Members(_)
        )
    });
    story.mode == SimulatedMode::DropIn
        && matches!((faults.next(), faults.next()), (Some((_, AllRolledBack { .. } | AllRestoredWithMemory { .. })), None))
}

/// Checks whether the undamaged replicas can make progress without an operator, although the machine in `forgetful` has lost
/// data.
///
/// They can if the membership was not changed, and none of them is waiting for the damaged replica to respond to a roll call
/// (safety rule R6).
fn others_suffice(story: &SimulationTrace, forgetful: &BTreeSet<HostId>) -> bool {
    let Some(healed) = healed(story) else { return false };
    let mut whole = BTreeMap::new();
    for told in story.events.iter().filter(|told| told.at <= healed + story.mode.recovery_timeout()) {
        match told.event {
            SimulationEvent::FaultInjected(SimulatedFault::Members(_)) => return false,
            SimulationEvent::Opened { host, memory, .. } | SimulationEvent::Memory { host, memory }
                if !forgetful.contains(&host) =>
            {
                whole.insert(host, memory == RecoveryStatus::Whole);
            }
            _ => {}
        }
    }
    whole.into_values().all(|whole| whole)
}

fn stuck_slots(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let Some(healed) = healed(story) else { return Vec::new() };
    let worked: BTreeSet<Slot> = story
        .events
        .iter()
        .filter_map(|told| match &told.event {
            SimulationEvent::Signed { duty, .. } if duty.kind == DutyKind::AttestationsAndSigners => Some(duty.slot),
            _ => None,
        })
        .collect();
    let landed = story.events.iter().find_map(|told| match &told.event {
        SimulationEvent::Landed { slots } => Some(slots.iter().copied().collect::<BTreeSet<_>>()),
        _ => None,
    });
    // Skip the slots that were closed because a claim may have been lost. Not signing in them is correct (safety rule R7).
    let limits = story.final_limits(ROLLUP);
    let (from, to) = (recovered_at(story, healed) + story.slept, story.mode.ends_at() + story.slept);
    let slots: Vec<Slot> = match story.mode {
        SimulatedMode::Native => whole_slots_between(from, to).collect(),
        SimulatedMode::DropIn => {
            let slot_at = |time: Duration| story.rollups.slot_being_built(ROLLUP, START + time).get();
            (slot_at(from)..slot_at(to)).map(Slot::new).collect()
        }
    };
    let expected = || slots.iter().copied().filter(|slot| Some(*slot) > limits.closed);
    let unworked = expected().filter(|slot| !worked.contains(slot)).map(|slot| SimulationViolation::StuckSlot { slot });
    let is_missing = |slot: &Slot| landed.as_ref().is_some_and(|landed| worked.contains(slot) && !landed.contains(slot));
    let unlanded = expected().filter(is_missing).map(|slot| SimulationViolation::NotLanded { slot });
    unworked.chain(unlanded).collect()
}

/// Returns the time from which the cluster must sign again. After a closing, that is no earlier than the end of the wait of a
/// machine that has booted (safety rule R39).
fn recovered_at(story: &SimulationTrace, healed: Duration) -> Duration {
    let may_wait = story.mode == SimulatedMode::DropIn && story.final_limits(ROLLUP).closed.is_some();
    let last_boot = story.events.iter().rfind(|told| may_wait && matches!(told.event, SimulationEvent::Booted { .. }));
    let slowest = if story.final_limits(SLOW).floor.is_some() { SLOW } else { ROLLUP };
    // A node may need another slot to find the leader.
    let wait_end = last_boot.map(|boot| boot.at + story.rollups.wait_after_boot(slowest) + story.rollups.slot());
    wait_end.unwrap_or_default().max(healed + story.mode.recovery_timeout())
}

fn duties_not_taken_over(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let Some(from) = healed(story).map(|healed| recovered_at(story, healed)) else { return Vec::new() };
    let closed = story.final_limits(ROLLUP).closed;
    let violations = story.events.iter().filter_map(|told| match told.event {
        SimulationEvent::NotTakenOver { duty, asked_at } if asked_at >= from && Some(duty.slot) > closed => {
            Some(SimulationViolation::NotTakenOver { duty })
        }
        _ => None,
    });
    violations.collect()
}

/// Returns the time at which all faults have ended. This includes the end of a sync that a slow disk had already started.
fn healed(story: &SimulationTrace) -> Option<Duration> {
    let healed = story.events.iter().find(|told| told.event == SimulationEvent::Healed)?.at;
    let last_syncs = story.events.iter().filter_map(|told| match told.event {
        SimulationEvent::FaultInjected(SimulatedFault::SlowDisk { sync, down, .. }) => Some(healed.min(told.at + down) + sync),
        _ => None,
    });
    last_syncs.chain([healed]).max()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{duty, signed, started, story, taken};
    use ollin_guard::SetupPhase;
    use ollin_protocol::units::ReplicaId;

    use super::*;
    use crate::simulation::SlotLimits;

    fn healed_then(slots: &[u64]) -> Vec<(u64, SimulationEvent)> {
        let worked = slots.iter().map(|slot| (7_900, signed(1, *slot, 0xaa)));
        std::iter::once((3_000, SimulationEvent::Healed)).chain(worked).collect()
    }

    #[test]
    fn a_simulation_lasts_at_least_one_full_slot_after_recovery_from_all_faults() {
        for mode in [SimulatedMode::Native, SimulatedMode::DropIn] {
            let story =
                SimulationTrace { mode, ..story([(mode.healed_at().as_millis().try_into().unwrap(), SimulationEvent::Healed)]) };
            assert_ne!(no_stuck_duty(&story), [], "{mode:?}");
        }
    }

    #[test]
    fn an_unfinished_slot_after_all_faults_are_repaired_is_a_violation() {
        assert_eq!(no_stuck_duty(&story(healed_then(&[106, 107]))), []);
        let findings = no_stuck_duty(&story(healed_then(&[106])));
        assert_eq!(findings, [SimulationViolation::StuckSlot { slot: Slot::new(107) }]);
    }

    #[test]
    fn a_slow_disk_counts_as_repaired_only_after_its_last_slow_sync_ends() {
        let with_slow_disk = |down_ms| {
            let (host, sync, down) = (HostId(1), Duration::from_millis(1_200), Duration::from_millis(down_ms));
            let slow = SimulationEvent::FaultInjected(SimulatedFault::SlowDisk { host, sync, down });
            story([(2_000, slow)].into_iter().chain(healed_then(&[107])))
        };
        assert_eq!(no_stuck_duty(&with_slow_disk(5_000)), []);
        assert_eq!(
            no_stuck_duty(&with_slow_disk(500)),
            [SimulationViolation::StuckSlot { slot: Slot::new(106) }],
            "it was whole before"
        );
    }

    #[test]
    fn a_duty_that_stays_with_a_silent_holder_is_a_violation_once_the_cluster_has_recovered() {
        let violations = |asked_at_ms| {
            let gives_up = SimulationEvent::NotTakenOver { duty: duty(107), asked_at: Duration::from_millis(asked_at_ms) };
            no_stuck_duty(&story(healed_then(&[106, 107]).into_iter().chain([(7_999, gives_up)])))
        };
        assert_eq!([violations(4_999), violations(5_000)], [vec![], vec![SimulationViolation::NotTakenOver { duty: duty(107) }]]);
    }

    #[test]
    fn a_closed_slot_is_not_reported_as_stuck() {
        let closed_up_to = |slot| SlotLimits { closed: Some(Slot::new(slot)), ..SlotLimits::default() };
        let story_of = |lines| {
            let last =
                SimulationEvent::Final { host: HostId(1), rollup: ROLLUP, phase: SetupPhase::Open, bound: Vec::new(), lines };
            story(healed_then(&[106]).into_iter().chain([(7_999, last)]))
        };
        assert_eq!(no_stuck_duty(&story_of(closed_up_to(107))), []);
        assert_eq!(no_stuck_duty(&story_of(closed_up_to(106))), [SimulationViolation::StuckSlot { slot: Slot::new(107) }]);
    }

    #[test]
    fn a_finished_slot_that_never_reaches_l1_after_faults_are_repaired_is_a_violation() {
        let mut events = healed_then(&[106, 107]);
        events.push((7_999, SimulationEvent::Landed { slots: vec![Slot::new(106)] }));
        assert_eq!(no_stuck_duty(&story(events)), [SimulationViolation::NotLanded { slot: Slot::new(107) }]);
    }

    #[test]
    fn a_halted_replica_is_a_violation_unless_it_had_lost_its_disk_or_been_removed() {
        let mut events = healed_then(&[106, 107]);
        events.insert(0, (0, started(1)));
        events.push((7_900, SimulationEvent::Halted { host: HostId(1), reason: "diverged".to_owned() }));
        assert_matches!(no_stuck_duty(&story(events.clone()))[..], [SimulationViolation::StoppedForGood { .. }]);
        let mut healed = events.clone();
        healed.push((7_950, taken(1, 1)));
        assert_matches!(
            no_stuck_duty(&story(healed))[..],
            [SimulationViolation::StoppedForGood { .. }],
            "it is wiped because it stopped"
        );
        let mut left = events.clone();
        left.insert(1, (3_000, SimulationEvent::Leaving { replica: ReplicaId::new(1) }));
        assert_eq!(no_stuck_duty(&story(left)), [], "it was removed");
        events.insert(0, (3_000, taken(1, 1)));
        assert_eq!(no_stuck_duty(&story(events.clone())), []);
        events.push((7_900, SimulationEvent::Halted { host: HostId(1), reason: "diverged".to_owned() }));
        events.insert(0, (0, started(2)));
        events.push((7_900, SimulationEvent::Halted { host: HostId(2), reason: "diverged".to_owned() }));
        assert_matches!(
            no_stuck_duty(&story(events))[..],
            [SimulationViolation::StoppedForGood { host: HostId(2), .. }],
            "its own disk is whole"
        );
    }

    #[test]
    fn a_stuck_slot_after_one_disk_loss_is_a_violation_unless_another_replica_is_recovering() {
        let memory = |memory| SimulationEvent::Memory { host: HostId(2), memory };
        let with = |event: SimulationEvent| {
            let mut events = healed_then(&[106]);
            events.splice(0..0, [(3_000, taken(1, 1)), (3_000, event)]);
            no_stuck_duty(&story(events))
        };
        assert_eq!(with(memory(RecoveryStatus::Whole)), [SimulationViolation::StuckSlot { slot: Slot::new(107) }]);
        assert_eq!(with(memory(RecoveryStatus::Recovering)), [], "an operator has to say that it is lost");
    }
}
