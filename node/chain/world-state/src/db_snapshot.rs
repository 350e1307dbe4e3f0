//! Consistent reads from a RocksDB snapshot. Without a snapshot, a commit or an unwind between two reads would mix two states.

use ollin_protocol::field::Fr;
use ollin_protocol::units::BlockNumber;
use rocksdb::{DBPinnableSlice, ReadOptions};

use crate::error::{StateOpenError, StateReadError};
use crate::leaf::{LeafKey, LeafRow};
use crate::row::{TreeRow, without_checksum};
use crate::store::{
    BLOCKS_FAMILY, FORMAT, FORMAT_KEY, GENESIS_KEY, HISTORY_FAMILY, StateStore, TIP_FAMILY, before_key, changed_keys_key,
    read_state, state_key,
};
use crate::tree::{BlockState, Tree};

/// A RocksDB snapshot through which all reads see the same state. It should be short-lived, because RocksDB retains all data that
/// is visible to a snapshot.
pub(crate) struct DbSnapshot<'a> {
    store: &'a StateStore,
    snapshot: rocksdb::Snapshot<'a>,
}

impl<'a> DbSnapshot<'a> {
    /// Takes a snapshot of the database. Later writes are not visible through it.
    pub(crate) fn of(store: &'a StateStore) -> Self {
        Self { store, snapshot: store.snapshot() }
    }

    /// Checks whether the database already holds a world state. Fails if that state has another format, or if its genesis archive
    /// root is not `expected`.
    pub(crate) fn is_initialized(&self, expected: Fr) -> Result<bool, StateOpenError> {
        let Some(format) = self.stored(BLOCKS_FAMILY, FORMAT_KEY)? else { return Ok(false) };
        if format[..] != [FORMAT] {
            return Err(StateOpenError::Format { found: format.first().copied().unwrap_or_default(), expected: FORMAT });
        }
        let found = self.read(BLOCKS_FAMILY, GENESIS_KEY, |bytes| Fr::try_from_slice(bytes).ok())?.unwrap_or_default();
        if found == expected { Ok(true) } else { Err(StateOpenError::Genesis { found, expected }) }
    }

    /// Returns the raw bytes stored under a key, without verifying their checksum.
    fn stored(&self, family: &str, key: &[u8]) -> Result<Option<DBPinnableSlice<'_>>, StateReadError> {
        Ok(self.snapshot.get_pinned_cf(self.store.family(family), key)?)
    }

    /// Reads the value under a key, verifies its checksum and decodes it with `read`. Returns `None` if the key is absent.
    fn read<T>(
        &self,
        family: &'static str,
        key: &[u8],
        read: impl FnOnce(&[u8]) -> Option<T>,
    ) -> Result<Option<T>, StateReadError> {
        self.stored(family, key)?.map(|stored| decode(family, key, &stored, read)).transpose()
    }

    /// Returns the roots and sizes of the trees after a block, if that block's state is kept.
    pub(crate) fn state(&self, block: BlockNumber) -> Result<Option<BlockState>, StateReadError> {
        self.read(BLOCKS_FAMILY, &state_key(block), read_state)
    }

    /// Returns the oldest and the newest block whose state is kept.
    pub(crate) fn kept_range(&self) -> Result<(BlockNumber, BlockNumber), StateReadError> {
        let mut blocks = self.snapshot.raw_iterator_cf(self.store.family(BLOCKS_FAMILY));
        blocks.seek(state_key(BlockNumber::new(0)));
        Ok((read_number(&blocks)?, self.newest()?))
    }

    /// Returns the newest stored block. This is cheaper than [`Self::kept_range`], which has to skip the deleted rows of pruned
    /// blocks.
    pub(crate) fn newest(&self) -> Result<BlockNumber, StateReadError> {
        let mut blocks = self.snapshot.raw_iterator_cf(self.store.family(BLOCKS_FAMILY));
        blocks.seek_for_prev(state_key(BlockNumber::new(u64::MAX)));
        read_number(&blocks)
    }

    /// Returns the keys of the rows that a block changed, concatenated.
    pub(crate) fn changed_keys(&self, block: BlockNumber) -> Result<Vec<u8>, StateReadError> {
        let key = changed_keys_key(block);
        let keys = self.read(BLOCKS_FAMILY, &key, |keys| Some(keys.to_vec()))?;
        keys.ok_or_else(|| StateReadError::damaged("no list of a block's changes", BLOCKS_FAMILY, &key))
    }

    /// Returns the value that a row had before `block` changed it. The value is empty if the row did not exist.
    pub(crate) fn value_before(&self, key: &[u8], block: BlockNumber) -> Result<Vec<u8>, StateReadError> {
        let key = before_key(key, block);
        let value = self.read(HISTORY_FAMILY, &key, |value| Some(value.to_vec()))?;
        value.ok_or_else(|| StateReadError::damaged("no earlier value", HISTORY_FAMILY, &key))
    }

    /// Returns a row's value after the newest stored block, or `None` if the row does not exist.
    pub(crate) fn row_at_tip<R: TreeRow>(&self, at: &R::At) -> Result<Option<R>, StateReadError> {
        self.read(TIP_FAMILY, &R::key(at), |bytes| R::read(at, bytes))
    }

    /// Returns a row's value after `block`. This is the old value saved by the next block that changed the row, or the value at
    /// the tip if no later block changed it.
    pub(crate) fn row_after<R: TreeRow>(&self, at: &R::At, block: BlockNumber) -> Result<Option<R>, StateReadError> {
        let key = R::key(at);
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(before_key(&key, BlockNumber::new(u64::MAX)));
        let mut changes = self.snapshot.raw_iterator_cf_opt(self.store.family(HISTORY_FAMILY), options);
        changes.seek(before_key(&key, block.saturating_add(1)));
        match changes.item() {
            Some((key, stored)) => decode(HISTORY_FAMILY, key, stored, |value| match value {
                [] => Some(None),
                value => R::read(at, value).map(Some),
            }),
            None => {
                changes.status()?;
                self.row_at_tip(at)
            }
        }
    }

    /// Returns the low leaf of `key` in an indexed tree, that is, the leaf with the greatest key at or below `key`. Only the
    /// tree's first `size` leaves are considered, but the leaf's contents are those after the newest stored block.
    pub(crate) fn low_leaf(&self, tree: Tree, key: Fr, size: u32) -> Result<(LeafKey, LeafRow), StateReadError> {
        let first = LeafRow::key(&LeafKey { tree, key: Fr::ZERO });
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(first.clone());
        let mut leaves = self.snapshot.raw_iterator_cf_opt(self.store.family(TIP_FAMILY), options);
        leaves.seek_for_prev(LeafRow::key(&LeafKey { tree, key }));
        while let Some((stored_key, stored)) = leaves.item() {
            let key = stored_key.split_last_chunk().and_then(|(_, key)| Fr::from_be_bytes(key).ok());
            let at = LeafKey {
                tree,
                key: key.ok_or_else(|| StateReadError::damaged("a key that is not a field element", TIP_FAMILY, stored_key))?,
            };
            let leaf = decode(TIP_FAMILY, stored_key, stored, |bytes| LeafRow::read(&at, bytes))?;
            if leaf.index < size {
                return Ok((at, leaf));
            }
            leaves.prev();
        }
        leaves.status()?;
        Err(StateReadError::damaged("no first leaf", TIP_FAMILY, &first))
    }
}

/// Parses the block number from the database key at the iterator's position. The key must be one that `state_key` made.
fn read_number(blocks: &rocksdb::DBRawIterator<'_>) -> Result<BlockNumber, StateReadError> {
    blocks.status()?;
    let key = blocks.key().unwrap_or_default();
    let number = key.strip_prefix(b"s").and_then(|number| number.try_into().ok()).map(u64::from_be_bytes);
    number.map(BlockNumber::new).ok_or_else(|| StateReadError::damaged("no state of any block", BLOCKS_FAMILY, key))
}

fn decode<T>(
    family: &'static str,
    key: &[u8],
    stored: &[u8],
    read: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<T, StateReadError> {
    without_checksum(key, stored)
        .and_then(read)
        .ok_or_else(|| StateReadError::damaged("a value with a wrong checksum or encoding", family, key))
}
