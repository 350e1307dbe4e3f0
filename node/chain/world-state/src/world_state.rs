//! The stored world state, with the operations that commit, unwind and prune blocks.

use std::sync::Arc;

use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::BlockNumber;
use rocksdb::{DB, WriteBatch};

use crate::block::ClosedBlock;
use crate::change::BlockChanges;
use crate::db_snapshot::DbSnapshot;
use crate::edit::TreeEdit;
use crate::error::{BlockSealError, CommitError, StateOpenError, StateReadError};
use crate::fork::Fork;
use crate::row::split_key;
use crate::store::{BLOCKS_FAMILY, HISTORY_FAMILY, StateStore, before_key, changed_keys_key, state_key};
use crate::tree::{BlockState, Tree};
use crate::view::StateView;

/// The five Merkle trees of L2's state, stored in RocksDB. They can be read as they were after any block that has not been
/// pruned.
///
/// Nothing about the tip is cached in memory, so a write batch that is never written has no effect. There must be a single
/// writer, which writes each batch before it prepares the next batch. Any number of readers may run concurrently.
#[derive(Clone, Debug)]
pub struct WorldState {
    store: StateStore,
}

impl WorldState {
    /// Opens the world state in a database that has [`crate::column_families`]. An empty database is initialised with `genesis`.
    ///
    /// # Errors
    /// [`StateOpenError`] if the state has another format or genesis, a column family is missing, or the data is damaged.
    pub fn open(db: Arc<DB>, genesis: &Genesis) -> Result<Self, StateOpenError> {
        let store = StateStore::new(db)?;
        if !DbSnapshot::of(&store).is_initialized(genesis.archive().root)? {
            write_genesis(&store, genesis)?;
        }
        Ok(Self { store })
    }

    /// Returns the state after the newest stored block.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn tip(&self) -> Result<StateView, StateReadError> {
        let now = DbSnapshot::of(&self.store);
        self.view(&now, now.newest()?)
    }

    /// Returns the state after a stored block.
    ///
    /// # Errors
    /// [`StateReadError::NotKept`] if the block has been pruned or does not exist yet.
    pub fn at(&self, block: BlockNumber) -> Result<StateView, StateReadError> {
        let now = DbSnapshot::of(&self.store);
        let (oldest, newest) = now.kept_range()?;
        if (oldest..=newest).contains(&block) {
            self.view(&now, block)
        } else {
            Err(StateReadError::NotKept { block, oldest, newest })
        }
    }

    /// Returns the oldest block whose state is kept.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn oldest(&self) -> Result<BlockNumber, StateReadError> {
        Ok(DbSnapshot::of(&self.store).kept_range()?.0)
    }

    /// Starts building the block that follows the tip.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn fork(&self) -> Result<Fork, StateReadError> {
        Ok(self.tip()?.fork())
    }

    /// Adds the writes for `blocks` to a batch. The blocks must follow the tip, in order. They are committed when the caller
    /// writes the batch, together with the caller's own records.
    ///
    /// # Errors
    /// [`CommitError`] if a block does not follow the previous state, or the tip cannot be read. The batch must then be dropped.
    pub fn commit(&self, blocks: &[Arc<ClosedBlock>], batch: &mut WriteBatch) -> Result<(), CommitError> {
        let mut tip = self.tip()?;
        for block in blocks {
            if (block.parent().block(), block.parent().state()) != (tip.block(), tip.state()) {
                return Err(CommitError::NotNext { block: block.number(), tip: tip.block() });
            }
            self.store.put_block(batch, block.number(), block.state(), block.changes());
            tip = block.view();
        }
        Ok(())
    }

    /// Adds the writes that roll the state back to block `to` to a batch. The batch must not already contain a commit, because
    /// only blocks that are on disk are rolled back.
    ///
    /// The batch grows with the number of unwound blocks. It is best to unwind several checkpoints one at a time, each in one
    /// batch with the deletion of its record.
    ///
    /// # Errors
    /// [`StateReadError::NotKept`] if the block has been pruned or does not exist. The batch must then be dropped.
    pub fn unwind(&self, to: BlockNumber, batch: &mut WriteBatch) -> Result<(), StateReadError> {
        let now = DbSnapshot::of(&self.store);
        let (oldest, newest) = now.kept_range()?;
        if !(oldest..=newest).contains(&to) {
            return Err(StateReadError::NotKept { block: to, oldest, newest });
        }
        // Unwind the newest block first. If several blocks changed a row, the value from before the oldest of them is then
        // written last and wins.
        for block in numbers(to, newest).rev() {
            for_each_key(&now, block, |key| {
                self.store.restore(batch, key, now.value_before(key, block)?);
                batch.delete_cf(self.store.family(HISTORY_FAMILY), before_key(key, block));
                Ok(())
            })?;
            batch.delete_cf(self.store.family(BLOCKS_FAMILY), changed_keys_key(block));
            batch.delete_cf(self.store.family(BLOCKS_FAMILY), state_key(block));
        }
        Ok(())
    }

    /// Adds the deletions that prune the states of all blocks before `oldest` to a batch. Afterwards those states cannot be read
    /// or unwound to.
    ///
    /// If `oldest` is past the tip, the tip is used instead.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read. The batch must then be dropped.
    pub fn prune(&self, oldest: BlockNumber, batch: &mut WriteBatch) -> Result<(), StateReadError> {
        let (first, newest) = DbSnapshot::of(&self.store).kept_range()?;
        numbers(first, oldest.min(newest)).try_for_each(|next| self.prune_block(next.saturating_sub(1), batch))
    }

    /// Adds the deletions that prune the state after one block to a batch. The block must be the oldest block whose state is
    /// kept, and must not be the tip.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read. The batch must then be dropped.
    pub fn prune_block(&self, oldest: BlockNumber, batch: &mut WriteBatch) -> Result<(), StateReadError> {
        let next = oldest.saturating_add(1);
        for_each_key(&DbSnapshot::of(&self.store), next, |key| {
            batch.delete_cf(self.store.family(HISTORY_FAMILY), before_key(key, next));
            Ok(())
        })?;
        batch.delete_cf(self.store.family(BLOCKS_FAMILY), changed_keys_key(next));
        batch.delete_cf(self.store.family(BLOCKS_FAMILY), state_key(oldest));
        Ok(())
    }

    fn view(&self, now: &DbSnapshot<'_>, block: BlockNumber) -> Result<StateView, StateReadError> {
        let missing = || StateReadError::damaged("no state of a block that is kept", BLOCKS_FAMILY, &state_key(block));
        Ok(StateView::new(self.store.clone(), block, now.state(block)?.ok_or_else(missing)?))
    }
}

fn write_genesis(store: &StateStore, genesis: &Genesis) -> Result<(), StateReadError> {
    let (state, changes) = build(genesis).expect("nothing is read before genesis, and no tree is full");
    let mut batch = WriteBatch::default();
    store.put_genesis(&mut batch, &state, &changes);
    Ok(store.write(batch)?)
}

fn build(genesis: &Genesis) -> Result<(BlockState, BlockChanges), BlockSealError> {
    let mut edit = TreeEdit::new(None, BlockState::empty());
    edit.fill(Tree::Nullifier, genesis.nullifiers())?;
    edit.fill(Tree::PublicData, genesis.public_data())?;
    edit.append(Tree::Archive, &[genesis.block_hash()])?;
    Ok(edit.finish()?)
}

/// Returns the block numbers after `after`, up to and including `last`.
fn numbers(after: BlockNumber, last: BlockNumber) -> impl DoubleEndedIterator<Item = BlockNumber> {
    (after.get().saturating_add(1)..=last.get()).map(BlockNumber::new)
}

/// Calls `each` with the key of every row that a block changed.
fn for_each_key(
    now: &DbSnapshot<'_>,
    block: BlockNumber,
    mut each: impl FnMut(&[u8]) -> Result<(), StateReadError>,
) -> Result<(), StateReadError> {
    let keys = now.changed_keys(block)?;
    let mut rest = &keys[..];
    while !rest.is_empty() {
        let (key, behind) =
            split_key(rest).ok_or_else(|| StateReadError::damaged("no list of keys", BLOCKS_FAMILY, &changed_keys_key(block)))?;
        each(key)?;
        rest = behind;
    }
    Ok(())
}
