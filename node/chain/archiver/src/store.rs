//! The archiver's RocksDB store. Write batches are atomic. They are not fsynced, because whatever a power cut loses can be read
//! from L1 again.

mod block;
mod contract;
mod executed;
mod index;
mod inspect;
mod migration;
mod offence;
mod open;
mod proposed;

use std::cmp::Ordering;
use std::path::PathBuf;
use std::sync::Arc;

use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::{BlockNumber, CheckpointNumber, Slot};
use ollin_world_state::{CommitError, StateReadError, Tree, WorldState};
use parking_lot::RwLock;
use rocksdb::{DB, IteratorMode, ReadOptions, WriteBatch};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::executed::Durability;
pub use self::inspect::ArchiveSummary;
pub(crate) use self::inspect::{INSPECTION_CACHE_BYTES, ReadOnlyArchive};
pub use self::open::{DEFAULT_CACHE_BYTES, move_aside};
use crate::error::ArchiverError;
use crate::inbox::{MESSAGES_PER_TREE, tree_start};
use crate::proposed::ProposedBlocks;
use crate::record::{InvalidCheckpoint, SlotLookup, StoredCheckpoint, StoredMessage, SyncPoint};
use crate::tx_position::TxPosition;
use crate::verification::VerifiedBlock;

/// The maximum number of checkpoints pruned in one call. After a long downtime, later sync passes prune the rest.
const MAX_PRUNED_CHECKPOINTS: u64 = 256;

/// The number of deleted rows after which pruning of old world states pauses until the next sync pass. A block of 100 transfers
/// has about 2,000 rows.
const MAX_PRUNED_ROWS: usize = 50_000;

/// The maximum number of messages scanned when searching for a message that no checkpoint has included yet. It equals the
/// messages of 16 full checkpoints.
const MAX_SCANNED_MESSAGES: usize = 16 << 10;

/// A logical table in the database, identified by the first byte of its keys.
#[derive(Clone, Copy, Debug)]
struct ArchiverTable(u8);

impl ArchiverTable {
    const META: Self = Self(b'0');
    const CHECKPOINT: Self = Self(b'c');
    const INVALID: Self = Self(b'i');
    const OFFENCE: Self = Self(b'o');
    const MESSAGE: Self = Self(b'm');
    const BLOCK: Self = Self(b'b');
    const EFFECT: Self = Self(b'e');
    const CLASS: Self = Self(b'k');
    const INSTANCE: Self = Self(b'a');
    /// The table in which version 3 of the store's schema kept announced contract upgrades. Only the migration to version 4 reads
    /// it.
    const UPDATE_OF_SCHEMA_3: Self = Self(b'u');
    const UPDATE: Self = Self(b'v');
    const EXECUTED: Self = Self(b'x');
    const TOPIC: Self = Self(b't');
    const ROOT: Self = Self(b'r');

    /// Returns the key in this table for a transaction, contract class or contract instance. `name` is its hash, class id or
    /// address, and `place` is the position of the transaction that added it to the chain.
    fn row(self, name: Fr, place: TxPosition) -> Vec<u8> {
        place.append_to(key(self, &name.to_be_bytes()))
    }

    /// Returns the first key after this table, for use as an exclusive upper bound.
    fn end(self) -> Vec<u8> {
        vec![self.0.saturating_add(1)]
    }
}

const SCHEMA_KEY: &[u8] = b"schema";
const BINDING_KEY: &[u8] = b"binding";
const SYNC_POINT_KEY: &[u8] = b"checkpoints";
const KEPT_FROM_KEY: &[u8] = b"kept from";

fn key(table: ArchiverTable, rest: &[u8]) -> Vec<u8> {
    [&[table.0], rest].concat()
}

/// The database of checkpoints, blocks, world state and inbox messages. It also records how far L1 has been read.
#[derive(Debug)]
pub(crate) struct ArchiverStore {
    db: Arc<DB>,
    state: WorldState,
    genesis: Genesis,
    path: PathBuf,
    /// The blocks that are not on L1 yet. Both the archiver and the tasks that execute proposed blocks change them. The lock is
    /// held only for a clone, or while the stored tip changes.
    proposed: RwLock<ProposedBlocks>,
}

impl ArchiverStore {
    pub(crate) const fn state(&self) -> &WorldState {
        &self.state
    }

    pub(crate) const fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    fn height(&self) -> Result<BlockNumber, ArchiverError> {
        Ok(self.state.tip().map_err(|error| self.state_error(error))?.block())
    }

    pub(crate) fn checkpoint(&self, number: CheckpointNumber) -> Result<Option<StoredCheckpoint>, ArchiverError> {
        self.get(&key(ArchiverTable::CHECKPOINT, &number.get().to_be_bytes()), "checkpoint")
    }

    pub(crate) fn last_checkpoint(&self) -> Result<Option<StoredCheckpoint>, ArchiverError> {
        self.last(ArchiverTable::CHECKPOINT)
    }

    /// Finds the checkpoint of a slot by binary search, which works because slots increase with checkpoint numbers.
    pub(crate) fn checkpoint_in(&self, slot: Slot) -> Result<SlotLookup, ArchiverError> {
        let Some(last) = self.last_checkpoint()? else { return Ok(SlotLookup::Nothing) };
        let first = self.kept_from()?;
        let (mut low, mut high) = (first.get(), last.number.get().saturating_add(1));
        while low < high {
            let middle = low.midpoint(high);
            // A missing checkpoint has been unwound since the search began.
            let Some(checkpoint) = self.checkpoint(CheckpointNumber::new(middle))? else { return Ok(SlotLookup::Nothing) };
            match checkpoint.slot().cmp(&slot) {
                Ordering::Less => low = middle.saturating_add(1),
                Ordering::Equal => return Ok(SlotLookup::Checkpoint(Box::new(checkpoint))),
                Ordering::Greater => high = middle,
            }
        }
        let is_before_all = low == first.get() && first > CheckpointNumber::new(1);
        Ok(if is_before_all { SlotLookup::Pruned } else { SlotLookup::Nothing })
    }

    /// Writes a checkpoint, its blocks and the world state after them in one atomic batch.
    pub(crate) fn insert_checkpoint(&self, checkpoint: &StoredCheckpoint, blocks: &[VerifiedBlock]) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        let states: Vec<_> = blocks.iter().map(|block| Arc::clone(&block.state)).collect();
        self.state.commit(&states, &mut batch).map_err(|error| match error {
            CommitError::Read(error) => self.state_error(error),
            CommitError::NotNext { .. } => self.corrupt(error.to_string()),
        })?;
        for block in blocks {
            self.put_block(&mut batch, block)?;
        }
        self.put(&mut batch, key(ArchiverTable::CHECKPOINT, &checkpoint.number.get().to_be_bytes()), checkpoint)?;
        self.move_tip(batch)
    }

    /// Deletes every checkpoint above `last`. It also clears the record of how far L1's logs have been read, because the L1
    /// blocks already read may hold other checkpoints with the deleted numbers.
    ///
    /// Checkpoints are deleted one at a time, so that each batch stays small and leaves the store consistent.
    pub(crate) fn unwind_checkpoints(&self, last: CheckpointNumber) -> Result<(), ArchiverError> {
        self.set_sync_point(None)?;
        while let Some(checkpoint) = self.last_checkpoint()?.filter(|newest| newest.number > last) {
            let mut batch = WriteBatch::default();
            self.state.unwind(checkpoint.first_block.saturating_sub(1), &mut batch).map_err(|error| self.state_error(error))?;
            for block in checkpoint.blocks().rev() {
                self.unwind_block(&mut batch, block)?;
            }
            batch.delete(key(ArchiverTable::CHECKPOINT, &checkpoint.number.get().to_be_bytes()));
            self.move_tip(batch)?;
        }
        Ok(())
    }

    /// Returns the lowest checkpoint whose world state is kept. The chain cannot be unwound below it.
    pub(crate) fn history_from(&self) -> Result<CheckpointNumber, ArchiverError> {
        let oldest = self.state.oldest().map_err(|error| self.state_error(error))?;
        Ok(self.block(oldest)?.map(|block| block.checkpoint).unwrap_or_default())
    }

    /// Prunes world states that are older than the state after `checkpoint`, one block at a time. Returns `true` if all are
    /// pruned, and `false` if it stopped at the limit of `MAX_PRUNED_ROWS`.
    pub(crate) fn prune_history(&self, checkpoint: CheckpointNumber) -> Result<bool, ArchiverError> {
        let Some(checkpoint) = self.checkpoint(checkpoint)? else { return Ok(true) };
        let (oldest, mut rows) = (self.state.oldest().map_err(|error| self.state_error(error))?, 0);
        for block in (oldest.get()..checkpoint.block().get()).map(BlockNumber::new) {
            if rows >= MAX_PRUNED_ROWS {
                return Ok(false);
            }
            let mut batch = WriteBatch::default();
            self.state.prune_block(block, &mut batch).map_err(|error| self.state_error(error))?;
            rows += batch.len();
            self.write(batch)?;
        }
        Ok(true)
    }

    /// Returns the oldest checkpoint that has not been pruned.
    pub(crate) fn kept_from(&self) -> Result<CheckpointNumber, ArchiverError> {
        Ok(self.get(&key(ArchiverTable::META, KEPT_FROM_KEY), "first kept checkpoint")?.unwrap_or(CheckpointNumber::new(1)))
    }

    /// Deletes the checkpoints before `kept_from` and their inbox messages. The newest of those messages is kept, because the
    /// rolling hash of the next message is computed from it.
    pub(crate) fn prune(&self, kept_from: CheckpointNumber) -> Result<(), ArchiverError> {
        let from = self.kept_from()?;
        let kept_from = kept_from.min(from.saturating_add(MAX_PRUNED_CHECKPOINTS));
        if kept_from <= from {
            return Ok(());
        }
        let at = |number: CheckpointNumber| key(ArchiverTable::CHECKPOINT, &number.get().to_be_bytes());
        let mut batch = WriteBatch::default();
        batch.delete_range(at(from), at(kept_from));
        if let Some(newest) = self.message_before(tree_start(kept_from).unwrap_or(0))? {
            batch.delete_range(key(ArchiverTable::MESSAGE, &[]), key(ArchiverTable::MESSAGE, &newest.index.to_be_bytes()));
        }
        self.put(&mut batch, key(ArchiverTable::META, KEPT_FROM_KEY), &kept_from)?;
        self.write(batch)
    }

    pub(crate) fn last_message(&self) -> Result<Option<StoredMessage>, ArchiverError> {
        self.last(ArchiverTable::MESSAGE)
    }

    /// Returns the newest message whose index is below `index`.
    pub(crate) fn message_before(&self, index: u64) -> Result<Option<StoredMessage>, ArchiverError> {
        self.last_below(ArchiverTable::MESSAGE, &key(ArchiverTable::MESSAGE, &index.to_be_bytes()))
    }

    pub(crate) fn insert_messages(&self, messages: &[StoredMessage]) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        for message in messages {
            self.put(&mut batch, key(ArchiverTable::MESSAGE, &message.index.to_be_bytes()), message)?;
        }
        self.write(batch)
    }

    /// Deletes every message at or above `index`.
    pub(crate) fn unwind_messages(&self, index: u64) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        self.delete_from(&mut batch, ArchiverTable::MESSAGE, Some(index));
        self.write(batch)
    }

    /// Returns the hashes of a checkpoint's L1-to-L2 messages, in order.
    pub(crate) fn messages_of(&self, checkpoint: CheckpointNumber) -> Result<Vec<Fr>, ArchiverError> {
        let Some(start) = tree_start(checkpoint) else {
            return Ok(Vec::new());
        };
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(key(ArchiverTable::MESSAGE, &start.saturating_add(MESSAGES_PER_TREE).to_be_bytes()));
        let from = key(ArchiverTable::MESSAGE, &start.to_be_bytes());
        let entries = self.db.iterator_opt(IteratorMode::From(&from, rocksdb::Direction::Forward), options);
        entries
            .map(|entry| {
                let (_, value) = entry.map_err(|source| self.database_error(source))?;
                Ok(self.decode::<StoredMessage>(&value, "message")?.leaf)
            })
            .collect()
    }

    /// Returns the checkpoint that has included the L1-to-L2 message `leaf`, or that will have to include it.
    pub(crate) fn checkpoint_of_message(&self, leaf: Fr) -> Result<Option<CheckpointNumber>, ArchiverError> {
        let checkpoint = |index: u64| CheckpointNumber::new(index / MESSAGES_PER_TREE + 1);
        let tip = self.state.tip().map_err(|error| self.state_error(error))?;
        if let Some(index) = tip.find(Tree::L1ToL2Message, leaf).map_err(|error| self.state_error(error))? {
            return Ok(Some(checkpoint(index.into())));
        }
        let mut options = ReadOptions::default();
        let taken = u64::from(tip.state().of(Tree::L1ToL2Message).next_available_leaf_index);
        options.set_iterate_range(key(ArchiverTable::MESSAGE, &taken.to_be_bytes())..ArchiverTable::MESSAGE.end());
        for entry in self.db.iterator_opt(IteratorMode::Start, options).take(MAX_SCANNED_MESSAGES) {
            let message: StoredMessage = self.decode(&entry.map_err(|source| self.database_error(source))?.1, "message")?;
            if message.leaf == leaf {
                return Ok(Some(checkpoint(message.index)));
            }
        }
        Ok(None)
    }

    pub(crate) fn invalid_checkpoints(&self) -> Result<Vec<InvalidCheckpoint>, ArchiverError> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(ArchiverTable::INVALID.end());
        let from = key(ArchiverTable::INVALID, &[]);
        let entries = self.db.iterator_opt(IteratorMode::From(&from, rocksdb::Direction::Forward), options);
        entries.map(|entry| self.decode(&entry.map_err(|source| self.database_error(source))?.1, "invalid checkpoint")).collect()
    }

    pub(crate) fn insert_invalid(&self, invalid: &InvalidCheckpoint) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        self.put(&mut batch, invalid_key(invalid), invalid)?;
        self.write(batch)
    }

    pub(crate) fn remove_invalid(&self, invalid: &InvalidCheckpoint) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        batch.delete(invalid_key(invalid));
        self.write(batch)
    }

    pub(crate) fn sync_point(&self) -> Result<Option<SyncPoint>, ArchiverError> {
        self.get(&key(ArchiverTable::META, SYNC_POINT_KEY), "sync point")
    }

    /// Sets or clears the sync point, which is the L1 block up to which checkpoints have been read.
    pub(crate) fn set_sync_point(&self, point: Option<SyncPoint>) -> Result<(), ArchiverError> {
        let mut batch = WriteBatch::default();
        match point {
            Some(point) => self.put(&mut batch, key(ArchiverTable::META, SYNC_POINT_KEY), &point)?,
            None => batch.delete(key(ArchiverTable::META, SYNC_POINT_KEY)),
        }
        self.write(batch)
    }

    fn delete_from(&self, batch: &mut WriteBatch, table: ArchiverTable, first: Option<u64>) {
        let Some(first) = first else { return };
        batch.delete_range(key(table, &first.to_be_bytes()), table.end());
    }

    fn last<T: DeserializeOwned>(&self, table: ArchiverTable) -> Result<Option<T>, ArchiverError> {
        self.last_below(table, &table.end())
    }

    fn last_below<T: DeserializeOwned>(&self, table: ArchiverTable, bound: &[u8]) -> Result<Option<T>, ArchiverError> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(key(table, &[]));
        options.set_iterate_upper_bound(bound.to_vec());
        match self.db.iterator_opt(IteratorMode::End, options).next() {
            Some(Ok((_, value))) => self.decode(&value, "last record").map(Some),
            Some(Err(source)) => Err(self.database_error(source)),
            None => Ok(None),
        }
    }

    fn get<T: DeserializeOwned>(&self, key: &[u8], what: &str) -> Result<Option<T>, ArchiverError> {
        let value = self.db.get_pinned(key).map_err(|source| self.database_error(source))?;
        value.map(|value| self.decode(&value, what)).transpose()
    }

    fn require<T: DeserializeOwned>(&self, key: &[u8], what: &str) -> Result<T, ArchiverError> {
        self.get(key, what)?.ok_or_else(|| self.corrupt(format!("no {what}")))
    }

    fn decode<T: DeserializeOwned>(&self, value: &[u8], what: &str) -> Result<T, ArchiverError> {
        match postcard::take_from_bytes(value) {
            Ok((record, [])) => Ok(record),
            Ok((_, rest)) => Err(self.corrupt(format!("{what} with {} bytes too many", rest.len()))),
            Err(error) => Err(self.corrupt(format!("{what} that cannot be decoded ({error:?})"))),
        }
    }

    fn put<T: Serialize>(&self, batch: &mut WriteBatch, key: Vec<u8>, record: &T) -> Result<(), ArchiverError> {
        let value = postcard::to_vec(record).map_err(|error| self.corrupt(format!("record not written: {error}")))?;
        batch.put(key, value);
        Ok(())
    }

    fn write(&self, batch: WriteBatch) -> Result<(), ArchiverError> {
        self.db.write(batch).map_err(|source| self.database_error(source))
    }

    fn database_error(&self, source: rocksdb::Error) -> ArchiverError {
        if source.kind() == rocksdb::ErrorKind::Corruption {
            return self.corrupt(source.into_string());
        }
        ArchiverError::Store { path: self.path.clone(), source }
    }

    /// Converts a world state read error into an `ArchiverError`. For damaged data, the result names the store's directory and
    /// the fix.
    pub(crate) fn state_error(&self, error: StateReadError) -> ArchiverError {
        match error {
            StateReadError::Database(source) => self.database_error(source),
            StateReadError::Damaged { .. } => self.corrupt(error.to_string()),
            StateReadError::BlockGone { .. } | StateReadError::NotKept { .. } => ArchiverError::State(error),
        }
    }

    fn corrupt(&self, what: String) -> ArchiverError {
        ArchiverError::Corrupt { path: self.path.clone(), what }
    }
}

fn invalid_key(invalid: &InvalidCheckpoint) -> Vec<u8> {
    key(ArchiverTable::INVALID, &[invalid.number.get().to_be_bytes().as_slice(), &invalid.archive].concat())
}

#[cfg(test)]
mod tests;
