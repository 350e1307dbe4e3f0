//! The pool's error types: [`PoolRefusal`] for a rejected transaction, and [`PoolError`] for a failure of the pool itself.

use std::path::PathBuf;

use alloy_primitives::U256;
use ollin_execution::InvalidReasons;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;

/// The reason why the pool refuses a transaction. The messages match those of an official node.
///
/// Source: npm @aztec/p2p 4.1.2, `src/mem_pools/tx_pool_v2`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PoolRefusal {
    #[error("Invalid tx: {0}")]
    Invalid(InvalidReasons),
    /// A pending transaction has one of the same nullifiers, and the new transaction's priority fee is too low to replace it.
    #[error("Nullifier conflict with existing tx {rival}. Minimum required fee: {required}, got: {offered}")]
    Conflict {
        rival: TxHash,
        /// The priority fee needed to replace the pending transaction.
        required: u128,
        /// The priority fee that the refused transaction offers.
        offered: u128,
    },
    /// A pending transaction has one of the same nullifiers, and cannot be replaced because a draft or proposal of the current
    /// slot lists it.
    #[error("Nullifier conflict with existing tx {0}")]
    Drafted(TxHash),
    /// The fee payer's balance does not cover this transaction after the payer's higher-priority transactions are paid.
    #[error("Fee payer {payer} has insufficient balance. Balance at transaction: {left}, required: {required}")]
    Balance {
        payer: Fr,
        /// The balance that remains after the payer's higher-priority transactions.
        left: U256,
        /// The maximum fee of the refused transaction.
        required: U256,
    },
    /// The pool is full, and the transaction's priority fee is too low to evict another transaction.
    #[error("Tx does not meet minimum priority fee. Required: {required}, got: {offered}")]
    Full {
        /// The priority fee needed to evict the lowest-priority transaction.
        required: u128,
        /// The priority fee that the refused transaction offers.
        offered: u128,
    },
}

/// An error that keeps this replica's pool from handling a request right now. It does not mean that a transaction is invalid.
#[derive(Debug, thiserror::Error)]
pub enum PoolError {
    /// The replica has not yet synced with L1, so it has no current state to validate against.
    #[error("L1 is not read up to its head yet")]
    NotSynced,
    /// The pool's database failed, for example because the disk is full, permissions are missing, or another process has locked
    /// the directory.
    #[error("the pool's store at {} cannot be used: {source}", .path.display())]
    Store { path: PathBuf, source: rocksdb::Error },
    #[error(transparent)]
    Archiver(#[from] ollin_archiver::ArchiverError),
    #[error(transparent)]
    State(#[from] ollin_world_state::StateReadError),
    /// Reading the gas price from L1 failed.
    #[error(transparent)]
    L1(#[from] ollin_l1::L1Error),
    /// Neither this replica nor any reachable replica has the transaction's body.
    #[error("no replica has transaction {0}")]
    Missing(TxHash),
    /// The transaction is only in this follower's pool, because no other replica accepted it. Followers build no blocks, so the
    /// wallet should send it again.
    #[error("This replica could hand the tx to no other: send it again, or to another replica")]
    NotHandedOver,
    /// The verifier gave no verdict on the transaction's proof.
    #[error("the proof cannot be verified now: {0}")]
    Verifier(#[from] ollin_verifier::VerifierError),
    /// A blocking task was interrupted because the process is shutting down.
    #[error("the work was interrupted: {0}")]
    Interrupted(#[from] tokio::task::JoinError),
}
