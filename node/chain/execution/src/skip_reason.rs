//! The reasons why a transaction is left out of a block. A revert is not among them, because a reverted transaction is included
//! and pays its fee.

use ollin_protocol::field::Fr;
use ollin_world_state::{ApplyEffectError, StateReadError};

use crate::invalid::{InvalidReason, InvalidReasons, unprovable};

/// The reason why a transaction was not added to a block. The block is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum SkipReason {
    /// The block has too little capacity left. The transaction may fit another block.
    #[error("the block has no room for it")]
    NoRoom,
    /// The deadline passed before execution finished. The transaction may fit another block.
    #[error("the block has no time for it")]
    NoTime,
    /// The transaction failed validation. No block on this chain can include it, unless only its fee is too low
    /// ([`InvalidReasons::is_skipped`]).
    #[error("{0}")]
    Invalid(InvalidReasons),
    /// The transaction passed validation, but its execution produced no effect that a block could include.
    #[error(transparent)]
    Failed(#[from] ExecutionFailure),
    /// The world state could not be read.
    #[error(transparent)]
    State(#[from] StateReadError),
}

/// An error that aborts a transaction's execution without an effect. Wallets see the message in the receipt.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExecutionFailure {
    /// A setup call to this contract reverted. No fee can be charged until setup has succeeded, so the transaction cannot be
    /// included.
    #[error("Its setup call to {0} has reverted")]
    Setup(Fr),
    /// The contracts wrote the maximum number of storage slots, and paying the fee needs one more.
    #[error("It writes {0} storage slots, its fee's included, and official nodes take 63: split it")]
    Writes(usize),
    /// The fee payer is the zero address, which cannot be charged.
    #[error("It has no fee payer")]
    NoPayer,
    /// A non-revertible nullifier is a duplicate. This occurs only in a wallet's preview, because validation catches it first
    /// when a block is executed.
    #[error("Attempted to emit duplicate siloed nullifier {0}.")]
    Duplicate(Fr),
    /// The contract's deployment nullifier exists, but its instance or class was never published. This is possible only when
    /// proofs are not checked.
    #[error("It uses contract {0}, whose instance or class was never published")]
    Unpublished(Fr),
    /// The transaction uses a contract whose upgrade is inconsistent. The instance registry, a protocol contract, announced one
    /// class in its log but stores another. Nodes follow the log and provers check the storage, so no proof can be made.
    #[error(
        "It uses contract {0}, for which the registry has announced another class than it stores, so that no proof can be made"
    )]
    DisputedClass(Fr),
}

impl From<InvalidReason> for SkipReason {
    fn from(reason: InvalidReason) -> Self {
        Self::Invalid(reason.into())
    }
}

impl From<ApplyEffectError> for SkipReason {
    fn from(error: ApplyEffectError) -> Self {
        match error {
            ApplyEffectError::DuplicateNullifier(_) => InvalidReason::ExistingNullifier.into(),
            ApplyEffectError::TooMany(_) => unprovable(error).into(),
            ApplyEffectError::Read(error) => error.into(),
        }
    }
}
