//! Why a transaction is not in a block. One that reverts is in it, and pays.

use ollin_protocol::field::Fr;
use ollin_world_state::{ApplyError, ReadError};

use crate::invalid::{Invalid, Reasons, unprovable};

/// Why a transaction was left out. The block is as it was.
#[derive(Debug, thiserror::Error)]
pub enum Left {
    /// It may fit another block.
    #[error("the block has no room for it")]
    NoRoom,
    /// The deadline came while it ran. It may fit another block.
    #[error("the block has no time for it")]
    NoTime,
    /// It fits no block on this chain, unless it was only [`Reasons::is_skipped`].
    #[error("{0}")]
    Invalid(Reasons),
    /// It is valid, and its execution has no result.
    #[error(transparent)]
    Failed(#[from] Failure),
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] ReadError),
}

/// What ends an execution without a result. Wallets read it in the receipt.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// Nobody is bound to pay before the setup is through.
    #[error("Its setup call to {0} has reverted")]
    Setup(Fr),
    /// Contracts have written all that they may, and the fee takes another slot.
    #[error("It writes {0} storage slots, its fee's included, and official nodes take 63: split it")]
    Writes(usize),
    /// No balance can be taken from the zero address.
    #[error("It has no fee payer")]
    NoPayer,
    /// Only in a preview: before a block's transaction the validators find it.
    #[error("Attempted to emit duplicate siloed nullifier {0}.")]
    Duplicate(Fr),
    /// Only the want of proofs lets a deployment's nullifier, instance and class come apart.
    #[error("It uses contract {0}, whose instance or class was never published")]
    Unpublished(Fr),
    /// Nodes take a contract's class from the registry's announcements, and provers check it against the registry's storage.
    #[error(
        "It uses contract {0}, for which the registry has announced another class than it stores, so that no proof can be made"
    )]
    DisputedClass(Fr),
}

impl From<Invalid> for Left {
    fn from(reason: Invalid) -> Self {
        Self::Invalid(reason.into())
    }
}

impl From<ApplyError> for Left {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::DuplicateNullifier(_) => Invalid::ExistingNullifier.into(),
            ApplyError::TooMany(_) => unprovable(error).into(),
            ApplyError::Read(error) => error.into(),
        }
    }
}
