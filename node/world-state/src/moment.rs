//! The database as it was at one moment. A commit or an unwinding between two reads would otherwise mix two states.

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

/// Reads that all see the same writes. Short-lived: RocksDB keeps what it shows.
pub(crate) struct Moment<'a> {
    store: &'a Store,
    snapshot: rocksdb::Snapshot<'a>,
}

impl<'a> Moment<'a> {
    /// The database as it is now, whatever is written afterwards.
    pub(crate) fn of(store: &'a Store) -> Self {
        Self { store, snapshot: store.snapshot() }
    }

    /// Whether the state is there. Another format or another genesis than the one with this archive root is an error.
    pub(crate) fn is_begun(&self, expected: Fr) -> Result<bool, OpenError> {
        let Some(format) = self.stored(BLOCKS, FORMAT_KEY)? else { return Ok(false) };
        if format[..] != [FORMAT] {
            return Err(OpenError::Format { found: format.first().copied().unwrap_or_default(), expected: FORMAT });
        }
        let found = self.read(BLOCKS, GENESIS_KEY, |bytes| Fr::try_from_slice(bytes).ok())?.unwrap_or_default();
        if found == expected { Ok(true) } else { Err(OpenError::Genesis { found, expected }) }
    }

    /// Stored bytes as they are, unchecked.
    fn stored(&self, family: &str, key: &[u8]) -> Result<Option<DBPinnableSlice<'_>>, ReadError> {
        Ok(self.snapshot.get_pinned_cf(self.store.family(family), key)?)
    }

    /// What is stored under a key, if anything.
    fn read<T>(&self, family: &'static str, key: &[u8], read: impl FnOnce(&[u8]) -> Option<T>) -> Result<Option<T>, ReadError> {
        self.stored(family, key)?.map(|stored| decode(family, key, &stored, read)).transpose()
    }

    /// Roots and sizes after a block, if they are kept.
    pub(crate) fn state(&self, block: BlockNumber) -> Result<Option<BlockState>, ReadError> {
        self.read(BLOCKS, &state_key(block), read_state)
    }

    /// The oldest and the newest block whose state is kept.
    pub(crate) fn kept(&self) -> Result<(BlockNumber, BlockNumber), ReadError> {
        let mut blocks = self.snapshot.raw_iterator_cf(self.store.family(BLOCKS));
        blocks.seek(state_key(BlockNumber::new(0)));
        Ok((read_number(&blocks)?, self.newest()?))
    }

    /// Returns the tip. Unlike [`Self::kept`], it does not step over the deleted rows of pruned blocks.
    pub(crate) fn newest(&self) -> Result<BlockNumber, ReadError> {
        let mut blocks = self.snapshot.raw_iterator_cf(self.store.family(BLOCKS));
        blocks.seek_for_prev(state_key(BlockNumber::new(u64::MAX)));
        read_number(&blocks)
    }

    /// The keys that a block changed, one behind the other.
    pub(crate) fn keys(&self, block: BlockNumber) -> Result<Vec<u8>, ReadError> {
        let key = keys_key(block);
        let keys = self.read(BLOCKS, &key, |keys| Some(keys.to_vec()))?;
        keys.ok_or_else(|| ReadError::damaged("no list of a block's changes", BLOCKS, &key))
    }

    /// What was under a key before a block that changed it; empty if nothing was.
    pub(crate) fn before(&self, key: &[u8], block: BlockNumber) -> Result<Vec<u8>, ReadError> {
        let key = before_key(key, block);
        let value = self.read(BEFORE, &key, |value| Some(value.to_vec()))?;
        value.ok_or_else(|| ReadError::damaged("no earlier value", BEFORE, &key))
    }

    /// The row as it is at the tip.
    pub(crate) fn present<R: Row>(&self, at: &R::At) -> Result<Option<R>, ReadError> {
        self.read(PRESENT, &R::key(at), |bytes| R::read(at, bytes))
    }

    /// The row as it was after a block: before the next block that changed it, or else as it is.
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

    /// The leaf with the greatest key up to `key` among the first `size` ones of an indexed tree, as it is at the tip.
    pub(crate) fn low_leaf(&self, tree: Tree, key: Fr, size: u32) -> Result<(LeafAt, Leaf), ReadError> {
        let first = Leaf::key(&LeafAt { tree, key: Fr::ZERO });
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(first.clone());
        let mut leaves = self.snapshot.raw_iterator_cf_opt(self.store.family(PRESENT), options);
        leaves.seek_for_prev(Leaf::key(&LeafAt { tree, key }));
        while let Some((stored_key, stored)) = leaves.item() {
            let key = stored_key.split_last_chunk().and_then(|(_, key)| Fr::from_be_bytes(key).ok());
            let at = LeafAt { tree, key: key.ok_or_else(|| ReadError::damaged("no field element", PRESENT, stored_key))? };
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

/// The block whose state an iterator is at.
fn read_number(blocks: &rocksdb::DBRawIterator<'_>) -> Result<BlockNumber, ReadError> {
    blocks.status()?;
    let key = blocks.key().unwrap_or_default();
    let number = key.strip_prefix(b"s").and_then(|number| number.try_into().ok()).map(u64::from_be_bytes);
    number.map(BlockNumber::new).ok_or_else(|| ReadError::damaged("no state of any block", BLOCKS, key))
}

fn decode<T>(family: &'static str, key: &[u8], stored: &[u8], read: impl FnOnce(&[u8]) -> Option<T>) -> Result<T, ReadError> {
    without_checksum(key, stored).and_then(read).ok_or_else(|| ReadError::damaged("bytes that were not written so", family, key))
}
