//! The hash chain over the log's entries (safety rule R2). Raft compares only terms and indexes, so the chain is needed to detect
//! entries whose contents differ.

use std::collections::VecDeque;
use std::fmt;

use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The term and index of a log entry. The tuple's ordering matches the way Raft compares logs.
pub(crate) type TermIndex = (u64, u64);

/// The hash of the whole log up to and including one entry. It is `SHA-256(previous hash ‖ term ‖ index ‖ entry body)`, with each
/// number as eight big-endian bytes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct EntryHash([u8; 32]);

/// The term, index and chain hash of a log entry. Two logs with the same term and index but different hashes have diverged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) chain: EntryHash,
}

/// An in-memory index of the chain hashes of all log entries, and of the last purged entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChainIndex {
    /// The last entry that was purged from the front of the log, with its chain hash if that is known.
    base: Option<PurgedEntry>,
    /// The term, index and chain hash of each entry that is still in the log, in order and without gaps.
    entries: VecDeque<Position>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PurgedEntry {
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) chain: Option<EntryHash>,
}

impl EntryHash {
    pub(crate) fn extend(self, term: u64, index: u64, body: &[u8]) -> Self {
        let hash = Sha256::new().chain_update(self.0).chain_update(term.to_be_bytes()).chain_update(index.to_be_bytes());
        Self(hash.chain_update(body).finalize().into())
    }

    pub(crate) const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the first eight bytes of the hash as a big-endian number.
    pub(crate) fn prefix_u64(self) -> u64 {
        self.0.iter().take(8).fold(0, |mark, byte| mark << 8 | u64::from(*byte))
    }
}

impl fmt::Debug for EntryHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Display for EntryHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0[..8]))
    }
}

impl ChainIndex {
    pub(crate) fn new(base: Option<PurgedEntry>) -> Self {
        Self { base, entries: VecDeque::new() }
    }

    pub(crate) fn base(&self) -> Option<PurgedEntry> {
        self.base
    }

    pub(crate) fn first(&self) -> Option<&Position> {
        self.entries.front()
    }

    pub(crate) fn last(&self) -> Option<&Position> {
        self.entries.back()
    }

    /// Returns the position of the last entry, or of the last purged entry if the log is empty.
    pub(crate) fn last_position(&self) -> Option<Position> {
        let purged = || {
            let base = self.base?;
            Some(Position { term: base.term, index: base.index, chain: base.chain? })
        };
        self.last().copied().or_else(purged)
    }

    /// Returns the position of the last entry, or of the last purged entry if the log is empty. If the purged entry's chain hash
    /// is unknown, a zero hash is used, where `last_position` would return `None`.
    pub(crate) fn last_stored(&self) -> Option<Position> {
        let purged = |base: PurgedEntry| Position { term: base.term, index: base.index, chain: base.chain.unwrap_or_default() };
        self.last_position().or_else(|| self.base.map(purged))
    }

    /// Returns the position of the entry at `index`, if its chain hash is known.
    pub(crate) fn at(&self, index: u64) -> Option<Position> {
        if let Some(base) = self.base
            && base.index == index
        {
            return Some(Position { term: base.term, index, chain: base.chain? });
        }
        let offset = index.checked_sub(self.first()?.index)?;
        self.entries.get(usize::try_from(offset).ok()?).copied()
    }

    /// Returns the chain hash that the next entry must extend, and the next entry's index. The index is `None` if the log is
    /// empty and was never purged.
    pub(crate) fn tail(&self) -> (Option<EntryHash>, Option<u64>) {
        match (self.entries.back(), self.base) {
            (Some(last), _) => (Some(last.chain), last.index.checked_add(1)),
            (None, Some(base)) => (base.chain, base.index.checked_add(1)),
            (None, None) => (Some(EntryHash::default()), None),
        }
    }

    pub(crate) fn push(&mut self, position: Position) {
        self.entries.push_back(position);
    }

    /// Removes the entry at `index` and all later entries.
    pub(crate) fn truncate_from(&mut self, index: u64) {
        while self.entries.back().is_some_and(|last| last.index >= index) {
            self.entries.pop_back();
        }
    }

    /// Removes all entries up to and including `base`.
    pub(crate) fn purge(&mut self, base: PurgedEntry) {
        while self.entries.front().is_some_and(|first| first.index <= base.index) {
            self.entries.pop_front();
        }
        self.base = Some(base);
    }

    /// Checks whether this log has an entry with the same term and index as `other` but a different chain hash. Returns false if
    /// the entry is not known here.
    pub(crate) fn contradicts(&self, other: &Position) -> bool {
        self.at(other.index)
            .is_some_and(|own| own.term == other.term && own.chain != other.chain && !planted(Fault::ContentsNotCompared))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn index_of(count: u64) -> ChainIndex {
        let mut index = ChainIndex::default();
        let mut chain = EntryHash::default();
        for number in 0..count {
            chain = chain.extend(1, number, &[7]);
            index.push(Position { term: 1, index: number, chain });
        }
        index
    }

    #[test]
    fn an_entry_hash_depends_on_the_term_index_body_and_previous_hash() {
        let chain = EntryHash::default().extend(1, 2, b"body");
        for other in [(9, 2, &b"body"[..]), (1, 9, b"body"), (1, 2, b"Body")] {
            assert_ne!(chain, EntryHash::default().extend(other.0, other.1, other.2));
        }
        assert_ne!(chain, chain.extend(1, 2, b"body"), "so does what came before");
    }

    #[test]
    fn logs_diverge_only_if_their_hashes_differ_at_the_same_term_and_index() {
        let index = index_of(5);
        let same = index.at(3).unwrap();
        assert!(!index.contradicts(&same));
        assert!(index.contradicts(&Position { chain: EntryHash::from_bytes([1; 32]), ..same }));
        let unknown = Position { index: 9, ..same };
        assert!(!index.contradicts(&unknown));
        let other_term = Position { term: 2, chain: EntryHash::from_bytes([1; 32]), ..same };
        assert!(!index.contradicts(&other_term), "Raft resolves this one");
    }

    #[test]
    fn purging_the_log_keeps_the_hash_of_the_last_purged_entry() {
        let mut index = index_of(5);
        let third = index.at(3).unwrap();
        index.purge(PurgedEntry { term: 1, index: 3, chain: Some(third.chain) });
        assert_eq!(index.at(3), Some(third));
        assert_eq!((index.at(2), index.at(4).map(|at| at.index)), (None, Some(4)));
        index.truncate_from(4);
        assert_eq!(index.last_position(), Some(third));
        assert_eq!(index.tail(), (Some(third.chain), Some(4)));
    }
}
