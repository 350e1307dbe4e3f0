//! The vote and log position that a replica has made durable, and that other replicas may rely on.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::primitives::chain::{Position, TermIndex};
use crate::raft::VoteRecord;

/// A replica's durable vote and last log entry. Other replicas rely on it never returning to an older vote and keeping its log up
/// to `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DurableState {
    pub(crate) vote: Option<VoteRecord>,
    pub(crate) last: Option<Position>,
}

impl DurableState {
    /// Returns true if there is neither a vote nor an entry, as in a store that was never used.
    pub(crate) fn is_empty(&self) -> bool {
        self.vote.is_none() && self.last.is_none()
    }

    pub(crate) fn term(&self) -> u64 {
        self.vote.map_or(0, |vote| vote.term)
    }

    /// Returns the term and index of the last entry.
    pub(crate) fn place(&self) -> Option<TermIndex> {
        self.last.map(|last| (last.term, last.index))
    }

    /// Checks whether `self` certainly still holds the vote and entries of `earlier`, an older state of the same Raft id. Returns
    /// false if the log now ends earlier, even though a leader of a later term may have truncated it legitimately.
    #[cfg(any(test, feature = "simulation"))]
    pub fn keeps(&self, earlier: &Self) -> bool {
        !self.has_lost(earlier) && self.place() >= earlier.place()
    }

    /// Checks whether `self` has lost a vote or an entry compared with the `earlier` durable state of the same replica.
    ///
    /// Returns false when uncertain. A leader of a later term may legitimately truncate the log, so log lengths are compared only
    /// within one term.
    pub(crate) fn has_lost(&self, earlier: &Self) -> bool {
        if self.term() != earlier.term() {
            return self.term() < earlier.term();
        }
        if let (Some(own), Some(before)) = (self.vote, earlier.vote)
            && own.voted_for != before.voted_for
            // A vote for a candidate may legitimately be replaced by a vote for the elected leader of the same term.
            && (before.committed || !own.committed)
        {
            return true;
        }
        earlier.place().is_some_and(|place| place.0 == earlier.term() && self.place() < Some(place))
    }
}

impl fmt::Display for DurableState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {}, ", self.term())?;
        match self.place() {
            Some((term, index)) => write!(f, "entry {index} of term {term}"),
            None => f.write_str("no entry"),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::primitives::chain::EntryHash;
    use crate::primitives::incarnation::RaftId;

    pub(crate) fn durable_state(term: u64, voted_for: u64, last: Option<(u64, u64)>) -> DurableState {
        let last = last.map(|(term, index)| Position { term, index, chain: EntryHash::default() });
        DurableState { vote: Some(VoteRecord { term, voted_for: RaftId::new(voted_for), committed: false }), last }
    }

    #[test]
    fn an_older_term_a_changed_vote_or_a_shorter_log_in_the_same_term_counts_as_data_loss() {
        let promised = durable_state(3, 1, Some((3, 10)));
        for (store, forgets) in [
            (promised, false),
            (durable_state(4, 2, Some((3, 8))), false),
            (durable_state(3, 1, Some((3, 11))), false),
            (durable_state(2, 1, Some((3, 10))), true),
            (durable_state(3, 2, Some((3, 10))), true),
            (durable_state(3, 1, Some((3, 9))), true),
            (durable_state(3, 1, Some((2, 99))), true),
            (durable_state(3, 1, None), true),
            (DurableState::default(), true),
        ] {
            assert_eq!(store.has_lost(&promised), forgets, "{store:?}");
        }
        let before_its_first_entry = durable_state(3, 1, Some((2, 10)));
        let cut = durable_state(3, 1, Some((2, 5)));
        assert!(!cut.has_lost(&before_its_first_entry), "the leader of term 3 may have cut it");
        assert!(!cut.keeps(&before_its_first_entry), "and may not");
        assert!(durable_state(4, 2, Some((3, 10))).keeps(&promised) && !durable_state(3, 2, Some((3, 10))).keeps(&promised));
    }

    #[test]
    fn a_committed_vote_may_replace_an_uncommitted_vote_of_its_term_but_not_the_reverse() {
        let (voted, mut elected) = (durable_state(3, 1, None), durable_state(3, 2, None));
        elected.vote.as_mut().unwrap().committed = true;
        assert!(!elected.has_lost(&voted));
        assert!(voted.has_lost(&elected));
    }
}
