//! The state of the chain on disk: blocks enter, leave, and are forgotten.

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

/// The five trees after every block that is kept.
///
/// The disk is the only truth: nothing of the tip is held in memory, so that a batch which is never written has never happened.
/// One owner writes, and writes each batch before it asks for the next; anyone may read meanwhile.
#[derive(Clone, Debug)]
pub struct WorldState {
    store: Store,
}

impl WorldState {
    /// Opens the state in a database that has [`crate::column_families`]; an empty one begins with the genesis.
    ///
    /// # Errors
    /// [`OpenError`]: a state of another format or genesis, column families that are missing, damage.
    pub fn open(db: Arc<DB>, genesis: &Genesis) -> Result<Self, OpenError> {
        let store = Store::new(db)?;
        if !Moment::of(&store).is_begun(genesis.archive().root)? {
            begin(&store, genesis)?;
        }
        Ok(Self { store })
    }

    /// The state after the newest block.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn tip(&self) -> Result<View, ReadError> {
        let now = Moment::of(&self.store);
        self.view(&now, now.newest()?)
    }

    /// The state after a block that is kept.
    ///
    /// # Errors
    /// [`ReadError::Outside`] for a block that was pruned or is not there yet.
    pub fn at(&self, block: BlockNumber) -> Result<View, ReadError> {
        let now = Moment::of(&self.store);
        let (oldest, newest) = now.kept()?;
        if (oldest..=newest).contains(&block) {
            self.view(&now, block)
        } else {
            Err(ReadError::Outside { block, oldest, newest })
        }
    }

    /// The oldest block whose state is kept.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn oldest(&self) -> Result<BlockNumber, ReadError> {
        Ok(Moment::of(&self.store).kept()?.0)
    }

    /// Begins the block that follows the tip.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn fork(&self) -> Result<Fork, ReadError> {
        Ok(self.tip()?.fork())
    }

    /// Adds blocks that follow the tip, in order, to a batch. They are committed when the caller writes it, with its own record.
    ///
    /// # Errors
    /// [`CommitError`]; the batch must then be dropped.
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

    /// Adds to a batch what takes the state back to that after block `to`. The batch must hold no commit: what it would write is not
    /// there to be taken back.
    ///
    /// The batch grows with the blocks that go. Several checkpoints are best unwound one by one, each with its record.
    ///
    /// # Errors
    /// [`ReadError::Outside`] for a block that was pruned or is not there; the batch must then be dropped.
    pub fn unwind(&self, to: BlockNumber, batch: &mut WriteBatch) -> Result<(), ReadError> {
        let now = Moment::of(&self.store);
        let (oldest, newest) = now.kept()?;
        if !(oldest..=newest).contains(&to) {
            return Err(ReadError::Outside { block: to, oldest, newest });
        }
        // The newest first: what the oldest of them found is written last, and stays.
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

    /// Adds to a batch what forgets the states before that of `oldest`: they can neither be read nor unwound to afterwards.
    ///
    /// A block past the tip counts as the tip.
    ///
    /// # Errors
    /// [`ReadError`]; the batch must then be dropped.
    pub fn prune(&self, oldest: BlockNumber, batch: &mut WriteBatch) -> Result<(), ReadError> {
        let (first, newest) = Moment::of(&self.store).kept()?;
        numbers(first, oldest.min(newest)).try_for_each(|next| self.prune_block(next.saturating_sub(1), batch))
    }

    /// Adds to a batch what forgets the state after one block. That must be the oldest state that is kept, and not the tip.
    ///
    /// # Errors
    /// [`ReadError`]; the batch must then be dropped.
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

/// Writes the state before the first block.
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

/// The blocks after `after` up to `last`.
fn numbers(after: BlockNumber, last: BlockNumber) -> impl DoubleEndedIterator<Item = BlockNumber> {
    (after.get().saturating_add(1)..=last.get()).map(BlockNumber::new)
}

/// Hands over every key that a block changed.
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
