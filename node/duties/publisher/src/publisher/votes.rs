//! Sends the votes that did not travel with their slot's checkpoint, and the execution of a slashing round.

use std::time::Duration;

use ollin_archiver::ArchiverView;
use ollin_clock::{since_build_start, slot_to_publish, time_until};
use ollin_consensus::{AttemptRequest, RecordedAttempt};
use ollin_guard::Duty;
use ollin_keystore::CallParts;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::Slot;
use tokio::sync::watch;

use super::{PublishStepError, Publisher};
use crate::job::PublishJob;
use crate::ready_calls::ReadyCalls;
use crate::sidecar;
use crate::signed_bundle::SignedBundle;

/// The publisher's state for a proposer's calls other than the checkpoint.
#[derive(Default)]
pub(super) struct VotesState {
    /// The calls that are ready for our latest slot, or `None` if this publisher sends no votes.
    ready: Option<watch::Receiver<ReadyCalls>>,
    /// The time after which a slot without a claimed block is taken to get no checkpoint, counted from the start of building for the slot.
    block_deadline: Duration,
    pub(super) job: Option<PublishJob>,
    /// The latest slot for which this process sends no more transactions without a bundle.
    pub(super) concluded: Option<Slot>,
}

impl Publisher {
    /// Makes the publisher send the calls that appear in `ready`. `block_deadline` is the time from which a slot without a
    /// claimed block is taken to get no checkpoint, counted from the start of building for the slot. A bundle that comes even later
    /// replaces the votes.
    #[must_use]
    pub fn with_votes(self, ready: watch::Receiver<ReadyCalls>, block_deadline: Duration) -> Self {
        Self { votes: VotesState { ready: Some(ready), block_deadline, job: None, concluded: None }, ..self }
    }

    /// Runs one step of sending the current slot's calls without a bundle. It does nothing while the slot may still get a
    /// checkpoint, because both transactions would compete for one nonce.
    pub(super) async fn publish_votes(&mut self, view: &ArchiverView) {
        let job = self.votes.job.take();
        let Some(head) = &view.l1_head else { return };
        let Some(slot) = slot_to_publish(&self.schedule, head.timestamp) else { return };
        if self.votes.concluded == Some(slot) || !self.is_checkpoint_settled(slot, view) {
            return;
        }
        let Some(calls) = self.unsent_calls(slot) else { return };
        let mut job = match job.filter(|job| job.slot == slot) {
            Some(job) => job,
            None => {
                let Some(publisher) = self.publisher_for(calls.attester, slot) else { return };
                PublishJob::without_bundle(publisher, calls.attester, slot, sidecar::of_zeros(self.proofs().await))
            }
        };
        // A slow endpoint must not keep this loop from the next slot's checkpoint.
        let time_left = time_until(Duration::from_secs(self.schedule.build_start(slot.saturating_add(1))));
        if tokio::time::timeout(time_left, self.advance(&mut job, head)).await.unwrap_or(true) {
            self.votes.concluded = Some(slot);
        } else {
            self.votes.job = Some(job);
        }
    }

    /// Checks whether the slot's checkpoint is on L1, or the slot can no longer get one.
    fn is_checkpoint_settled(&self, slot: Slot, view: &ArchiverView) -> bool {
        let has_landed = self.concluded == Some(slot) || view.tip.slot.is_some_and(|tip| tip >= slot);
        let is_proposal = |duty: &Duty| duty.kind.is_proposal();
        let is_late = || since_build_start(&self.schedule, slot) >= self.votes.block_deadline;
        self.job.is_none() && (has_landed || is_late() && !self.log.duties_in_slot(slot).iter().any(is_proposal))
    }

    fn ready_calls(&self, slot: Slot) -> Option<ReadyCalls> {
        let ready = self.votes.ready.as_ref()?.borrow();
        (ready.slot == slot && !ready.is_empty()).then(|| ready.clone())
    }

    /// Returns the slot's ready calls that no mined transaction has carried, or `None` if there are none. A slot gets at most one
    /// transaction without a bundle, so nothing is left once that is mined.
    pub(super) fn unsent_calls(&self, slot: Slot) -> Option<ReadyCalls> {
        let mut calls = self.ready_calls(slot)?;
        let states =
            self.keystore.publishers_of(&calls.attester).into_iter().map(|publisher| self.log.publisher_state(publisher));
        // The ledger does not say which attempt at a nonce was mined. It is nearly always the newest.
        let mined: Vec<RecordedAttempt> =
            states.flat_map(|state| state.mined).filter_map(|mut mined| mined.attempts.pop()).collect();
        for carried in mined.iter().filter(|attempt| attempt.request.slot == slot).filter_map(|attempt| attempt.request.calls()) {
            if !carried.has_bundle {
                return None;
            }
            calls = calls.without(&carried);
        }
        (!calls.is_empty()).then_some(calls)
    }

    /// Collects what the keystore needs, beside the grant, to sign the attempt `request`.
    pub(super) async fn call_parts(
        &self,
        request: &AttemptRequest,
        bundle: Option<&SignedBundle>,
    ) -> Result<CallParts, PublishStepError> {
        let ready = self.ready_calls(request.slot).unwrap_or_default();
        let recorded_execution = request.calls().and_then(|calls| calls.execution);
        let execution = ready.execution.filter(|execution| Some(execution.hash()) == recorded_execution);
        if recorded_execution.is_some() && execution.is_none() {
            return Err(PublishStepError::UnknownExecution);
        }
        let (signal, slashing_vote) = (ready.signal.map(|(_, signed)| signed), ready.slashing_vote.map(|(_, signed)| signed));
        Ok(CallParts {
            bundle_signature: bundle.map(|bundle| bundle.signature),
            signal_signature: self.vote_signature(request.signal_duty(), signal).await?,
            slashing_vote_signature: self.vote_signature(request.slashing_vote_duty(), slashing_vote).await?,
            execution,
        })
    }

    /// Returns the signature of a vote that an attempt carries. A new leader may have to sign the vote again. That never waits
    /// for a remote signer, because its signature was recorded in the log before the attempt.
    async fn vote_signature(&self, duty: Option<Duty>, ready: Option<Signature>) -> Result<Option<Signature>, PublishStepError> {
        match (duty, ready) {
            (Some(duty), None) => Ok(Some(self.sign_bound(duty).await?.signature)),
            (Some(_), ready) => Ok(ready),
            (None, _) => Ok(None),
        }
    }
}
