//! The publisher's main loop, which sends each slot's claimed bundle to L1.

mod attempt;
mod error;
mod landing;
mod outcome;
mod pricing;
mod simulation;
#[cfg(test)]
mod tests;
mod votes;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy::primitives::{Address, B256};
use ollin_archiver::{ArchiverHandle, ArchiverView};
use ollin_clock::slot_to_publish;
use ollin_consensus::{ClaimRequest, Fees, RecordedAttempt, Role, SigningLog, Term, failpoint};
use ollin_guard::{Duty, DutyKind};
use ollin_keystore::{Keystore, SignedDuty};
use ollin_l1::{L1, L1Head, L1Receipt};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use self::error::PublishStepError;
use self::outcome::{InconclusivePolls, POLL_BACKOFF};
use self::votes::VotesState;
use crate::absence::Dispute;
use crate::decide::{PublishAction, PublishFacts, decide};
use crate::fees::FeeCaps;
use crate::first_nonce;
use crate::job::PublishJob;
use crate::report::{PublishMissCause, PublishReport};
use crate::send_record::{LandingFailureKind, SendRecord};
use crate::sidecar::{self, ProofFormat};
use crate::signed_bundle::SignedBundle;

/// The interval at which the loop polls when no event wakes it.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval between checks of the transactions that are mined but not final yet.
const SETTLE_INTERVAL: Duration = Duration::from_secs(2);

/// The publisher's limits on fees, retries and waiting.
#[derive(Clone, Debug)]
pub struct PublisherConfig {
    /// The highest fees that an attempt may offer.
    pub caps: FeeCaps,
    /// The seconds of L1 time that an attempt may stay unmined before it is replaced with higher fees.
    pub stall: u64,
    /// Maximum number of attempts for one slot at one nonce, counting the first attempt and its fee bumps.
    pub max_attempts: usize,
    /// The time allowed for one command to the signing log. After that its outcome counts as unknown.
    pub claim_timeout: Duration,
}

/// The result of one publishing step for a slot's bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PublishPollOutcome {
    /// The job's transaction has done its work on L1, or there is nothing left to send.
    Concluded,
    /// The step changed what must happen next, so the next step can run without waiting for L1.
    PollAgain,
    /// Nothing more can be done until L1 advances.
    WaitForL1,
}

/// The task that sends the bundles in the signing log to L1. It acts only while this replica is the active leader.
pub struct Publisher {
    log: SigningLog,
    keystore: Arc<Keystore>,
    l1: L1,
    archiver: ArchiverHandle,
    config: PublisherConfig,
    schedule: Schedule,
    job: Option<PublishJob>,
    /// The latest slot that this process has finished publishing.
    concluded: Option<Slot>,
    /// The slot being published, once the archiver has read its checkpoint from L1. It is kept to detect a reorg that removes the
    /// checkpoint.
    read_on_l1: Option<Slot>,
    /// The Raft term in which this publisher last derived its progress from the log. A new term discards that progress.
    term: Option<Term>,
    /// The publisher accounts with a nonce on which L1 and the log disagree. Each has the number of L1 polls that did not resolve
    /// the disagreement, and the time of the last poll.
    unresolved: BTreeMap<Address, InconclusivePolls>,
    /// The transaction hashes of the attempts signed in this term. They are cached because L1 is polled for their outcome every
    /// few seconds.
    hashes: HashMap<RecordedAttempt, B256>,
    /// The nonces, by publisher account, for which the L1 endpoints give conflicting answers.
    disputes: BTreeMap<(Address, u64), Dispute>,
    /// The last report about a claimed bundle whose publishing could not be started. It is kept so that the same report is not
    /// sent twice.
    not_ready: Option<PublishReport>,
    /// The time of the last failure to start publishing a claimed bundle.
    not_ready_at: Option<Instant>,
    reports: mpsc::Sender<PublishReport>,
    record: watch::Sender<SendRecord>,
    votes: VotesState,
}

impl Publisher {
    /// Creates a publisher, which [`Self::run`] starts. Each slot whose bundle does not reach L1 is reported to `reports`.
    pub fn new(
        log: SigningLog,
        keystore: Arc<Keystore>,
        l1: L1,
        archiver: ArchiverHandle,
        config: PublisherConfig,
        reports: mpsc::Sender<PublishReport>,
    ) -> Self {
        let schedule = l1.schedule();
        Self {
            log,
            keystore,
            l1,
            archiver,
            config,
            schedule,
            job: None,
            concluded: None,
            term: None,
            read_on_l1: None,
            unresolved: BTreeMap::new(),
            hashes: HashMap::new(),
            disputes: BTreeMap::new(),
            not_ready: None,
            not_ready_at: None,
            reports,
            record: watch::Sender::default(),
            votes: VotesState::default(),
        }
    }

    /// Runs the publishing loop until `shutdown`.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let mut role = self.log.role();
        let mut applied = self.log.applied();
        let mut view = self.archiver.view();
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut settle_at = Instant::now();
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => {}
                changed = view.changed() => if changed.is_err() { return },
                changed = applied.changed() => if changed.is_err() { return },
                changed = role.changed() => {
                    if changed.is_err() { return }
                    // In a new term, derive all progress from the log again. Losing and regaining the lease within one term
                    // changes nothing.
                    let term = role.borrow().active_term();
                    if term.is_some() && term != self.term {
                        self.term = term;
                        self.job = None;
                        self.concluded = None;
                        self.not_ready = None;
                        (self.votes.job, self.votes.concluded) = (None, None);
                        self.hashes.clear();
                        settle_at = Instant::now();
                    }
                }
            }
            if !matches!(*role.borrow(), Role::Active { .. }) {
                continue;
            }
            let seen = view.borrow().clone();
            self.publish(&seen).await;
            self.publish_votes(&seen).await;
            if Instant::now() >= settle_at {
                self.settle_all().await;
                settle_at = Instant::now() + SETTLE_INTERVAL;
            }
        }
    }

    /// Runs one publishing step for the slot that the next L1 block belongs to.
    async fn publish(&mut self, view: &ArchiverView) {
        let Some(head) = &view.l1_head else { return };
        let Some(slot) = slot_to_publish(&self.schedule, head.timestamp) else {
            return;
        };
        if let Some(job) = self.job.take_if(|job| view.tip.slot.is_some_and(|tip| tip >= job.slot)) {
            // The archiver has read the checkpoint from L1, so the slot is done even if no replica has seen the receipt.
            self.concluded = Some(job.slot);
        }
        if self.job.as_ref().is_some_and(|job| job.slot != slot) {
            self.report_missed_slot();
        }
        if let Some(report) = self.not_ready.take_if(|report| report.slot < slot)
            && report.cause.may_be_local()
        {
            self.note_failure(report.slot, LandingFailureKind::Missed);
        }
        if view.tip.slot.is_some_and(|tip| tip >= slot) {
            self.read_on_l1 = Some(slot);
            return;
        }
        if self.read_on_l1 == Some(slot) {
            // The archiver had read this slot's checkpoint, but a reorg has removed it. There may still be time to send it
            // again (rule R22).
            tracing::warn!(%slot, "the slot's checkpoint is gone from L1: publishing it again");
            (self.read_on_l1, self.concluded) = (None, None);
            self.settle_all().await;
        }
        if self.concluded == Some(slot) {
            return;
        }
        if self.job.is_none() {
            // Limit the rate of retries. Each try writes to the log, which wakes this loop again at once.
            if self.not_ready_at.is_some_and(|at| at.elapsed() < POLL_BACKOFF) {
                return;
            }
            let Some(duty) = self.bound_bundle(slot) else { return };
            failpoint::reach("bundle-claimed", slot).await;
            match self.start_job(duty).await {
                Ok(job) => (self.job, self.not_ready) = (Some(job), None),
                Err(error) => self.not_ready(slot, &error),
            }
        }
        let Some(mut job) = self.job.take() else { return };
        if self.advance(&mut job, head).await {
            self.concluded = Some(slot);
        } else {
            self.job = Some(job);
        }
    }

    /// Takes the job's next step unless the job is idle, and returns true if the job is finished.
    async fn advance(&mut self, job: &mut PublishJob, head: &L1Head) -> bool {
        if job.is_idle(head.hash, &self.log.publisher_state(job.publisher), POLL_BACKOFF) {
            return false;
        }
        match self.step(job, head).await {
            Ok(PublishPollOutcome::Concluded) | Err(PublishStepError::NoCalls) => return true,
            // Nobody has to be told why votes came too late, whereas a checkpoint's job stays to report its missed slot.
            Err(PublishStepError::SlotOver) if job.bundle.is_none() => return true,
            Err(error) if job.bundle.is_none() && error.is_too_expensive() => {
                tracing::warn!(slot = %job.slot, %error, "the slot's votes are not sent, to keep enough for the next checkpoint");
                return true;
            }
            Ok(PublishPollOutcome::PollAgain) => {}
            Ok(PublishPollOutcome::WaitForL1) => job.rest(head.hash, self.log.publisher_state(job.publisher)),
            Err(error) => {
                // For an unresolved nonce, do not wait for the next L1 block. The receipt appears shortly after the
                // transaction count rises, not with a new block.
                if !matches!(error, PublishStepError::Unresolved { .. }) {
                    job.rest(head.hash, self.log.publisher_state(job.publisher));
                }
                job.is_rejected_by_rollup |= error.is_rejection_by_rollup();
                job.note_problem(error.miss_cause(), error.to_string());
            }
        }
        false
    }

    fn report_missed_slot(&mut self) {
        if let Some(job) = self.job.take() {
            self.note_missed(&job);
            let report = job.into_miss_report();
            tracing::warn!(slot = %report.slot, reason = report.detail, "slot missed: its bundle did not land");
            self.send_report(report);
            metrics::counter!("ollin_slots_missed_total").increment(1);
        }
    }

    /// Reports that publishing a claimed bundle could not even be started. The report is sent at once, because the usual report
    /// at the end of the slot is made only once publishing has started.
    fn not_ready(&mut self, slot: Slot, error: &PublishStepError) {
        self.not_ready_at = Some(Instant::now());
        let report = PublishReport { slot, cause: error.miss_cause(), detail: error.to_string() };
        if self.not_ready.as_ref() != Some(&report) {
            tracing::warn!(%slot, %error, "the claimed bundle cannot be published yet");
            self.send_report(report.clone());
            self.not_ready = Some(report);
        }
    }

    fn send_report(&self, report: PublishReport) {
        if let Err(error) = self.reports.try_send(report) {
            tracing::debug!(%error, "a report about a slot is lost");
        }
    }

    /// Returns the duty of the slot's claimed bundle. Bundles of drop-in attesters are skipped, because the official node that
    /// built such a bundle also publishes it.
    fn bound_bundle(&self, slot: Slot) -> Option<Duty> {
        let mut bundles = self.log.duties_in_slot(slot).into_iter().filter(|duty| duty.kind == DutyKind::AttestationsAndSigners);
        bundles.find(|duty| !self.log.is_drop_in(&duty.attester))
    }

    fn payload(&self, duty: Duty) -> Option<DutyPayload> {
        self.log.bound(&duty).and_then(|bound| bound.payload)
    }

    /// Creates the job that publishes a claimed bundle. It chooses the publisher account, signs the bundle, and rebuilds the
    /// checkpoint's blobs.
    async fn start_job(&self, duty: Duty) -> Result<PublishJob, PublishStepError> {
        let checkpoint_duty = Duty { kind: DutyKind::CheckpointProposal, ..duty };
        let Some(DutyPayload::Checkpoint(checkpoint)) = self.payload(checkpoint_duty) else {
            return Err(PublishStepError::PayloadGone { duty: checkpoint_duty });
        };
        let publisher =
            self.publisher_for(duty.attester, duty.slot).ok_or(PublishStepError::NoPublisher { attester: duty.attester })?;
        let (proofs, bundle) = (self.proofs().await, self.sign_bundle(duty).await?);
        let archiver = self.archiver.clone();
        let make = move || sidecar::of_checkpoint(&checkpoint, archiver.executed(&checkpoint.header)?, proofs);
        // Build the blobs on a blocking thread, because the runtime's threads also send Raft's heartbeats.
        let blobs = tokio::task::spawn_blocking(make).await??;
        Ok(PublishJob::new(publisher, bundle, blobs))
    }

    /// Chooses the publisher account for a slot's bundle. An account that already has an attempt for the slot comes first, even
    /// from an earlier leader. Next is the first account without unmined attempts, since those would have to be outbid. The last
    /// resort is the attester's first account.
    fn publisher_for(&self, attester: Address, slot: Slot) -> Option<Address> {
        let publishers = self.keystore.publishers_of(&attester);
        let is_free = |publisher: &&Address| self.log.publisher_state(**publisher).open.is_empty();
        let begun = publishers.iter().find(|publisher| self.has_begun(**publisher, slot));
        begun.or_else(|| publishers.iter().find(is_free)).or(publishers.first()).copied()
    }

    /// Checks whether the log holds an attempt by `publisher` to send the bundle of `slot`.
    fn has_begun(&self, publisher: Address, slot: Slot) -> bool {
        let state = self.log.publisher_state(publisher);
        let mined = state.mined.iter().flat_map(|mined| &mined.attempts);
        let is_of_slot = |attempt: &RecordedAttempt| attempt.request.slot == slot && attempt.request.bundle_duty().is_some();
        state.open.iter().chain(mined).any(is_of_slot)
    }

    /// Switches the job to the attester's next publisher account after the current account has failed. There is no switch once an
    /// attempt is recorded for the slot, because two accounts would then pay for one checkpoint. After the last account, the
    /// first is tried again at the next poll.
    fn switch_account(&self, job: &mut PublishJob, hindered: PublishStepError) -> Result<PublishPollOutcome, PublishStepError> {
        let publishers = self.keystore.publishers_of(&job.attester);
        if publishers.len() < 2 || self.has_begun(job.publisher, job.slot) {
            return Err(hindered);
        }
        let next = publishers.iter().skip_while(|publisher| **publisher != job.publisher).nth(1);
        if let Some(next) = next {
            tracing::debug!(slot = %job.slot, publisher = %job.publisher, %next, error = %hindered, "switching to the attester's next publisher");
        }
        job.switch_publisher(next.or(publishers.first()).copied().unwrap_or(job.publisher));
        if next.is_some() { Ok(PublishPollOutcome::PollAgain) } else { Err(hindered) }
    }

    async fn proofs(&self) -> ProofFormat {
        match ProofFormat::of_chain(self.l1.constants().chain_id) {
            Some(proofs) => proofs,
            None if self.l1.has_osaka().await => ProofFormat::OfCells,
            None => ProofFormat::OfBlob,
        }
    }

    async fn sign_bundle(&self, duty: Duty) -> Result<SignedBundle, PublishStepError> {
        let signed = self.sign_bound(duty).await?;
        let DutyPayload::Bundle(bundle) = signed.payload.as_ref() else {
            return Err(PublishStepError::PayloadGone { duty });
        };
        Ok(SignedBundle { duty, bundle: Arc::new(bundle.clone()), signature: signed.signature })
    }

    /// Claims a bound duty again to get a grant, and signs it. The resulting bytes are the same on whichever replica does this.
    async fn sign_bound(&self, duty: Duty) -> Result<SignedDuty, PublishStepError> {
        let payload = self.payload(duty).filter(|payload| !matches!(payload, DutyPayload::Opaque(_)));
        let payload = payload.ok_or(PublishStepError::PayloadGone { duty })?;
        let mut verdicts = self.log.claim(vec![ClaimRequest { duties: vec![duty], payload }], self.deadline()).await?.into_iter();
        let grant = verdicts
            .next()
            .ok_or(PublishStepError::PayloadGone { duty })?
            .map_err(|refusal| PublishStepError::Refused(Box::new(refusal)))?;
        Ok(self.keystore.sign(grant, self.deadline()).await?)
    }

    /// Takes the next action to publish the job's bundle. If that fails for a reason specific to the publisher account, such as
    /// lack of funds, tries to switch to another account.
    async fn step(&mut self, job: &mut PublishJob, head: &L1Head) -> Result<PublishPollOutcome, PublishStepError> {
        match self.act(job, head).await {
            Err(error) if error.is_account_specific() => self.switch_account(job, error),
            looked => looked,
        }
    }

    async fn act(&mut self, job: &mut PublishJob, head: &L1Head) -> Result<PublishPollOutcome, PublishStepError> {
        let publisher = job.publisher;
        let state = self.log.publisher_state(publisher);
        let count = self.l1.transaction_count(publisher).await?;
        let open = state.at_next_nonce();
        let newest = open.last();
        let facts = PublishFacts {
            slot: job.slot,
            has_bundle: job.bundle.is_some(),
            open,
            spent: state.has_spent_open_nonce(count),
            behind_gap: state.has_nonce_gap(count),
            sent_at: newest.and_then(|attempt| job.sent_at.get(&(attempt.request.nonce, attempt.number))).copied(),
            outpriced: newest.is_some_and(|attempt| {
                let Fees { max_fee_per_gas, max_fee_per_blob_gas, .. } = attempt.request.fees;
                max_fee_per_gas < head.base_fee_wei || attempt.holds_blobs && max_fee_per_blob_gas < head.blob_base_fee_wei
            }),
            is_other_kind_pending: job.refused_for_its_kind.is_some_and(|refused| Some(&refused) == newest),
            head_time: head.timestamp,
            slot_start: self.schedule.slot_start(job.slot),
            slot_end: self.schedule.slot_end(job.slot),
            now: ollin_clock::now().as_secs(),
            l1_slot_duration: self.schedule.ethereum_slot_duration,
            stall: self.config.stall,
            max_attempts: self.config.max_attempts,
        };
        match (decide(&facts), newest) {
            (PublishAction::Wait, _) | (PublishAction::Send | PublishAction::CancelPlain, None) => {
                Ok(PublishPollOutcome::WaitForL1)
            }
            (PublishAction::SlotOver, _) => Err(PublishStepError::SlotOver),
            (PublishAction::Resolve, _) => {
                let mined = self.resolve(publisher, &state).await?;
                Ok(self.handle_mined(job, mined))
            }
            (PublishAction::CloseGap, _) => {
                if self.close_gap(publisher, count, &state).await? {
                    return Ok(PublishPollOutcome::PollAgain);
                }
                Err(PublishStepError::Gap { publisher, nonce: count })
            }
            (PublishAction::Record, _) => {
                let nonce = match state.next_nonce {
                    Some(nonce) => nonce,
                    None => first_nonce::fetch(&self.l1, publisher).await?,
                };
                match (self.record(job, head, nonce, open).await, newest) {
                    // Only the fee bump is too expensive. Resend the newest recorded attempt, because L1's mempools may have
                    // dropped it.
                    (Err(error), Some(newest)) if error.is_too_expensive() && job.owns(newest) => {
                        self.resume(job, head, newest).await?;
                        job.note_not_replaced(&error.to_string());
                    }
                    (recorded, _) => recorded?,
                }
                Ok(PublishPollOutcome::WaitForL1)
            }
            (PublishAction::CancelPlain, Some(newest)) => {
                match self.cancel_plain(job, head, newest.request.nonce, open).await {
                    Err(error) if error.is_too_expensive() || error.needs_newer_rules() => {
                        // The other transaction may leave the pools by itself, and another replica's pools may not have it.
                        if facts.is_stalled() {
                            self.resume(job, head, newest).await?;
                        }
                        self.note_failure(job.slot, LandingFailureKind::Refused);
                        job.note_not_replaced(&error.to_string());
                    }
                    cancelled => cancelled?,
                }
                Ok(PublishPollOutcome::WaitForL1)
            }
            (PublishAction::Send, Some(newest)) => {
                self.resume(job, head, newest).await?;
                Ok(PublishPollOutcome::WaitForL1)
            }
        }
    }

    /// Updates the job after a nonce was spent, and returns whether the slot is done. `mined` is `None` if none of the recorded
    /// attempts spent the nonce.
    fn handle_mined(&self, job: &mut PublishJob, mined: Option<(RecordedAttempt, L1Receipt)>) -> PublishPollOutcome {
        let Some((attempt, receipt)) = mined else { return PublishPollOutcome::PollAgain };
        if attempt.request.content.is_cancellation() {
            tracing::info!(nonce = attempt.request.nonce, l1_block = %receipt.block, "a cancellation was mined: the next attempt pays market fees");
            return PublishPollOutcome::PollAgain;
        }
        if attempt.request.slot != job.slot {
            tracing::warn!(slot = %attempt.request.slot, l1_block = %receipt.block, "an attempt of an earlier slot was mined");
            return PublishPollOutcome::PollAgain;
        }
        match (job.bundle.is_some(), attempt.request.bundle_duty().is_some()) {
            (false, false) => {
                tracing::info!(slot = %job.slot, l1_block = %receipt.block, "the slot's transaction without a checkpoint was mined");
                return PublishPollOutcome::Concluded;
            }
            (true, false) | (false, true) => return PublishPollOutcome::PollAgain,
            (true, true) if receipt.checkpoint_proposed => return PublishPollOutcome::Concluded,
            (true, true) => {}
        }
        job.reverted = job.reverted.saturating_add(1);
        job.is_rejected_by_rollup = true;
        job.gas_limit = None;
        let reason = format!(
            "attempt {} was mined in L1 block {}, but the rollup did not accept its checkpoint",
            attempt.number, receipt.block
        );
        job.note_problem(PublishMissCause::Failed, reason);
        PublishPollOutcome::PollAgain
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.log.pace().stretch(self.config.claim_timeout)
    }
}
