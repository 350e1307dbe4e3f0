//! Describes permanent refusals of a duty in messages for operators.

use ollin_consensus::{BuilderRefusal, HoldRefusal, QuotaRefusal, Refusal};
use ollin_protocol::units::Slot;

use crate::login_keys::KeyRefusal;

/// A refusal of an official node's duty that no retry at this replica can overcome, with a message for the operator.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct FinalRefusal {
    /// The short reason code under which the status and the metrics count this refusal.
    pub(crate) reason: &'static str,
    text: String,
}

impl FinalRefusal {
    pub(super) fn slot_over(slot: Slot, current: Slot) -> Self {
        Self { reason: "slot_over", text: format!("slot {slot} is over, it is slot {current}") }
    }

    pub(super) fn given_back() -> Self {
        Self { reason: "given_back", text: "this is a late copy of a claim that the node has given back".to_owned() }
    }

    pub(super) fn of_builder(refusal: &BuilderRefusal) -> Self {
        Self { reason: "builder", text: refusal.to_string() }
    }

    pub(super) fn of_key(refusal: &KeyRefusal) -> Self {
        Self { reason: KeyRefusal::REASON, text: refusal.to_string() }
    }

    pub(super) fn of_quota(refusal: QuotaRefusal) -> Self {
        Self { reason: "quota", text: refusal.to_string() }
    }

    /// Converts a refusal from the log into a final refusal. Returns `None` if the refusal may be temporary, or if another claim
    /// for the duty merely came first.
    pub(super) fn of(refusal: &HoldRefusal) -> Option<Self> {
        if let HoldRefusal::SameHash { .. } = refusal {
            return Some(Self { reason: "same_hash", text: format!("{refusal}; a rollup without a committee is not served") });
        }
        if let HoldRefusal::ProposalsStopped { .. } = refusal {
            return Some(Self { reason: "other_signer", text: format!("{refusal}; see `ollin status`") });
        }
        let HoldRefusal::Guard(refusal) = refusal else { return None };
        let (reason, remedy) = match **refusal {
            Refusal::Conflict { .. } | Refusal::Sealed => return None,
            Refusal::BelowFloor { .. } => ("floor", ""),
            Refusal::BelowWatermark { .. } => ("watermark", ""),
            Refusal::Closed { .. } => ("closed", ""),
            Refusal::Thawed { .. } => ("frozen", ""),
            Refusal::Frozen { .. } => ("frozen", "; see `ollin status`"),
            Refusal::Released { .. } => ("released", ""),
            Refusal::Unbound { .. } => ("unbound", ": `ollin attester add ADDRESS --drop-in`"),
            Refusal::OtherUsage { .. } => ("native", "; take its key off the official node"),
        };
        Some(Self { reason, text: format!("{refusal}{remedy}") })
    }
}
