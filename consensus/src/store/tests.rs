//! Runs openraft's storage test suite, and tests what it does not cover, such as the hash chain, corruption and a previous
//! process's vote.

mod year;

use std::assert_matches;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ollin_protocol::units::ReplicaId;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftLogReader, RaftSnapshotBuilder};
use parking_lot::RwLock;
use tempfile::TempDir;

use super::*;
use crate::primitives::chain::ChainIndex;
use crate::primitives::checksummed::ChecksummedError;
use crate::primitives::halt::HaltSwitch;
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::SupportedRules;
use crate::raft::{CommandBytes, Raft, RaftEntryOf, Vote, log_id};
use crate::recovery::{Anchor, AnchorRecord, DurableState, Recovery};
use crate::simulation::{MemoryAnchor, MemoryDisk};
use crate::state::ReplicatedState;
use crate::state::entry::{EntryBody, LogEntry};
use crate::store::directory::DirectoryLock;
use crate::transport::admission::Enlistment;

const IDENTITY: StoreIdentity =
    StoreIdentity { cluster: [1; 16], name: ReplicaId::new(7), id: RaftId::new(7), token: None, enlisted: true };

struct Opened {
    log: LogStore,
    machine: StateMachine,
    database: Arc<Database>,
    state: SharedState,
    chain: Arc<RwLock<ChainIndex>>,
    recovery: Recovery,
    halt: HaltSwitch,
}

fn open_as(directory: &Path, identity: StoreIdentity) -> Result<Opened, StoreError> {
    let lock = DirectoryLock::take(directory).unwrap();
    let disk = Box::new(RocksDisk::open(directory, lock)?);
    open_on(disk, identity)
}

fn open_on(disk: Box<dyn Disk>, identity: StoreIdentity) -> Result<Opened, StoreError> {
    let (database, index) = Database::open(disk)?;
    if database.identity(identity.cluster, identity.name)?.is_none() {
        database.write_identity(&identity)?;
    }
    let (database, chain) = (Arc::new(database), Arc::new(RwLock::new(index)));
    let state = Arc::new(RwLock::new(ReplicatedState::default()));
    let recovery = Recovery::whole(DurableState { vote: database.value("vote")?, last: chain.read().last_stored() });
    let durable = DurabilityTracker::new(Arc::clone(&chain), recovery.clone());
    let sync = SyncQueue::start(Arc::clone(&database), durable.clone(), |reason| panic!("{reason}")).unwrap();
    let log = LogStore::new(Arc::clone(&database), Arc::clone(&chain), Arc::clone(&state), sync.clone(), durable, identity.id)?;
    let halt = HaltSwitch::new();
    let machine = StateMachine::new(
        Arc::clone(&database),
        Arc::clone(&chain),
        Arc::clone(&state),
        sync,
        ApplyProgress::new(),
        halt.clone(),
        SupportedRules::RELEASED,
    );
    Ok(Opened { log, machine, database, state, chain, recovery, halt })
}

fn open(directory: &Path) -> Result<Opened, StoreError> {
    open_as(directory, IDENTITY)
}

/// Closes the store and waits until the directory is free.
async fn close(opened: Opened) {
    let mut closed = opened.database.closed();
    drop(opened);
    assert!(closed.changed().await.is_err());
}

/// Checks that dropping the last handle to the store blocks until RocksDB has closed. Otherwise the sync thread could still use
/// RocksDB's locks while the exiting process destroys them, which aborts the process.
#[tokio::test]
async fn dropping_the_last_store_handle_closes_the_database_before_returning() {
    let directory = tempfile::tempdir().unwrap();
    for _ in 0..10 {
        let mut opened = open(directory.path()).unwrap();
        let first = opened.log.get_log_state().await.unwrap().last_log_id.map_or(0, |last| last.index + 1);
        opened.log.blocking_append([command(1, first)]).await.unwrap();
        let database = Arc::downgrade(&opened.database);
        drop(opened);
        assert!(database.upgrade().is_none(), "the syncing thread still holds it");
    }
}

fn command(term: u64, index: u64) -> RaftEntryOf {
    let payload = openraft::EntryPayload::Normal(CommandBytes(Bytes::from(format!("command {index}"))));
    openraft::entry::RaftEntry::new(log_id(term, index), payload)
}

fn blank(term: u64, index: u64) -> RaftEntryOf {
    LogEntry { term, index, body: EntryBody::Blank }.into_raft().unwrap()
}

async fn with_ten_commands(directory: &Path) {
    let mut opened = open(directory).unwrap();
    opened.log.blocking_append((0..10).map(|index| command(1, index))).await.unwrap();
    close(opened).await;
}

/// Changes or deletes one entry's record directly on the disk, bypassing the store.
async fn tamper(directory: &Path, index: u64, change: impl FnOnce(Vec<u8>) -> Option<Vec<u8>>) {
    let opened = open(directory).unwrap();
    {
        let disk = opened.database.disk();
        let key = index.to_be_bytes();
        let mut batch = DiskBatch::default();
        match change(disk.get(StoreTable::Log, &key).unwrap().unwrap().to_vec()) {
            Some(record) => batch.put(StoreTable::Log, key, record),
            None => batch.delete(StoreTable::Log, key),
        }
        disk.write(batch).unwrap();
        disk.sync().unwrap();
    }
    close(opened).await;
}

/// The stores for openraft's test suite. The suite skips entries when it applies them, which the hash chain would refuse.
struct Builder;

impl StoreBuilder<Raft, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), openraft::StorageError<Raft>> {
        let directory = tempfile::tempdir().unwrap();
        let opened = open(directory.path()).unwrap();
        Ok((directory, opened.log, opened.machine.without_log()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn openrafts_storage_suite_passes_on_rocksdb() {
    Suite::test_all(Builder).await.unwrap();
}

struct InMemory;

impl StoreBuilder<Raft, LogStore, StateMachine, ()> for InMemory {
    async fn build(&self) -> Result<((), LogStore, StateMachine), openraft::StorageError<Raft>> {
        let opened = open_on(Box::new(MemoryDisk::new("memory")), IDENTITY).unwrap();
        Ok(((), opened.log, opened.machine.without_log()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn openrafts_storage_suite_passes_on_the_simulated_disk() {
    Suite::test_all(InMemory).await.unwrap();
}

#[tokio::test]
async fn log_entries_survive_closing_and_reopening_the_store() {
    let directory = tempfile::tempdir().unwrap();
    with_ten_commands(directory.path()).await;
    let mut opened = open(directory.path()).unwrap();
    let entries = opened.log.try_get_log_entries(0..20).await.unwrap();
    assert_eq!(entries, (0..10).map(|index| command(1, index)).collect::<Vec<_>>());
    assert_eq!(opened.chain.read().last_position().map(|last| last.index), Some(9));
}

/// Asserts that every range reads the same through the entry cache as from the disk.
async fn assert_reads_alike(log: &LogStore, until: u64) {
    let (mut log, mut on_disk) = (log.clone(), log.on_disk());
    for first in 0..=until {
        // The short ranges cross the start of the cache, and the long ones reach the size limit of a read.
        for end in (first..=until + 1).filter(|end| end - first <= 3 || *end >= until) {
            let remembered = log.limited_get_log_entries(first, end).await.unwrap();
            assert_eq!(remembered, on_disk.limited_get_log_entries(first, end).await.unwrap(), "{first}..{end}");
        }
        assert_eq!(log.try_get_log_entries(first..).await.unwrap(), on_disk.try_get_log_entries(first..).await.unwrap());
    }
}

#[tokio::test]
async fn cached_log_entries_match_the_entries_on_disk() {
    // Three of these entries fill the cache, and fourteen reach the size limit of one read.
    let large = |term, index| {
        let payload = openraft::EntryPayload::Normal(CommandBytes(vec![u8::try_from(index).unwrap(); 300 << 10].into()));
        <RaftEntryOf as openraft::entry::RaftEntry>::new(log_id(term, index), payload)
    };
    let mut log = open_on(Box::new(MemoryDisk::new("memory")), IDENTITY).unwrap().log;
    log.blocking_append((0..20).map(|index| command(1, index))).await.unwrap();
    assert_reads_alike(&log, 20).await;
    log.truncate_after(Some(log_id(1, 11))).await.unwrap();
    assert_reads_alike(&log, 20).await;
    log.blocking_append((12..30).map(|index| large(2, index))).await.unwrap();
    log.blocking_append([command(2, 30)]).await.unwrap();
    assert_reads_alike(&log, 31).await;
    log.truncate_after(Some(log_id(2, 28))).await.unwrap();
    log.blocking_append([command(3, 29)]).await.unwrap();
    assert_reads_alike(&log, 30).await;
    log.purge(log_id(3, 29)).await.unwrap();
    assert_reads_alike(&log, 30).await;
    log.blocking_append([command(3, 30)]).await.unwrap();
    assert_reads_alike(&log, 31).await;
}

#[tokio::test]
async fn opening_a_store_with_a_corrupt_entry_fails_and_reports_its_index() {
    let directory = tempfile::tempdir().unwrap();
    with_ten_commands(directory.path()).await;
    for position in [1, 40, 70] {
        tamper(directory.path(), 4, |mut record| {
            record[position] ^= 1;
            Some(record)
        })
        .await;
        let refused = open(directory.path()).err().unwrap();
        assert_matches!(refused, StoreError::Entry { index: 4, .. }, "byte {position}: {refused}");
        let database = rocksdb_raw(directory.path());
        let family = database.cf_handle("log").unwrap();
        let mut record = database.get_cf(family, 4u64.to_be_bytes()).unwrap().unwrap();
        record[position] ^= 1;
        database.put_cf(family, 4u64.to_be_bytes(), record).unwrap();
    }
    open(directory.path()).unwrap();
}

fn rocksdb_raw(directory: &Path) -> rocksdb::DB {
    rocksdb::DB::open_cf(&rocksdb::Options::default(), directory.join("raft"), ["log", "meta", "state"]).unwrap()
}

#[tokio::test]
async fn opening_a_store_detects_a_forged_or_missing_log_entry() {
    let directory = tempfile::tempdir().unwrap();
    with_ten_commands(directory.path()).await;
    // The forged entry's own hash is valid, so only the chain through its neighbours can reveal it.
    tamper(directory.path(), 4, |record| {
        let stored = LogEntry::from_record(4, &record).unwrap();
        let forged = LogEntry { term: 1, index: 4, body: EntryBody::Command(Bytes::from_static(b"forged")) };
        Some(forged.to_record(stored.before, forged.chain_after(stored.before)))
    })
    .await;
    assert_matches!(open(directory.path()).err(), Some(StoreError::Broken { index: 5 }));

    let directory = tempfile::tempdir().unwrap();
    with_ten_commands(directory.path()).await;
    tamper(directory.path(), 6, |_| None).await;
    assert_matches!(open(directory.path()).err(), Some(StoreError::Hole { expected: 6, found: 7 }));
}

#[tokio::test]
async fn appends_continue_the_hash_chain_after_truncation_and_purge() {
    let directory = tempfile::tempdir().unwrap();
    with_ten_commands(directory.path()).await;
    let mut opened = open(directory.path()).unwrap();
    let before = opened.chain.read().at(6).unwrap();
    opened.log.truncate_after(Some(log_id(1, 6))).await.unwrap();
    assert!(opened.log.blocking_append([command(2, 9)]).await.is_err(), "a hole");
    assert!(opened.log.blocking_append([command(2, 6)]).await.is_err(), "an overwritten entry");
    opened.log.blocking_append([command(2, 7)]).await.unwrap();
    let last = opened.chain.read().last_position().unwrap();
    assert_eq!(last.chain, LogEntry::from(&command(2, 7)).chain_after(before.chain));
    assert!(opened.log.purge(log_id(2, 5)).await.is_err(), "another entry is held there");
    opened.log.purge(log_id(2, 7)).await.unwrap();
    assert_eq!(opened.chain.read().last_position(), Some(last), "the chain outlives the entries");
    close(opened).await;

    let mut opened = open(directory.path()).unwrap();
    let state = opened.log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(log_id(2, 7)), Some(log_id(2, 7))));
    opened.log.blocking_append([command(2, 8)]).await.unwrap();
    assert_eq!(opened.chain.read().at(8).unwrap().chain, LogEntry::from(&command(2, 8)).chain_after(last.chain));
}

#[tokio::test]
async fn a_replicas_committed_vote_for_itself_is_read_as_uncommitted_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    for (voted_for, committed_after) in [(IDENTITY.id, false), (RaftId::new(IDENTITY.id.get() + 1), true)] {
        let mut opened = open(directory.path()).unwrap();
        let vote = Vote::new_committed(10 + voted_for.get(), voted_for);
        opened.log.save_vote(&vote).await.unwrap();
        assert_eq!(opened.log.read_vote().await.unwrap(), Some(vote), "this process knows what it saved");
        close(opened).await;
        let mut opened = open(directory.path()).unwrap();
        let read = opened.log.read_vote().await.unwrap().unwrap();
        assert_eq!((read.leader_id, read.committed), (vote.leader_id, committed_after));
        close(opened).await;
    }
}

#[tokio::test]
async fn a_store_of_another_replica_or_cluster_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    close(open(directory.path()).unwrap()).await;
    let (exchanged, elsewhere) =
        (StoreIdentity { name: ReplicaId::new(8), ..IDENTITY }, StoreIdentity { cluster: [2; 16], ..IDENTITY });
    for (other, remedies) in [
        (exchanged, ["DATA_DIRECTORY", "`ollin cluster heal 8`"].as_slice()),
        (
            elsewhere,
            [
                "cluster.json",
                "`ollin cluster recover`",
                "`ollin cluster discard --data-directory DIRECTORY --confirm 7`",
                "`ollin cluster add 7`",
            ]
            .as_slice(),
        ),
    ] {
        let refused = open_as(directory.path(), other).err();
        assert_matches!(refused, Some(StoreError::OtherReplica { .. }), "opened the store of {IDENTITY:?} as {other:?}");
        let says = refused.unwrap().to_string();
        assert!(says.starts_with("the store belongs to replica 7 of cluster 0101"), "{says}");
        assert!(remedies.iter().all(|remedy| says.contains(remedy)), "{says}");
        assert_eq!(says.contains("discard"), other.cluster != IDENTITY.cluster, "replica 7 may need it: {says}");
    }
}

#[tokio::test]
async fn a_snapshot_survives_reopening_and_installing_a_diverged_one_halts_the_replica() {
    let directory = tempfile::tempdir().unwrap();
    let mut opened = open(directory.path()).unwrap();
    opened.log.blocking_append([blank(1, 0), blank(1, 1)]).await.unwrap();
    let entries = [blank(1, 0), blank(1, 1)].map(|entry| Ok((entry, None)));
    opened.machine.apply(futures::stream::iter(entries)).await.unwrap();
    let snapshot = opened.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    close(opened).await;

    let mut opened = open(directory.path()).unwrap();
    let stored = opened.machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!((&stored.meta, &stored.snapshot), (&snapshot.meta, &snapshot.snapshot));

    let mut other = ReplicatedState::default();
    for (index, body) in [(0, EntryBody::Command(Bytes::from_static(&[]))), (1, EntryBody::Blank)] {
        // The empty command cannot be applied, so the other history differs by the term of its first entry instead.
        let term = if matches!(body, EntryBody::Blank) { 1 } else { 0 };
        other.apply(&LogEntry { term, index, body: EntryBody::Blank }, None).unwrap();
    }
    let meta = openraft::SnapshotMeta { last_log_id: Some(log_id(1, 1)), last_membership: Default::default() };
    assert!(opened.machine.install_snapshot(&meta, other.encode().into()).await.is_err());
    assert!(opened.halt.reason().unwrap().contains("different histories"));
}

/// Checks that a snapshot whose build finishes late does not overwrite a newer snapshot. In the meantime, the newer snapshot was
/// installed and the log was purged up to it.
#[tokio::test]
async fn a_snapshot_that_was_built_late_does_not_take_the_place_of_a_newer_one() {
    let directory = tempfile::tempdir().unwrap();
    let mut opened = open(directory.path()).unwrap();
    opened.log.blocking_append([blank(1, 0), blank(1, 1)]).await.unwrap();
    opened.machine.apply(futures::stream::iter([Ok((blank(1, 0), None))])).await.unwrap();
    let mut late = opened.machine.get_snapshot_builder().await;
    opened.machine.apply(futures::stream::iter([Ok((blank(1, 1), None))])).await.unwrap();
    let newer = opened.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    assert_eq!(late.build_snapshot().await.unwrap().meta.last_log_id, Some(log_id(1, 0)));
    let stored = opened.machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(stored.meta, newer.meta, "nothing in the log follows the older one");
}

#[tokio::test]
async fn applying_an_entry_out_of_order_halts_the_replica() {
    let directory = tempfile::tempdir().unwrap();
    let mut opened = open(directory.path()).unwrap();
    opened.log.blocking_append([blank(1, 0), blank(1, 1)]).await.unwrap();
    let skipped = futures::stream::iter([Ok((blank(1, 1), None))]);
    assert!(opened.machine.apply(skipped).await.is_err());
    assert!(opened.halt.is_halted());
}

/// A disk whose writes succeed and whose syncs fail.
struct Unsyncable(MemoryDisk);

impl Disk for Unsyncable {
    fn place(&self) -> String {
        self.0.place()
    }

    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.0.get(table, key)
    }

    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_> {
        self.0.scan(table, first)
    }

    fn write(&self, batch: DiskBatch) -> Result<(), DiskError> {
        self.0.write(batch)
    }

    fn sync(&self) -> Result<(), DiskError> {
        match self.0.unsynced() {
            0 => Ok(()),
            _ => Err(DiskError::Failed { reason: "input/output error".to_owned() }),
        }
    }
}

#[tokio::test]
async fn acknowledged_entries_and_votes_survive_a_crash() {
    let disk = MemoryDisk::new("memory");
    let mut opened = open_on(Box::new(disk.clone()), IDENTITY).unwrap();
    let vote = Vote::new(3, RaftId::new(9));
    opened.log.save_vote(&vote).await.unwrap();
    assert_eq!(disk.unsynced(), 0, "a vote that a crash forgets is given twice");
    opened.log.blocking_append((0..10).map(|index| command(1, index))).await.unwrap();
    assert_eq!(disk.unsynced(), 0, "an entry that a crash forgets was never on a quorum");
    close(opened).await;
    disk.crash(0);
    let mut opened = open_on(Box::new(disk), IDENTITY).unwrap();
    assert_eq!(opened.log.read_vote().await.unwrap(), Some(vote));
    assert_eq!(opened.chain.read().last_position().map(|last| last.index), Some(9));
}

#[tokio::test]
async fn saving_a_vote_keeps_failing_on_a_disk_that_cannot_sync() {
    let disk = MemoryDisk::new("memory");
    close(open_on(Box::new(disk.clone()), IDENTITY).unwrap()).await;
    let mut opened = open_on(Box::new(Unsyncable(disk)), IDENTITY).unwrap();
    for _ in 0..2 {
        let saved = opened.log.save_vote(&Vote::new(3, RaftId::new(9))).await;
        assert!(saved.is_err(), "the kernel may have dropped the pages: no later sync is believed");
    }
}

#[tokio::test]
async fn a_failure_to_persist_the_raft_id_halts_the_replica_with_the_disk_error() {
    let database = Database::open(Box::new(Unsyncable(MemoryDisk::new("memory")))).unwrap().0;
    let (database, halt) = (Arc::new(database), HaltSwitch::new());
    let enlistment = Enlistment::new(&database, IDENTITY, false, halt.clone());
    assert!(enlistment.adopt_founder_id().is_err() && !enlistment.is_done());
    assert!(halt.reason().unwrap().contains("cannot sync the store in memory: input/output error"));
}

/// A wrapper around a disk or anchor whose writes block while the test holds the `gate` lock.
#[derive(Debug)]
struct Gated<T> {
    written: T,
    gate: Arc<RwLock<()>>,
}

impl Disk for Gated<MemoryDisk> {
    fn place(&self) -> String {
        self.written.place()
    }

    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.written.get(table, key)
    }

    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_> {
        self.written.scan(table, first)
    }

    fn write(&self, batch: DiskBatch) -> Result<(), DiskError> {
        drop(self.gate.read());
        self.written.write(batch)
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.written.sync()
    }
}

impl Anchor for Gated<MemoryAnchor> {
    fn read(&self, replica: RaftId) -> Option<AnchorRecord> {
        self.written.read(RaftId::new(replica.get()))
    }

    fn write(&self, replica: RaftId, word: &AnchorRecord) -> std::io::Result<()> {
        drop(self.gate.read());
        self.written.write(RaftId::new(replica.get()), word)
    }

    fn remove(&self) -> std::io::Result<()> {
        drop(self.gate.read());
        self.written.remove()
    }

    fn read_limits(&self) -> Option<crate::RecentLimits> {
        self.written.read_limits()
    }

    fn write_limits(&self, limits: &crate::RecentLimits) -> std::io::Result<()> {
        self.written.write_limits(limits)
    }

    fn read_boot_record(&self) -> Option<crate::BootRecord> {
        self.written.read_boot_record()
    }

    fn write_boot_record(&self, record: &crate::BootRecord) -> std::io::Result<()> {
        self.written.write_boot_record(record)
    }
}

/// Starts saving a vote while the test holds `gate`, a lock that blocks the store's writes. Asserts that the write is reported as
/// unfinished, as the disk watchdog needs, and that it completes once the lock is released.
fn saves_a_vote_behind(gate: &RwLock<()>, opened: Opened) {
    const LONG: std::time::Duration = std::time::Duration::from_millis(50);
    let Opened { mut log, database, .. } = opened;
    let closed = gate.write();
    let saving = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(log.save_vote(&Vote::new(3, RaftId::new(9))))
    });
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while database.clock().age().is_none_or(|age| age < LONG) {
        assert!(std::time::Instant::now() < deadline, "the watchdog does not see what hangs");
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    assert!(!saving.is_finished(), "acknowledged before it was written");
    drop(closed);
    saving.join().unwrap().unwrap();
}

#[test]
fn a_hung_disk_write_is_seen_by_the_watchdog_and_blocks_saving_a_vote() {
    let gate = Arc::new(RwLock::new(()));
    let disk = Gated { written: MemoryDisk::new("memory"), gate: Arc::clone(&gate) };
    saves_a_vote_behind(&gate, open_on(Box::new(disk), IDENTITY).unwrap());
}

#[test]
fn a_hung_anchor_write_is_seen_by_the_watchdog_and_blocks_saving_a_vote() {
    let gate = Arc::new(RwLock::new(()));
    let opened = open_on(Box::new(MemoryDisk::new("memory")), IDENTITY).unwrap();
    let anchor = Gated { written: MemoryAnchor::default(), gate: Arc::clone(&gate) };
    opened.recovery.attach_anchor(Box::new(anchor), IDENTITY.id, 7);
    saves_a_vote_behind(&gate, opened);
}

#[test]
fn an_unknown_format_version_does_not_count_as_store_damage() {
    let value = |source| StoreError::Value { name: "vote", source };
    assert!(!value(ChecksummedError::Version { found: 9 }).is_damage());
    assert!(value(ChecksummedError::Checksum).is_damage());
}

#[tokio::test]
async fn a_store_with_corruption_in_the_middle_of_its_write_ahead_log_fails_to_open() {
    let directory = tempfile::tempdir().unwrap();
    with_ten_commands(directory.path()).await;
    let files = std::fs::read_dir(directory.path().join("raft")).unwrap().map(|entry| entry.unwrap().path());
    let logs = files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    let log = logs.max_by_key(|path| std::fs::metadata(path).unwrap().len()).unwrap();
    let mut bytes = std::fs::read(&log).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&log, bytes).unwrap();
    let refused = open(directory.path()).map(|opened| opened.chain.read().last_position());
    assert_matches!(refused, Err(StoreError::Disk { action: "open", .. }), "opened with a log that ends at {refused:?}");
    assert!(refused.unwrap_err().is_damage());
}

/// Checks that the store refuses to open if corruption marks a RocksDB log record as belonging to a reused log file. RocksDB
/// would otherwise reread that record forever.
#[tokio::test]
async fn a_rocksdb_record_corrupted_into_a_recycled_type_fails_the_open_without_hanging() {
    let directory = tempfile::tempdir().unwrap();
    with_ten_commands(directory.path()).await;
    let files = std::fs::read_dir(directory.path().join("raft")).unwrap().map(|entry| entry.unwrap().path());
    let is_framed = |path: &std::path::PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        name.starts_with("MANIFEST-") || name.ends_with(".log")
    };
    for file in files.filter(is_framed) {
        let whole = std::fs::read(&file).unwrap();
        let Some(length) = whole.get(4..6).map(|bytes| usize::from(u16::from_le_bytes([bytes[0], bytes[1]]))) else { continue };
        let second = 7 + length;
        if whole.len() < second + 7 {
            continue;
        }
        let mut bytes = whole.clone();
        bytes[second + 6] ^= 4;
        std::fs::write(&file, bytes).unwrap();
        let path = directory.path().to_owned();
        let opened = std::thread::spawn(move || open(&path).map(|opened| opened.chain.read().last_position()));
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
        while !opened.is_finished() {
            assert!(std::time::Instant::now() < deadline, "the opening hangs on {}", file.display());
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        let refused = opened.join().unwrap();
        assert_matches!(refused, Err(StoreError::Disk { action: "open", .. }), "{}: {refused:?}", file.display());
        assert!(refused.unwrap_err().is_damage(), "it is healed as any damaged store: {}", file.display());
        std::fs::write(&file, whole).unwrap();
    }
    assert!(open(directory.path()).is_ok(), "as it was");
}
