//! Why a transaction is not in the pool, and why the pool cannot tell.

use std::path::PathBuf;

use alloy_primitives::U256;
use ollin_execution::Reasons;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;

/// Why a transaction is not taken, in the words of an official node.
///
/// Source: npm @aztec/p2p 4.1.2, `src/mem_pools/tx_pool_v2`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// By the validators.
    #[error("Invalid tx: {0}")]
    Invalid(Reasons),
    /// Another one spends the same, and is not outbid.
    #[error("Nullifier conflict with existing tx {rival}. Minimum required fee: {required}, got: {offered}")]
    Conflict {
        /// The other one.
        rival: TxHash,
        /// The priority fee that would replace it.
        required: u128,
        /// This one's.
        offered: u128,
    },
    /// Another one spends the same, and is in the block of this slot.
    #[error("Nullifier conflict with existing tx {0}")]
    Drafted(TxHash),
    /// Better ones of its payer leave too little.
    #[error("Fee payer {payer} has insufficient balance. Balance at transaction: {left}, required: {required}")]
    Balance {
        /// Who pays.
        payer: Fr,
        /// What they leave.
        left: U256,
        /// The most that this one can cost.
        required: U256,
    },
    /// The pool is full of better ones.
    #[error("Tx does not meet minimum priority fee. Required: {required}, got: {offered}")]
    Full {
        /// The priority fee that would replace the worst.
        required: u128,
        /// This one's.
        offered: u128,
    },
}

/// Why this replica cannot tell now. It says nothing of a transaction.
#[derive(Debug, thiserror::Error)]
pub enum PoolError {
    /// There is no state to judge by.
    #[error("L1 is not read up to its head yet")]
    NotSynced,
    /// No space, no rights, or another process has the directory.
    #[error("the pool's store at {} cannot be used: {source}", .path.display())]
    Store {
        /// The directory.
        path: PathBuf,
        /// RocksDB's reason.
        source: rocksdb::Error,
    },
    /// The chain cannot be read.
    #[error(transparent)]
    Archiver(#[from] ollin_archiver::ArchiverError),
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] ollin_world_state::ReadError),
    /// The price of gas cannot be read.
    #[error(transparent)]
    L1(#[from] ollin_l1::L1Error),
    /// A body is neither here nor with a replica that answers.
    #[error("no replica has transaction {0}")]
    Missing(TxHash),
    /// It is in this pool, from which no block is built.
    #[error("This replica could hand the tx to no other: send it again, or to another replica")]
    NotHandedOver,
    /// The process is ending.
    #[error("the work was interrupted: {0}")]
    Interrupted(#[from] tokio::task::JoinError),
}
