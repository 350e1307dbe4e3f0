//! The log entry format that is hashed, stored and sent to other replicas. It uses no openraft types.

use bytes::Bytes;
use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

use crate::membership::MembershipRecord;
use crate::primitives::chain::{EntryHash, TermIndex};
use crate::primitives::checksummed::{self, ChecksummedError};

/// The version of [`EntryBody`]'s encoding and of the stored entry format.
const VERSION: u8 = 1;
/// The size of the header of a stored entry, which is `version ‖ previous chain hash ‖ chain hash`.
const HEADER_BYTES: usize = 65;

/// An entry of the signing log in this crate's own format, which does not depend on openraft's types.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogEntry {
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) body: EntryBody,
}

/// The contents of a log entry. The position of a variant is part of the format, so append new variants and never reorder them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EntryBody {
    /// The entry is the no-op that a new leader writes first.
    Blank,
    /// The entry holds an encoded [`crate::state::command::CommandEnvelope`]. It is decoded only when applied, so that every
    /// replica stores and hashes exactly the bytes that were proposed to Raft.
    Command(Bytes),
    Membership(MembershipRecord),
}

/// A cluster membership, with the log entry that set it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredMembership {
    /// The term and index of the log entry that set this membership.
    pub(crate) set_by: Option<TermIndex>,
    pub(crate) membership: MembershipRecord,
}

/// A log entry that was read from the store and matches its own chain hash. It also carries the chain hash that it claims to
/// follow, which the caller must still compare with the previous entry's hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredEntry {
    pub(crate) before: EntryHash,
    pub(crate) chain: EntryHash,
    pub(crate) entry: LogEntry,
}

/// An error from decoding or verifying a stored log entry.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    /// The record is truncated, has another version, or cannot be decoded as an entry.
    #[error(transparent)]
    Seal(#[from] ChecksummedError),
    /// The entry's contents do not match its stored chain hash.
    #[error("the contents do not match the hash chain")]
    Chain,
    /// The record decodes to an entry, but encoding that entry gives different bytes.
    #[error("the entry is not in canonical form")]
    NotCanonical,
    /// The index inside the entry differs from the index under which it is stored.
    #[error("the entry is stored at the wrong index: it has term {term} and index {index}")]
    Misplaced { term: u64, index: u64 },
}

impl LogEntry {
    /// Computes this entry's chain hash from `before`, the chain hash of the previous entry.
    pub(crate) fn chain_after(&self, before: EntryHash) -> EntryHash {
        before.extend(self.term, self.index, &checksummed::to_bytes(&self.body))
    }

    /// Encodes the entry for storage as `version ‖ previous chain hash ‖ chain hash ‖ postcard(entry)`.
    pub(crate) fn to_record(&self, before: EntryHash, chain: EntryHash) -> Vec<u8> {
        let body = checksummed::to_bytes(self);
        let mut record = Vec::with_capacity(HEADER_BYTES + body.len());
        record.push(VERSION);
        record.extend_from_slice(before.as_bytes());
        record.extend_from_slice(chain.as_bytes());
        record.extend_from_slice(&body);
        record
    }

    /// Decodes the stored entry at `index` and verifies its contents against its chain hash.
    pub(crate) fn from_record(index: u64, record: &[u8]) -> Result<StoredEntry, EntryError> {
        let truncated = ChecksummedError::Truncated { bytes: record.len() };
        let Some((&version, rest)) = record.split_first() else {
            return Err(truncated.into());
        };
        if version != VERSION {
            return Err(ChecksummedError::Version { found: version }.into());
        }
        let (Some((before, rest)), true) = (rest.split_first_chunk::<32>(), record.len() >= HEADER_BYTES) else {
            return Err(truncated.into());
        };
        let Some((chain, body)) = rest.split_first_chunk::<32>() else {
            return Err(truncated.into());
        };
        let (before, chain) = (EntryHash::from_bytes(*before), EntryHash::from_bytes(*chain));
        let entry: LogEntry = checksummed::from_bytes(body)?;
        if entry.index != index {
            return Err(EntryError::Misplaced { term: entry.term, index: entry.index });
        }
        // The chain hash is computed from the re-encoded entry, so the hash check alone would accept a non-canonical encoding.
        if checksummed::to_bytes(&entry) != body {
            return Err(EntryError::NotCanonical);
        }
        if entry.chain_after(before) != chain && !planted(Fault::EntryUnverified) {
            return Err(EntryError::Chain);
        }
        Ok(StoredEntry { before, chain, entry })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::BTreeMap;

    use super::*;
    use crate::membership::Member;
    use crate::primitives::incarnation::RaftId;
    use crate::primitives::incarnation::tests::raft_ids;

    fn entries() -> Vec<LogEntry> {
        let member = Member { address: "127.0.0.1:1".to_owned(), fingerprint: [3; 32], ..Member::default() };
        let membership =
            MembershipRecord { configurations: vec![raft_ids([1, 2])], members: BTreeMap::from([(RaftId::new(1), member)]) };
        let bodies = [EntryBody::Blank, EntryBody::Command(Bytes::from_static(b"command")), EntryBody::Membership(membership)];
        bodies.into_iter().map(|body| LogEntry { term: 4, index: 9, body }).collect()
    }

    #[test]
    fn every_kind_of_log_entry_survives_encoding_and_decoding() {
        for entry in entries() {
            let before = EntryHash::from_bytes([5; 32]);
            let chain = entry.chain_after(before);
            let read = LogEntry::from_record(9, &entry.to_record(before, chain)).unwrap();
            assert_eq!(read, StoredEntry { before, chain, entry });
        }
    }

    #[test]
    fn a_corrupted_truncated_or_misplaced_log_entry_is_refused() {
        for entry in entries() {
            let record = entry.to_record(EntryHash::default(), entry.chain_after(EntryHash::default()));
            for position in 0..record.len() {
                assert!(LogEntry::from_record(9, &record[..position]).is_err(), "cut at {position}");
                let mut changed = record.clone();
                changed[position] ^= 0x10;
                assert!(LogEntry::from_record(9, &changed).is_err(), "changed at {position}");
            }
            assert_matches!(LogEntry::from_record(8, &record), Err(EntryError::Misplaced { term: 4, index: 9 }));
        }
    }
}
