//! Defines the errors from building and re-executing a block.

use ollin_l1::L1Error;
use tokio::task::JoinError;

use crate::proposal::{AbandonReason, BuildError};

/// An error from building or re-executing a block. The caller handles each variant differently.
#[derive(Debug, thiserror::Error)]
pub enum ExecutionError {
    /// Something that the execution needs is missing at the moment. A retry may succeed.
    #[error(transparent)]
    Unavailable(TransientError),
    /// The blocks could not be reproduced exactly as given, so they must not be sent or attested.
    #[error(transparent)]
    Abandoned(AbandonReason),
    #[error(transparent)]
    NotBuilt(BuildError),
}

/// A temporary reason why a block cannot be executed.
#[derive(Debug, thiserror::Error)]
pub enum TransientError {
    #[error("the archiver has not synced L1 up to the slot yet")]
    NotSynced,
    /// The rollup contract would reject a checkpoint from this proposer.
    #[error("the contract does not take a proposal for the slot yet: {0}")]
    NotProposable(String),
    #[error(transparent)]
    L1(#[from] L1Error),
    /// The archiver's database cannot be read or written.
    #[error("the archiver cannot be read: {0}")]
    Archiver(#[from] ollin_archiver::ArchiverError),
    #[error("the world state failed: {0}")]
    State(#[from] ollin_world_state::BlockSealError),
    /// The transaction pool returned an error or lacks a transaction.
    #[error("the transaction pool failed: {0}")]
    Pool(#[from] ollin_mempool::PoolError),
    /// Too few transactions are pending to build a block.
    #[error("fewer transactions are pending than SEQ_MIN_TX_PER_BLOCK, and SEQ_BUILD_CHECKPOINT_IF_EMPTY is off")]
    TooFewTransactions,
    /// Another proposer's block was not executed before its deadline.
    #[error("the block was not executed before the slot's last L1 block")]
    OutOfTime,
    /// The execution task was interrupted because the process is shutting down.
    #[error("the execution was interrupted: {0}")]
    Interrupted(#[from] JoinError),
}

impl ExecutionError {
    pub(crate) fn not_built(cause: impl Into<BuildError>) -> Self {
        Self::NotBuilt(cause.into())
    }
}

impl<E: Into<TransientError>> From<E> for ExecutionError {
    fn from(error: E) -> Self {
        Self::Unavailable(error.into())
    }
}
