//! The two final stages of a block's state. A `SealedBlock` has its tree roots, and a `ClosedBlock` also has its own hash in the
//! archive tree.

use std::sync::Arc;

use ollin_protocol::field::Fr;
use ollin_protocol::header::StateReference;
use ollin_protocol::units::BlockNumber;

use crate::change::BlockChanges;
use crate::edit::TreeEdit;
use crate::error::BlockSealError;
use crate::tree::{BlockState, Tree};
use crate::view::{BlockLayer, StateView};

/// A block whose transactions are all applied and hashed, so the roots for its header are known. The block's hash depends on that
/// header, and is added later by [`Self::close`].
#[derive(Debug)]
pub struct SealedBlock {
    parent: StateView,
    state: BlockState,
    changes: BlockChanges,
}

/// A finished block, whose hash has been appended to the archive tree. It can be committed, and the next block can build on it.
#[derive(Debug)]
pub struct ClosedBlock {
    parent: StateView,
    layer: Arc<BlockLayer>,
}

impl SealedBlock {
    pub(crate) const fn new(parent: StateView, state: BlockState, changes: BlockChanges) -> Self {
        Self { parent, state, changes }
    }

    /// Returns the roots and sizes of the four state trees after the block, for its header.
    pub const fn state(&self) -> &StateReference {
        &self.state.state
    }

    /// Appends the block's hash to the archive tree, which finishes the block.
    ///
    /// # Errors
    /// [`BlockSealError`] if the archive is full or the state cannot be read.
    pub fn close(self, block_hash: Fr) -> Result<Arc<ClosedBlock>, BlockSealError> {
        let Self { parent, state, mut changes } = self;
        let reader = parent.read()?;
        let mut edit = TreeEdit::new(Some(&reader), state);
        edit.append(Tree::Archive, &[block_hash])?;
        let (state, archive) = edit.finish()?;
        drop(reader);
        changes.extend(archive);
        Ok(Arc::new(ClosedBlock { parent, layer: Arc::new(BlockLayer { state, changes }) }))
    }
}

impl ClosedBlock {
    pub fn number(&self) -> BlockNumber {
        self.parent.block().saturating_add(1)
    }

    /// Returns the roots and sizes of the five trees after the block.
    pub fn state(&self) -> &BlockState {
        &self.layer.state
    }

    pub fn view(&self) -> StateView {
        self.parent.with(Arc::clone(&self.layer))
    }

    pub(crate) const fn parent(&self) -> &StateView {
        &self.parent
    }

    pub(crate) fn changes(&self) -> &BlockChanges {
        &self.layer.changes
    }
}
