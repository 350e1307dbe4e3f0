//! The signing log's interface for stopping and resuming an attester's proposals (safety rule R29).

use std::time::Instant;

use alloy_primitives::Address;
use ollin_guard::CommandRejection;
use ollin_protocol::units::Slot;

use super::{HoldError, SigningLog};
use crate::log_error::CommandError;
use crate::state::command::Command;
use crate::state::proposal_stop::ForeignAttestation;
use crate::state::relayed::RelayedRequest;
use crate::state::submission;

impl SigningLog {
    /// Returns the attestation that stops the proposals of `attester`, if they are stopped.
    pub fn proposal_stop(&self, attester: &Address) -> Option<ForeignAttestation> {
        self.inner.state.read().proposal_stop(attester)
    }

    /// Returns the cause of each stop of an attester that is not released.
    pub fn unsettled_stops(&self) -> Vec<ForeignAttestation> {
        self.inner.state.read().unsettled_stops()
    }

    /// Checks whether [`Self::stop_proposals`] would change anything. It would not before rules version 7, for a signature that
    /// the log accounts for or that is not above a floor, or for one that is no later than the attester's last recorded one.
    pub fn is_cause_for_stop(&self, attestation: &ForeignAttestation) -> bool {
        self.inner.state.read().is_cause_for_stop(attestation)
    }

    /// Checks whether an operator has declared the signer of `attestation` gone, with [`Self::resume_proposals`].
    pub fn is_stop_lifted(&self, attestation: &ForeignAttestation) -> bool {
        self.inner.state.read().is_lifted(attestation)
    }

    /// Stops the proposals of an attester, from any full replica. The caller must have checked that enough replicas and L1
    /// endpoints show `cause`.
    ///
    /// # Errors
    /// [`HoldError`]. Retrying is safe.
    pub async fn stop_proposals(&self, cause: ForeignAttestation, deadline: Instant) -> Result<(), HoldError> {
        if !self.is_cause_for_stop(&cause) {
            return Ok(());
        }
        self.inner.writer.relay(&RelayedRequest::StopProposals(cause), deadline).await.map(drop)
    }

    /// Writes a relayed stop to the log. Several replicas relay the same one, so it is often there already.
    pub(super) async fn submit_stop(&self, cause: ForeignAttestation, deadline: Instant) -> Result<(), HoldError> {
        if !self.is_cause_for_stop(&cause) {
            return Ok(());
        }
        self.inner.writer.submit(submission::stop_proposals(cause), deadline).await
    }

    /// Lets a stopped attester propose again, without a floor. `last_seen` is the slot of the latest foreign attestation that the
    /// operator knows of. Only the leader accepts this call.
    ///
    /// # Errors
    /// [`CommandError`]. The request is rejected if the attester is not stopped, if the stop is for another slot than `last_seen`,
    /// or if `reason` is empty or too long.
    pub async fn resume_proposals(
        &self,
        attester: Address,
        last_seen: Slot,
        reason: String,
        deadline: Instant,
    ) -> Result<(), CommandError> {
        // A stop shows that every member can apply the command (R13).
        self.proposal_stop(&attester).ok_or(CommandRejection::NotFrozen { attester })?;
        let command = Command::ResumeProposals { attester, last_seen, reason };
        Ok(self.inner.writer.submit(submission::guard(command), deadline).await??)
    }
}
