//! Consistent reads from a RocksDB snapshot. Without a snapshot, a commit or an unwind between two reads would mix two states.

use ollin_protocol::field::Fr;
use ollin_protocol::units::BlockNumber;
use rocksdb::{DBPinnableSlice, ReadOptions};

use crate::error::{OpenError, ReadError};
use crate::leaf::{Leaf, LeafAt};
use crate::row::{Row, without_checksum};
use crate::store::{
    BEFORE, BLOCKS, FORMAT, FORMAT_KEY, GENESIS_KEY, PRESENT, Store, before_key, keys_key, read_state, state_key,
};
use crate::tree::{BlockState, Tree};

/// A RocksDB snapshot through which all reads see the same state. It should be short-lived, because RocksDB retains all data that
/// is visible to a snapshot.
pub(crate) struct Moment<'a> {
    store: &'a Store,
    snapshot: rocksdb::Snapshot<'a>,
}

impl<'a> Moment<'a> {
    /// Takes a snapshot of the database. Later writes are not visible through it.
    pub(crate) fn of(store: &'a Store) -> Self {
        Self { store, snapshot: store.snapshot() }
    }

    /// Checks whether the database already holds a world state. Fails if that state has another format, or if its genesis archive
    /// root is not `expected`.
    pub(crate) fn is_begun(&self, expected: Fr) -> Result<bool, OpenError> {
        let Some(format) = self.stored(BLOCKS, FORMAT_KEY)? else { return Ok(false) };
        if format[..] != [FORMAT] {
            return Err(OpenError::Format { found: format.first().copied().unwrap_or_default(), expected: FORMAT });
        }
        let found = self.read(BLOCKS, GENESIS_KEY, |bytes| Fr::try_from_slice(bytes).ok())?.unwrap_or_default();
        if found == expected { Ok(true) } else { Err(OpenError::Genesis { found, expected }) }
    }

    /// Returns the raw bytes stored under a key, without verifying their checksum.
    fn stored(&self, family: &str, key: &[u8]) -> Result<Option<DBPinnableSlice<'_>>, ReadError> {
        Ok(self.snapshot.get_pinned_cf(self.store.family(family), key)?)
    }

    /// Reads the value under a key, verifies its checksum and decodes it with `read`. Returns `None` if the key is absent.
    fn read<T>(&self, family: &'static str, key: &[u8], read: impl FnOnce(&[u8]) -> Option<T>) -> Result<Option<T>, ReadError> {
        self.stored(family, key)?.map(|stored| decode(family, key, &stored, read)).transpose()
    }

    /// Returns the roots and sizes of the trees after a block, if that block's state is kept.
    pub(crate) fn state(&self, block: BlockNumber) -> Result<Option<BlockState>, ReadError> {
        self.read(BLOCKS, &state_key(block), read_state)
    }

    /// Returns the oldest and the newest block whose state is kept.
    pub(crate) fn kept(&self) -> Result<(BlockNumber, BlockNumber), ReadError> {
        let mut blocks = self.snapshot.raw_iterator_cf(self.store.family(BLOCKS));
        blocks.seek(state_key(BlockNumber::new(0)));
        Ok((read_number(&blocks)?, self.newest()?))
    }

    /// Returns the newest stored block. This is cheaper than [`Self::kept`], which has to skip the deleted rows of pruned blocks.
    pub(crate) fn newest(&self) -> Result<BlockNumber, ReadError> {
        let mut blocks = self.snapshot.raw_iterator_cf(self.store.family(BLOCKS));
        blocks.seek_for_prev(state_key(BlockNumber::new(u64::MAX)));
        read_number(&blocks)
    }

    /// Returns the keys of the rows that a block changed, concatenated.
    pub(crate) fn keys(&self, block: BlockNumber) -> Result<Vec<u8>, ReadError> {
        let key = keys_key(block);
        let keys = self.read(BLOCKS, &key, |keys| Some(keys.to_vec()))?;
        keys.ok_or_else(|| ReadError::damaged("no list of a block's changes", BLOCKS, &key))
    }

    /// Returns the value that a row had before `block` changed it. The value is empty if the row did not exist.
    pub(crate) fn before(&self, key: &[u8], block: BlockNumber) -> Result<Vec<u8>, ReadError> {
        let key = before_key(key, block);
        let value = self.read(BEFORE, &key, |value| Some(value.to_vec()))?;
        value.ok_or_else(|| ReadError::damaged("no earlier value", BEFORE, &key))
    }

    /// Returns a row's value at the tip.
    pub(crate) fn present<R: Row>(&self, at: &R::At) -> Result<Option<R>, ReadError> {
        self.read(PRESENT, &R::key(at), |bytes| R::read(at, bytes))
    }

    /// Returns a row's value after `block`. This is the old value saved by the next block that changed the row, or the value at
    /// the tip if no later block changed it.
    pub(crate) fn after<R: Row>(&self, at: &R::At, block: BlockNumber) -> Result<Option<R>, ReadError> {
        let key = R::key(at);
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(before_key(&key, BlockNumber::new(u64::MAX)));
        let mut changes = self.snapshot.raw_iterator_cf_opt(self.store.family(BEFORE), options);
        changes.seek(before_key(&key, block.saturating_add(1)));
        match changes.item() {
            Some((key, stored)) => decode(BEFORE, key, stored, |value| match value {
                [] => Some(None),
                value => R::read(at, value).map(Some),
            }),
            None => {
                changes.status()?;
                self.present(at)
            }
        }
    }

    /// Returns the leaf with the greatest key up to `key` among the first `size` leaves of an indexed tree. The leaf's contents
    /// are as of the tip.
    pub(crate) fn low_leaf(&self, tree: Tree, key: Fr, size: u32) -> Result<(LeafAt, Leaf), ReadError> {
        let first = Leaf::key(&LeafAt { tree, key: Fr::ZERO });
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(first.clone());
        let mut leaves = self.snapshot.raw_iterator_cf_opt(self.store.family(PRESENT), options);
        leaves.seek_for_prev(Leaf::key(&LeafAt { tree, key }));
        while let Some((stored_key, stored)) = leaves.item() {
            let key = stored_key.split_last_chunk().and_then(|(_, key)| Fr::from_be_bytes(key).ok());
            let at = LeafAt {
                tree,
                key: key.ok_or_else(|| ReadError::damaged("a key that is not a field element", PRESENT, stored_key))?,
            };
            let leaf = decode(PRESENT, stored_key, stored, |bytes| Leaf::read(&at, bytes))?;
            if leaf.index < size {
                return Ok((at, leaf));
            }
            leaves.prev();
        }
        leaves.status()?;
        Err(ReadError::damaged("no first leaf", PRESENT, &first))
    }
}

/// Returns the block number from the state key at which the iterator is positioned.
fn read_number(blocks: &rocksdb::DBRawIterator<'_>) -> Result<BlockNumber, ReadError> {
    blocks.status()?;
    let key = blocks.key().unwrap_or_default();
    let number = key.strip_prefix(b"s").and_then(|number| number.try_into().ok()).map(u64::from_be_bytes);
    number.map(BlockNumber::new).ok_or_else(|| ReadError::damaged("no state of any block", BLOCKS, key))
}

fn decode<T>(family: &'static str, key: &[u8], stored: &[u8], read: impl FnOnce(&[u8]) -> Option<T>) -> Result<T, ReadError> {
    without_checksum(key, stored)
        .and_then(read)
        .ok_or_else(|| ReadError::damaged("a value with a wrong checksum or encoding", family, key))
}
