//! Runs the task that validates and attests other proposers' slots. Each slot is handled independently.

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_builder::{Executor, L1View};
use ollin_clock::{HorizonUpdater, slot_to_build, time_until};
use ollin_consensus::{Duty, DutyKind};
use ollin_gossip::{Gossip, SlotCommittee};
use ollin_keystore::SignError;
use ollin_l1::L1;
use ollin_protocol::payload::{AttestationPayload, DutyPayload};
use ollin_protocol::units::Slot;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::attester::{AttestError, AttestationSigner};
use crate::check::Validated;
use crate::miss_cause::{AttestationMissCause, UnattestedSlot};
use crate::reexecutor::Reexecutor;

/// The interval between checks for an upcoming slot.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The backoff before retrying a claim or a signature that failed temporarily.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The task that executes other proposers' blocks, and attests their checkpoints while this replica is the active leader.
pub struct Validator {
    attester: AttestationSigner,
    gossip: Gossip,
    executor: Executor,
    view: L1View,
    horizon: HorizonUpdater,
    reports: mpsc::Sender<UnattestedSlot>,
}

impl Validator {
    /// Creates a validator, which [`Self::run`] starts. Each slot that ends without our attestation is reported to `reports`.
    pub fn new(
        attester: AttestationSigner,
        gossip: Gossip,
        executor: Executor,
        l1: L1,
        horizon: HorizonUpdater,
        reports: mpsc::Sender<UnattestedSlot>,
    ) -> Self {
        let view = L1View { l1, archiver: executor.archiver().clone() };
        Self { attester, gossip, executor, view, horizon, reports }
    }

    /// Validates slots until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        let (mut slots, mut begun) = (FuturesUnordered::new(), Vec::new());
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                Some(ended) = slots.next() => begun.retain(|slot| *slot != ended),
                _ = tick.tick() => {}
            }
            // Start the next slot's future early, so that its first block does not have to wait for a tick.
            let near = slot_to_build(&self.view.l1.schedule()).into_iter().flat_map(|slot| [slot, slot.saturating_add(1)]);
            for slot in near {
                if !begun.contains(&slot) {
                    begun.push(slot);
                    slots.push(self.work(slot));
                }
            }
        }
    }

    /// Validates and attests one slot during its time window. Returns the slot once the window has closed.
    async fn work(&self, slot: Slot) -> Slot {
        let window = self.view.l1.schedule().window(slot);
        sleep(time_until(window.opens)).await;
        let obstacle = watch::Sender::new(Some(AttestationMissCause::CommitteeUnread));
        let duty = async {
            let turn = self.gossip.wait_for_committee(slot).await;
            obstacle.send_replace(None);
            // Holding the proposer's key is not enough to make the slot ours. The attester may have been released and now propose
            // elsewhere.
            let is_ours =
                |proposer: &Address| self.attester.signs_for(proposer) && self.attester.log.is_responsible_for(proposer, slot);
            if turn.proposer.is_some_and(|proposer| !is_ours(&proposer)) {
                self.validate(slot, &turn, &obstacle).await;
            }
        };
        drop(timeout(time_until(window.closes), duty).await);
        let last_obstacle = obstacle.send_replace(None);
        sleep(time_until(window.closes)).await;
        if let Some(obstacle) = last_obstacle {
            tracing::debug!(%slot, %obstacle, "the slot is not attested");
            // If the channel is full the report is dropped, which only makes the recorded reason for the miss less precise.
            drop(self.reports.try_send(UnattestedSlot { slot, cause: obstacle }));
        }
        slot
    }

    async fn validate(&self, slot: Slot, turn: &SlotCommittee, obstacle: &watch::Sender<Option<AttestationMissCause>>) {
        let Self { gossip, executor, view, .. } = self;
        let deadline = Instant::now() + time_until(view.l1.schedule().window(slot).execute_until);
        let repeater = Reexecutor { slot, gossip, executor, view, limits: executor.limits(), deadline, obstacle };
        let validated = watch::Sender::new(None);
        let repeat = async {
            match repeater.run().await {
                Ok(attestation) => {
                    tracing::debug!(%slot, "another proposer's checkpoint is valid");
                    obstacle.send_replace(turn.is_hatch_open.then_some(AttestationMissCause::HatchOpen));
                    validated.send_replace(Some(attestation));
                }
                Err(invalid) => {
                    metrics::counter!("ollin_proposals_invalid_total").increment(1);
                    tracing::warn!(%slot, reason = %invalid, "another proposer's checkpoint is not attested");
                    obstacle.send_replace(Some(invalid));
                }
            }
        };
        let members = if turn.is_hatch_open { Vec::new() } else { self.attester.members_of(&turn.committee) };
        tokio::join!(repeat, self.attest(slot, members, validated.subscribe(), obstacle));
    }

    /// Attests for `members` as soon as this replica is the active leader and has a payload to attest. Members whose attestation
    /// is already in gossip, such as from an earlier leader, are skipped.
    async fn attest(
        &self,
        slot: Slot,
        mut members: Vec<Address>,
        mut validated: watch::Receiver<Option<Validated>>,
        obstacle: &watch::Sender<Option<AttestationMissCause>>,
    ) {
        let mut role = self.attester.log.role();
        loop {
            members
                .retain(|member| !self.gossip.board().borrow().attestations(slot).any(|(post, _)| post.duty.attester == *member));
            if members.is_empty() {
                return;
            }
            let is_active = role.borrow_and_update().active_term().is_some();
            // Prefer a payload that an earlier leader has already claimed, because no different attestation may follow it (rule
            // R14).
            let payload = self.bound(slot, &members).or(validated.borrow_and_update().clone().map(Validated::into_payload));
            let Some(payload) = payload.filter(|_| is_active) else {
                tokio::select! {
                    changed = role.changed() => if changed.is_err() { return },
                    changed = validated.changed() => if changed.is_err() { return },
                }
                continue;
            };
            let (failure, may_pass) = self.attest_once(&mut members, payload).await;
            obstacle.send_replace(failure);
            if !may_pass {
                return;
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Makes one attempt to claim and sign, and removes the attesters that signed from `members`. Returns the failure, if any,
    /// and true if a retry may help.
    async fn attest_once(&self, members: &mut Vec<Address>, payload: AttestationPayload) -> (Option<AttestationMissCause>, bool) {
        let slot = payload.header.slot;
        self.horizon.advance();
        let batch = match self.attester.attest(members, payload, Some(&self.gossip)).await {
            Ok(batch) => batch,
            Err(AttestError::Claim(error)) => return (Some(AttestationMissCause::NoQuorum(error.to_string())), true),
            Err(AttestError::Conflict(refusal)) => return (Some(AttestationMissCause::Refused(refusal)), true),
            Err(AttestError::Refused(refusal)) => return (Some(AttestationMissCause::Refused(refusal)), false),
        };
        let signed: Vec<Address> = batch.iter().flatten().map(|signed| signed.duty.attester).collect();
        if !signed.is_empty() {
            metrics::counter!("ollin_attestations_total").increment(signed.len() as u64);
            tracing::info!(%slot, attesters = signed.len(), "attested");
        }
        members.retain(|member| !signed.contains(member));
        let failure = batch.into_iter().filter_map(Result::err).max_by_key(SignError::is_transient);
        (
            failure.as_ref().map(|error| AttestationMissCause::SignerFailed(error.to_string())),
            failure.is_some_and(|error| error.is_transient()),
        )
    }

    fn bound(&self, slot: Slot, members: &[Address]) -> Option<AttestationPayload> {
        members.iter().find_map(|attester| {
            let bound = self.attester.log.bound(&Duty { attester: *attester, slot, kind: DutyKind::Attestation })?;
            let DutyPayload::Attestation(attestation) = bound.payload? else { return None };
            Some(attestation)
        })
    }
}
