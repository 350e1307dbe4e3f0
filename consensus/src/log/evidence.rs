//! Signatures of our attesters that are not ours: the attester is frozen until an operator has answered (safety rule R10).

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_guard::{CommandRejection, Duty, Evidence, GuardCommand};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};

use super::SigningLog;
use crate::outcome::{CommandError, LogError};
use crate::runtime;
use crate::seen_signature::{NotReportable, SeenSignature};
use crate::transport::{Request, Response};

/// How long the log may take to take evidence in.
const DEADLINE: Duration = Duration::from_secs(5);
/// How long the leader has to answer.
const PASSED_ON: Duration = Duration::from_secs(8);

impl SigningLog {
    /// Why a signature proves nothing about a second holder of a key, as far as this replica has applied the log: it is ours, or
    /// older than the cluster's memory. `None` if it is foreign, or this replica is behind.
    pub fn no_evidence(&self, evidence: &Evidence) -> Option<CommandRejection> {
        self.inner.state.read().guard().no_evidence(evidence)
    }

    /// Turns a signature that was heard by gossip into a report for [`Self::report_signature`].
    ///
    /// # Errors
    /// [`NotReportable`].
    pub fn heard_by_gossip(&self, duty: Duty, root: SigningRoot, signature: Signature) -> Result<SeenSignature, NotReportable> {
        SeenSignature::heard(self.rules(), duty, root, signature)
    }

    /// Has the log take a foreign signature as evidence, which freezes its attester. Any replica may be asked: one that does not lead
    /// passes it on to the leader, which compares it with its own state first. The guard decides once more when it is applied.
    ///
    /// # Errors
    /// [`LogError::Refused`] if it is no evidence; with every other error it is to be reported again.
    pub async fn report_signature(&self, seen: SeenSignature) -> Result<(), CommandError> {
        match self.take_evidence(seen).await {
            Err(LogError::NotLeader { .. }) => {}
            answer => return answer,
        }
        let read = |response| if let Response::Evidence(answer) = response { Some(answer) } else { None };
        self.pass_on(Request::Evidence(seen), PASSED_ON, read, None).await
    }

    /// Compares a report with this replica's state, and puts it into the log if it leads.
    pub(super) async fn take_evidence(&self, seen: SeenSignature) -> Result<(), CommandError> {
        if let Some(rejection) = self.no_evidence(seen.evidence()) {
            return Err(rejection.into());
        }
        let Evidence { duty, root, seen } = *seen.evidence();
        self.command(GuardCommand::Foreign { duty, root, seen }, runtime::now() + DEADLINE).await
    }

    /// An operator's answer to the evidence that froze an attester: it signs again above `floor`, and at or below it is granted
    /// nothing more, not even what is bound. `last_seen` is the slot of the last signature elsewhere that the operator knows of.
    ///
    /// # Errors
    /// [`CommandError`]; the guard rejects an attester that is not frozen or has signed elsewhere since, and a reason of no or too many bytes.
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
