//! A block whose state is computed: first without its own hash, then with it.

use std::sync::Arc;

use ollin_protocol::field::Fr;
use ollin_protocol::header::StateReference;
use ollin_protocol::units::BlockNumber;

use crate::change::Changes;
use crate::edit::Edit;
use crate::error::SealError;
use crate::tree::{BlockState, Tree};
use crate::view::{Layer, View};

/// A block after its last transaction: the state for its header is known. Its hash, which closes it, depends on that header.
#[derive(Debug)]
pub struct Sealed {
    parent: View,
    state: BlockState,
    changes: Changes,
}

/// A block with its hash in the archive: it can be committed, and the next one can stand on it.
#[derive(Debug)]
pub struct Closed {
    parent: View,
    layer: Arc<Layer>,
}

impl Sealed {
    pub(crate) const fn new(parent: View, state: BlockState, changes: Changes) -> Self {
        Self { parent, state, changes }
    }

    /// The state trees after the block.
    pub const fn state(&self) -> &StateReference {
        &self.state.state
    }

    /// Appends the block's hash to the archive.
    ///
    /// # Errors
    /// [`SealError`]: a full archive, a state that cannot be read.
    pub fn close(self, block_hash: Fr) -> Result<Arc<Closed>, SealError> {
        let Self { parent, state, mut changes } = self;
        let reader = parent.read()?;
        let mut edit = Edit::new(Some(&reader), state);
        edit.append(Tree::Archive, &[block_hash])?;
        let (state, archive) = edit.finish()?;
        drop(reader);
        changes.extend(archive);
        Ok(Arc::new(Closed { parent, layer: Arc::new(Layer { state, changes }) }))
    }
}

impl Closed {
    /// The block's number.
    pub fn number(&self) -> BlockNumber {
        self.parent.block().saturating_add(1)
    }

    /// The trees after the block.
    pub fn state(&self) -> &BlockState {
        &self.layer.state
    }

    /// The state after the block.
    pub fn view(&self) -> View {
        self.parent.with(Arc::clone(&self.layer))
    }

    pub(crate) const fn parent(&self) -> &View {
        &self.parent
    }

    pub(crate) fn changes(&self) -> &Changes {
        &self.layer.changes
    }
}
