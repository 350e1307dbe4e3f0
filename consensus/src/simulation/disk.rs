//! An in-memory disk that loses unsynced writes in a simulated crash.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::world::SimulatedWorld;
use crate::recovery::{DurableState, StoreBootHistory};
use crate::store::{Database, Disk, DiskBatch, DiskError, StoreTable, TableChange, TableRecord};

/// The contents of a simulated disk at one moment. Clones share their data until one of them changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskImage {
    tables: BTreeMap<StoreTable, Arc<BTreeMap<Bytes, Bytes>>>,
}

/// The range of durations for a simulated sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncTimes {
    pub least: Duration,
    pub most: Duration,
}

/// A simulated disk in memory. Clones share the same disk.
#[derive(Clone)]
pub struct MemoryDisk {
    name: String,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    /// The contents that reads see, including unsynced writes.
    seen: DiskImage,
    /// The contents as of the last sync, which survive a crash.
    durable: DiskImage,
    /// The batches that were written but not yet synced, oldest first.
    unsynced: VecDeque<DiskBatch>,
    /// The total number of batches that have become durable.
    synced: u64,
    times: SyncTimes,
    failure: Option<String>,
}

impl DiskImage {
    fn make(&mut self, batch: &DiskBatch) {
        for change in &batch.changes {
            let (TableChange::Put { table, .. } | TableChange::Delete { table, .. }) = change;
            let table = Arc::make_mut(self.tables.entry(*table).or_default());
            match change {
                TableChange::Put { key, value, .. } => drop(table.insert(key.clone(), value.clone())),
                TableChange::Delete { key, .. } => drop(table.remove(key)),
            }
        }
    }

    /// Returns the vote and last entry that a replica would find on this image, or `None` if the store cannot be opened.
    pub fn durable_state(&self) -> Option<DurableState> {
        let (database, log) = Database::open(Box::new(MemoryDisk::of("read", self.clone()))).ok()?;
        Some(DurableState { vote: database.vote().ok()?, last: log.last_stored() })
    }

    /// Returns the boot nonce of the last process that was active with this store.
    pub fn last_process(&self) -> Option<u64> {
        self.store_boots().last()
    }

    /// Checks whether the process with this boot nonce has been active with this store.
    pub fn was_of(&self, process: u64) -> bool {
        self.store_boots().has(process)
    }

    fn store_boots(&self) -> StoreBootHistory {
        let opened = Database::open(Box::new(MemoryDisk::of("read", self.clone())));
        opened.ok().and_then(|(database, _)| database.boot_history().ok()).unwrap_or_default()
    }

    pub fn table(&self, table: StoreTable) -> Arc<BTreeMap<Bytes, Bytes>> {
        self.tables.get(&table).cloned().unwrap_or_default()
    }
}

impl MemoryDisk {
    /// Creates an empty disk whose syncs take no time.
    pub fn new(name: impl Into<String>) -> Self {
        Self::of(name, DiskImage::default())
    }

    /// Creates a disk that holds `image`, with all of it durable.
    pub fn of(name: impl Into<String>, image: DiskImage) -> Self {
        let inner = Inner {
            seen: image.clone(),
            durable: image,
            unsynced: VecDeque::new(),
            synced: 0,
            times: SyncTimes { least: Duration::ZERO, most: Duration::ZERO },
            failure: None,
        };
        Self { name: name.into(), inner: Arc::new(Mutex::new(inner)) }
    }

    /// Sets the range of durations for later syncs. Each sync draws its duration from the simulation's seeded generator.
    pub fn set_sync_times(&self, times: SyncTimes) {
        self.inner.lock().times = times;
    }

    /// Makes every later read, write and sync fail, until the next `crash`.
    pub fn fail(&self, reason: impl Into<String>) {
        self.inner.lock().failure = Some(reason.into());
    }

    /// Returns true if `fail` has made this disk fail.
    pub fn is_failing(&self) -> bool {
        self.inner.lock().failure.is_some()
    }

    /// Returns the number of unsynced batches, which a crash could lose.
    pub fn unsynced(&self) -> usize {
        self.inner.lock().unsynced.len()
    }

    /// Simulates a machine crash, which loses all unsynced batches except the first `kept`. The process that used the disk must
    /// already be dead.
    pub fn crash(&self, kept: usize) {
        let mut inner = self.inner.lock();
        let kept = kept.min(inner.unsynced.len());
        inner.settle(kept);
        inner.unsynced.clear();
        inner.seen = inner.durable.clone();
        inner.failure = None;
    }

    /// Returns the durable contents, as a backup of the disk would hold them.
    pub fn image(&self) -> DiskImage {
        self.inner.lock().durable.clone()
    }
}

impl Inner {
    /// Makes the oldest `count` unsynced batches durable.
    fn settle(&mut self, count: usize) {
        for batch in self.unsynced.drain(..count) {
            self.durable.make(&batch);
            self.synced += 1;
        }
    }

    fn check(&self) -> Result<(), DiskError> {
        match &self.failure {
            Some(reason) => Err(DiskError::Failed { reason: reason.clone() }),
            None => Ok(()),
        }
    }
}

impl Disk for MemoryDisk {
    fn place(&self) -> String {
        self.name.clone()
    }

    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        let inner = self.inner.lock();
        inner.check()?;
        Ok(inner.seen.table(table).get(key).cloned())
    }

    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_> {
        let (records, checked) = {
            let inner = self.inner.lock();
            (inner.seen.table(table), inner.check())
        };
        if let Err(error) = checked {
            return Box::new(std::iter::once(Err(error)));
        }
        let mut from = Bound::Included(Bytes::copy_from_slice(first));
        Box::new(std::iter::from_fn(move || {
            let (key, value) = records.range((from.clone(), Bound::Unbounded)).next()?;
            from = Bound::Excluded(key.clone());
            Some(Ok((key.clone(), value.clone())))
        }))
    }

    fn write(&self, batch: DiskBatch) -> Result<(), DiskError> {
        let mut inner = self.inner.lock();
        inner.check()?;
        inner.seen.make(&batch);
        inner.unsynced.push_back(batch);
        Ok(())
    }

    fn sync(&self) -> Result<(), DiskError> {
        let mut inner = self.inner.lock();
        inner.check()?;
        let all = inner.unsynced.len();
        inner.settle(all);
        Ok(())
    }

    /// Starts a sync that takes simulated time. Batches written while it runs are not made durable by it.
    fn sync_in_task(&self) -> Option<BoxFuture<'_, Result<(), DiskError>>> {
        let world = SimulatedWorld::current()?;
        let (times, goal) = {
            let inner = self.inner.lock();
            (inner.times, inner.synced + inner.unsynced.len() as u64)
        };
        let spread = times.most.saturating_sub(times.least).as_micros();
        let extra = Duration::from_micros(world.below(u64::try_from(spread).unwrap_or(u64::MAX)));
        let done = world.sleep(times.least + extra);
        Some(Box::pin(async move {
            done.await;
            let mut inner = self.inner.lock();
            inner.check()?;
            let left = usize::try_from(goal.saturating_sub(inner.synced)).unwrap_or(usize::MAX).min(inner.unsynced.len());
            inner.settle(left);
            Ok(())
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(key: &str) -> DiskBatch {
        let mut batch = DiskBatch::default();
        batch.put(StoreTable::Log, key, key.to_owned());
        batch.put(StoreTable::Meta, "last", key.to_owned());
        batch
    }

    fn keys(disk: &MemoryDisk) -> Vec<String> {
        disk.scan(StoreTable::Log, b"").map(|record| String::from_utf8(record.unwrap().0.to_vec()).unwrap()).collect()
    }

    #[test]
    fn a_simulated_disk_crash_loses_only_a_suffix_of_the_unsynced_writes() {
        for kept in 0..=3 {
            let disk = MemoryDisk::new("disk");
            disk.write(batch("a")).unwrap();
            disk.sync().unwrap();
            for key in ["b", "c"] {
                disk.write(batch(key)).unwrap();
            }
            assert_eq!(keys(&disk), ["a", "b", "c"], "what was written is seen at once");
            assert_eq!(disk.unsynced(), 2);
            disk.crash(kept);
            assert_eq!(keys(&disk), ["a", "b", "c"][..(1 + kept).min(3)]);
            let last = disk.get(StoreTable::Meta, b"last").unwrap().unwrap();
            assert_eq!(last.as_ref(), keys(&disk).last().unwrap().as_bytes(), "a batch is kept whole or not at all");
        }
    }

    #[test]
    fn a_simulated_disks_scan_omits_later_writes_and_its_image_omits_unsynced_writes() {
        let disk = MemoryDisk::new("disk");
        disk.write(batch("a")).unwrap();
        disk.sync().unwrap();
        let mut scan = disk.scan(StoreTable::Log, b"");
        disk.write(batch("b")).unwrap();
        assert_eq!((scan.next().is_some(), scan.next().is_some()), (true, false));
        drop(scan);
        let backup = disk.image();
        disk.sync().unwrap();
        assert_eq!(keys(&MemoryDisk::of("restored", backup)), ["a"]);
        assert_eq!(keys(&disk), ["a", "b"]);
    }

    #[test]
    fn a_write_made_during_a_simulated_disk_sync_stays_unsynced() {
        let world = SimulatedWorld::new(1);
        let disk = MemoryDisk::new("disk");
        let time = Duration::from_millis(10);
        disk.set_sync_times(SyncTimes { least: time, most: time });
        disk.write(batch("a")).unwrap();
        let syncing = disk.clone();
        drop(world.spawn(async move { syncing.sync_in_task().unwrap().await.unwrap() }));
        world.run_until(time / 2).unwrap();
        disk.write(batch("b")).unwrap();
        world.run_until(time * 2).unwrap();
        assert_eq!(disk.unsynced(), 1);
        disk.crash(0);
        assert_eq!(keys(&disk), ["a"]);
    }

    #[test]
    fn a_failed_simulated_disk_fails_every_call_until_the_machine_restarts() {
        let disk = MemoryDisk::new("disk");
        disk.fail("no medium");
        assert!(disk.write(batch("a")).is_err() && disk.sync().is_err() && disk.get(StoreTable::Log, b"a").is_err());
        assert!(disk.scan(StoreTable::Log, b"").next().unwrap().is_err());
        disk.crash(0);
        disk.write(batch("a")).unwrap();
    }
}
