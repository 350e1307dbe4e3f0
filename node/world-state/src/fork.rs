//! A block under construction: values on top of a state. Nothing is hashed before it is sealed.

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::tree::{MESSAGES_PER_CHECKPOINT, TooManyLeaves};

use crate::block::{Closed, Sealed};
use crate::edit::Edit;
use crate::error::{ApplyError, ReadError, SealError};
use crate::leaf::LeafAt;
use crate::pending::{Mark, Pending};
use crate::tree::Tree;
use crate::view::{Reader, View};

/// The block that follows a state, under construction.
///
/// Reads see what was written so far. A fork outlives later commits; when its base is unwound, its reads and its sealing say
/// [`ReadError::Moved`].
#[derive(Clone, Debug)]
pub struct Fork {
    parent: View,
    pending: Pending,
}

impl View {
    /// Begins the block that follows.
    pub fn fork(&self) -> Fork {
        Fork { parent: self.clone(), pending: Pending::default() }
    }
}

impl Closed {
    /// Begins the next block.
    pub fn fork(&self) -> Fork {
        self.view().fork()
    }
}

impl Fork {
    /// The state that the block follows: its archive is the header's `last_archive`.
    pub const fn parent(&self) -> &View {
        &self.parent
    }

    /// Appends a checkpoint's messages from L1, padded to 1024: before its first block, and only there.
    ///
    /// # Errors
    /// [`TooManyLeaves`] above 1024 messages.
    pub fn begin_checkpoint(&mut self, messages: &[Fr]) -> Result<(), TooManyLeaves> {
        if messages.len() > MESSAGES_PER_CHECKPOINT {
            return Err(TooManyLeaves { count: messages.len(), limit: MESSAGES_PER_CHECKPOINT });
        }
        let leaves = self.pending.messages.len() + MESSAGES_PER_CHECKPOINT;
        self.pending.messages.extend(messages);
        self.pending.messages.resize(leaves, Fr::ZERO);
        Ok(())
    }

    /// Applies a whole transaction, or nothing of it.
    ///
    /// # Errors
    /// [`ApplyError`]: a nullifier that is there already, too many leaves, a state that cannot be read.
    pub fn apply(&mut self, effect: &TxEffect) -> Result<(), ApplyError> {
        let before = self.mark();
        let state = self.parent.read()?;
        let applied = apply(&state, &mut self.pending, effect);
        if applied.is_err() {
            self.pending.undo(before);
        }
        applied
    }

    /// Appends a note hash of the transaction under way.
    ///
    /// # Errors
    /// [`ApplyError::TooMany`].
    pub fn append_note_hash(&mut self, note_hash: Fr) -> Result<(), ApplyError> {
        self.pending.push_note_hash(note_hash)
    }

    /// Inserts a nullifier of the transaction under way.
    ///
    /// # Errors
    /// [`ApplyError`].
    pub fn insert_nullifier(&mut self, nullifier: Fr) -> Result<(), ApplyError> {
        insert_nullifier(&self.parent.read()?, &mut self.pending, nullifier)
    }

    /// Sets the value of a public data slot.
    pub fn write_public_data(&mut self, slot: Fr, value: Fr) {
        self.pending.write(slot, value);
    }

    /// Ends the transaction under way: the next one's leaves begin at a multiple of 64.
    pub fn end_transaction(&mut self) {
        self.pending.end_transaction();
    }

    /// The present moment of the construction, to come back to: before a transaction, a phase or a nested call.
    pub const fn mark(&self) -> Mark {
        self.pending.mark()
    }

    /// Takes back all that transactions wrote after `to` was marked.
    pub fn undo(&mut self, to: Mark) {
        self.pending.undo(to);
    }

    /// The value of a public data slot: zero if it was never written.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn public_data(&self, slot: Fr) -> Result<Fr, ReadError> {
        self.pending.value(slot).map_or_else(|| self.parent.public_data(slot), Ok)
    }

    /// Whether a nullifier is there.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn has_nullifier(&self, nullifier: Fr) -> Result<bool, ReadError> {
        Ok(self.pending.has_nullifier(nullifier) || self.parent.find(Tree::Nullifier, nullifier)?.is_some())
    }

    /// The note hash at a place, zero where there is none.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn note_hash(&self, index: u64) -> Result<Fr, ReadError> {
        self.appended(Tree::NoteHash, self.pending.note_hashes(), index)
    }

    /// The place that the next note hash will take.
    pub fn next_note_hash_index(&self) -> u64 {
        u64::from(self.parent.state().of(Tree::NoteHash).next_available_leaf_index) + self.pending.note_hashes().len() as u64
    }

    /// The message from L1 at a place, zero where there is none.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn message(&self, index: u64) -> Result<Fr, ReadError> {
        self.appended(Tree::L1ToL2Message, &self.pending.messages, index)
    }

    /// Computes the state after the block. The transaction under way must have been ended.
    ///
    /// # Errors
    /// [`SealError`]: a full tree, a state that cannot be read.
    pub fn seal(self) -> Result<Sealed, SealError> {
        let state = self.parent.read()?;
        let mut edit = Edit::new(Some(&state), *self.parent.state());
        edit.append(Tree::L1ToL2Message, &self.pending.messages)?;
        edit.append(Tree::NoteHash, self.pending.note_hashes())?;
        edit.insert_nullifiers(self.pending.nullifiers())?;
        for (slot, value) in self.pending.values() {
            edit.write(slot, value)?;
        }
        let (after, changes) = edit.finish()?;
        drop(state);
        Ok(Sealed::new(self.parent, after, changes))
    }

    fn appended(&self, tree: Tree, leaves: &[Fr], index: u64) -> Result<Fr, ReadError> {
        match index.checked_sub(u64::from(self.parent.state().of(tree).next_available_leaf_index)) {
            Some(offset) => Ok(usize::try_from(offset).ok().and_then(|offset| leaves.get(offset)).copied().unwrap_or_default()),
            None => self.parent.leaf_node(tree, index),
        }
    }
}

fn apply(state: &Reader<'_>, pending: &mut Pending, effect: &TxEffect) -> Result<(), ApplyError> {
    effect.note_hashes.iter().try_for_each(|note_hash| pending.push_note_hash(*note_hash))?;
    effect.nullifiers.iter().try_for_each(|nullifier| insert_nullifier(state, pending, *nullifier))?;
    effect.public_data_writes.iter().for_each(|write| pending.write(write.leaf_slot, write.value));
    pending.end_transaction();
    Ok(())
}

fn insert_nullifier(state: &Reader<'_>, pending: &mut Pending, nullifier: Fr) -> Result<(), ApplyError> {
    if state.leaf(&LeafAt { tree: Tree::Nullifier, key: nullifier })?.is_some() {
        return Err(ApplyError::DuplicateNullifier(nullifier));
    }
    pending.push_nullifier(nullifier)
}
