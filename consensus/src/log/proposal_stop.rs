//! The signing log's interface for stopping and resuming an attester's proposals (safety rule R29).

use std::time::Instant;

use alloy_primitives::{Address, B256};
use ollin_guard::CommandRejection;
use ollin_protocol::units::Slot;

use super::{HoldError, SigningLog};
use crate::log_error::CommandError;
use crate::state::command::Command;
use crate::state::proposal_stop::{ForeignAttestation, ProvisionalChange};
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

    /// Returns the cause of each provisional stop, with the hash of the name of the endpoint on which it rests.
    pub fn provisional_stops(&self) -> Vec<(ForeignAttestation, B256)> {
        self.inner.state.read().provisional_stops()
    }

    /// Checks whether `attestation` is new evidence. It is not before rules version 7, if the log accounts for it, if it is not
    /// above a floor, or if it is no later than the attester's last one that two endpoints have shown or an operator has lifted.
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
        self.relay_if_due(RelayedRequest::StopProposals(cause), deadline).await
    }

    /// Checks whether [`Self::change_provisional_stop`] would change anything. It would not before rules version 9.
    pub fn is_provisional_change_due(&self, change: &ProvisionalChange) -> bool {
        self.inner.state.read().is_provisional_change_due(change)
    }

    /// Begins or ends a stop that rests on one L1 endpoint, from any full replica. [`Self::stop_proposals`] confirms it.
    ///
    /// # Errors
    /// [`HoldError`]. Retrying is safe.
    pub async fn change_provisional_stop(&self, change: ProvisionalChange, deadline: Instant) -> Result<(), HoldError> {
        self.relay_if_due(RelayedRequest::ProvisionalStop(change), deadline).await
    }

    async fn relay_if_due(&self, request: RelayedRequest, deadline: Instant) -> Result<(), HoldError> {
        if self.due_stop_command(&request).is_none() {
            return Ok(());
        }
        self.inner.writer.relay(&request, deadline).await.map(drop)
    }

    /// Returns the command for a request about a stop, if it would change anything. Several replicas relay the same request.
    pub(super) fn due_stop_command(&self, request: &RelayedRequest) -> Option<Command> {
        let state = self.inner.state.read();
        if let RelayedRequest::StopProposals(cause) = *request {
            return state.is_stop_due(&cause).then_some(Command::StopProposals(cause));
        }
        let RelayedRequest::ProvisionalStop(change) = *request else { return None };
        state.is_provisional_change_due(&change).then_some(Command::ProvisionalStop(change))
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
