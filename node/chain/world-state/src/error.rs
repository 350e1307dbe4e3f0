//! The errors from opening, reading and changing the world state.

use ollin_protocol::field::Fr;
use ollin_protocol::units::BlockNumber;

use crate::tree::Tree;

/// An error from reading the world state.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StateReadError {
    /// The block whose state a `StateView` shows has been unwound or pruned. The caller should get a new view of the newest block
    /// and start again.
    #[error("the state after block {block} is gone: the block was unwound or pruned")]
    BlockGone { block: BlockNumber },
    /// The requested block has been pruned, or does not exist yet.
    #[error("the state after block {block} is not kept, only those after blocks {oldest} to {newest}")]
    NotKept { block: BlockNumber, oldest: BlockNumber, newest: BlockNumber },
    /// The stored data is damaged. The state must be rebuilt from L1.
    #[error("the world state is damaged: {what} at key 0x{key} of column family {family}")]
    Damaged {
        what: &'static str,
        family: &'static str,
        /// The key of the damaged row, in hex.
        key: String,
    },
    #[error("the database of the world state cannot be read")]
    Database(#[from] rocksdb::Error),
}

impl StateReadError {
    pub(crate) fn damaged(what: &'static str, family: &'static str, key: &[u8]) -> Self {
        Self::Damaged { what, family, key: key.iter().map(|byte| format!("{byte:02x}")).collect() }
    }
}

/// An error from opening the world state.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StateOpenError {
    /// The database was opened without one of [`crate::column_families`].
    #[error("the database was opened without the column family {0}")]
    Family(&'static str),
    /// The state was written in another format, by a different release.
    #[error("the world state has format {found}, expected {expected}: remove it to rebuild it from L1")]
    Format { found: u8, expected: u8 },
    /// The stored state has a different genesis, so it belongs to another network.
    #[error("the world state begins with archive root {found}, expected {expected}: check the funded accounts, or remove it")]
    Genesis { found: Fr, expected: Fr },
    #[error(transparent)]
    Read(#[from] StateReadError),
}

/// An error from applying a transaction's effects. The failed call leaves the fork unchanged.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ApplyEffectError {
    /// The nullifier already exists, so the transaction cannot be included in the block.
    #[error("nullifier {0} is already present")]
    DuplicateNullifier(Fr),
    /// The transaction has more than the allowed 64 note hashes or 64 nullifiers.
    #[error("a transaction has more than 64 leaves in the {0} tree")]
    TooMany(Tree),
    #[error(transparent)]
    Read(#[from] StateReadError),
}

/// An error from computing a block's state.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BlockSealError {
    /// The tree cannot take more leaves. The number of leaves is limited by the tree's height, and must also fit into a `u32`.
    #[error("the {0} tree is full")]
    Full(Tree),
    #[error(transparent)]
    Read(#[from] StateReadError),
}

/// An error from committing blocks.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CommitError {
    /// A block was not built on the state that it would follow, which is the stored tip or the previous block in the same commit.
    #[error("the state after block {block} does not follow block {tip} as it is on disk")]
    NotNext { block: BlockNumber, tip: BlockNumber },
    #[error(transparent)]
    Read(#[from] StateReadError),
}
