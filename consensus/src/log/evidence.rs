//! The reporting of foreign signatures, which were made with an attester's key outside this cluster. A report freezes the
//! attester until an operator unfreezes it (safety rule R10).

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_guard::{CommandRejection, ForeignSignature, GuardCommand};
use ollin_protocol::units::Slot;

use super::SigningLog;
use crate::log_error::{CommandError, LogError};
use crate::primitives::seen_signature::SeenSignature;
use crate::runtime;
use crate::transport::{FrameRequest, FrameResponse};

/// The timeout for committing and applying a report of a foreign signature.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the leader's response when a follower forwards a report of a foreign signature.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(8);

impl SigningLog {
    /// Returns the reason why a signature is not evidence that the key is used elsewhere, for example because the log has a claim
    /// for it or has already deleted the records of its slot. Returns `None` if the signature looks foreign. The check reads this
    /// replica's applied state, so our own signature can look foreign on a lagging replica.
    pub fn evidence_rejection(&self, evidence: &ForeignSignature) -> Option<CommandRejection> {
        self.first_rollup().evidence_rejection(evidence)
    }

    /// Records a foreign signature in the log, which freezes its attester. A follower forwards the report to the leader. The
    /// leader checks it against its own state, and the guard checks it again when the entry is applied.
    ///
    /// # Errors
    /// [`LogError::Refused`] if the signature is not evidence of a foreign signer. After any other error, report it again.
    pub async fn report_signature(&self, seen: SeenSignature) -> Result<(), CommandError> {
        match self.submit_evidence(seen).await {
            Err(LogError::NotLeader { .. }) => {}
            answer => return answer,
        }
        let read = |response| if let FrameResponse::Evidence(answer) = response { Some(answer) } else { None };
        self.forward_to_leader(FrameRequest::Evidence(seen), FORWARD_TIMEOUT, read, None).await
    }

    /// Checks a report of a foreign signature against this replica's state, and submits it to the log if this replica is the
    /// leader.
    pub(super) async fn submit_evidence(&self, seen: SeenSignature) -> Result<(), CommandError> {
        if let Some(rejection) = self.evidence_rejection(seen.evidence()) {
            return Err(rejection.into());
        }
        let ForeignSignature { duty, root, seen } = *seen.evidence();
        self.command(GuardCommand::Foreign { duty, root, seen }, runtime::now() + self.pace().extend(COMMIT_TIMEOUT)).await
    }

    /// Unfreezes an attester at an operator's request. The attester signs again above `floor`. At or below `floor` it gets no
    /// more grants, not even for duties that are already bound. `last_seen` is the slot of the latest foreign signature that the
    /// operator knows of.
    ///
    /// # Errors
    /// [`CommandError`]. The guard rejects the request if the attester is not frozen, if it has a foreign signature after
    /// `last_seen`, or if `reason` is empty or too long.
    pub async fn unfreeze(
        &self,
        attester: Address,
        floor: Slot,
        last_seen: Slot,
        reason: String,
        deadline: Instant,
    ) -> Result<(), CommandError> {
        self.command(GuardCommand::Unfreeze { attester, floor, last_seen, reason }, deadline).await
    }
}
