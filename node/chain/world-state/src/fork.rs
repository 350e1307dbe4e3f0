//! The state of a block under construction. Writes are kept as plain values on top of the parent state, and are hashed only when
//! the block is sealed.

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::tree::{MESSAGES_PER_CHECKPOINT, TooManyLeaves};

use crate::block::{ClosedBlock, SealedBlock};
use crate::edit::TreeEdit;
use crate::error::{ApplyEffectError, BlockSealError, StateReadError};
use crate::leaf::LeafKey;
use crate::pending::{ForkSavepoint, PendingWrites};
use crate::tree::Tree;
use crate::view::{StateView, ViewReader};

/// The writable state of a block under construction, on top of its parent's state.
///
/// Reads include the writes made so far. A fork stays usable when later blocks are committed. If its parent block is unwound,
/// reading and sealing fail with [`StateReadError::BlockGone`].
#[derive(Clone, Debug)]
pub struct Fork {
    parent: StateView,
    pending: PendingWrites,
}

impl StateView {
    /// Starts building the block that follows this state.
    pub fn fork(&self) -> Fork {
        Fork { parent: self.clone(), pending: PendingWrites::default() }
    }
}

impl ClosedBlock {
    /// Starts building the block that follows this block.
    pub fn fork(&self) -> Fork {
        self.view().fork()
    }
}

impl Fork {
    /// Returns the state that the block builds on. The archive of that state is the `last_archive` in the block's header.
    pub const fn parent(&self) -> &StateView {
        &self.parent
    }

    /// Appends a checkpoint's L1-to-L2 messages, padded to 1024 leaves. Call this only at the start of the checkpoint's first
    /// block.
    ///
    /// # Errors
    /// [`TooManyLeaves`] if there are more than 1024 messages.
    pub fn begin_checkpoint(&mut self, messages: &[Fr]) -> Result<(), TooManyLeaves> {
        if messages.len() > MESSAGES_PER_CHECKPOINT {
            return Err(TooManyLeaves { count: messages.len(), limit: MESSAGES_PER_CHECKPOINT });
        }
        let leaves = self.pending.messages.len() + MESSAGES_PER_CHECKPOINT;
        self.pending.messages.extend(messages);
        self.pending.messages.resize(leaves, Fr::ZERO);
        Ok(())
    }

    /// Applies all effects of a transaction. After an error, none of them is applied.
    ///
    /// # Errors
    /// [`ApplyEffectError`] if a nullifier already exists, the transaction has too many leaves, or the state cannot be read.
    pub fn apply(&mut self, effect: &TxEffect) -> Result<(), ApplyEffectError> {
        let before = self.savepoint();
        let state = self.parent.read()?;
        let applied = apply(&state, &mut self.pending, effect);
        if applied.is_err() {
            self.pending.undo(before);
        }
        applied
    }

    /// Appends a note hash for the current transaction.
    ///
    /// # Errors
    /// [`ApplyEffectError::TooMany`] if the transaction already has 64 note hashes.
    pub fn append_note_hash(&mut self, note_hash: Fr) -> Result<(), ApplyEffectError> {
        self.pending.push_note_hash(note_hash)
    }

    /// Inserts a nullifier for the current transaction.
    ///
    /// # Errors
    /// [`ApplyEffectError`] if the nullifier already exists, the transaction already has 64 nullifiers, or the state cannot be
    /// read.
    pub fn insert_nullifier(&mut self, nullifier: Fr) -> Result<(), ApplyEffectError> {
        insert_nullifier(&self.parent.read()?, &mut self.pending, nullifier)
    }

    pub fn write_public_data(&mut self, slot: Fr, value: Fr) {
        self.pending.write(slot, value);
    }

    /// Ends the current transaction, padding its note hashes and its nullifiers to 64 leaves each.
    pub fn end_transaction(&mut self) {
        self.pending.end_transaction();
    }

    /// Returns a savepoint to which [`Self::undo`] can roll back. Callers take a savepoint before a transaction, a phase or a
    /// nested call.
    pub const fn savepoint(&self) -> ForkSavepoint {
        self.pending.savepoint()
    }

    /// Rolls back everything that transactions wrote after the savepoint `to`.
    pub fn undo(&mut self, to: ForkSavepoint) {
        self.pending.undo(to);
    }

    /// Returns the value of a public data slot, or zero if it was never written.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn public_data(&self, slot: Fr) -> Result<Fr, StateReadError> {
        self.pending.value(slot).map_or_else(|| self.parent.public_data(slot), Ok)
    }

    /// Checks whether a nullifier exists, in this block or in an earlier block.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn has_nullifier(&self, nullifier: Fr) -> Result<bool, StateReadError> {
        Ok(self.pending.has_nullifier(nullifier) || self.parent.find(Tree::Nullifier, nullifier)?.is_some())
    }

    /// Returns the note hash at a leaf index, or zero if there is none.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn note_hash(&self, index: u64) -> Result<Fr, StateReadError> {
        self.appended(Tree::NoteHash, self.pending.note_hashes(), index)
    }

    /// Returns the leaf index that the next note hash will get.
    pub fn next_note_hash_index(&self) -> u64 {
        u64::from(self.parent.state().of(Tree::NoteHash).next_available_leaf_index) + self.pending.note_hashes().len() as u64
    }

    /// Returns the L1-to-L2 message at a leaf index, or zero if there is none.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn message(&self, index: u64) -> Result<Fr, StateReadError> {
        self.appended(Tree::L1ToL2Message, &self.pending.messages, index)
    }

    /// Hashes the block's writes into the trees, which yields the state after the block. The current transaction must have been
    /// ended.
    ///
    /// # Errors
    /// [`BlockSealError`] if a tree is full or the state cannot be read.
    pub fn seal(self) -> Result<SealedBlock, BlockSealError> {
        let state = self.parent.read()?;
        let mut edit = TreeEdit::new(Some(&state), *self.parent.state());
        edit.append(Tree::L1ToL2Message, &self.pending.messages)?;
        edit.append(Tree::NoteHash, self.pending.note_hashes())?;
        edit.insert_nullifiers(self.pending.nullifiers())?;
        for (slot, value) in self.pending.values() {
            edit.write(slot, value)?;
        }
        let (after, changes) = edit.finish()?;
        drop(state);
        Ok(SealedBlock::new(self.parent, after, changes))
    }

    fn appended(&self, tree: Tree, leaves: &[Fr], index: u64) -> Result<Fr, StateReadError> {
        match index.checked_sub(u64::from(self.parent.state().of(tree).next_available_leaf_index)) {
            Some(offset) => Ok(usize::try_from(offset).ok().and_then(|offset| leaves.get(offset)).copied().unwrap_or_default()),
            None => self.parent.leaf_node(tree, index),
        }
    }
}

fn apply(state: &ViewReader<'_>, pending: &mut PendingWrites, effect: &TxEffect) -> Result<(), ApplyEffectError> {
    effect.note_hashes.iter().try_for_each(|note_hash| pending.push_note_hash(*note_hash))?;
    effect.nullifiers.iter().try_for_each(|nullifier| insert_nullifier(state, pending, *nullifier))?;
    effect.public_data_writes.iter().for_each(|write| pending.write(write.leaf_slot, write.value));
    pending.end_transaction();
    Ok(())
}

fn insert_nullifier(state: &ViewReader<'_>, pending: &mut PendingWrites, nullifier: Fr) -> Result<(), ApplyEffectError> {
    if state.leaf(&LeafKey { tree: Tree::Nullifier, key: nullifier })?.is_some() {
        return Err(ApplyEffectError::DuplicateNullifier(nullifier));
    }
    pending.push_nullifier(nullifier)
}
