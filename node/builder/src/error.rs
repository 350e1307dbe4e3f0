//! The errors of building and repeating a block.

use ollin_l1::L1Error;
use tokio::task::JoinError;

use crate::proposal::{AbandonReason, BuildError};

/// The reason that a block was not built or repeated. Each variant calls for another reaction.
#[derive(Debug, thiserror::Error)]
pub enum ExecutionError {
    /// Something is missing now. The same step may succeed later.
    #[error(transparent)]
    Unavailable(Unavailable),
    /// The blocks do not come out as they were given, so they must not be sent or attested.
    #[error(transparent)]
    Abandoned(AbandonReason),
    /// The checkpoint cannot be built.
    #[error(transparent)]
    NotBuilt(BuildError),
}

/// Something that an execution needs and does not have at the moment.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    /// The archiver is behind.
    #[error("L1 is not read up to the slot yet")]
    NotSynced,
    /// The rollup would refuse a checkpoint of this proposer.
    #[error("the contract does not take a proposal for the slot yet: {0}")]
    NotProposable(String),
    /// L1 does not answer.
    #[error(transparent)]
    L1(#[from] L1Error),
    /// The archive cannot be read or written.
    #[error("the archiver cannot be read: {0}")]
    Archiver(#[from] ollin_archiver::ArchiverError),
    /// The trees cannot be read.
    #[error("the world state: {0}")]
    State(#[from] ollin_world_state::SealError),
    /// The pool fails, or lacks a transaction.
    #[error("the pool: {0}")]
    Pool(#[from] ollin_mempool::PoolError),
    /// The block is not worth making yet.
    #[error("fewer transactions wait than SEQ_MIN_TX_PER_BLOCK, and SEQ_BUILD_CHECKPOINT_IF_EMPTY is off")]
    TooFewTransactions,
    /// A stranger's block was not executed before its deadline.
    #[error("the block was not executed before the slot's last L1 block")]
    OutOfTime,
    /// The process is ending.
    #[error("the execution was interrupted: {0}")]
    Interrupted(#[from] JoinError),
}

impl ExecutionError {
    pub(crate) fn not_built(cause: impl Into<BuildError>) -> Self {
        Self::NotBuilt(cause.into())
    }
}

impl<E: Into<Unavailable>> From<E> for ExecutionError {
    fn from(error: E) -> Self {
        Self::Unavailable(error.into())
    }
}
