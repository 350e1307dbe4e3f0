//! The methods of `SigningLog` that record L1 transactions before they are sent, and their outcomes afterwards.

use std::sync::Arc;
use std::time::Instant;

use alloy_primitives::Address;
use ollin_guard::Duty;
use ollin_planted::{Fault, planted};
use ollin_protocol::payload::{BundlePayload, DutyPayload};

use super::SigningLog;
use super::error::{AttemptError, SendRefusal};
use crate::log::grant::{AttemptGrant, BoundVotes};
use crate::log_error::LogError;
use crate::runtime;
use crate::state::ReplicatedState;
use crate::state::attempt::{AttemptRefusal, AttemptRequest, NonceOutcome, PublisherState, RecordedAttempt};
use crate::state::submission;

impl SigningLog {
    /// Records an L1 transaction attempt in the log and returns the grant to send it. A request that equals the newest attempt at
    /// its nonce records nothing new, and gets a grant for that attempt again.
    ///
    /// # Errors
    /// [`AttemptError`]. After [`LogError::Unknown`] the attempt may still be recorded. Send nothing, and retry the same request.
    pub async fn record_attempt(&self, request: AttemptRequest, deadline: Instant) -> Result<AttemptGrant, AttemptError> {
        let started = runtime::now();
        let unknown = || LogError::unknown(started);
        // No entry may have a content that the rules in force do not know (R13).
        request.check_rules(self.rules()).map_err(SendRefusal::Ledger)?;
        let number = self.inner.writer.submit(submission::attempt(request), deadline).await?.map_err(SendRefusal::Ledger)?;
        let state = self.inner.state.read();
        let recorded = state.attempts().open_attempt(request.publisher, request.nonce, number);
        let recorded = recorded.filter(|recorded| recorded.request == request && !self.closing_is_demanded(&state));
        let recorded = recorded.ok_or_else(unknown)?;
        grant(&state, recorded)
    }

    /// Returns a new grant for a recorded attempt, so that the same transaction can be sent again. This replica must be the
    /// active leader, and the nonce must not be spent.
    ///
    /// # Errors
    /// [`LogError::NotLeader`], [`SendRefusal::NotOpen`], [`SendRefusal::PayloadGone`] or [`LogError::Halted`].
    pub async fn reissue_attempt(&self, publisher: Address, nonce: u64, number: u32) -> Result<AttemptGrant, AttemptError> {
        if let Some(reason) = self.inner.shared.halt.reason() {
            return Err(AttemptError::Halted { reason });
        }
        if self.inner.role.borrow().active_term().is_none() && !planted(Fault::AttemptByFollower) {
            return Err(AttemptError::NotLeader { leader: self.view().leader });
        }
        let state = self.inner.state.read();
        if self.closing_is_demanded(&state) {
            return Err(AttemptError::NotLeader { leader: None });
        }
        let recorded = state.attempts().open_attempt(publisher, nonce, number);
        grant(&state, recorded.ok_or(SendRefusal::NotOpen { nonce, number })?)
    }

    /// Records what happened to a publisher's nonce on L1.
    ///
    /// # Errors
    /// [`LogError`].
    pub async fn record_outcome(&self, outcome: NonceOutcome, deadline: Instant) -> Result<(), LogError<AttemptRefusal>> {
        Ok(self.inner.writer.submit(submission::outcome(outcome), deadline).await??)
    }

    /// Returns the nonces and recorded L1 transaction attempts of the `publisher` account, from this replica's applied state.
    pub fn publisher_state(&self, publisher: Address) -> PublisherState {
        self.inner.state.read().attempts().publisher(publisher)
    }

    /// Returns every publisher account that appears in the attempt ledger of this replica's applied state.
    pub fn publishers(&self) -> Vec<Address> {
        self.inner.state.read().attempts().publishers().collect()
    }
}

fn grant(state: &ReplicatedState, recorded: &RecordedAttempt) -> Result<AttemptGrant, AttemptError> {
    let request = &recorded.request;
    let signal = |payload| if let DutyPayload::GovernanceVote(signal) = payload { Some(signal) } else { None };
    let slashing_vote = |payload| if let DutyPayload::SlashingVote(vote) = payload { Some(vote) } else { None };
    let votes = BoundVotes {
        signal: request.signal_duty().map(|duty| bound_vote(state, duty, signal)).transpose()?,
        slashing_vote: request.slashing_vote_duty().map(|duty| bound_vote(state, duty, slashing_vote)).transpose()?,
    };
    Ok(AttemptGrant::new(*recorded, bundle(state, recorded)?, votes))
}

/// Returns the vote that `duty` is bound to. `read` extracts the expected kind of vote from a payload.
fn bound_vote<V>(state: &ReplicatedState, duty: Duty, read: fn(DutyPayload) -> Option<V>) -> Result<V, SendRefusal> {
    let payload = state.guard().bound(&duty).and_then(|bound| DutyPayload::decode(bound.payload?).ok());
    payload.and_then(read).ok_or(SendRefusal::PayloadGone { duty })
}

/// Returns the attempt's bundle from this replica's applied state, or `None` if it carries none. Fails if the payload was
/// dropped, or if the duty is no longer bound to the root recorded with the attempt.
fn bundle(state: &ReplicatedState, recorded: &RecordedAttempt) -> Result<Option<Arc<BundlePayload>>, AttemptError> {
    let Some(duty) = recorded.request.bundle_duty() else {
        return Ok(None);
    };
    let bound = state.guard().bound(&duty).filter(|bound| Some(bound.root) == recorded.root);
    match bound.and_then(|bound| bound.payload).map(DutyPayload::decode) {
        Some(Ok(DutyPayload::Bundle(bundle))) => Ok(Some(Arc::new(bundle))),
        Some(Ok(_) | Err(_)) | None => Err(SendRefusal::PayloadGone { duty }.into()),
    }
}
