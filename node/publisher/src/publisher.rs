//! The loop that takes claimed bundles to L1.

mod outcome;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy::eips::eip4844::DATA_GAS_PER_BLOB;
use alloy::primitives::{Address, B256, U256};
use ollin_archiver::{ArchiverHandle, ArchiverView};
use ollin_clock::slot_to_publish;
use ollin_consensus::{
    AttemptContent, AttemptError, AttemptGrant, AttemptRefusal, AttemptRequest, ClaimError, ClaimRequest, CommandError, Fees,
    LogError, RecordedAttempt, Role, SendRefusal, SigningLog, Term, failpoint,
};
use ollin_guard::{Duty, DutyKind, Refusal};
use ollin_keystore::{Keystore, SignError, SignedTransaction, TransactionParts};
use ollin_l1::{L1, L1Error, L1Head, Receipt, SendError, SimulationError};
use ollin_protocol::payload::{DutyPayload, encode_bundle_calldata};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use self::outcome::{LOOK_AGAIN, Looks};
use crate::absence::Dispute;
use crate::decide::{Action, Facts, decide, waits_since};
use crate::fees::{FeeCaps, Market, next_fees_for};
use crate::first_nonce;
use crate::job::Job;
use crate::material::Material;
use crate::report::{PublishHindrance, PublishReport};
use crate::sidecar::{self, Proofs, SidecarError};

/// Pause between looks when nothing else wakes the loop.
const TICK: Duration = Duration::from_millis(100);
/// Pause between looks at what was mined but is not final.
const SETTLE_EVERY: Duration = Duration::from_secs(2);
/// A slot's bundle that was mined without being taken is sent again at most this often.
const MAX_REVERTED: u32 = 2;
/// Most gas of a transaction (EIP-7825).
const MAX_GAS: u64 = 16_777_216;
/// Room for the check of the blobs' hashes, which a simulation leaves out. It is generous: gas that is not used costs nothing.
const GAS_PER_BLOB: u64 = 60_000;
/// Gas of a transaction that does nothing.
const CANCELLATION_GAS: u64 = 21_000;

/// What the publisher needs to know besides L1 and the log.
#[derive(Clone, Debug)]
pub struct PublisherConfig {
    /// The most to pay.
    pub caps: FeeCaps,
    /// Seconds of L1 time without inclusion after which an attempt is bumped.
    pub stall: u64,
    /// Most attempts of one slot at one nonce: the first and its bumps.
    pub max_attempts: usize,
    /// How long one command to the log may take before its outcome counts as unknown.
    pub claim_timeout: Duration,
}

/// Why a step did not succeed; the next look tries again from the log.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    L1(#[from] L1Error),
    #[error(transparent)]
    Send(#[from] SendError),
    #[error("claim: {0}")]
    Claim(#[from] ClaimError),
    #[error("attempt: {0}")]
    Attempt(#[from] AttemptError),
    #[error("outcome: {0}")]
    Command(#[from] CommandError),
    #[error(transparent)]
    Outcome(#[from] LogError<AttemptRefusal>),
    #[error("signing: {0}")]
    Sign(#[from] SignError),
    #[error("sidecar: {0}")]
    Sidecar(#[from] SidecarError),
    #[error("making the blobs was interrupted: {0}")]
    Interrupted(#[from] tokio::task::JoinError),
    #[error("fees: {0}")]
    Fees(#[from] crate::fees::AboveCap),
    #[error("simulation: {0}")]
    Simulation(SimulationError),
    #[error("attester {attester} has no publisher key")]
    NoPublisher { attester: Address },
    #[error("the payload of {duty} is not in the log")]
    PayloadGone { duty: Duty },
    #[error("the bundle's claim is refused: {0}")]
    Refused(Box<Refusal>),
    #[error("the slot is over")]
    SlotOver,
    #[error("nonce {nonce} is spent on L1 and no receipt of ours is found yet")]
    Unresolved { nonce: u64 },
    #[error(
        "L1 waits for nonce {nonce} of {publisher}, which the log holds for spent; if this lasts, send any transaction with it"
    )]
    Gap { publisher: Address, nonce: u64 },
    #[error(transparent)]
    FirstNonce(#[from] first_nonce::NotAgreed),
    #[error("the bundle was mined {times} times without being taken")]
    Reverted { times: u32 },
}

impl From<SimulationError> for StepError {
    /// The simulated block is L1's next one, which may be of the slot that follows by now: then what came before is the reason to know.
    fn from(error: SimulationError) -> Self {
        let is_over = matches!(&error, SimulationError::Refused { revert } if revert.name == "HeaderLib__InvalidSlotNumber");
        if is_over { Self::SlotOver } else { Self::Simulation(error) }
    }
}

impl StepError {
    /// Whether a recorded attempt can never be signed again: its slot was closed, its attester frozen or released, its payload dropped.
    fn is_for_good(&self) -> bool {
        matches!(
            self,
            Self::Refused(_)
                | Self::PayloadGone { .. }
                | Self::NoPublisher { .. }
                | Self::Attempt(AttemptError::Refused(SendRefusal::PayloadGone { .. }))
        )
    }

    /// Whether another account could do better: this one cannot pay, or L1 and the log do not agree on its nonces.
    fn is_the_accounts(&self) -> bool {
        self.is_too_dear() || matches!(self, Self::FirstNonce(_) | Self::Gap { .. })
    }

    /// Whether the publisher's account cannot pay for a bundle, or its operator does not want it to.
    fn is_too_dear(&self) -> bool {
        matches!(self, Self::Fees(_) | Self::Send(SendError::InsufficientFunds(_)))
    }

    fn hindrance(&self) -> PublishHindrance {
        match self {
            Self::L1(_) | Self::FirstNonce(_) | Self::Send(SendError::Unreachable(_)) => PublishHindrance::L1Down,
            Self::Fees(_) => PublishHindrance::FeesAboveCap,
            Self::Send(_) | Self::Simulation(_) | Self::Reverted { .. } | Self::Sidecar(_) | Self::Interrupted(_) => {
                PublishHindrance::Failed
            }
            Self::Claim(_) | Self::Attempt(_) | Self::Command(_) | Self::Outcome(_) => PublishHindrance::NoQuorum,
            Self::Sign(_) | Self::NoPublisher { .. } => PublishHindrance::SignerFailed,
            Self::PayloadGone { .. } | Self::Refused(_) => PublishHindrance::Refused,
            Self::SlotOver => PublishHindrance::Late,
            Self::Unresolved { .. } | Self::Gap { .. } => PublishHindrance::NotMined,
        }
    }
}

/// How a look at a slot's bundle ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Look {
    /// The slot is concluded.
    Concluded,
    /// Something was found out that changes what comes next: look again at once.
    Again,
    /// L1 has to move first.
    Rest,
}

/// Publishes the bundles that the log holds while this replica is active.
pub struct Publisher {
    log: SigningLog,
    keystore: Arc<Keystore>,
    l1: L1,
    archiver: ArchiverHandle,
    config: PublisherConfig,
    schedule: Schedule,
    job: Option<Job>,
    /// The last slot that is over for this process.
    concluded: Option<Slot>,
    /// The slot whose checkpoint the archiver has read from L1.
    read_on_l1: Option<Slot>,
    /// The term in which `job` and `concluded` were derived.
    term: Option<Term>,
    /// Publishers with a nonce that L1 and the log see differently, and looks at it.
    unresolved: BTreeMap<Address, Looks>,
    /// Hashes of the attempts that were signed in this term: what becomes of them is asked for every few seconds.
    hashes: HashMap<RecordedAttempt, B256>,
    /// Nonces of which L1's endpoints say different things.
    disputes: BTreeMap<(Address, u64), Dispute>,
    /// What was last told of a bundle that cannot be taken up.
    not_ready: Option<PublishReport>,
    /// When it last could not be.
    not_ready_at: Option<Instant>,
    reports: mpsc::Sender<PublishReport>,
}

impl Publisher {
    /// Wires a publisher; [`Self::run`] starts it. Slots whose bundle did not land are told to `reports`.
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
        }
    }

    /// Publishes until `shutdown`.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let mut role = self.log.role();
        let mut applied = self.log.applied();
        let mut view = self.archiver.view();
        let mut tick = tokio::time::interval(TICK);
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
                    // Another term: everything is derived from the log again. A lease lost and found in one term changes nothing.
                    let term = role.borrow().active_term();
                    if term.is_some() && term != self.term {
                        self.term = term;
                        self.job = None;
                        self.concluded = None;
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
            if Instant::now() >= settle_at {
                self.settle_all().await;
                settle_at = Instant::now() + SETTLE_EVERY;
            }
        }
    }

    /// One look at the slot of the next L1 block.
    async fn publish(&mut self, view: &ArchiverView) {
        let Some(head) = &view.l1_head else { return };
        let Some(slot) = slot_to_publish(&self.schedule, head.timestamp) else {
            return;
        };
        if let Some(job) = self.job.take_if(|job| view.tip.slot.is_some_and(|tip| tip >= job.slot)) {
            // The archiver has read it: who saw the receipt, and whether anyone did, does not matter.
            self.concluded = Some(job.slot);
        }
        if self.job.as_ref().is_some_and(|job| job.slot != slot) {
            self.missed();
        }
        if view.tip.slot.is_some_and(|tip| tip >= slot) {
            self.read_on_l1 = Some(slot);
            return;
        }
        if self.read_on_l1 == Some(slot) {
            // The archiver had read it and has it no more: L1 took it back while there may be time left (rule R22).
            tracing::warn!(%slot, "the slot's checkpoint is gone from L1: publishing it again");
            (self.read_on_l1, self.concluded) = (None, None);
            self.settle_all().await;
        }
        if self.concluded == Some(slot) {
            return;
        }
        if self.job.is_none() {
            // Each try writes to the log, which wakes the publisher.
            if self.not_ready_at.is_some_and(|at| at.elapsed() < LOOK_AGAIN) {
                return;
            }
            let Some(duty) = self.bound_bundle(slot) else { return };
            failpoint::reach("bundle-claimed", slot).await;
            match self.take_up(duty).await {
                Ok(job) => self.job = Some(job),
                Err(error) => self.not_ready(slot, &error),
            }
        }
        let log = &self.log;
        let is_due = |job: &mut Job| !job.rests(head.hash, &log.publisher_state(job.publisher), LOOK_AGAIN);
        let Some(mut job) = self.job.take_if(is_due) else { return };
        match self.step(&mut job, head).await {
            Ok(Look::Concluded) => {
                self.concluded = Some(slot);
                return;
            }
            Ok(Look::Again) => {}
            Ok(Look::Rest) => job.rest(head.hash, self.log.publisher_state(job.publisher)),
            Err(error) => {
                // Receipts come some time after the count, and not with a block.
                if !matches!(error, StepError::Unresolved { .. }) {
                    job.rest(head.hash, self.log.publisher_state(job.publisher));
                }
                job.hindered(error.hindrance(), error.to_string());
            }
        }
        self.job = Some(job);
    }

    fn missed(&mut self) {
        if let Some(job) = self.job.take() {
            let report = job.missed();
            tracing::warn!(slot = %report.slot, reason = report.detail, "slot missed: its bundle did not land");
            self.tell(report);
            metrics::counter!("ollin_slots_missed_total").increment(1);
        }
    }

    /// A bundle that is bound and cannot be taken up: no job begins that could report it at the slot's end.
    fn not_ready(&mut self, slot: Slot, error: &StepError) {
        self.not_ready_at = Some(Instant::now());
        let report = PublishReport { slot, hindrance: error.hindrance(), detail: error.to_string() };
        if self.not_ready.as_ref() != Some(&report) {
            tracing::warn!(%slot, %error, "the claimed bundle cannot be published yet");
            self.tell(report.clone());
            self.not_ready = Some(report);
        }
    }

    fn tell(&self, report: PublishReport) {
        if let Err(error) = self.reports.try_send(report) {
            tracing::debug!(%error, "a report about a slot is lost");
        }
    }

    /// The bundle of a drop-in attester is published by the official node that made it.
    fn bound_bundle(&self, slot: Slot) -> Option<Duty> {
        let mut bundles = self.log.duties_in_slot(slot).into_iter().filter(|duty| duty.kind == DutyKind::AttestationsAndSigners);
        bundles.find(|duty| !self.log.is_drop_in(&duty.attester))
    }

    fn payload(&self, duty: Duty) -> Option<DutyPayload> {
        self.log.bound(&duty).and_then(|bound| bound.payload)
    }

    /// Takes up a claimed bundle, and makes its checkpoint's blobs again.
    async fn take_up(&self, duty: Duty) -> Result<Job, StepError> {
        let checkpoint_duty = Duty { kind: DutyKind::CheckpointProposal, ..duty };
        let Some(DutyPayload::Checkpoint(checkpoint)) = self.payload(checkpoint_duty) else {
            return Err(StepError::PayloadGone { duty: checkpoint_duty });
        };
        let publisher = self.publisher_for(&duty).ok_or(StepError::NoPublisher { attester: duty.attester })?;
        let (proofs, material) = (self.proofs().await, self.material(duty).await?);
        let archiver = self.archiver.clone();
        let make = move || sidecar::of_checkpoint(&checkpoint, archiver.executed(&checkpoint.header)?, proofs);
        // Not on the runtime's threads: the log's heartbeats share them.
        let blobs = tokio::task::spawn_blocking(make).await??;
        Ok(Job::new(publisher, material, blobs))
    }

    /// The publisher that sends a slot's bundle: the one that has begun, also if another replica led then; or else the first one at whose next
    /// nonce no lost slot has left an attempt that would have to be outbid.
    fn publisher_for(&self, duty: &Duty) -> Option<Address> {
        let publishers = self.keystore.publishers_of(&duty.attester);
        let is_free = |publisher: &&Address| self.log.publisher_state(**publisher).open.is_empty();
        let begun = publishers.iter().find(|publisher| self.has_begun(**publisher, duty.slot));
        begun.or_else(|| publishers.iter().find(is_free)).or(publishers.first()).copied()
    }

    /// Whether a bundle of that slot is recorded at a publisher.
    fn has_begun(&self, publisher: Address, slot: Slot) -> bool {
        let state = self.log.publisher_state(publisher);
        let mined = state.mined.iter().flat_map(|mined| &mined.attempts);
        let is_of_slot = |attempt: &RecordedAttempt| {
            attempt.request.slot == slot && matches!(attempt.request.content, AttemptContent::Bundle { .. })
        };
        state.open.iter().chain(mined).any(is_of_slot)
    }

    /// The attester's next publisher takes over from one that cannot send, unless that one has begun: two would pay for one checkpoint.
    /// After the last one it is the first one's turn again, at the next look.
    fn hand_on(&self, job: &mut Job, hindered: StepError) -> Result<Look, StepError> {
        let publishers = self.keystore.publishers_of(&job.material.duty.attester);
        if publishers.len() < 2 || self.has_begun(job.publisher, job.slot) {
            return Err(hindered);
        }
        let next = publishers.iter().skip_while(|publisher| **publisher != job.publisher).nth(1);
        if let Some(next) = next {
            tracing::debug!(slot = %job.slot, publisher = %job.publisher, %next, error = %hindered, "the attester's next publisher is asked");
        }
        job.hand_on(next.or(publishers.first()).copied().unwrap_or(job.publisher));
        if next.is_some() { Ok(Look::Again) } else { Err(hindered) }
    }

    async fn proofs(&self) -> Proofs {
        match Proofs::of_chain(self.l1.constants().chain_id) {
            Some(proofs) => proofs,
            None if self.l1.has_osaka().await => Proofs::OfCells,
            None => Proofs::OfBlob,
        }
    }

    /// Signs a claimed bundle under its own grant: the same bytes whoever does it.
    async fn material(&self, duty: Duty) -> Result<Material, StepError> {
        let Some(payload @ DutyPayload::Bundle(_)) = self.payload(duty) else {
            return Err(StepError::PayloadGone { duty });
        };
        let mut verdicts = self.log.claim(vec![ClaimRequest { duties: vec![duty], payload }], self.deadline()).await?.into_iter();
        let grant =
            verdicts.next().ok_or(StepError::PayloadGone { duty })?.map_err(|refusal| StepError::Refused(Box::new(refusal)))?;
        let signed = self.keystore.sign(grant, self.deadline()).await?;
        let DutyPayload::Bundle(bundle) = signed.payload.as_ref() else {
            return Err(StepError::PayloadGone { duty });
        };
        Ok(Material { duty, bundle: Arc::new(bundle.clone()), signature: signed.signature })
    }

    /// One action for the job, or another account for it.
    async fn step(&mut self, job: &mut Job, head: &L1Head) -> Result<Look, StepError> {
        match self.act(job, head).await {
            Err(error) if error.is_the_accounts() => self.hand_on(job, error),
            looked => looked,
        }
    }

    async fn act(&mut self, job: &mut Job, head: &L1Head) -> Result<Look, StepError> {
        let publisher = job.publisher;
        let state = self.log.publisher_state(publisher);
        let count = self.l1.transaction_count(publisher).await?;
        let open = state.at_next_nonce();
        let newest = open.last();
        let facts = Facts {
            slot: job.slot,
            open,
            spent: state.is_spent(count),
            behind_gap: state.is_behind_gap(count),
            sent_at: newest.and_then(|attempt| job.sent_at.get(&(attempt.request.nonce, attempt.number))).copied(),
            outpriced: newest.is_some_and(|attempt| {
                let Fees { max_fee_per_gas, max_fee_per_blob_gas, .. } = attempt.request.fees;
                max_fee_per_gas < head.base_fee_wei || attempt.holds_blobs && max_fee_per_blob_gas < head.blob_base_fee_wei
            }),
            head_time: head.timestamp,
            slot_start: self.schedule.slot_start(job.slot),
            slot_end: self.schedule.slot_end(job.slot),
            now: ollin_clock::now().as_secs(),
            l1_slot_duration: self.schedule.ethereum_slot_duration,
            stall: self.config.stall,
            max_attempts: self.config.max_attempts,
        };
        match (decide(&facts), newest) {
            (Action::Wait, _) | (Action::Send, None) => Ok(Look::Rest),
            (Action::SlotOver, _) => Err(StepError::SlotOver),
            (Action::Resolve, _) => {
                let mined = self.resolve(publisher, &state).await?;
                Ok(self.judge(job, mined))
            }
            (Action::CloseGap, _) => {
                if self.close_gap(publisher, count, &state).await? {
                    return Ok(Look::Again);
                }
                Err(StepError::Gap { publisher, nonce: count })
            }
            (Action::Record, _) => {
                let nonce = match state.next_nonce {
                    Some(nonce) => nonce,
                    None => first_nonce::of(&self.l1, publisher).await?,
                };
                match (self.record(job, head, nonce, open).await, newest) {
                    // The price is the next one's. The newest is sent again: the pools may have lost it.
                    (Err(error), Some(newest)) if error.is_too_dear() && newest.request.slot == job.slot => {
                        self.resume(job, head, newest).await?;
                        job.not_raised(&error.to_string());
                    }
                    (recorded, _) => recorded?,
                }
                Ok(Look::Rest)
            }
            (Action::Send, Some(newest)) => {
                self.resume(job, head, newest).await?;
                Ok(Look::Rest)
            }
        }
    }

    /// Sends a recorded attempt (again): the same bytes.
    async fn resume(&mut self, job: &mut Job, head: &L1Head, newest: &RecordedAttempt) -> Result<(), StepError> {
        let RecordedAttempt { request, number, .. } = newest;
        let grant = self.log.reissue_attempt(request.publisher, request.nonce, *number).await?;
        tracing::info!(slot = %job.slot, nonce = request.nonce, attempt = number, "resuming a recorded attempt");
        self.send(job, head, grant).await
    }

    /// What a mined attempt means for the job.
    fn judge(&self, job: &mut Job, mined: Option<(RecordedAttempt, Receipt)>) -> Look {
        let Some((attempt, receipt)) = mined else { return Look::Again };
        if matches!(attempt.request.content, AttemptContent::Cancellation) {
            tracing::info!(nonce = attempt.request.nonce, l1_block = %receipt.block, "a cancellation was mined: the next attempt pays what L1 asks for");
            return Look::Again;
        }
        if attempt.request.slot != job.slot {
            tracing::warn!(slot = %attempt.request.slot, l1_block = %receipt.block, "an attempt of an earlier slot was mined");
            return Look::Again;
        }
        if receipt.checkpoint_proposed {
            return Look::Concluded;
        }
        job.reverted = job.reverted.saturating_add(1);
        job.gas_limit = None;
        let reason = format!("attempt {} was mined in L1 block {} without being taken", attempt.number, receipt.block);
        job.hindered(PublishHindrance::Failed, reason);
        Look::Again
    }

    /// Simulates, records the next attempt in the log, sends it.
    async fn record(&mut self, job: &mut Job, head: &L1Head, nonce: u64, open: &[RecordedAttempt]) -> Result<(), StepError> {
        if job.reverted > MAX_REVERTED {
            return Err(StepError::Reverted { times: job.reverted });
        }
        let gas_limit = self.gas_limit(job, head).await?;
        let market = self.l1.market_fees().await?;
        let market = Market {
            base_fee_wei: market.base_fee_wei,
            blob_base_fee_wei: market.blob_base_fee_wei,
            priority_fee_wei: market.priority_fee_wei,
        };
        let earlier: Vec<_> = open.iter().map(|attempt| attempt.request.fees).collect();
        let balance = self.l1.balance(job.publisher).await?;
        let priced = async |content, gas_limit, caps: &FeeCaps| {
            let request = |fees| AttemptRequest { slot: job.slot, publisher: job.publisher, nonce, content, gas_limit, fees };
            let blobs = match content {
                AttemptContent::Bundle { .. } => job.blobs.blobs().len(),
                AttemptContent::Cancellation => 1,
            };
            let wanted = request(next_fees_for(gas_limit, &market, &earlier, caps)?);
            let Err(poor) = require_funds(&wanted, blobs, balance) else { return Ok(wanted) };
            // What was added in case the price rises gives way to what the account holds, if no other one could pay it.
            if self.keystore.publishers_of(&job.material.duty.attester).len() > 1 {
                return Err(poor.into());
            }
            let affordable = caps.within(balance, &market, gas_limit, DATA_GAS_PER_BLOB, blobs);
            let least = next_fees_for(gas_limit, &market, &earlier, &affordable).map(request).map_err(|_| poor)?;
            require_funds(&least, blobs, balance)?;
            Ok::<_, StepError>(least)
        };
        let bundle = priced(AttemptContent::Bundle { duty: job.material.duty }, gas_limit, &self.config.caps).await;
        // A cancellation takes one L1 block, and the bundle after it another.
        let after_next = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration.saturating_mul(2));
        let is_dear = match &bundle {
            Ok(bundle) => market.is_far_below(&bundle.fees) && after_next < self.schedule.slot_end(job.slot),
            Err(error) => error.is_too_dear(),
        };
        let request = if is_dear && !open.is_empty() && open.iter().all(|attempt| attempt.request.slot < job.slot) {
            // Earlier slots have doubled the fees of this nonce until no bundle can or should pay them. It is spent on nothing: the next one
            // is cheap.
            match priced(AttemptContent::Cancellation, CANCELLATION_GAS, &self.config.caps.of_cancellation()).await {
                Ok(cancellation) => {
                    tracing::warn!(%cancellation.publisher, nonce, "lost slots have made this nonce too dear for a bundle: it is cancelled");
                    cancellation
                }
                Err(_) => bundle?,
            }
        } else {
            bundle?
        };
        let grant = self.log.record_attempt(request, self.deadline()).await?;
        // The next one is simulated again: L1 may move under this one.
        job.gas_limit = None;
        let recorded = grant.attempt();
        tracing::info!(slot = %job.slot, nonce, attempt = recorded.number, fees = ?recorded.request.fees, "attempt recorded");
        metrics::counter!("ollin_attempts_total").increment(1);
        failpoint::reach("attempt-recorded", job.slot).await;
        self.send(job, head, grant).await
    }

    async fn send(&mut self, job: &mut Job, head: &L1Head, grant: AttemptGrant) -> Result<(), StepError> {
        let (nonce, number) = (grant.attempt().request.nonce, grant.attempt().number);
        let blobs = match grant.attempt().request.content {
            AttemptContent::Bundle { .. } => Some(job.blobs.clone()),
            AttemptContent::Cancellation if grant.attempt().holds_blobs => Some(sidecar::of_zeros(self.proofs().await)),
            AttemptContent::Cancellation => None,
        };
        // A pause may lie between the record and this line: a transaction of a past slot is never started.
        if ollin_clock::now().as_secs() >= self.schedule.slot_end(job.slot) {
            return Err(StepError::SlotOver);
        }
        let transaction = self.sign(Some(&job.material), grant)?;
        let since = waits_since(head.timestamp, ollin_clock::now().as_secs(), self.schedule.ethereum_slot_duration);
        match self.l1.send_raw(&transaction.raw(blobs).map_err(SignError::from)?).await {
            Ok(_) | Err(SendError::AlreadyKnown) => job.sent(nonce, number, since),
            // The pool may hold a newer attempt, or L1 counts further than one endpoint says: the next look tells.
            Err(error @ (SendError::Underpriced(_) | SendError::NonceTooLow(_))) => {
                job.sent(nonce, number, since);
                job.hindered(PublishHindrance::NotMined, error.to_string());
            }
            Err(error) => return Err(error.into()),
        }
        tracing::info!(slot = %job.slot, nonce, attempt = number, transaction = %transaction.hash, "attempt sent");
        failpoint::reach("attempt-sent", job.slot).await;
        Ok(())
    }

    /// A bundle needs its material.
    fn sign(&mut self, material: Option<&Material>, grant: AttemptGrant) -> Result<SignedTransaction, StepError> {
        let attempt = *grant.attempt();
        let signed = match (attempt.request.content, material) {
            (AttemptContent::Bundle { .. }, Some(material)) => self.keystore.sign_attempt(grant, self.parts(material))?,
            _ => self.keystore.sign_cancellation(grant)?,
        };
        self.hashes.insert(attempt, signed.hash);
        Ok(signed)
    }

    fn parts(&self, material: &Material) -> TransactionParts {
        let contracts = self.l1.contracts();
        TransactionParts {
            chain_id: self.l1.constants().chain_id,
            multicall: contracts.multicall,
            rollup: contracts.rollup,
            attestations_and_signers_signature: material.signature,
        }
    }

    async fn gas_limit(&self, job: &mut Job, head: &L1Head) -> Result<u64, StepError> {
        if let Some((_, known)) = job.gas_limit.filter(|(on, _)| *on == head.hash) {
            return Ok(known);
        }
        let material = &job.material;
        let calldata = encode_bundle_calldata(self.l1.contracts().rollup, &material.bundle, &material.signature);
        let next_block = head.timestamp.saturating_add(self.schedule.ethereum_slot_duration);
        let timestamp = next_block.max(self.schedule.slot_start(job.slot));
        let simulated = self.l1.simulate_bundle(job.publisher, &calldata, timestamp).await?;
        let blobs = u64::try_from(job.blobs.blobs().len()).unwrap_or(u64::MAX);
        let with_blobs = (simulated.gas.saturating_mul(64) / 63).saturating_add(GAS_PER_BLOB.saturating_mul(blobs));
        let limit = (with_blobs.saturating_mul(6) / 5).min(MAX_GAS);
        job.gas_limit = Some((head.hash, limit));
        Ok(limit)
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.config.claim_timeout
    }
}

/// What no pool would take is not recorded: once it is, the next attempt must pay twice as much.
fn require_funds(request: &AttemptRequest, blobs: usize, balance: U256) -> Result<(), SendError> {
    let of_gas = U256::from(request.gas_limit) * U256::from(request.fees.max_fee_per_gas);
    let of_blob = U256::from(DATA_GAS_PER_BLOB) * U256::from(request.fees.max_fee_per_blob_gas);
    let needed = of_gas + of_blob * U256::from(blobs);
    if balance >= needed {
        return Ok(());
    }
    let said = format!("{} has {balance} wei, the next attempt may cost {needed}: refill it", request.publisher);
    Err(SendError::InsufficientFunds(said))
}
