//! Opens and verifies a replica's database, and reads and writes the values in it.

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::disk::{Disk, DiskBatch, DiskError, StoreTable};
use super::error::StoreError;
use super::sync_clock::SyncClock;
use crate::membership::EnlistToken;
use crate::primitives::chain::{ChainIndex, EntryHash, Position, PurgedEntry, TermIndex};
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::primitives::retired::Retired;
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, StoreBootHistory};
use crate::state::ReplicatedState;
use crate::state::entry::{EntryBody, LogEntry, StoredEntry, StoredMembership};

pub(super) const VOTE: &str = "vote";
pub(super) const COMMITTED: &str = "committed";
pub(super) const BASE: &str = "base";
const IDENTITY: &str = "identity";
const DESCENT: &str = "descent";
const RETIRED: &str = "retired";
const SNAPSHOT: &str = "snapshot";

/// A replica's database with Raft's log, vote and snapshot. It is closed when the last reference to it is dropped.
pub(crate) struct Database {
    disk: Box<dyn Disk>,
    clock: SyncClock,
    /// A channel that signals that the database has closed. This field is dropped last, so the disk is already closed when
    /// waiters wake.
    _closed: watch::Sender<()>,
}

/// The cluster, replica and Raft id that a store belongs to. A store without an identity has never been part of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreIdentity {
    pub(crate) cluster: [u8; 16],
    /// The replica's number in `cluster.json`, which stays the same when its Raft id changes.
    pub(crate) name: ReplicaId,
    pub(crate) id: RaftId,
    /// The token by which the log identifies the store that took the Raft id. `None` for an id assigned when the cluster was
    /// created.
    pub(crate) token: Option<EnlistToken>,
    /// True once the log has confirmed that this store owns its Raft id. Until then, another store of the same replica may have
    /// taken the id.
    pub(crate) enlisted: bool,
}

impl Database {
    /// Opens the store, which may be empty, and verifies every log entry and the hash chain.
    pub(crate) fn open(disk: Box<dyn Disk>) -> Result<(Self, ChainIndex), StoreError> {
        let database = Self { disk, clock: SyncClock::default(), _closed: watch::Sender::new(()) };
        let index = database.verify()?;
        Ok((database, index))
    }

    /// Returns a receiver whose `changed` fails once the database has closed.
    pub(crate) fn closed(&self) -> watch::Receiver<()> {
        self._closed.subscribe()
    }

    /// Returns the tracker that times this database's writes and syncs.
    pub(crate) fn clock(&self) -> &SyncClock {
        &self.clock
    }

    /// Syncs the store, then returns its vote and last entry. The sync is needed because the previous process may have left
    /// unsynced writes.
    pub(crate) async fn durable_state(&self, log: &ChainIndex) -> Result<DurableState, StoreError> {
        match self.flush_in_task() {
            Some(flushed) => flushed.await?,
            None => self.flush()?,
        }
        Ok(DurableState { vote: self.value(VOTE)?, last: log.last_stored() })
    }

    /// Returns the store's identity, if it has one. Fails if the store belongs to another replica or cluster.
    pub(crate) fn identity(&self, cluster: [u8; 16], name: ReplicaId) -> Result<Option<StoreIdentity>, StoreError> {
        match self.value::<StoreIdentity>(IDENTITY)? {
            Some(found) if (found.cluster, found.name) != (cluster, name) && !planted(Fault::StoreOfOther) => {
                Err(StoreError::OtherReplica {
                    found_replica: found.name.get(),
                    found_cluster: hex::encode(found.cluster),
                    replica: name.get(),
                    cluster: hex::encode(cluster),
                })
            }
            found => Ok(found),
        }
    }

    /// Returns the replica that the store belongs to, or `None` if the store cannot be opened or has no identity.
    pub(crate) fn owner(disk: Box<dyn Disk>) -> Option<ReplicaId> {
        let (database, _) = Self::open(disk).ok()?;
        database.value::<StoreIdentity>(IDENTITY).ok()?.map(|identity| identity.name)
    }

    /// Durably writes the store's identity.
    pub(crate) fn write_identity(&self, identity: &StoreIdentity) -> Result<(), StoreError> {
        let mut batch = DiskBatch::default();
        self.put_value(&mut batch, IDENTITY, identity);
        self.write(batch)?;
        self.flush()
    }

    /// Returns the boot nonces of the processes that have been active with this store.
    pub(crate) fn boot_history(&self) -> Result<StoreBootHistory, StoreError> {
        Ok(self.value(DESCENT)?.unwrap_or_default())
    }

    /// Writes the list of processes that have used this store. It becomes durable with the next sync.
    pub(crate) fn write_boot_history(&self, store_boots: &StoreBootHistory) -> Result<(), StoreError> {
        let mut batch = DiskBatch::default();
        self.put_value(&mut batch, DESCENT, store_boots);
        self.write(batch)
    }

    /// Returns the stored notice that this replica's cluster was retired, or `None` if the replica has not learned of a
    /// retirement.
    pub(crate) fn retired(&self) -> Result<Option<Retired>, StoreError> {
        self.value(RETIRED)
    }

    /// Durably records that this store's cluster was retired.
    pub(crate) fn retire(&self, retired: &Retired) -> Result<(), StoreError> {
        let mut batch = DiskBatch::default();
        self.put_value(&mut batch, RETIRED, retired);
        self.write(batch)?;
        self.flush()
    }

    /// Converts the store into that of a new cluster's only member, in one atomic and durable write. `entries` are appended to
    /// the log and marked as committed.
    pub(crate) fn start_new_cluster(
        &self,
        identity: &StoreIdentity,
        vote: &VoteRecord,
        entries: &[(LogEntry, EntryHash, EntryHash)],
    ) -> Result<(), StoreError> {
        let mut batch = DiskBatch::default();
        self.put_value(&mut batch, IDENTITY, identity);
        self.put_value(&mut batch, VOTE, vote);
        for (entry, before, chain) in entries {
            self.put_entry(&mut batch, entry, *before, *chain);
        }
        let committed = entries.last().map(|(entry, ..)| (entry.term, entry.index));
        self.put_value(&mut batch, COMMITTED, &committed);
        self.write(batch)?;
        self.flush()
    }

    /// Returns the latest membership in the log, or else the membership in the snapshot.
    pub(crate) fn membership(&self) -> Result<Option<StoredMembership>, StoreError> {
        let mut latest = None;
        for stored in self.entries(0) {
            let LogEntry { term, index, body } = stored?.entry;
            if let EntryBody::Membership(membership) = body {
                latest = Some(StoredMembership { set_by: Some((term, index)), membership });
            }
        }
        if latest.is_some() {
            return Ok(latest);
        }
        let Some(snapshot) = self.snapshot()? else { return Ok(None) };
        let state = ReplicatedState::decode(&snapshot).map_err(|source| StoreError::Snapshot { source: Box::new(source) })?;
        Ok(Some(state.membership().clone()))
    }

    /// Returns the stored identity without checking it against the expected replica and cluster.
    pub(crate) fn stored_identity(&self) -> Result<Option<StoreIdentity>, StoreError> {
        self.value(IDENTITY)
    }

    /// Returns the state in the stored snapshot, or an empty state if there is no snapshot.
    pub(crate) fn snapshot_state(&self) -> Result<ReplicatedState, StoreError> {
        let Some(snapshot) = self.snapshot()? else { return Ok(ReplicatedState::default()) };
        ReplicatedState::decode(&snapshot).map_err(|source| StoreError::Snapshot { source: Box::new(source) })
    }

    /// Returns the term and index of the last entry that this replica knows to be committed.
    pub(crate) fn committed(&self) -> Result<Option<TermIndex>, StoreError> {
        Ok(self.value::<Option<TermIndex>>(COMMITTED)?.flatten())
    }

    fn verify(&self) -> Result<ChainIndex, StoreError> {
        let mut index = ChainIndex::new(self.value::<PurgedEntry>(BASE)?);
        for stored in self.entries(0) {
            let StoredEntry { before, chain, entry } = stored?;
            let (expected_chain, expected_index) = index.tail();
            let expected = expected_index.unwrap_or(0);
            if entry.index != expected {
                return Err(StoreError::Hole { expected, found: entry.index });
            }
            if expected_chain.is_some_and(|expected| expected != before) && !planted(Fault::ChainBreakUnnoticed) {
                return Err(StoreError::Broken { index: entry.index });
            }
            index.push(Position { term: entry.term, index: entry.index, chain });
        }
        Ok(index)
    }

    /// Iterates over the entries from index `first`, verifying each entry's hash. Concurrent writes do not affect the iterator.
    pub(crate) fn entries(&self, first: u64) -> impl Iterator<Item = Result<StoredEntry, StoreError>> {
        self.disk.scan(StoreTable::Log, &first.to_be_bytes()).map(|record| {
            let (key, record) = record.map_err(|source| self.failed("read", source))?;
            let key = <[u8; 8]>::try_from(key.as_ref()).map_err(|_| StoreError::Key { bytes: key.len() })?;
            let index = u64::from_be_bytes(key);
            LogEntry::from_record(index, &record).map_err(|source| StoreError::Entry { index, source })
        })
    }

    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn vote(&self) -> Result<Option<VoteRecord>, StoreError> {
        self.value(VOTE)
    }

    pub(super) fn put_entry(&self, batch: &mut DiskBatch, entry: &LogEntry, before: EntryHash, chain: EntryHash) {
        batch.put(StoreTable::Log, entry.index.to_be_bytes(), entry.to_record(before, chain));
    }

    pub(super) fn delete_entry(&self, batch: &mut DiskBatch, index: u64) {
        batch.delete(StoreTable::Log, index.to_be_bytes());
    }

    pub(super) fn value<T: DeserializeOwned>(&self, name: &'static str) -> Result<Option<T>, StoreError> {
        let bytes = self.disk.get(StoreTable::Meta, name.as_bytes()).map_err(|source| self.failed("read", source))?;
        bytes.map(|bytes| checksummed::decode(&bytes).map_err(|source| StoreError::Value { name, source })).transpose()
    }

    pub(super) fn put_value(&self, batch: &mut DiskBatch, name: &'static str, value: &impl Serialize) {
        batch.put(StoreTable::Meta, name, checksummed::encode(value));
    }

    /// Returns the stored snapshot. It is an encoded [`crate::state::ReplicatedState`], which includes its own checksum, log
    /// position and membership.
    pub(crate) fn snapshot(&self) -> Result<Option<Bytes>, StoreError> {
        self.disk.get(StoreTable::State, SNAPSHOT.as_bytes()).map_err(|source| self.failed("read", source))
    }

    pub(super) fn put_snapshot(&self, batch: &mut DiskBatch, bytes: &Bytes) {
        batch.put(StoreTable::State, SNAPSHOT, bytes.clone());
    }

    /// Writes a batch. It is readable at once, and durable after the next [`Database::flush`].
    pub(super) fn write(&self, batch: DiskBatch) -> Result<(), StoreError> {
        // The watchdog must see writes too. A batch that fills RocksDB's buffer goes to the kernel at once, and that call may
        // hang.
        let _under_way = self.clock.begin();
        self.disk.write(batch).map_err(|source| self.failed("write to", source))
    }

    /// Makes everything written so far durable.
    pub(crate) fn flush(&self) -> Result<(), StoreError> {
        self.disk.sync().map_err(|source| self.failed("sync", source))
    }

    /// Returns a future that syncs a simulated disk, or `None` for a real disk.
    pub(crate) fn flush_in_task(&self) -> Option<BoxFuture<'_, Result<(), StoreError>>> {
        let sync = self.disk.sync_in_task()?;
        Some(Box::pin(async move { sync.await.map_err(|source| self.failed("sync", source)) }))
    }

    fn failed(&self, action: &'static str, source: DiskError) -> StoreError {
        StoreError::Disk { action, place: self.disk.place(), source }
    }

    /// Returns the underlying disk, for tests that corrupt the store.
    #[cfg(test)]
    pub(super) fn disk(&self) -> &dyn Disk {
        self.disk.as_ref()
    }
}
