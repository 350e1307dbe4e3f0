//! Defines the ways in which a sequencer step can end: with a final outcome for the slot, or with a reason to retry.

use ollin_builder::proposal::{AbandonReason, BuildError};
use ollin_builder::{ExecutionError, TransientError};
use ollin_consensus::ClaimError;
use ollin_guard::Refusal;
use ollin_keystore::SignError;
use ollin_l1::L1Error;

use crate::bundle::BundleError;
use crate::decide::LeaveReason;

/// The final outcome of a slot on this replica.
#[derive(Debug, thiserror::Error)]
pub enum SlotOutcome {
    /// The bundle is claimed, so the log has everything that the publisher needs.
    #[error("bundle claimed")]
    BundleClaimed,
    /// [`crate::decide::decide`] chose to do no more work on the slot.
    #[error("skipped: {0}")]
    Left(LeaveReason),
    /// The slot was given up after its claim, because the L1 data that the payload depends on has changed, or because
    /// re-execution did not reproduce the payload.
    #[error("given up: {0}")]
    Abandoned(#[from] AbandonReason),
    /// The log refused a claim, and a retry would not help.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// Too few members of the committee have attested.
    #[error("no bundle: {0}")]
    NoBundle(#[from] BundleError),
    /// The checkpoint cannot be built.
    #[error("not built: {0}")]
    NotBuilt(#[from] BuildError),
    /// Signing with one of our keys failed.
    #[error("not signed: {0}")]
    NotSigned(#[from] SignError),
}

/// A reason to retry the current sequencer step.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Retry {
    #[error(transparent)]
    Unavailable(#[from] TransientError),
    #[error(transparent)]
    Claim(#[from] ClaimError),
    #[error("the checkpoint is open for the next block")]
    NextBlock,
    #[error("collecting: {0}")]
    Collecting(BundleError),
    #[error("a hand-over is pending: the next leader begins the block")]
    HandingOver,
    #[error("another payload is bound, and will be adopted if it is valid for this slot: {0}")]
    Adopt(Box<Refusal>),
    #[error("not signed yet: {0}")]
    Signer(SignError),
    #[error("the log returned fewer results than claims were submitted")]
    Unanswered,
}

impl Retry {
    /// Checks whether the retry needs a backoff, because an immediate retry would only repeat the same failed request to L1, a
    /// signer, the pool or the disk.
    pub(crate) const fn needs_backoff(&self) -> bool {
        let Self::Unavailable(missing) = self else { return matches!(self, Self::Signer(_)) };
        !matches!(missing, TransientError::NotSynced | TransientError::Interrupted(_))
    }
}

impl From<L1Error> for Retry {
    fn from(error: L1Error) -> Self {
        Self::Unavailable(error.into())
    }
}

/// The reason why a sequencer step stopped early. Either the step should be retried, or the slot has reached its final outcome.
pub(crate) enum Interrupt {
    Again(Retry),
    Concluded(Box<SlotOutcome>),
}

impl Interrupt {
    pub(crate) fn concluded(outcome: impl Into<SlotOutcome>) -> Self {
        Self::Concluded(Box::new(outcome.into()))
    }
}

impl<E: Into<Retry>> From<E> for Interrupt {
    fn from(error: E) -> Self {
        Self::Again(error.into())
    }
}

impl From<ExecutionError> for Interrupt {
    fn from(error: ExecutionError) -> Self {
        match error {
            ExecutionError::Unavailable(missing) => missing.into(),
            ExecutionError::Abandoned(reason) => Self::concluded(reason),
            ExecutionError::NotBuilt(error) => Self::concluded(error),
        }
    }
}
