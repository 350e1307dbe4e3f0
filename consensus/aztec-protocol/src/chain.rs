//! Tracks the chain's state between blocks, and builds checkpoints on top of that state.

mod builder;
mod checkpoint;
mod content;
mod error;

use serde::{Deserialize, Serialize};

use crate::header::{BlockHeader, PartialState, StateReference, TreeSnapshot};
use crate::tree::{ARCHIVE_HEIGHT, Frontier, MESSAGE_TREE_HEIGHT, MESSAGES_PER_CHECKPOINT};
use crate::units::{BlockNumber, CheckpointNumber};

pub use builder::{CheckpointBuilder, MAX_BLOCKS_PER_CHECKPOINT, build_checkpoint};
pub use checkpoint::{BuiltBlock, BuiltCheckpoint, CheckpointInputs};
pub use content::BlockContent;
pub use error::CheckpointBuildError;

/// The state of the chain's Merkle trees that is needed to build the next block. For the archive tree and the L1-to-L2 message
/// tree it keeps the rightmost path, which is enough to append leaves. For the note hash, nullifier and public data trees it
/// keeps only the root and size.
///
/// Between blocks, the archive has one more leaf than there are blocks, and the message tree has 1024 leaves per checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainState {
    messages: Frontier,
    archive: Frontier,
    partial: PartialState,
}

impl ChainState {
    /// Returns the state before the first block, for a rollup on which no accounts are funded at genesis.
    ///
    /// Source: npm @aztec/constants 4.1.2, `GENESIS_ARCHIVE_ROOT`; npm @aztec/world-state 4.1.2.
    pub fn genesis() -> Self {
        Self::genesis_with(genesis_partial_state())
    }

    /// Returns the state before the first block, with the given note hash, nullifier and public data trees. Use this for a rollup
    /// on which accounts are funded at genesis.
    pub fn genesis_with(partial: PartialState) -> Self {
        let messages = Frontier::new(MESSAGE_TREE_HEIGHT);
        let state = StateReference { l1_to_l2_message: messages.snapshot(), partial };
        let mut archive = Frontier::new(ARCHIVE_HEIGHT);
        archive.append(BlockHeader { state, ..BlockHeader::default() }.hash()).expect("an empty archive takes a leaf");
        Self { messages, archive, partial }
    }

    /// Returns the root and size of the archive tree, which has one leaf per block, including genesis.
    pub fn archive(&self) -> TreeSnapshot {
        self.archive.snapshot()
    }

    /// Returns the root and size of the L1-to-L2 message tree.
    pub fn messages(&self) -> TreeSnapshot {
        self.messages.snapshot()
    }

    /// Returns the roots and sizes of the note hash, nullifier and public data trees.
    pub const fn partial(&self) -> &PartialState {
        &self.partial
    }

    /// Returns the roots and sizes of the L1-to-L2 message, note hash, nullifier and public data trees.
    pub fn state_reference(&self) -> StateReference {
        StateReference { l1_to_l2_message: self.messages(), partial: self.partial }
    }

    pub fn next_block(&self) -> BlockNumber {
        BlockNumber::new(self.archive.size())
    }

    /// Checks that the checkpoint number and first block number in `inputs` directly follow this state, judging by the sizes of
    /// the trees.
    fn check_order(&self, inputs: &CheckpointInputs) -> Result<(), CheckpointBuildError> {
        let per_checkpoint = u64::try_from(MESSAGES_PER_CHECKPOINT).unwrap_or(u64::MAX);
        let checkpoints = self.messages.size() / per_checkpoint;
        let blocks = self.archive.size().saturating_sub(1);
        let follows = inputs.checkpoint.previous() == Some(CheckpointNumber::new(checkpoints))
            && inputs.first_block.previous() == Some(BlockNumber::new(blocks));
        if follows {
            Ok(())
        } else {
            Err(CheckpointBuildError::Order { block: inputs.first_block, checkpoint: inputs.checkpoint, blocks, checkpoints })
        }
    }
}

/// Returns the default genesis trees. The note hash tree is empty, and the nullifier and public data trees each start with 128
/// padding leaves.
fn genesis_partial_state() -> PartialState {
    let snapshot = |root: &str, next_available_leaf_index| TreeSnapshot {
        root: root.parse().expect("the roots below are canonical"),
        next_available_leaf_index,
    };
    PartialState {
        note_hash: snapshot("0x2ac5dda169f6bb3b9ca09bbac34e14c94d1654597db740153a1288d859a8a30a", 0),
        nullifier: snapshot("0x1ec3788cd1c32e54d889d67fe29e481114f9d4afe9b44b229aa29d8ad528dd31", 128),
        public_data: snapshot("0x23c08a6b1297210c5e24c76b9a936250a1ce2721576c26ea797c7ec35f9e46a9", 128),
    }
}
