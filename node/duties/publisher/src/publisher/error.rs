//! The errors of one publishing step, and what each means for the slot.

use alloy::primitives::Address;
use ollin_consensus::{AttemptError, AttemptRefusal, ClaimError, CommandError, LogError, SendRefusal};
use ollin_guard::{Duty, Refusal};
use ollin_keystore::SignError;
use ollin_l1::{L1Error, SendError, SimulationError};

use crate::first_nonce;
use crate::report::PublishMissCause;
use crate::sidecar::SidecarError;

/// An error from one publishing step. The next poll tries again from the state in the log.
#[derive(Debug, thiserror::Error)]
pub(super) enum PublishStepError {
    #[error(transparent)]
    L1(#[from] L1Error),
    #[error(transparent)]
    Send(#[from] SendError),
    #[error("claim: {0}")]
    Claim(#[from] ClaimError),
    #[error("attempt: {0}")]
    Attempt(#[from] AttemptError),
    #[error("outcome: {0}")]
    Command(#[from] CommandError),
    #[error(transparent)]
    Outcome(#[from] LogError<AttemptRefusal>),
    #[error("signing: {0}")]
    Sign(#[from] SignError),
    #[error("sidecar: {0}")]
    Sidecar(#[from] SidecarError),
    #[error("making the blobs was interrupted: {0}")]
    Interrupted(#[from] tokio::task::JoinError),
    #[error("fees: {0}")]
    Fees(#[from] crate::fees::AboveCap),
    #[error("simulation: {0}")]
    Simulation(SimulationError),
    #[error("attester {attester} has no publisher key")]
    NoPublisher { attester: Address },
    #[error("the payload of {duty} is not in the log")]
    PayloadGone { duty: Duty },
    #[error("the claim is refused: {0}")]
    Refused(Box<Refusal>),
    #[error("L1 would refuse every call that is ready")]
    NoCalls,
    #[error("an earlier leader recorded the execution of a slashing round, and its committees are not read from L1 yet")]
    UnknownExecution,
    #[error("the slot is over")]
    SlotOver,
    #[error("nonce {nonce} is spent on L1 and no receipt of ours is found yet")]
    Unresolved { nonce: u64 },
    #[error(
        "L1 waits for nonce {nonce} of {publisher}, which the log records as spent; if this lasts, send any transaction with it"
    )]
    Gap { publisher: Address, nonce: u64 },
    #[error(transparent)]
    FirstNonce(#[from] first_nonce::NonceDisagreement),
    #[error("the bundle was mined {times} times, but the rollup did not accept its checkpoint")]
    Reverted { times: u32 },
}

impl From<SimulationError> for PublishStepError {
    /// Converts a simulation error. A revert for a wrong slot number becomes `SlotOver`, because the simulated next L1 block may
    /// already belong to the following slot. The real cause of the miss is then an earlier error.
    fn from(error: SimulationError) -> Self {
        let is_over = matches!(&error, SimulationError::Refused { revert } if revert.name == "HeaderLib__InvalidSlotNumber");
        if is_over { Self::SlotOver } else { Self::Simulation(error) }
    }
}

impl PublishStepError {
    /// Checks whether the error means that a recorded attempt can never be signed again. For example, its slot was closed, its
    /// attester was frozen or released, or its payload was dropped.
    pub(super) fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::Refused(_)
                | Self::PayloadGone { .. }
                | Self::NoPublisher { .. }
                | Self::UnknownExecution
                | Self::Attempt(AttemptError::Refused(SendRefusal::PayloadGone { .. }))
        )
    }

    /// Checks whether another publisher account might succeed. That is the case if this account cannot pay, if the hardware
    /// module with its key fails, or if L1 and the log disagree on its nonces.
    pub(super) fn is_account_specific(&self) -> bool {
        self.is_too_expensive() || matches!(self, Self::FirstNonce(_) | Self::Gap { .. } | Self::Sign(SignError::Module { .. }))
    }

    /// Checks whether the bundle costs more than the publisher's balance or the operator's fee caps allow.
    pub(super) fn is_too_expensive(&self) -> bool {
        matches!(self, Self::Fees(_) | Self::Send(SendError::InsufficientFunds(_)))
    }

    /// Checks whether a plain cancellation was not recorded, because the cluster's rules are too old for it.
    pub(super) const fn needs_newer_rules(&self) -> bool {
        matches!(self, Self::Attempt(AttemptError::Refused(SendRefusal::Ledger(AttemptRefusal::PlainCancellationRules { .. }))))
    }

    /// Checks whether the rollup contract rejects the checkpoint itself, as it would whichever replica sent it.
    pub(super) const fn is_rejection_by_rollup(&self) -> bool {
        matches!(self, Self::Simulation(SimulationError::Refused { .. }))
    }

    pub(super) fn miss_cause(&self) -> PublishMissCause {
        match self {
            Self::L1(_) | Self::FirstNonce(_) | Self::Send(SendError::Unreachable(_)) => PublishMissCause::L1Down,
            Self::Fees(_) => PublishMissCause::FeesAboveCap,
            Self::Send(_)
            | Self::NoCalls
            | Self::UnknownExecution
            | Self::Simulation(_)
            | Self::Reverted { .. }
            | Self::Sidecar(_)
            | Self::Interrupted(_) => PublishMissCause::Failed,
            Self::Claim(_) | Self::Attempt(_) | Self::Command(_) | Self::Outcome(_) => PublishMissCause::NoQuorum,
            Self::Sign(_) | Self::NoPublisher { .. } => PublishMissCause::SignerFailed,
            Self::PayloadGone { .. } | Self::Refused(_) => PublishMissCause::Refused,
            Self::SlotOver => PublishMissCause::Late,
            Self::Unresolved { .. } | Self::Gap { .. } => PublishMissCause::NotMined,
        }
    }
}
