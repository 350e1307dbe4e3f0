//! How a pass over a slot ends: for good, or to be tried again.

use ollin_builder::proposal::{AbandonReason, BuildError};
use ollin_builder::{ExecutionError, Unavailable};
use ollin_consensus::ClaimError;
use ollin_guard::Refusal;
use ollin_keystore::SignError;
use ollin_l1::L1Error;

use crate::bundle::BundleError;
use crate::decide::LeaveReason;

/// How a slot ended for this replica.
#[derive(Debug, thiserror::Error)]
pub enum SlotOutcome {
    /// Everything that the publisher needs is in the log.
    #[error("bundle claimed")]
    BundleClaimed,
    /// Left by [`crate::decide::decide`].
    #[error("left: {0:?}")]
    Left(LeaveReason),
    /// Given up although claimed: L1 moved under it, or its payload is not the one that execution gives.
    #[error("given up: {0}")]
    Abandoned(#[from] AbandonReason),
    /// The log refuses, for good.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// Too few members of the committee have attested.
    #[error("no bundle: {0}")]
    NoBundle(#[from] BundleError),
    /// The checkpoint cannot be built.
    #[error("not built: {0}")]
    NotBuilt(#[from] BuildError),
    /// A key of ours failed.
    #[error("not signed: {0}")]
    NotSigned(#[from] SignError),
}

/// Why to try the same step again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Retry {
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error(transparent)]
    Claim(#[from] ClaimError),
    #[error("the checkpoint is open for the next block")]
    NextBlock,
    #[error("collecting: {0}")]
    Collecting(BundleError),
    #[error("leadership is about to go over: the next leader begins the block")]
    HandingOver,
    #[error("another payload is bound, and is adopted if it is one for this slot: {0}")]
    Adopt(Box<Refusal>),
    #[error("not signed yet: {0}")]
    Signer(SignError),
    #[error("the log has answered fewer claims than were asked")]
    Unanswered,
}

impl Retry {
    /// Whether L1, a signer, the pool or the disk would only be asked the same again at once.
    pub(crate) const fn is_refusal(&self) -> bool {
        let Self::Unavailable(missing) = self else { return matches!(self, Self::Signer(_)) };
        !matches!(missing, Unavailable::NotSynced | Unavailable::Interrupted(_))
    }
}

impl From<L1Error> for Retry {
    fn from(error: L1Error) -> Self {
        Self::Unavailable(error.into())
    }
}

/// How one pass over a slot ended.
pub(crate) enum Pass {
    Again(Retry),
    Concluded(Box<SlotOutcome>),
}

impl Pass {
    pub(crate) fn concluded(outcome: impl Into<SlotOutcome>) -> Self {
        Self::Concluded(Box::new(outcome.into()))
    }
}

impl<E: Into<Retry>> From<E> for Pass {
    fn from(error: E) -> Self {
        Self::Again(error.into())
    }
}

impl From<ExecutionError> for Pass {
    fn from(error: ExecutionError) -> Self {
        match error {
            ExecutionError::Unavailable(missing) => missing.into(),
            ExecutionError::Abandoned(reason) => Self::concluded(reason),
            ExecutionError::NotBuilt(error) => Self::concluded(error),
        }
    }
}
