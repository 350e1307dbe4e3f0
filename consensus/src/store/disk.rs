//! The minimal interface that the store needs from a disk, consisting of ordered tables, atomic batches and a sync.

use bytes::Bytes;
use futures::future::BoxFuture;

/// One of the three key-value tables in a replica's store. Each is a column family in RocksDB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoreTable {
    /// The table of log entries, keyed by index as eight big-endian bytes.
    Log,
    /// The table of single values, such as the vote, the commit position, the purge position and the store's identity.
    Meta,
    /// The table with the latest snapshot of the replicated state, stored as a single value.
    State,
}

/// A single write or deletion in a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableChange {
    Put { table: StoreTable, key: Bytes, value: Bytes },
    Delete { table: StoreTable, key: Bytes },
}

/// A list of changes that are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskBatch {
    /// The changes, in the order in which they are applied.
    pub changes: Vec<TableChange>,
}

/// An error from a disk operation. It is always fatal for the replica.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    #[error(transparent)]
    RocksDb(#[from] rocksdb::Error),
    /// The database files are corrupt in a way that would make RocksDB hang, so they were not opened.
    #[error("{reason}")]
    Damaged { reason: String },
    /// An operation outside RocksDB failed, such as a directory sync or a call to a simulated disk.
    #[error("{reason}")]
    Failed { reason: String },
}

impl DiskError {
    /// Returns true if the stored data is corrupt, as opposed to the disk failing.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::RocksDb(error) => error.kind() == rocksdb::ErrorKind::Corruption,
            Self::Damaged { .. } => true,
            Self::Failed { .. } => false,
        }
    }
}

pub type TableRecord = (Bytes, Bytes);

/// The storage behind a replica's store. Every reader sees a write immediately.
///
/// After a crash, the disk holds everything written before the last completed sync. Of the later batches it holds a prefix, which
/// may be empty, and never a partial batch.
pub trait Disk: Send + Sync + 'static {
    /// Returns the disk's name or path, for use in error messages.
    fn place(&self) -> String;

    /// Returns the value of a key, or `None` if the key is absent.
    ///
    /// # Errors
    /// [`DiskError`].
    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<Bytes>, DiskError>;

    /// Iterates over the records from key `first`, in key order. Concurrent writes do not affect the iterator.
    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_>;

    /// Applies a batch of changes atomically.
    ///
    /// # Errors
    /// [`DiskError`].
    fn write(&self, batch: DiskBatch) -> Result<(), DiskError>;

    /// Blocks until everything written so far is durable.
    ///
    /// # Errors
    /// [`DiskError`].
    fn sync(&self) -> Result<(), DiskError>;

    /// Returns a future that performs a sync in simulated time. A real disk returns `None`, and its blocking `sync` runs on a
    /// dedicated thread.
    fn sync_in_task(&self) -> Option<BoxFuture<'_, Result<(), DiskError>>> {
        None
    }
}

impl DiskBatch {
    pub(crate) fn put(&mut self, table: StoreTable, key: impl AsRef<[u8]>, value: impl Into<Bytes>) {
        self.changes.push(TableChange::Put { table, key: Bytes::copy_from_slice(key.as_ref()), value: value.into() });
    }

    pub(crate) fn delete(&mut self, table: StoreTable, key: impl AsRef<[u8]>) {
        self.changes.push(TableChange::Delete { table, key: Bytes::copy_from_slice(key.as_ref()) });
    }
}
