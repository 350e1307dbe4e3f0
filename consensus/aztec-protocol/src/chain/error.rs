//! Defines the errors from building a block or a checkpoint.

use super::MAX_BLOCKS_PER_CHECKPOINT;
use crate::blob::{BlobCodecError, EffectError};
use crate::header::{HeaderError, TreeSnapshot};
use crate::tree::{TooManyLeaves, TreeError};
use crate::units::{BlockNumber, CheckpointNumber};

/// An error from building a checkpoint on top of a chain state.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointBuildError {
    /// The requested block number or checkpoint number does not directly follow the given state.
    #[error(
        "block {block} of checkpoint {checkpoint} does not follow a state with {blocks} blocks and {checkpoints} checkpoints"
    )]
    Order {
        block: BlockNumber,
        checkpoint: CheckpointNumber,
        /// The number of blocks in the state on which the checkpoint was to be built, excluding genesis.
        blocks: u64,
        /// The number of checkpoints in the state on which the checkpoint was to be built, derived from the size of its L1-to-L2
        /// message tree.
        checkpoints: u64,
    },
    /// A tree is full.
    #[error(transparent)]
    Tree(#[from] TreeError),
    /// The checkpoint has too many L1-to-L2 messages, or the epoch has too many checkpoints.
    #[error(transparent)]
    Leaves(#[from] TooManyLeaves),
    /// A number is too large for its field in the block header.
    #[error(transparent)]
    Header(#[from] HeaderError),
    /// The blobs could not be built, or the block does not fit in them.
    #[error(transparent)]
    Blob(#[from] BlobCodecError),
    /// A block other than the first of its checkpoint has no transactions.
    #[error("block {block} has no transactions: only the first one of a checkpoint may be empty")]
    EmptyBlock { block: BlockNumber },
    /// The checkpoint has no blocks.
    #[error("a checkpoint has at least one block")]
    NoBlock,
    /// The block would exceed the maximum number of blocks in a checkpoint.
    #[error("block {block} exceeds the limit of {MAX_BLOCKS_PER_CHECKPOINT} blocks per checkpoint")]
    TooManyBlocks { block: BlockNumber },
    /// The block would take the checkpoint over its mana limit.
    #[error("block {block} brings the checkpoint to {mana} mana, above the limit of {limit}")]
    Mana { block: BlockNumber, mana: u64, limit: u128 },
    /// A transaction of the block has an invalid effect.
    #[error("transaction {transaction} of block {block}: {source}")]
    Effect {
        block: BlockNumber,
        /// The transaction's index in the block, from 0.
        transaction: usize,
        source: EffectError,
    },
    /// A state tree after the block is inconsistent with the block's number of transactions.
    #[error("after block {block} the {tree} is {found}, but its transactions give {expected}")]
    State {
        block: BlockNumber,
        tree: &'static str,
        found: TreeSnapshot,
        /// The root and size that the tree should have, given its state before the block and the block's number of transactions.
        expected: TreeSnapshot,
    },
}
