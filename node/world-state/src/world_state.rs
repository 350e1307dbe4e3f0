//! The stored world state, with the operations that commit, unwind and prune blocks.

use std::sync::Arc;

use ollin_protocol::genesis::Genesis;
use ollin_protocol::units::BlockNumber;
use rocksdb::{DB, WriteBatch};

use crate::block::Closed;
use crate::change::Changes;
use crate::edit::Edit;
use crate::error::{CommitError, OpenError, ReadError, SealError};
use crate::fork::Fork;
use crate::moment::Moment;
use crate::row::split_key;
use crate::store::{BEFORE, BLOCKS, Store, before_key, keys_key, state_key};
use crate::tree::{BlockState, Tree};
use crate::view::View;

/// The five trees as of every block whose state is kept.
///
/// Nothing about the tip is cached in memory, so a write batch that is never written has no effect. There must be a single
/// writer, which writes each batch before it prepares the next batch. Any number of readers may run concurrently.
#[derive(Clone, Debug)]
pub struct WorldState {
    store: Store,
}

impl WorldState {
    /// Opens the world state in a database that has [`crate::column_families`]. An empty database is initialised with `genesis`.
    ///
    /// # Errors
    /// [`OpenError`] if the state has another format or genesis, a column family is missing, or the data is damaged.
    pub fn open(db: Arc<DB>, genesis: &Genesis) -> Result<Self, OpenError> {
        let store = Store::new(db)?;
        if !Moment::of(&store).is_begun(genesis.archive().root)? {
            begin(&store, genesis)?;
        }
        Ok(Self { store })
    }

    /// Returns the state after the newest stored block.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read.
    pub fn tip(&self) -> Result<View, ReadError> {
        let now = Moment::of(&self.store);
        self.view(&now, now.newest()?)
    }

    /// Returns the state after a stored block.
    ///
    /// # Errors
    /// [`ReadError::Outside`] if the block has been pruned or does not exist yet.
    pub fn at(&self, block: BlockNumber) -> Result<View, ReadError> {
        let now = Moment::of(&self.store);
        let (oldest, newest) = now.kept()?;
        if (oldest..=newest).contains(&block) {
            self.view(&now, block)
        } else {
            Err(ReadError::Outside { block, oldest, newest })
        }
    }

    /// Returns the oldest block whose state is kept.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read.
    pub fn oldest(&self) -> Result<BlockNumber, ReadError> {
        Ok(Moment::of(&self.store).kept()?.0)
    }

    /// Starts building the block that follows the tip.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read.
    pub fn fork(&self) -> Result<Fork, ReadError> {
        Ok(self.tip()?.fork())
    }

    /// Adds the writes for `blocks` to a batch. The blocks must follow the tip, in order. They are committed when the caller
    /// writes the batch, together with the caller's own records.
    ///
    /// # Errors
    /// [`CommitError`] if a block does not follow the previous state, or the tip cannot be read. The batch must then be dropped.
    pub fn commit(&self, blocks: &[Arc<Closed>], batch: &mut WriteBatch) -> Result<(), CommitError> {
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
    /// [`ReadError::Outside`] if the block has been pruned or does not exist. The batch must then be dropped.
    pub fn unwind(&self, to: BlockNumber, batch: &mut WriteBatch) -> Result<(), ReadError> {
        let now = Moment::of(&self.store);
        let (oldest, newest) = now.kept()?;
        if !(oldest..=newest).contains(&to) {
            return Err(ReadError::Outside { block: to, oldest, newest });
        }
        // Unwind the newest block first. If several blocks changed a row, the value from before the oldest of them is then
        // written last and wins.
        for block in numbers(to, newest).rev() {
            for_each_key(&now, block, |key| {
                self.store.restore(batch, key, now.before(key, block)?);
                batch.delete_cf(self.store.family(BEFORE), before_key(key, block));
                Ok(())
            })?;
            batch.delete_cf(self.store.family(BLOCKS), keys_key(block));
            batch.delete_cf(self.store.family(BLOCKS), state_key(block));
        }
        Ok(())
    }

    /// Adds the deletions that prune the states of all blocks before `oldest` to a batch. Afterwards those states cannot be read
    /// or unwound to.
    ///
    /// If `oldest` is past the tip, the tip is used instead.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read. The batch must then be dropped.
    pub fn prune(&self, oldest: BlockNumber, batch: &mut WriteBatch) -> Result<(), ReadError> {
        let (first, newest) = Moment::of(&self.store).kept()?;
        numbers(first, oldest.min(newest)).try_for_each(|next| self.prune_block(next.saturating_sub(1), batch))
    }

    /// Adds the deletions that prune the state after one block to a batch. The block must be the oldest block whose state is
    /// kept, and must not be the tip.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read. The batch must then be dropped.
    pub fn prune_block(&self, oldest: BlockNumber, batch: &mut WriteBatch) -> Result<(), ReadError> {
        let next = oldest.saturating_add(1);
        for_each_key(&Moment::of(&self.store), next, |key| {
            batch.delete_cf(self.store.family(BEFORE), before_key(key, next));
            Ok(())
        })?;
        batch.delete_cf(self.store.family(BLOCKS), keys_key(next));
        batch.delete_cf(self.store.family(BLOCKS), state_key(oldest));
        Ok(())
    }

    fn view(&self, now: &Moment<'_>, block: BlockNumber) -> Result<View, ReadError> {
        let missing = || ReadError::damaged("no state of a block that is kept", BLOCKS, &state_key(block));
        Ok(View::new(self.store.clone(), block, now.state(block)?.ok_or_else(missing)?))
    }
}

/// Writes the genesis state into an empty database.
fn begin(store: &Store, genesis: &Genesis) -> Result<(), ReadError> {
    let (state, changes) = build(genesis).expect("nothing is read before genesis, and no tree is full");
    let mut batch = WriteBatch::default();
    store.put_genesis(&mut batch, &state, &changes);
    Ok(store.write(batch)?)
}

fn build(genesis: &Genesis) -> Result<(BlockState, Changes), SealError> {
    let mut edit = Edit::new(None, BlockState::empty());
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
    now: &Moment<'_>,
    block: BlockNumber,
    mut each: impl FnMut(&[u8]) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let keys = now.keys(block)?;
    let mut rest = &keys[..];
    while !rest.is_empty() {
        let (key, behind) = split_key(rest).ok_or_else(|| ReadError::damaged("no list of keys", BLOCKS, &keys_key(block)))?;
        each(key)?;
        rest = behind;
    }
    Ok(())
}
