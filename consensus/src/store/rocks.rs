//! Implements `Disk` with one RocksDB database in the replica's data directory.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use rocksdb::{ColumnFamily, DB, Direction, IteratorMode, ReadOptions, WriteBatch};

use super::disk::{Disk, DiskBatch, DiskError, StoreTable, TableChange, TableRecord};
use super::error::StoreError;
use super::{framing, options};
use crate::store::directory::{DirectoryLock, ReadLock, sync_directory};

/// A RocksDB database with the lock on its directory. Dropping it closes the database and then releases the lock.
pub(crate) struct RocksDisk {
    db: DB,
    path: PathBuf,
    _lock: Lock,
}

/// The directory lock that keeps other processes out, taken either for normal use or for read-only use.
enum Lock {
    Own { _lock: DirectoryLock },
    Read { _lock: ReadLock },
}

impl RocksDisk {
    /// Opens the database, creating it if it does not exist.
    pub(crate) fn open(directory: &Path, lock: DirectoryLock) -> Result<Self, StoreError> {
        let path = directory.join("raft");
        let failed = |source: rocksdb::Error| StoreError::Disk {
            action: "open",
            place: path.display().to_string(),
            source: source.into(),
        };
        let options = options::database().map_err(failed)?;
        reject_recycled_records(&path)?;
        let db = DB::open_cf_descriptors(&options, &path, options::families()).map_err(failed)?;
        // RocksDB syncs its own directory but not the parent. Without this sync, a power cut could lose the whole store.
        let unsynced = |error: std::io::Error| StoreError::Disk {
            action: "sync the directory of",
            place: path.display().to_string(),
            source: DiskError::Failed { reason: error.to_string() },
        };
        sync_directory(directory).map_err(unsynced)?;
        Ok(Self { db, path, _lock: Lock::Own { _lock: lock } })
    }

    /// Opens an existing database read-only. Every write fails.
    pub(crate) fn open_to_read(directory: &Path, lock: ReadLock) -> Result<Self, StoreError> {
        let path = directory.join("raft");
        let failed = |source: rocksdb::Error| StoreError::Disk {
            action: "read",
            place: path.display().to_string(),
            source: source.into(),
        };
        let options = options::database().map_err(failed)?;
        reject_recycled_records(&path)?;
        let db = DB::open_cf_descriptors_read_only(&options, &path, options::families(), false).map_err(failed)?;
        Ok(Self { db, path, _lock: Lock::Read { _lock: lock } })
    }

    fn family(&self, table: StoreTable) -> &ColumnFamily {
        self.db.cf_handle(options::name(table)).expect("every family is created at open")
    }
}

/// Fails if the database files contain a record that would make RocksDB hang. See [`framing`].
fn reject_recycled_records(path: &Path) -> Result<(), StoreError> {
    let failed = |source| StoreError::Disk { action: "open", place: path.display().to_string(), source };
    let found =
        framing::find_recycled_record_in(path).map_err(|error| failed(DiskError::Failed { reason: error.to_string() }))?;
    found.map_or(Ok(()), |framing::RecycledRecord { file, offset, kind }| {
        let name = file.file_name().unwrap_or_default().display();
        let reason =
            format!("Corruption: {name} is damaged: the record at byte {offset} is of kind {kind}, which is never written");
        Err(failed(DiskError::Damaged { reason }))
    })
}

impl Disk for RocksDisk {
    fn place(&self) -> String {
        self.path.display().to_string()
    }

    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        Ok(self.db.get_cf(self.family(table), key)?.map(Bytes::from))
    }

    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_> {
        let mut read = ReadOptions::default();
        read.set_verify_checksums(true);
        let records = self.db.iterator_cf_opt(self.family(table), read, IteratorMode::From(first, Direction::Forward));
        Box::new(records.map(|record| {
            let (key, value) = record?;
            Ok((Bytes::from(key), Bytes::from(value)))
        }))
    }

    fn write(&self, batch: DiskBatch) -> Result<(), DiskError> {
        let mut changes = WriteBatch::default();
        for change in batch.changes {
            match change {
                TableChange::Put { table, key, value } => changes.put_cf(self.family(table), key, value),
                TableChange::Delete { table, key } => changes.delete_cf(self.family(table), key),
            }
        }
        Ok(self.db.write(changes)?)
    }

    fn sync(&self) -> Result<(), DiskError> {
        Ok(self.db.flush_wal(true)?)
    }
}
