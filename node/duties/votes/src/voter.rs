//! Claims and signs the votes of our slots on the leader, and hands them to the publisher.

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_clock::{HorizonUpdater, slot_to_build, time_until};
use ollin_consensus::{ClaimRequest, Duty, DutyKind, failpoint};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::units::Slot;
use ollin_publisher::ReadyCalls;

use crate::Votes;
use crate::error::VoteError;

/// The interval at which the loop checks whether a new slot or term has begun.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time allowed for one claim, and for one request to a remote signer.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of times in each L1 slot that a failed step is tried again.
const RETRIES_PER_L1_SLOT: u32 = 4;

impl Votes {
    /// Works on each slot once in each term in which this replica is the active leader. It never returns.
    pub(crate) async fn vote_in_our_slots(&self, horizon: &HorizonUpdater) {
        let (schedule, role, mut worked_on) = (self.l1.schedule(), self.log.role(), None);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let active_term = role.borrow().active_term();
            let (Some(term), Some(slot)) = (active_term, slot_to_build(&schedule)) else { continue };
            if worked_on == Some((term, slot)) || !self.are_allowed() {
                continue;
            }
            worked_on = Some((term, slot));
            // Update the horizon now, because the slot may have begun since its last periodic update.
            horizon.advance();
            let time_left = time_until(Duration::from_secs(schedule.build_start(slot.saturating_add(1))));
            if tokio::time::timeout(time_left, self.work_on(slot)).await.is_err() {
                tracing::debug!(%slot, "the slot ended before all of its votes were ready");
            }
        }
    }

    async fn work_on(&self, slot: Slot) {
        let Some(Some(attester)) = self.retry(slot, "proposer", || self.our_proposer(slot)).await else { return };
        self.ready.send_if_modified(|ready| {
            // Keep what an earlier term has signed for this slot.
            let is_new = (ready.slot, ready.attester) != (slot, attester);
            if is_new {
                *ready = ReadyCalls { slot, attester, ..ReadyCalls::default() };
            }
            is_new
        });
        tokio::join!(
            self.retry(slot, "governance signal", || self.cast(Duty { attester, slot, kind: DutyKind::GovernanceVote })),
            self.retry(slot, "slashing vote", || self.cast(Duty { attester, slot, kind: DutyKind::SlashingVote })),
            self.retry(slot, "execution of a slashing round", || self.offer_execution(slot)),
        );
    }

    /// Repeats `step` until it succeeds, and returns `None` if it fails for good. Each new error is logged once.
    async fn retry<T, F>(&self, slot: Slot, what: &str, step: impl Fn() -> F) -> Option<T>
    where
        F: Future<Output = Result<T, VoteError>>,
    {
        let backoff = Duration::from_secs(self.l1.schedule().ethereum_slot_duration) / RETRIES_PER_L1_SLOT;
        let mut logged = String::new();
        loop {
            let (is_transient, reason) = match step().await {
                Ok(done) => return Some(done),
                Err(error) => (error.is_transient(), error.to_string()),
            };
            if reason != logged {
                tracing::info!(%slot, what, reason, is_transient, "a step of the slot's votes has failed");
                logged = reason;
            }
            if !is_transient {
                return None;
            }
            tokio::time::sleep(backoff.max(POLL_INTERVAL)).await;
        }
    }

    /// Returns the slot's proposer if Ollin's own sequencer signs for it.
    async fn our_proposer(&self, slot: Slot) -> Result<Option<Address>, VoteError> {
        Ok(self.l1.proposer(slot).await?.filter(|attester| self.keystore.holds(attester) && !self.log.is_drop_in(attester)))
    }

    /// Claims and signs the vote for `duty`, if there is one to cast. A vote that any leader has bound is used unchanged, even if
    /// the policy has changed since (rule R14).
    async fn cast(&self, duty: Duty) -> Result<(), VoteError> {
        let payload = match self.log.bound(&duty) {
            Some(bound) => bound.payload,
            None if duty.kind == DutyKind::GovernanceVote => {
                self.decide_signal(duty.slot).await?.map(DutyPayload::GovernanceVote)
            }
            None => self.decide_slashing_vote(duty.slot).await?.map(DutyPayload::SlashingVote),
        };
        let Some(payload) = payload else { return Ok(()) };
        let verdicts = self.log.claim(vec![ClaimRequest { duties: vec![duty], payload }], Instant::now() + STEP_TIMEOUT).await?;
        let Some(verdict) = verdicts.into_iter().next() else { return Ok(()) };
        let grant = verdict.map_err(|refusal| VoteError::Refused(Box::new(refusal)))?;
        failpoint::reach("vote-claimed", duty.slot).await;
        let signed = self.keystore.sign(grant, Instant::now() + STEP_TIMEOUT).await?;
        if let DutyPayload::GovernanceVote(signal) = signed.payload.as_ref() {
            tracing::info!(slot = %duty.slot, payload = %signal.payload, "governance signal signed");
            metrics::counter!("ollin_votes_signed_total", "kind" => "governance").increment(1);
            self.ready.send_modify(|ready| ready.signal = Some((signal.clone(), signed.signature)));
        } else if let DutyPayload::SlashingVote(vote) = signed.payload.as_ref() {
            tracing::info!(slot = %duty.slot, votes = %alloy_primitives::hex::encode_prefixed(&vote.votes), "slashing vote signed");
            metrics::counter!("ollin_votes_signed_total", "kind" => "slashing").increment(1);
            self.ready.send_modify(|ready| ready.slashing_vote = Some((vote.clone(), signed.signature)));
        }
        Ok(())
    }

    async fn offer_execution(&self, slot: Slot) -> Result<(), VoteError> {
        if let Some(execution) = self.choose_execution(slot).await? {
            tracing::info!(%slot, round = execution.round, "a slashing round is ready to be executed");
            self.ready.send_modify(|ready| ready.execution = Some(execution));
        }
        Ok(())
    }
}
