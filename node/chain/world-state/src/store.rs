//! The column families of the world state, and the writes that add a block to them or restore older rows.

use std::sync::Arc;

use ollin_protocol::field::{FIELD_BYTES, Fr};
use ollin_protocol::header::TreeSnapshot;
use ollin_protocol::units::BlockNumber;
use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, DB, Options, WriteBatch};

use crate::change::BlockChanges;
use crate::error::StateOpenError;
use crate::row::with_checksum;
use crate::tree::{BlockState, Tree};

/// The column family with the trees' nodes and leaves as they are after the newest stored block.
pub(crate) const TIP_FAMILY: &str = "state";

/// The column family with the old value of each tree row that a block changed, keyed by row key and block number. An empty value
/// means that the row did not exist before the block.
pub(crate) const HISTORY_FAMILY: &str = "state-before";

/// The column family with each block's tree roots and sizes, and the list of keys that the block changed. It also holds the
/// format version and the genesis archive root.
pub(crate) const BLOCKS_FAMILY: &str = "state-blocks";

pub(crate) const FORMAT: u8 = 1;

pub(crate) const FORMAT_KEY: &[u8] = b"format";
pub(crate) const GENESIS_KEY: &[u8] = b"genesis";

/// The size of RocksDB's write buffer for each column family.
const WRITE_BUFFER_BYTES: usize = 8 << 20;

/// Returns RocksDB table options that keep read memory within `cache_bytes`, however large the database grows. All column
/// families that use the returned options share one cache.
pub fn table_options(cache_bytes: usize) -> BlockBasedOptions {
    let mut tables = BlockBasedOptions::default();
    tables.set_block_cache(&Cache::new_lru_cache(cache_bytes));
    tables.set_bloom_filter(10.0, false);
    // Indexes and filters grow with the data. Partitioning lets them be cached like data blocks, and a cache miss then reads only
    // a few kilobytes.
    tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    tables.set_partition_filters(true);
    tables.set_cache_index_and_filter_blocks(true);
    tables.set_pin_top_level_index_and_filter(true);
    tables
}

/// Returns the column families of the world state. The caller must open the database with them, in addition to its own column
/// families.
pub fn column_families(tables: &BlockBasedOptions) -> Vec<ColumnFamilyDescriptor> {
    let mut options = Options::default();
    options.set_block_based_table_factory(tables);
    options.set_write_buffer_size(WRITE_BUFFER_BYTES);
    // Compression is off because the rows are mostly hashes, which do not compress.
    options.set_compression_type(rocksdb::DBCompressionType::None);
    [TIP_FAMILY, HISTORY_FAMILY, BLOCKS_FAMILY]
        .into_iter()
        .map(|name| ColumnFamilyDescriptor::new(name, options.clone()))
        .collect()
}

/// The world state's handle to the RocksDB database, which it shares with the archiver.
#[derive(Clone, Debug)]
pub(crate) struct StateStore {
    db: Arc<DB>,
}

impl StateStore {
    pub(crate) fn new(db: Arc<DB>) -> Result<Self, StateOpenError> {
        match [TIP_FAMILY, HISTORY_FAMILY, BLOCKS_FAMILY].into_iter().find(|name| db.cf_handle(name).is_none()) {
            Some(missing) => Err(StateOpenError::Family(missing)),
            None => Ok(Self { db }),
        }
    }

    pub(crate) fn family(&self, name: &str) -> &ColumnFamily {
        self.db.cf_handle(name).expect("new() found the column families")
    }

    pub(crate) fn snapshot(&self) -> rocksdb::Snapshot<'_> {
        self.db.snapshot()
    }

    pub(crate) fn write(&self, batch: WriteBatch) -> Result<(), rocksdb::Error> {
        self.db.write(batch)
    }

    /// Adds the genesis state (block 0) to a batch, together with the genesis archive root and the format version.
    pub(crate) fn put_genesis(&self, batch: &mut WriteBatch, state: &BlockState, changes: &BlockChanges) {
        for row in changes.rows() {
            self.put(batch, TIP_FAMILY, &row.key, row.after);
        }
        self.put(batch, BLOCKS_FAMILY, &state_key(BlockNumber::new(0)), write_state(state));
        self.put(batch, BLOCKS_FAMILY, GENESIS_KEY, state.archive.root.to_be_bytes().to_vec());
        batch.put_cf(self.family(BLOCKS_FAMILY), FORMAT_KEY, [FORMAT]);
    }

    /// Adds the block that follows the tip to a batch, including the old values needed to unwind it.
    pub(crate) fn put_block(&self, batch: &mut WriteBatch, block: BlockNumber, state: &BlockState, changes: &BlockChanges) {
        let mut keys = Vec::new();
        for row in changes.rows() {
            self.put(batch, TIP_FAMILY, &row.key, row.after);
            self.put(batch, HISTORY_FAMILY, &before_key(&row.key, block), row.before);
            keys.extend(row.key);
        }
        self.put(batch, BLOCKS_FAMILY, &changed_keys_key(block), keys);
        self.put(batch, BLOCKS_FAMILY, &state_key(block), write_state(state));
    }

    /// Restores a row to the old value `value`. An empty `value` means that the row did not exist, so the row is deleted.
    pub(crate) fn restore(&self, batch: &mut WriteBatch, key: &[u8], value: Vec<u8>) {
        if value.is_empty() {
            batch.delete_cf(self.family(TIP_FAMILY), key);
        } else {
            self.put(batch, TIP_FAMILY, key, value);
        }
    }

    fn put(&self, batch: &mut WriteBatch, family: &str, key: &[u8], value: Vec<u8>) {
        batch.put_cf(self.family(family), key, with_checksum(key, value));
    }
}

/// Returns the database key under which the trees' roots and sizes after `block` are stored.
pub(crate) fn state_key(block: BlockNumber) -> Vec<u8> {
    [&b"s"[..], &block.get().to_be_bytes()].concat()
}

/// Returns the key under which the list of a block's changed keys is stored.
pub(crate) fn changed_keys_key(block: BlockNumber) -> Vec<u8> {
    [&b"k"[..], &block.get().to_be_bytes()].concat()
}

/// Returns the key under which a row's value from before `block` is stored.
pub(crate) fn before_key(key: &[u8], block: BlockNumber) -> Vec<u8> {
    [key, &block.get().to_be_bytes()].concat()
}

fn write_state(state: &BlockState) -> Vec<u8> {
    Tree::ALL
        .into_iter()
        .map(|tree| state.of(tree))
        .flat_map(|snapshot| snapshot.root.to_be_bytes().into_iter().chain(snapshot.next_available_leaf_index.to_be_bytes()))
        .collect()
}

pub(crate) fn read_state(bytes: &[u8]) -> Option<BlockState> {
    let (snapshots, []) = bytes.as_chunks::<{ FIELD_BYTES + 4 }>() else { return None };
    if snapshots.len() != Tree::ALL.len() {
        return None;
    }
    let mut state = BlockState::empty();
    for (tree, bytes) in Tree::ALL.into_iter().zip(snapshots) {
        let (root, size) = bytes.split_last_chunk::<4>()?;
        *state.of_mut(tree) =
            TreeSnapshot { root: Fr::try_from_slice(root).ok()?, next_available_leaf_index: u32::from_be_bytes(*size) };
    }
    Some(state)
}
