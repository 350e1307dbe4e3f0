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
    contradicting_replicas: BTreeMap<RaftId, DivergedProcess>,
}

impl Divergence {
    /// Sets the voter configurations. An empty list is ignored, because Raft reports no voters until it has read its log.
    pub(super) fn set_voters(&mut self, configurations: Vec<BTreeSet<RaftId>>) {
        if !configurations.is_empty() {
            self.configurations = configurations;
        }
    }

    pub(super) fn voters(&self) -> &[BTreeSet<RaftId>] {
        &self.configurations
    }

    /// Records that the log of `process` differs from ours at the term and index `entry`. Returns true if the process was not
    /// already known to diverge.
    pub(super) fn note(&mut self, process: Incarnation, entry: TermIndex) -> bool {
        let known = self.disputed_entry(process);
        self.contradicting_replicas.insert(
            process.raft_id,
            DivergedProcess { boot: process.boot, entry: known.map_or(entry, |known| known.max(entry)) },
        );
        known.is_none()
    }

    /// Records that a member's log matches ours up to `index`. Clears its divergence if the disputed entry is at or before
    /// `index`.
    pub(super) fn agrees(&mut self, raft_id: RaftId, index: u64) {
        if self.contradicting_replicas.get(&raft_id).is_some_and(|contradicting_replica| contradicting_replica.entry.1 <= index) {
            self.contradicting_replicas.remove(&raft_id);
        }
    }

    /// Returns the term and index at which the log of `process` differs from ours, if it does.
    pub(super) fn disputed_entry(&self, process: Incarnation) -> Option<TermIndex> {
        self.contradicting_replicas
            .get(&process.raft_id)
            .filter(|contradicting_replica| contradicting_replica.boot == process.boot)
            .map(|contradicting_replica| contradicting_replica.entry)
    }

    /// Returns true if so many voters have diverged that no quorum can share this replica's history.
    pub(super) fn leaves_no_quorum(&self) -> bool {
        let is_left = |voters: &BTreeSet<RaftId>| {
            let others = voters.iter().filter(|id| self.contradicting_replicas.contains_key(id)).count();
            voters.len() - others > voters.len() / 2
        };
        !planted(Fault::OutvotedHistoryKept) && (self.configurations.is_empty() || !self.configurations.iter().all(is_left))
    }

    pub(super) fn replicas(&self) -> Vec<RaftId> {
        self.contradicting_replicas.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primitives::incarnation::tests::incarnation;

    fn of_voters(configurations: &[&[u64]]) -> Divergence {
        let mut divergence = Divergence::default();
        divergence.set_voters(configurations.iter().map(|voters| voters.iter().copied().map(RaftId::new).collect()).collect());
        divergence
    }

    #[test]
    fn divergence_is_fatal_if_the_agreeing_voters_lack_a_quorum_in_any_configuration() {
        let prevails = |configurations: &[&[u64]], contradicting_replicas: &[u64]| {
            let mut divergence = of_voters(configurations);
            assert!(contradicting_replicas.iter().all(|id| divergence.note(incarnation(*id, 7), (1, 1))));
            divergence.leaves_no_quorum()
        };
        assert!(!prevails(&[&[1, 2, 3]], &[3]) && prevails(&[&[1, 2, 3]], &[2, 3]));
        assert!(prevails(&[&[1, 2]], &[2]), "of two nobody can tell which is wrong");
        assert!(!prevails(&[&[1, 2, 3]], &[4]), "a learner has no vote");
        assert!(prevails(&[&[1]], &[1]), "a learner is wrong where the only voter says so");
        assert!(prevails(&[&[1, 2, 3], &[1, 2]], &[2]), "both configurations count while one gives way to the other");
        assert!(prevails(&[], &[2]), "who the voters are is not known yet");
    }

    #[test]
    fn a_peer_counts_as_diverged_until_it_agrees_on_the_disputed_entry_or_restarts() {
        let mut divergence = of_voters(&[&[1, 2, 3]]);
        assert!(divergence.note(incarnation(3, 7), (2, 10)) && !divergence.note(incarnation(3, 7), (1, 5)), "it is known");
        divergence.agrees(RaftId::new(3), 9);
        assert_eq!(
            (
                divergence.disputed_entry(incarnation(3, 7)),
                divergence.disputed_entry(incarnation(3, 8)),
                divergence.disputed_entry(incarnation(2, 7))
            ),
            (Some((2, 10)), None, None)
        );
        divergence.agrees(RaftId::new(3), 10);
        assert_eq!((divergence.disputed_entry(incarnation(3, 7)), divergence.replicas()), (None, vec![]));
        assert!(
            divergence.note(incarnation(3, 7), (2, 10)) && divergence.note(incarnation(3, 8), (2, 10)),
            "its successor may have the same log"
        );
    }
}
