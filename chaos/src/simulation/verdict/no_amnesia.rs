//! Checks invariant S6: a replica whose disk was wiped, rolled back or cloned must complete a roll call before it acts under its
//! old Raft id.

use std::collections::BTreeMap;
use std::time::Duration;

use ollin_consensus::{RecoveryStatus, Term};
use ollin_protocol::units::ReplicaId;

use super::SimulationViolation;
use crate::simulation::fault::SimulatedFault;
use crate::simulation::trace::{HostId, SimulationEvent, SimulationTrace};

/// The oracle's record of a machine whose disk has lost acknowledged data.
#[derive(Clone, Copy)]
struct DamagedHost {
    at: Duration,
    /// The Raft id under which the lost data had been acknowledged.
    raft_id: Option<u64>,
    /// True if the machine's current process has finished its roll call.
    roll_call_done: bool,
    /// True if the machine can detect from its own anchor that its disk has lost data.
    locally_detectable: bool,
    /// True if a process has completed a roll call and recovered the lost data. Later processes may then start without a roll
    /// call.
    settled: bool,
}

/// Checks every machine whose disk has lost acknowledged data.
///
/// A process on such a machine must start in recovery, and must neither lead nor sign before it completes a roll call. A process
/// with a new Raft id is exempt, because it counts as a different replica.
///
/// Also checks that no term has two leaders while at most one replica has lost data. Two leaders would mean that some replica
/// voted twice.
pub fn no_amnesia(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let mut findings = two_leaders(story);
    // No roll call can notice that all machines have returned to one moment. Rule R38 closes the slots instead.
    if story.faults().any(|(_, fault)| matches!(fault, SimulatedFault::AllRestoredWithMemory { .. })) {
        return findings;
    }
    let mut struck: BTreeMap<HostId, DamagedHost> = BTreeMap::new();
    let mut ids = BTreeMap::new();
    for told in &story.events {
        let at = told.at;
        match &told.event {
            SimulationEvent::DiskLostData { host, .. } => {
                let raft_id = ids.get(host).copied();
                struck
                    .insert(*host, DamagedHost { at, raft_id, roll_call_done: false, locally_detectable: true, settled: false });
            }
            // This machine cannot detect the loss itself. Instead, peers that have talked to the clone reject its running process
            // and any process that starts later.
            SimulationEvent::CloneWasAhead { host, .. } => {
                let raft_id = ids.get(host).copied();
                struck
                    .insert(*host, DamagedHost { at, raft_id, roll_call_done: false, locally_detectable: false, settled: false });
            }
            SimulationEvent::DiskRestored { host, .. } => drop(struck.remove(host)),
            SimulationEvent::Started { host, .. } => hear(&mut struck, *host, false),
            SimulationEvent::Opened { host, raft_id, memory } => {
                ids.insert(*host, *raft_id);
                struck.retain(|of, struck| of != host || struck.raft_id.is_none_or(|old| old == *raft_id));
                if let Some(known) = struck.get_mut(host)
                    && *memory != RecoveryStatus::Recovering
                {
                    if known.locally_detectable && !known.settled {
                        findings.push(amnesia(*host, known, at, "it takes itself for the one before"));
                    }
                    known.roll_call_done |= known.locally_detectable;
                }
            }
            SimulationEvent::Memory { host, memory } => {
                hear(&mut struck, *host, *memory != RecoveryStatus::Recovering);
                if let Some(known) = struck.get_mut(host) {
                    known.settled |= *memory == RecoveryStatus::Whole;
                }
            }
            SimulationEvent::Role { host, role, .. } if role.active_term().is_some() => {
                findings.extend(unheard(&struck, *host).map(|struck| amnesia(*host, struck, at, "it leads")));
            }
            // Only count claims submitted after the loss. An earlier claim stays valid, and a paused process may sign it much
            // later.
            SimulationEvent::Signed { host, took, .. } => {
                let anew = unheard(&struck, *host).filter(|struck| at.saturating_sub(*took) >= struck.at);
                findings.extend(anew.map(|struck| amnesia(*host, struck, at, "it signs")));
            }
            _ => {}
        }
    }
    findings
}

fn hear(struck: &mut BTreeMap<HostId, DamagedHost>, host: HostId, heard_out: bool) {
    if let Some(struck) = struck.get_mut(&host) {
        struck.roll_call_done = heard_out;
    }
}

fn unheard(struck: &BTreeMap<HostId, DamagedHost>, host: HostId) -> Option<&DamagedHost> {
    struck.get(&host).filter(|struck| !struck.roll_call_done)
}

fn amnesia(host: HostId, struck: &DamagedHost, at: Duration, what: &'static str) -> SimulationViolation {
    SimulationViolation::Amnesia { host, struck_at: struck.at, at, what }
}

fn two_leaders(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let end = story.quorum_lost_data_at().unwrap_or(Duration::MAX);
    let mut leaders: BTreeMap<Term, (HostId, ReplicaId)> = BTreeMap::new();
    let mut findings = Vec::new();
    for told in story.events.iter().take_while(|told| told.at < end) {
        let SimulationEvent::Role { host, replica, role } = &told.event else { continue };
        let Some(term) = role.active_term() else { continue };
        let (first, _) = *leaders.entry(term).or_insert((*host, *replica));
        if first != *host {
            findings.push(SimulationViolation::TwoLeaders { term, first, second: *host, at: told.at });
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{acts, acts_in, memory, opened, signed, signed_after, started, story, taken};
    use super::*;

    #[test]
    fn leading_or_signing_after_a_disk_loss_is_a_violation_until_recovery_completes() {
        let before = || vec![(1, opened(2, 2, RecoveryStatus::Recovering)), (2, taken(2, 2)), (3, started(2))];
        let told = |rest: Vec<(u64, SimulationEvent)>| no_amnesia(&story(before().into_iter().chain(rest)));
        let open = || (4, opened(2, 2, RecoveryStatus::Recovering));
        assert_eq!(told(vec![open(), (5, memory(2, RecoveryStatus::Whole)), (6, acts(2)), (7, signed(2, 7, 0xaa))]), []);
        assert_eq!(told(vec![open(), (5, memory(2, RecoveryStatus::Doubtful)), (6, acts(2))]), []);
        assert_eq!(told(vec![open(), (6, acts(2)), (7, signed(2, 7, 0xaa))]).len(), 2, "while it is still recovering");
        let again = [(5, memory(2, RecoveryStatus::Whole)), (6, started(2)), (7, open().1), (8, acts(2))];
        assert_eq!(told([open()].into_iter().chain(again).collect()).len(), 1, "each process calls the roll");
    }

    #[test]
    fn a_restart_that_skips_recovery_after_a_disk_loss_is_a_violation() {
        for memory in [RecoveryStatus::Whole, RecoveryStatus::Doubtful] {
            let bad = story([
                (1, opened(2, 2, RecoveryStatus::Recovering)),
                (2, taken(2, 2)),
                (3, started(2)),
                (4, opened(2, 2, memory)),
            ]);
            assert_matches!(no_amnesia(&bad)[..], [SimulationViolation::Amnesia { host: HostId(2), .. }]);
        }
        let before = [
            (1, opened(2, 2, RecoveryStatus::Recovering)),
            (2, taken(2, 2)),
            (3, started(2)),
            (4, opened(2, 2, RecoveryStatus::Recovering)),
        ];
        let after =
            |between| before.clone().into_iter().chain([(5, memory(2, between)), (6, opened(2, 2, RecoveryStatus::Whole))]);
        assert_eq!(no_amnesia(&story(after(RecoveryStatus::Whole))), [], "it continues the one that has called the roll");
        assert_eq!(no_amnesia(&story(after(RecoveryStatus::Doubtful))).len(), 1, "that one still owed something");
        let honest =
            story([(1, opened(2, 2, RecoveryStatus::Recovering)), (3, started(2)), (4, opened(2, 2, RecoveryStatus::Whole))]);
        assert_eq!(no_amnesia(&honest), [], "its disk was not touched");
        let (again, back) = ((3, started(2)), (2, SimulationEvent::DiskRestored { host: HostId(2), replica: ReplicaId::new(2) }));
        let put_right = [
            (1, opened(2, 2, RecoveryStatus::Recovering)),
            (2, taken(2, 2)),
            back,
            again,
            (4, opened(2, 2, RecoveryStatus::Whole)),
        ];
        assert_eq!(no_amnesia(&story(put_right)), [], "it holds what was promised");
    }

    #[test]
    fn a_wiped_replica_may_act_under_a_new_raft_id_but_a_clone_or_its_stale_original_may_not() {
        let healed = [
            (1, opened(2, 2, RecoveryStatus::Recovering)),
            (2, taken(2, 2)),
            (3, opened(2, 57, RecoveryStatus::Whole)),
            (4, acts(2)),
        ];
        assert_eq!(no_amnesia(&story(healed)), []);
        let outlived = [
            (1, opened(2, 2, RecoveryStatus::Whole)),
            (2, SimulationEvent::CloneWasAhead { host: HostId(2), replica: ReplicaId::new(2) }),
        ];
        let then = |rest: Vec<(u64, SimulationEvent)>| no_amnesia(&story(outlived.clone().into_iter().chain(rest)));
        assert_eq!(then(vec![(3, opened(2, 2, RecoveryStatus::Whole))]), [], "nothing on its machine tells of the copy");
        assert_eq!(then(vec![(3, opened(2, 2, RecoveryStatus::Whole)), (4, acts(2))]).len(), 1, "but others do");
        assert_eq!(then(vec![(4, signed(2, 7, 0xaa))]).len(), 1, "nor does a process that stood still go on");
        assert_eq!(
            then(vec![(4, signed_after(2, 7, 0xaa, Duration::from_millis(3)))]),
            [],
            "save with what it had claimed before"
        );
        let copy = [(1, taken(12, 2)), (2, opened(12, 2, RecoveryStatus::Recovering)), (3, acts(12))];
        assert_matches!(no_amnesia(&story(copy))[..], [SimulationViolation::Amnesia { host: HostId(12), .. }]);
    }

    #[test]
    fn two_leaders_in_one_term_are_a_violation_unless_a_quorum_lost_its_disks() {
        let one = [(1, acts_in(1, 4)), (2, acts_in(2, 5)), (3, acts_in(2, 5))];
        assert_eq!(no_amnesia(&story(one)), []);
        let two = [(1, acts_in(1, 4)), (2, acts_in(2, 4))];
        assert_matches!(
            no_amnesia(&story(two))[..],
            [SimulationViolation::TwoLeaders { first: HostId(1), second: HostId(2), .. }]
        );
        let forgotten = [
            (1, acts_in(1, 4)),
            (2, taken(2, 2)),
            (3, taken(3, 3)),
            (4, acts_in(1, 4)),
            (5, opened(2, 2, RecoveryStatus::Recovering)),
        ];
        assert_eq!(no_amnesia(&story(forgotten)), []);
    }
}
