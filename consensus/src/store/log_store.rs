//! Implements openraft's log storage, which holds the entries, the vote and the commit position.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use ollin_planted::{Fault, planted};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use parking_lot::RwLock;

use super::database::{BASE, COMMITTED, Database, VOTE};
use super::disk::DiskBatch;
use super::durable::DurabilityTracker;
use super::entry_cache::{EntryCache, bytes_of};
use super::error::StoreError;
use super::machine::SharedState;
use super::sync::SyncQueue;
use crate::primitives::chain::{ChainIndex, EntryHash, Position, PurgedEntry, TermIndex};
use crate::primitives::incarnation::RaftId;
use crate::raft::{LogId, Raft, RaftEntryOf, Vote, VoteRecord, from_log_id, log_id};
use crate::state::entry::LogEntry;

/// The number of bytes of entries after which a read for replication stops.
const MAX_READ_BYTES: usize = 4 << 20;

/// The Raft log storage, which also serves as openraft's log reader. Clones share the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    database: Arc<Database>,
    /// The index of the log's entry hashes, which is read for every frame. Its lock is held while entries are written, so it
    /// always matches the stored log.
    chain: Arc<RwLock<ChainIndex>>,
    /// The cache of the newest log entries. It is changed only under the lock of the `chain` field, which is also held while
    /// entries are written.
    recent: Arc<RwLock<EntryCache>>,
    /// The vote as reported to openraft. It equals the stored vote, except that after a restart, a vote that shows this replica
    /// as the elected leader is reported as uncommitted. The replica must therefore win a new election before it leads.
    vote: Arc<RwLock<Option<VoteRecord>>>,
    state: SharedState,
    sync: SyncQueue,
    durable: DurabilityTracker,
}

/// An error from an append, read or purge that would be inconsistent with the log.
#[derive(Debug, thiserror::Error)]
enum LogStoreError {
    #[error("entry {found} cannot follow, expected {expected}")]
    Hole { expected: u64, found: u64 },
    #[error("entry {index} cannot follow: the chain before it is unknown")]
    NoChain { index: u64 },
    #[error("entry {index} of term {term} is gone, the log holds term {held}")]
    OtherTerm { index: u64, term: u64, held: u64 },
}

impl LogStore {
    /// Creates the log storage for the replica `raft_id`. A stored vote for this replica itself is treated as uncommitted, so
    /// that it must win a new election before it leads (safety rule R1).
    pub(crate) fn new(
        database: Arc<Database>,
        chain: Arc<RwLock<ChainIndex>>,
        state: SharedState,
        sync: SyncQueue,
        durable: DurabilityTracker,
        raft_id: RaftId,
    ) -> Result<Self, StoreError> {
        let mut vote: Option<VoteRecord> = database.value(VOTE)?;
        if let Some(vote) = &mut vote
            && vote.voted_for == raft_id
            && !planted(Fault::LeaderByMemory)
        {
            vote.committed = false;
        }
        Ok(Self { database, chain, recent: Arc::default(), vote: Arc::new(RwLock::new(vote)), state, sync, durable })
    }

    /// Returns the same log with an empty entry cache, so that reads go to the disk.
    #[cfg(test)]
    pub(super) fn on_disk(&self) -> Self {
        Self { recent: Arc::default(), ..self.clone() }
    }

    fn write(&self, batch: DiskBatch) -> io::Result<()> {
        self.database.write(batch).map_err(io::Error::other)
    }

    fn read(&self, range: impl RangeBounds<u64>, limit_bytes: usize) -> io::Result<Vec<RaftEntryOf>> {
        let first = match range.start_bound() {
            Bound::Included(first) => *first,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        if let Some(entries) = self.recent.read().read(first, &range, limit_bytes) {
            return Ok(entries);
        }
        let mut entries: Vec<RaftEntryOf> = Vec::new();
        let mut bytes = 0;
        for stored in self.database.entries(first) {
            let stored = stored.map_err(io::Error::other)?;
            let (term, index) = (stored.entry.term, stored.entry.index);
            if !range.contains(&index) || bytes >= limit_bytes {
                break;
            }
            if let Some(last) = entries.last()
                && index != last.log_id.index + 1
            {
                return Err(io::Error::other(LogStoreError::Hole { expected: last.log_id.index + 1, found: index }));
            }
            // Only a different hash within the same term is corruption. An entry of another term may have been replaced since the
            // read began.
            if self.chain.read().contradicts(&Position { term, index, chain: stored.chain }) {
                return Err(io::Error::other(StoreError::Broken { index }));
            }
            let entry = stored.entry.into_raft().map_err(io::Error::other)?;
            bytes += bytes_of(&entry);
            entries.push(entry);
        }
        Ok(entries)
    }

    /// Returns the chain hash of the last entry to be purged. It is taken from the log, from a just-installed snapshot, or from
    /// the following entry.
    fn chain_of_purged(&self, term: u64, index: u64) -> io::Result<Option<EntryHash>> {
        if let Some(held) = self.chain.read().at(index) {
            if held.term != term {
                return Err(io::Error::other(LogStoreError::OtherTerm { index, term, held: held.term }));
            }
            return Ok(Some(held.chain));
        }
        if let Some(applied) = self.state.read().applied()
            && (applied.term, applied.index) == (term, index)
        {
            return Ok(Some(applied.chain));
        }
        let follows = self.chain.read().first().is_some_and(|first| first.index == index + 1);
        match self.database.entries(index + 1).next() {
            Some(first) if follows => Ok(Some(first.map_err(io::Error::other)?.before)),
            Some(_) | None => Ok(None),
        }
    }
}

impl RaftLogReader<Raft> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<RaftEntryOf>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(range, usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntryOf>> {
        self.read(start..end, MAX_READ_BYTES)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.vote.read().map(VoteRecord::into_raft))
    }
}

impl RaftLogStorage<Raft> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Raft>> {
        let chain = self.chain.read();
        let last_purged_log_id = chain.base().map(|base| log_id(base.term, base.index));
        let last_log_id = chain.last().map(|last| log_id(last.term, last.index)).or(last_purged_log_id);
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let record = VoteRecord::from(vote);
        let mut batch = DiskBatch::default();
        self.database.put_value(&mut batch, VOTE, &record);
        self.write(batch)?;
        self.durable.vote_written(record);
        if !planted(Fault::VoteNotSynced) {
            self.sync.barrier().await.map_err(io::Error::other)?;
        }
        *self.vote.write() = Some(record);
        Ok(())
    }

    /// Stores the commit position without a sync. If it is lost, the leader sends it again. The write-ahead log keeps writes in
    /// order, so the position never survives without the entries that it covers.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut batch = DiskBatch::default();
        self.database.put_value(&mut batch, COMMITTED, &committed.as_ref().map(from_log_id));
        self.write(batch)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let committed: Option<Option<TermIndex>> = self.database.value(COMMITTED).map_err(io::Error::other)?;
        Ok(committed.flatten().map(|(term, index)| log_id(term, index)))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Raft>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntryOf> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        {
            let mut index = self.chain.write();
            let mut batch = DiskBatch::default();
            let mut added = Vec::new();
            let (mut before, mut next) = index.tail();
            for given in entries {
                let entry = LogEntry::from(&given);
                let expected = next.unwrap_or(entry.index);
                if entry.index != expected {
                    return Err(io::Error::other(LogStoreError::Hole { expected, found: entry.index }));
                }
                let known = before.ok_or(io::Error::other(LogStoreError::NoChain { index: entry.index }))?;
                let chain = entry.chain_after(known);
                self.database.put_entry(&mut batch, &entry, known, chain);
                added.push((Position { term: entry.term, index: entry.index, chain }, given));
                (before, next) = (Some(chain), entry.index.checked_add(1));
            }
            self.write(batch)?;
            let mut recent = self.recent.write();
            for (position, entry) in added {
                index.push(position);
                recent.push(entry);
            }
        }
        self.sync.append(callback).await.map_err(io::Error::other)
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let first = last_log_id.map_or(0, |id| id.index + 1);
        {
            let mut index = self.chain.write();
            let Some(last) = index.last().copied() else { return Ok(()) };
            let mut batch = DiskBatch::default();
            let held = index.first().map_or(first, |held| held.index.max(first));
            for gone in held..=last.index {
                self.database.delete_entry(&mut batch, gone);
            }
            self.durable.before_truncate(&index, first)?;
            self.write(batch)?;
            index.truncate_from(first);
            self.recent.write().truncate_from(first);
        }
        self.sync.barrier().await.map_err(io::Error::other)
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let (term, index) = from_log_id(&upto);
        let base = PurgedEntry { term, index, chain: self.chain_of_purged(term, index)? };
        let is_all = {
            let mut chain = self.chain.write();
            let mut batch = DiskBatch::default();
            self.database.put_value(&mut batch, BASE, &base);
            if let (Some(first), Some(last)) = (chain.first(), chain.last()) {
                for gone in first.index..=last.index.min(index) {
                    self.database.delete_entry(&mut batch, gone);
                }
            }
            self.write(batch)?;
            chain.purge(base);
            self.recent.write().purge(index);
            chain.last().is_none()
        };
        // If a snapshot has replaced the whole log, sync now. Other replicas learn that it is durable only after a sync, and the
        // next sync might be hours away.
        if is_all { self.sync.barrier().await.map_err(io::Error::other) } else { Ok(()) }
    }
}
