//! Checks the liveness property V2: no duty stays blocked waiting for a dead process.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ollin_consensus::Memory;
use ollin_guard::DutyKind;
use ollin_protocol::units::Slot;

use super::Finding;
use crate::simulation::fault::Fault;
use crate::simulation::story::{Event, HostId, Story, Told};
use crate::simulation::{END, whole_slots_between};

/// The time that the cluster may take after all faults are repaired before it must complete its slots again.
const RECOVERY: Duration = Duration::from_secs(2);

/// Checks that every slot is completed once the faults are repaired, and that no replica halts or panics unless its disk has lost
/// data.
///
/// The checks stop applying once a second replica has lost data, because those two replicas may have been all that remained of a
/// quorum.
pub fn no_stuck_duty(story: &Story) -> Vec<Finding> {
    let forgetful: BTreeSet<HostId> = story
        .events
        .iter()
        .filter_map(|told| match told.event {
            Event::Taken { host, .. } | Event::Outlived { host, .. } => Some(host),
            _ => None,
        })
        .collect();
    let taken_at = story.quorum_taken_at();
    let others_remember = taken_at.is_none();
    let mut findings = Vec::new();
    let (mut first, mut leaving, mut excused) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for told in &story.events {
        let (host, reason) = match &told.event {
            // Only faults from before a machine stopped can excuse it. An operator who repairs it afterwards also wipes its disk,
            // which must not count.
            Event::Taken { host, .. } | Event::Outlived { host, .. } | Event::Struck(Fault::Cloned { host, .. }) => {
                excused.insert(*host);
                continue;
            }
            Event::Started { host, .. } if told.at.is_zero() => {
                first.insert(*host);
                continue;
            }
            Event::Leaving { replica } => {
                leaving.insert(HostId(replica.get()));
                continue;
            }
            Event::Stuck { reason } => {
                findings.push(Finding::Livelock { at: told.at, reason: reason.clone() });
                continue;
            }
            Event::Halted { host, reason } if !reason.contains("no medium") => (host, reason),
            Event::Panicked { host, message } => (host, message),
            _ => continue,
        };
        // Check only founding members that are not being removed. A joining or leaving machine may legitimately stop while it is
        // not a member.
        if taken_at.is_none_or(|end| told.at < end) && !excused.contains(host) && first.contains(host) && !leaving.contains(host)
        {
            findings.push(Finding::StoppedForGood { host: *host, at: told.at, reason: reason.clone() });
        }
    }
    if forgetful.is_empty() || others_remember && others_suffice(story, &forgetful) {
        findings.extend(stuck_slots(story));
    }
    findings
}

/// Checks whether the cluster can make progress without an operator although one replica has lost data.
///
/// That requires that the membership was not changed, and that no other replica is waiting for the damaged replica in a roll call
/// (safety rule R6).
fn others_suffice(story: &Story, forgetful: &BTreeSet<HostId>) -> bool {
    let Some(healed) = healed(story) else { return false };
    let mut whole = BTreeMap::new();
    for told in story.events.iter().filter(|told| told.at <= healed + RECOVERY) {
        match told.event {
            Event::Struck(Fault::Members(_)) => return false,
            Event::Opened { host, memory, .. } | Event::Memory { host, memory } if !forgetful.contains(&host) => {
                whole.insert(host, memory == Memory::Whole);
            }
            _ => {}
        }
    }
    whole.into_values().all(|whole| whole)
}

fn stuck_slots(story: &Story) -> Vec<Finding> {
    let Some(healed) = healed(story) else { return Vec::new() };
    let worked: BTreeSet<Slot> = story
        .events
        .iter()
        .filter_map(|told| match &told.event {
            Event::Signed { duty, .. } if duty.kind == DutyKind::AttestationsAndSigners => Some(duty.slot),
            _ => None,
        })
        .collect();
    let landed = story.events.iter().find_map(|told| match &told.event {
        Event::Landed { slots } => Some(slots.iter().copied().collect::<BTreeSet<_>>()),
        _ => None,
    });
    // Skip the slots that were closed because a claim may have been lost. Not signing in them is correct (safety rule R7).
    let closed_at = |told: &Told| match &told.event {
        Event::Final { lines, .. } => lines.closed,
        _ => None,
    };
    let closed = story.events.iter().filter_map(closed_at).max();
    let expected = || whole_slots_between(healed + RECOVERY + story.slept, END + story.slept).filter(|slot| Some(*slot) > closed);
    let unworked = expected().filter(|slot| !worked.contains(slot)).map(|slot| Finding::StuckSlot { slot });
    let is_missing = |slot: &Slot| landed.as_ref().is_some_and(|landed| worked.contains(slot) && !landed.contains(slot));
    let unlanded = expected().filter(is_missing).map(|slot| Finding::NotLanded { slot });
    unworked.chain(unlanded).collect()
}

/// Returns the time at which all faults have ended. This includes the end of a sync that a slow disk had already started.
fn healed(story: &Story) -> Option<Duration> {
    let healed = story.events.iter().find(|told| told.event == Event::Healed)?.at;
    let last_syncs = story.events.iter().filter_map(|told| match told.event {
        Event::Struck(Fault::SlowDisk { sync, down, .. }) => Some(healed.min(told.at + down) + sync),
        _ => None,
    });
    last_syncs.chain([healed]).max()
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{signed, started, story, taken};
    use ollin_guard::Phase;
    use ollin_protocol::units::ReplicaId;

    use super::*;
    use crate::simulation::{HEALED_AT, Lines};

    fn healed_then(slots: &[u64]) -> Vec<(u64, Event)> {
        let worked = slots.iter().map(|slot| (7_900, signed(1, *slot, 0xaa)));
        std::iter::once((3_000, Event::Healed)).chain(worked).collect()
    }

    #[test]
    fn a_run_is_long_enough_to_judge_a_slot_after_its_healing() {
        assert!(whole_slots_between(HEALED_AT + RECOVERY, END).count() > 0);
    }

    #[test]
    fn every_slot_after_the_healing_must_be_worked() {
        assert_eq!(no_stuck_duty(&story(healed_then(&[106, 107]))), []);
        let findings = no_stuck_duty(&story(healed_then(&[106])));
        assert_eq!(findings, [Finding::StuckSlot { slot: Slot::new(107) }]);
    }

    #[test]
    fn a_disk_that_was_slow_is_whole_after_the_sync_that_it_was_at() {
        let with_slow_disk = |down_ms| {
            let (host, sync, down) = (HostId(1), Duration::from_millis(1_200), Duration::from_millis(down_ms));
            let slow = Event::Struck(Fault::SlowDisk { host, sync, down });
            story([(2_000, slow)].into_iter().chain(healed_then(&[107])))
        };
        assert_eq!(no_stuck_duty(&with_slow_disk(5_000)), []);
        assert_eq!(no_stuck_duty(&with_slow_disk(500)), [Finding::StuckSlot { slot: Slot::new(106) }], "it was whole before");
    }

    #[test]
    fn a_slot_that_was_closed_is_not_worked() {
        let closed_up_to = |slot| Lines { closed: Some(Slot::new(slot)), ..Lines::default() };
        let story_of = |lines| {
            let last = Event::Final { host: HostId(1), phase: Phase::Open, bound: Vec::new(), lines };
            story(healed_then(&[106]).into_iter().chain([(7_999, last)]))
        };
        assert_eq!(no_stuck_duty(&story_of(closed_up_to(107))), []);
        assert_eq!(no_stuck_duty(&story_of(closed_up_to(106))), [Finding::StuckSlot { slot: Slot::new(107) }]);
    }

    #[test]
    fn every_slot_that_is_worked_then_must_land() {
        let mut events = healed_then(&[106, 107]);
        events.push((7_999, Event::Landed { slots: vec![Slot::new(106)] }));
        assert_eq!(no_stuck_duty(&story(events)), [Finding::NotLanded { slot: Slot::new(107) }]);
    }

    #[test]
    fn a_replica_that_stops_is_a_fault_of_ours_unless_a_disk_lied() {
        let mut events = healed_then(&[106, 107]);
        events.insert(0, (0, started(1)));
        events.push((7_900, Event::Halted { host: HostId(1), reason: "diverged".to_owned() }));
        assert!(matches!(no_stuck_duty(&story(events.clone()))[..], [Finding::StoppedForGood { .. }]));
        let mut healed = events.clone();
        healed.push((7_950, taken(1, 1)));
        assert!(matches!(no_stuck_duty(&story(healed))[..], [Finding::StoppedForGood { .. }]), "it is wiped because it stopped");
        let mut left = events.clone();
        left.insert(1, (3_000, Event::Leaving { replica: ReplicaId::new(1) }));
        assert_eq!(no_stuck_duty(&story(left)), [], "it was removed");
        events.insert(0, (3_000, taken(1, 1)));
        assert_eq!(no_stuck_duty(&story(events.clone())), []);
        events.push((7_900, Event::Halted { host: HostId(1), reason: "diverged".to_owned() }));
        events.insert(0, (0, started(2)));
        events.push((7_900, Event::Halted { host: HostId(2), reason: "diverged".to_owned() }));
        assert!(
            matches!(no_stuck_duty(&story(events))[..], [Finding::StoppedForGood { host: HostId(2), .. }]),
            "its own disk is whole"
        );
    }

    #[test]
    fn two_that_remember_work_every_slot_unless_one_waits_for_the_word_of_the_third() {
        let memory = |memory| Event::Memory { host: HostId(2), memory };
        let with = |event: Event| {
            let mut events = healed_then(&[106]);
            events.splice(0..0, [(3_000, taken(1, 1)), (3_000, event)]);
            no_stuck_duty(&story(events))
        };
        assert_eq!(with(memory(Memory::Whole)), [Finding::StuckSlot { slot: Slot::new(107) }]);
        assert_eq!(with(memory(Memory::Recovering)), [], "an operator has to say that it is lost");
    }
}
