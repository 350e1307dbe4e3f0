//! Tracks members whose log has a different entry at the same term and index as ours. Raft alone would treat the two entries as
//! identical (safety rule R2).
//!
//! One of the two logs is wrong, and neither replica can tell which, so the majority decides. This replica ignores the diverged
//! members, and continues as long as the remaining voters can form a quorum. Duties in the other history may have been signed, so
//! the slots that have begun must be closed (R7).

use std::collections::{BTreeMap, BTreeSet};

use ollin_planted::{Fault, planted};

use crate::primitives::chain::TermIndex;
use crate::primitives::incarnation::{Incarnation, RaftId};

/// A process whose log has diverged from this replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DivergedProcess {
    boot: u64,
    /// The term and index of the latest entry known to differ.
    entry: TermIndex,
}

/// The members whose logs have diverged from ours, and the voter sets needed to check whether a quorum remains.
#[derive(Debug, Default)]
pub(super) struct Divergence {
    /// The voters of each current configuration. There are two sets during a joint change.
    configurations: Vec<BTreeSet<RaftId>>,
    dissenters: BTreeMap<RaftId, DivergedProcess>,
}

impl Divergence {
    /// Sets the voter configurations. An empty list is ignored, because Raft reports no voters until it has read its log.
    pub(super) fn set_voters(&mut self, configurations: Vec<BTreeSet<RaftId>>) {
        if !configurations.is_empty() {
            self.configurations = configurations;
        }
    }

    /// Records that the log of `process` differs from ours at the term and index `entry`. Returns true if the process was not
    /// already known to diverge.
    pub(super) fn note(&mut self, process: Incarnation, entry: TermIndex) -> bool {
        let known = self.disputed_entry(process);
        self.dissenters.insert(
            process.raft_id,
            DivergedProcess { boot: process.boot, entry: known.map_or(entry, |known| known.max(entry)) },
        );
        known.is_none()
    }

    /// Records that a member's log matches ours up to `index`. Clears its divergence if the disputed entry is at or before
    /// `index`.
    pub(super) fn agrees(&mut self, raft_id: RaftId, index: u64) {
        if self.dissenters.get(&raft_id).is_some_and(|dissenter| dissenter.entry.1 <= index) {
            self.dissenters.remove(&raft_id);
        }
    }

    /// Returns the term and index at which the log of `process` differs from ours, if it does.
    pub(super) fn disputed_entry(&self, process: Incarnation) -> Option<TermIndex> {
        self.dissenters.get(&process.raft_id).filter(|dissenter| dissenter.boot == process.boot).map(|dissenter| dissenter.entry)
    }

    /// Returns true if so many voters have diverged that no quorum can share this replica's history.
    pub(super) fn leaves_no_quorum(&self) -> bool {
        let is_left = |voters: &BTreeSet<RaftId>| {
            let others = voters.iter().filter(|id| self.dissenters.contains_key(id)).count();
            voters.len() - others > voters.len() / 2
        };
        !planted(Fault::OutvotedHistoryKept) && (self.configurations.is_empty() || !self.configurations.iter().all(is_left))
    }

    pub(super) fn replicas(&self) -> Vec<RaftId> {
        self.dissenters.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primitives::incarnation::tests::incarnation;

    fn of_voters(configurations: &[&[u64]]) -> Divergence {
        let mut dissent = Divergence::default();
        dissent.set_voters(configurations.iter().map(|voters| voters.iter().copied().map(RaftId::new).collect()).collect());
        dissent
    }

    #[test]
    fn it_prevails_where_it_leaves_no_quorum_of_a_configuration_in_force() {
        let prevails = |configurations: &[&[u64]], dissenters: &[u64]| {
            let mut dissent = of_voters(configurations);
            assert!(dissenters.iter().all(|id| dissent.note(incarnation(*id, 7), (1, 1))));
            dissent.leaves_no_quorum()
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
            (
                dissent.disputed_entry(incarnation(3, 7)),
                dissent.disputed_entry(incarnation(3, 8)),
                dissent.disputed_entry(incarnation(2, 7))
            ),
            (Some((2, 10)), None, None)
        );
        dissent.agrees(RaftId::new(3), 10);
        assert_eq!((dissent.disputed_entry(incarnation(3, 7)), dissent.replicas()), (None, vec![]));
        assert!(
            dissent.note(incarnation(3, 7), (2, 10)) && dissent.note(incarnation(3, 8), (2, 10)),
            "its successor may have the same log"
        );
    }
}
