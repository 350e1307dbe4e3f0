//! Members whose log has another entry where this one has one, with the same term and index: to Raft the two are the same (safety rule R2).
//!
//! One side of two is wrong, and they cannot tell which. So the members count: this replica goes on while those that contradict it leave
//! enough voters for a quorum that shares its history, and does not hear the others. What their history held may have been signed: a
//! closing is demanded (R7).

use std::collections::{BTreeMap, BTreeSet};

use ollin_planted::{Fault, planted};

use crate::chain::Place;
use crate::incarnation::{Incarnation, RaftId};

/// A process that contradicts this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Dissenter {
    boot: u64,
    /// Term and index of the latest entry in dispute.
    entry: Place,
}

/// Who contradicts this replica, and who counts.
#[derive(Debug, Default)]
pub(super) struct Dissent {
    /// The voters of every configuration in force.
    configurations: Vec<BTreeSet<RaftId>>,
    dissenters: BTreeMap<RaftId, Dissenter>,
}

impl Dissent {
    /// Before Raft has read its log it names no voters.
    pub(super) fn count_by(&mut self, configurations: Vec<BTreeSet<RaftId>>) {
        if !configurations.is_empty() {
            self.configurations = configurations;
        }
    }

    /// A process holds another entry there. Whether it did not contradict before.
    pub(super) fn note(&mut self, process: Incarnation, entry: Place) -> bool {
        let known = self.of(process);
        self.dissenters
            .insert(process.raft_id, Dissenter { boot: process.boot, entry: known.map_or(entry, |known| known.max(entry)) });
        known.is_none()
    }

    /// A process holds the same entry `index`, and so the same ones before it.
    pub(super) fn agrees(&mut self, raft_id: RaftId, index: u64) {
        if self.dissenters.get(&raft_id).is_some_and(|dissenter| dissenter.entry.1 <= index) {
            self.dissenters.remove(&raft_id);
        }
    }

    /// The entry that a process disputes.
    pub(super) fn of(&self, process: Incarnation) -> Option<Place> {
        self.dissenters.get(&process.raft_id).filter(|dissenter| dissenter.boot == process.boot).map(|dissenter| dissenter.entry)
    }

    /// Whether no quorum can share this replica's history.
    pub(super) fn prevails(&self) -> bool {
        let is_left = |voters: &BTreeSet<RaftId>| {
            let others = voters.iter().filter(|id| self.dissenters.contains_key(id)).count();
            voters.len() - others > voters.len() / 2
        };
        !planted(Fault::OutvotedHistoryKept) && (self.configurations.is_empty() || !self.configurations.iter().all(is_left))
    }

    /// Who contradicts.
    pub(super) fn replicas(&self) -> Vec<RaftId> {
        self.dissenters.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::incarnation::tests::incarnation;

    fn of_voters(configurations: &[&[u64]]) -> Dissent {
        let mut dissent = Dissent::default();
        dissent.count_by(configurations.iter().map(|voters| voters.iter().copied().map(RaftId::new).collect()).collect());
        dissent
    }

    #[test]
    fn it_prevails_where_it_leaves_no_quorum_of_a_configuration_in_force() {
        let prevails = |configurations: &[&[u64]], dissenters: &[u64]| {
            let mut dissent = of_voters(configurations);
            assert!(dissenters.iter().all(|id| dissent.note(incarnation(*id, 7), (1, 1))));
            dissent.prevails()
        };
        assert!(!prevails(&[&[1, 2, 3]], &[3]) && prevails(&[&[1, 2, 3]], &[2, 3]));
        assert!(prevails(&[&[1, 2]], &[2]), "of two nobody can tell which is wrong");
        assert!(!prevails(&[&[1, 2, 3]], &[4]), "a learner has no vote");
        assert!(prevails(&[&[1]], &[1]), "a learner is wrong where the only voter says so");
        assert!(prevails(&[&[1, 2, 3], &[1, 2]], &[2]), "both configurations count while one gives way to the other");
        assert!(prevails(&[], &[2]), "who the voters are is not known yet");
    }

    #[test]
    fn a_process_contradicts_until_it_holds_the_disputed_entry_or_another_one_takes_its_place() {
        let mut dissent = of_voters(&[&[1, 2, 3]]);
        assert!(dissent.note(incarnation(3, 7), (2, 10)) && !dissent.note(incarnation(3, 7), (1, 5)), "it is known");
        dissent.agrees(RaftId::new(3), 9);
        assert_eq!(
            (dissent.of(incarnation(3, 7)), dissent.of(incarnation(3, 8)), dissent.of(incarnation(2, 7))),
            (Some((2, 10)), None, None)
        );
        dissent.agrees(RaftId::new(3), 10);
        assert_eq!((dissent.of(incarnation(3, 7)), dissent.replicas()), (None, vec![]));
        assert!(
            dissent.note(incarnation(3, 7), (2, 10)) && dissent.note(incarnation(3, 8), (2, 10)),
            "its successor may have the same log"
        );
    }
}
