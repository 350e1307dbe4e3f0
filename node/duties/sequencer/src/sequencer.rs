//! Runs the sequencer's main loop, which reads L1 and the signing log, decides what to do in the current slot, and builds, claims
//! and signs its payloads.

use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::future::join_all;
use ollin_builder::claims::{PendingClaim, SlotClaims};
use ollin_builder::pace::{SubSlot, SubSlotDecision, pace, start_deadline};
use ollin_builder::proposal::Recipients;
use ollin_builder::{
    Author, BlockBudget, BlockPolicy, BuildRequest, ExecutedClaims, ExecutionError, Executor, L1Inputs, L1View, TransientError,
};
use ollin_clock::{HorizonUpdater, since_build_start, slot_to_build};
use ollin_consensus::{Role, SigningLog, failpoint};
use ollin_gossip::{Board, Gossip};
use ollin_guard::{Duty, DutyKind};
use ollin_keystore::Keystore;
use ollin_l1::L1;
use ollin_protocol::payload::BlockPayload;
use ollin_protocol::schedule::{Schedule, Timetable};
use ollin_protocol::units::{BlockIndex, Slot};
use ollin_validator::AttestationSigner;
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::collect::AttestationCollector;
use crate::decide::{LeaveReason, SlotDecision, SlotFacts, WaitReason, decide};
use crate::draft_executor::draft_timeout;
use crate::draft_sender::{Draft, DraftSender};
use crate::outcome::{Interrupt, Retry, SlotOutcome};
use crate::report::SlotReport;
use crate::signing::ProposalSigner;

/// The interval at which the loop checks the slot when no event wakes it.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The backoff after a step failed at L1, a remote signer, the pool or the disk. New data from the archiver or a change of role
/// ends it early.
const RETRY_BACKOFF: Duration = Duration::from_millis(300);
/// The timeout for one attempt to fetch a claimed block's transactions from peers.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct ProposerConfig {
    /// The official deadlines within a slot.
    pub timetable: Timetable,
    /// The limits for filling blocks.
    pub policy: BlockPolicy,
    /// The timeout after which a claim's outcome counts as unknown.
    pub claim_timeout: Duration,
}

/// The task that proposes blocks and checkpoints in our attesters' slots while this replica is the active leader.
pub struct Sequencer {
    signing: ProposalSigner,
    view: L1View,
    executor: Executor,
    draft_sender: DraftSender,
    config: ProposerConfig,
    schedule: Schedule,
    reports: mpsc::Sender<SlotReport>,
    /// True if the last block that this replica built was discarded unclaimed, because no follower confirmed it in time.
    discarded_last_block: bool,
    turn: Option<SlotAssignment>,
    work: SlotWork,
}

/// This process's progress in one slot. It is not replicated, and a new leader rebuilds what it needs from the log.
#[derive(Debug, Default)]
struct SlotWork {
    slot: Slot,
    /// The last claim that this process submitted. While its outcome is unknown, only the same root may be claimed again.
    pending_claim: Option<PendingClaim>,
    /// The number of the slot's blocks that this process has signed. These are always the slot's first blocks.
    signed: usize,
    /// The first sub-slot in which another block may still be built.
    first_free: u64,
    /// The proposed checkpoint, kept from its proposal until its bundle is claimed.
    collecting: Option<AttestationCollector>,
}

#[derive(Clone, Debug)]
struct SlotAssignment {
    slot: Slot,
    committee: Vec<Address>,
    proposer: Option<Address>,
}

/// The progress that one successful call of [`Sequencer::propose`] has made in a slot.
enum Proposed {
    /// A block was signed, and the checkpoint stays open for the next block.
    Block,
    /// The checkpoint was proposed, and now needs the committee's attestations.
    Checkpoint(Box<AttestationCollector>),
}

impl Sequencer {
    /// Creates a sequencer, which [`Self::run`] starts. Problems that keep a slot from being finished are sent to `reports`.
    pub fn new(
        log: SigningLog,
        keystore: Arc<Keystore>,
        l1: L1,
        executor: Executor,
        draft_sender: DraftSender,
        config: ProposerConfig,
        reports: mpsc::Sender<SlotReport>,
    ) -> Self {
        let schedule = l1.schedule();
        Self {
            signing: ProposalSigner {
                attester: AttestationSigner { log, keystore, timeout: config.claim_timeout },
                gossip: None,
            },
            view: L1View { l1, archiver: executor.archiver().clone() },
            executor,
            draft_sender,
            config,
            schedule,
            reports,
            discarded_last_block: false,
            turn: None,
            work: SlotWork::default(),
        }
    }

    /// Makes the sequencer gossip its proposals and collect attestations from the rest of the committee.
    #[must_use]
    pub fn with_gossip(mut self, gossip: Option<Gossip>) -> Self {
        self.signing.gossip = gossip;
        self
    }

    /// Runs the sequencer until `shutdown` is cancelled. A step in progress is not interrupted, but it ends soon because every
    /// wait in it has a deadline.
    pub async fn run(mut self, horizon: HorizonUpdater, shutdown: CancellationToken) {
        let mut role = self.signing.attester.log.role();
        let mut view = self.view.archiver.view();
        let mut board = self.signing.gossip.as_ref().map(Gossip::board);
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut concluded: Option<Slot> = None;
        let mut said: Option<(Slot, String)> = None;
        let mut refused: Option<Instant> = None;
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => {}
                () = board_changed(&mut board), if self.work.collecting.is_some() => {}
                changed = view.changed() => if changed.is_err() { return } else { refused = None },
                // Reconsider the slot after a change of role. A slot that was given up may be ours to finish in a new term.
                changed = role.changed() => if changed.is_err() { return } else { (concluded, refused) = (None, None) },
            }
            if !matches!(*role.borrow(), Role::Active { .. }) {
                continue;
            }
            let Some(slot) = slot_to_build(&self.schedule) else { continue };
            if concluded == Some(slot) || refused.is_some_and(|at| at.elapsed() < RETRY_BACKOFF) {
                continue;
            }
            // Update the horizon now, because the slot may have begun since its last periodic update.
            horizon.advance();
            let outcome = match self.work(slot).await {
                Ok(Some(outcome)) => outcome,
                Ok(None) => {
                    (refused, said) = (None, None);
                    continue;
                }
                Err(Interrupt::Concluded(outcome)) => *outcome,
                Err(Interrupt::Again(retry)) => {
                    refused = retry.needs_backoff().then(Instant::now);
                    let reason = retry.to_string();
                    if said.as_ref() != Some(&(slot, reason.clone())) {
                        tracing::debug!(%slot, reason, "slot waits");
                        self.send_report(SlotReport::waiting(slot, &retry));
                        said = Some((slot, reason));
                    }
                    continue;
                }
            };
            log_outcome(slot, &outcome);
            self.send_report(SlotReport::concluded(slot, &outcome));
            concluded = Some(slot);
        }
    }

    /// Sends a report to the recorder of missed duties. If the channel is full the report is dropped, which only makes the
    /// recorded reason less precise.
    fn send_report(&self, report: Option<SlotReport>) {
        if let Some(report) = report
            && let Err(error) = self.reports.try_send(report)
        {
            tracing::debug!(%error, "dropped a report for the record of missed duties");
        }
    }

    async fn work(&mut self, slot: Slot) -> Result<Option<SlotOutcome>, Interrupt> {
        if self.work.slot != slot {
            self.end_collecting();
        }
        let turn = self.turn(slot).await?;
        if self.work.slot != slot {
            self.work = SlotWork { slot, ..SlotWork::default() };
        }
        let ours = turn.proposer.filter(|address| self.signing.attester.signs_for(address));
        match (decide(&self.facts(slot, ours)), ours) {
            (SlotDecision::Leave(reason), _) => Ok(Some(SlotOutcome::Left(reason))),
            (SlotDecision::Wait(WaitReason::NotSynced), _) => Err(TransientError::NotSynced.into()),
            (SlotDecision::Wait(WaitReason::Transactions), _) => Err(TransientError::TooFewTransactions.into()),
            (SlotDecision::Start | SlotDecision::Finish, Some(proposer)) => self.step(proposer, &turn.committee).await,
            (SlotDecision::Start | SlotDecision::Finish, None) => Ok(Some(SlotOutcome::Left(LeaveReason::NotOurs))),
        }
    }

    /// Gives up a checkpoint that did not get enough attestations before its slot's last L1 block. Its claim stays in the log.
    fn end_collecting(&mut self) {
        let (slot, Some(collecting)) = (self.work.slot, self.work.collecting.take()) else { return };
        let is_finished = self.signing.is_bound(collecting.proposer(), slot, DutyKind::AttestationsAndSigners);
        if let Some(shortfall) = collecting.shortfall.filter(|_| !is_finished) {
            let outcome = SlotOutcome::NoBundle(shortfall);
            log_outcome(slot, &outcome);
            self.send_report(SlotReport::concluded(slot, &outcome));
        }
    }

    /// Returns the slot's committee and proposer, which are fetched once per slot. It requires L1 to be synced up to the slot,
    /// because until then the seed that selects them may still change.
    async fn turn(&mut self, slot: Slot) -> Result<SlotAssignment, Interrupt> {
        if let Some(known) = self.turn.as_ref().filter(|turn| turn.slot == slot) {
            return Ok(known.clone());
        }
        if !self.view.is_synced(slot) {
            return Err(TransientError::NotSynced.into());
        }
        let l1 = &self.view.l1;
        let turn = SlotAssignment { slot, committee: l1.committee(slot).await?, proposer: l1.proposer(slot).await? };
        self.turn = Some(turn.clone());
        Ok(turn)
    }

    fn facts(&self, slot: Slot, ours: Option<Address>) -> SlotFacts {
        let (view, nothing) = (self.view.archiver.view().borrow().clone(), SlotClaims::default());
        let bound = |kind| ours.is_some_and(|attester| self.signing.is_bound(attester, slot, kind));
        // Use the last sub-slot's minimum number of transactions. Before that sub-slot, a lack of transactions only means
        // waiting.
        let last_chance = self.budget(&nothing, SubSlot::latest(&self.config.timetable));
        SlotFacts {
            slot,
            elapsed: since_build_start(&self.schedule, slot),
            initialize_deadline: start_deadline(&self.config.timetable),
            slot_end: Duration::from_secs(self.schedule.slot_duration),
            ours: ours.is_some(),
            has_enough: self.executor.has_enough(&nothing, &last_chance),
            claimed: bound(DutyKind::CheckpointProposal) || bound(DutyKind::BlockProposal { index: BlockIndex::new(0) }),
            bundle_claimed: bound(DutyKind::AttestationsAndSigners),
            tip_slot: view.tip.slot,
            synced: self.view.is_synced(slot),
        }
    }

    /// Proposes the slot's remaining blocks and checkpoint, then claims the bundle if there are enough attestations.
    async fn step(&mut self, proposer: Address, committee: &[Address]) -> Result<Option<SlotOutcome>, Interrupt> {
        let mut collecting = match self.work.collecting.take() {
            Some(collecting) => collecting,
            None => match self.propose(proposer, committee).await? {
                Proposed::Block => return Ok(None),
                Proposed::Checkpoint(collecting) => *collecting,
            },
        };
        let passed = collecting.poll(&self.signing, &self.view, committee).await;
        // Keep the collector for the next try, unless a signer failed. In that case the next try signs everything again.
        if matches!(&passed, Err(Interrupt::Again(retry)) if !matches!(retry, Retry::Signer(_))) {
            self.work.collecting = Some(collecting);
        }
        passed.map(|()| Some(SlotOutcome::BundleClaimed))
    }

    /// Continues the slot from the state in the log. It either signs one more block, or proposes the checkpoint.
    async fn propose(&mut self, proposer: Address, committee: &[Address]) -> Result<Proposed, Interrupt> {
        let slot = self.work.slot;
        let bound = self.bound(proposer).ok_or_else(|| Interrupt::concluded(SlotOutcome::Left(LeaveReason::Landed)))?;
        let claims = bound.clone().or_pending(self.work.pending_claim.as_ref());
        let is_signed = claims.checkpoint.is_none() && claims.blocks.len() <= self.work.signed;
        let executed = if is_signed { self.extend(proposer, &claims).await? } else { self.resume(proposer, &claims).await? };
        // Start over if the log has changed. Execution takes seconds, in which another replica may have become leader and claimed
        // more.
        if self.bound(proposer).as_ref() != Some(&bound) {
            return Err(Retry::NextBlock.into());
        }
        if executed.claims != claims {
            self.work.pending_claim = Some(PendingClaim { bound_blocks: bound.blocks.len(), claims: executed.claims.clone() });
        }
        if bound.is_empty() {
            failpoint::reach("before-first-claim", slot).await;
        }
        // Claim the blocks one at a time. No block may be claimed while the outcome of the previous claim is unknown (rule R14).
        for block in executed.claims.blocks.iter().skip(self.work.signed) {
            if !block.is_last || executed.proposal.is_none() {
                self.signing.propose_block(proposer, block).await?;
                self.work.signed += 1;
            }
        }
        let Some(proposal) = executed.proposal else { return Ok(Proposed::Block) };
        let collecting =
            AttestationCollector::begin(&self.signing, (proposer, committee), executed.claims.blocks, proposal).await?;
        Ok(Proposed::Checkpoint(Box::new(collecting)))
    }

    /// Re-executes payloads that are or may be claimed, before they are signed (rule R16). If a block's transactions are still
    /// unavailable at the deadline for starting a slot, the checkpoint ends before that block.
    async fn resume(&self, proposer: Address, claims: &SlotClaims) -> Result<ExecutedClaims, Interrupt> {
        let inputs = self.view.inputs(self.work.slot, proposer).await?;
        let repeat = async || self.executor.reexecute(claims.clone(), inputs.clone(), Author::Ours).await;
        let mut repeated = repeat().await;
        if matches!(repeated, Err(ExecutionError::Unavailable(TransientError::Pool(_)))) && self.fetch_from_peers(claims).await {
            repeated = repeat().await;
        }
        let repeated = repeated.map_err(Interrupt::from);
        let Err(Interrupt::Again(Retry::Unavailable(TransientError::Pool(error)))) = &repeated else { return repeated };
        let held = self.executor.cached_block_count(&claims.blocks);
        let has_time = since_build_start(&self.schedule, self.work.slot) < self.config.timetable.initialize_deadline;
        if claims.checkpoint.is_some() || held == 0 || has_time {
            return repeated;
        }
        tracing::warn!(slot = %self.work.slot, index = held, %error, "the checkpoint ends before a block that cannot be rebuilt");
        self.close(proposer, &claims.blocks[..held], inputs).await
    }

    /// Fetches the transactions of claimed blocks from peers, and returns true if all arrived in time.
    ///
    /// This is better than dropping a block, because validators that have executed it would reject a checkpoint that ends before
    /// it.
    async fn fetch_from_peers(&self, claims: &SlotClaims) -> bool {
        let Some(gossip) = &self.signing.gossip else { return false };
        let lacking = claims.blocks.iter().skip(self.executor.cached_block_count(&claims.blocks));
        let fetched = join_all(lacking.map(|block| gossip.fetch_bodies(self.work.slot, block.archive, &block.tx_hashes, None)));
        tokio::time::timeout(FETCH_TIMEOUT, fetched).await.is_ok()
    }

    /// Builds the slot's next block, or closes the checkpoint if no sub-slot is left.
    async fn extend(&mut self, proposer: Address, earlier: &SlotClaims) -> Result<ExecutedClaims, Interrupt> {
        let slot = self.work.slot;
        let sub_slot = match self.pace(earlier) {
            SubSlotDecision::Wait => return Err(Retry::NextBlock.into()),
            SubSlotDecision::Build(sub_slot) => sub_slot,
            // Build a first block anyway, because `decide` found that there is still time to start.
            SubSlotDecision::Over if earlier.is_empty() => SubSlot::latest(&self.config.timetable),
            SubSlotDecision::Over => return self.close(proposer, &earlier.blocks, self.view.inputs(slot, proposer).await?).await,
        };
        let budget = self.budget(earlier, sub_slot);
        if !self.executor.has_enough(earlier, &budget) {
            return Err(self.too_few(earlier).into());
        }
        if !self.signing.attester.log.leadership().may_start_slots() {
            return Err(Retry::HandingOver.into());
        }
        let Some(entry) = self.signing.attester.keystore.attester(&proposer) else {
            return Err(Interrupt::concluded(SlotOutcome::Left(LeaveReason::NotOurs)));
        };
        let recipients = Recipients { coinbase: entry.coinbase, fee_recipient: entry.fee_recipient };
        let inputs = self.view.inputs(slot, proposer).await?;
        let built =
            match self.build_and_rehearse(proposer, earlier, BuildRequest { slot, recipients, sub_slot, budget }, inputs).await {
                Err(Interrupt::Concluded(outcome)) if matches!(*outcome, SlotOutcome::NotBuilt(_)) && !earlier.is_empty() => {
                    tracing::warn!(%slot, reason = %outcome, "the checkpoint continues without this block");
                    Err(Retry::NextBlock.into())
                }
                built => built,
            };
        // Try only once per sub-slot, as official nodes do.
        let has_too_few = matches!(built, Err(Interrupt::Again(Retry::Unavailable(TransientError::TooFewTransactions))));
        if has_too_few || matches!(built, Ok(_) | Err(Interrupt::Again(Retry::NextBlock))) {
            self.work.first_free = sub_slot.number.saturating_add(1);
        }
        if has_too_few { Err(self.too_few(earlier).into()) } else { built }
    }

    /// Builds a block and has another replica execute it before it is claimed (rule R17).
    ///
    /// If no replica confirms a block with transactions, it is discarded and its transactions stay pending, unless the slot would
    /// then get no checkpoint. Two blocks are never discarded in a row, so that slow followers cannot block transactions forever.
    async fn build_and_rehearse(
        &mut self,
        proposer: Address,
        earlier: &SlotClaims,
        order: BuildRequest,
        inputs: L1Inputs,
    ) -> Result<ExecutedClaims, Interrupt> {
        let (slot, index) = (order.slot, BlockIndex::new(earlier.blocks.len() as u64));
        let built = self.executor.build(&earlier.blocks, order, inputs.clone()).await?;
        failpoint::reach_in("block-built", slot, index).await;
        let is_ready = self.send_draft(proposer, &built, order.sub_slot.time).await;
        failpoint::reach_in("block-rehearsed", slot, index).await;
        let is_only_chance = earlier.is_empty() && order.sub_slot.is_last();
        let can_be_left = built.claims.transactions() > 0 && (!is_only_chance || order.budget.min_transactions == 0);
        self.discarded_last_block = !is_ready && !self.discarded_last_block && can_be_left && !self.executor.is_alone();
        if !self.discarded_last_block {
            return Ok(built);
        }
        tracing::warn!(%slot, %index, "no other replica has executed the block: its transactions wait for the next one");
        if !is_only_chance {
            return Err(Retry::NextBlock.into());
        }
        // Fall back to an empty block, which any successor can finish.
        Ok(self
            .executor
            .build(&[], BuildRequest { budget: BlockBudget { max_transactions: 0, ..order.budget }, ..order }, inputs)
            .await?)
    }

    /// Closes the checkpoint over the claimed `blocks`. The checkpoint is also sent to the followers as a draft, because a
    /// successor needs its blobs.
    async fn close(&self, proposer: Address, blocks: &[BlockPayload], inputs: L1Inputs) -> Result<ExecutedClaims, Interrupt> {
        let closed = self.executor.close(blocks, inputs).await?;
        self.send_draft(proposer, &closed, SubSlot::latest(&self.config.timetable).time).await;
        failpoint::reach_in("block-rehearsed", self.work.slot, BlockIndex::new(blocks.len() as u64)).await;
        Ok(closed)
    }

    /// Sends a draft to the followers, and returns true if any reproduced the result. `time` is the time that the leader itself
    /// had for executing the block. If the draft has transactions, the followers get twice that time in addition to the usual
    /// timeout.
    async fn send_draft(&self, proposer: Address, executed: &ExecutedClaims, time: Duration) -> bool {
        let allowance = if executed.claims.transactions() == 0 { Duration::ZERO } else { time.saturating_mul(2) };
        let wait = draft_timeout(&self.schedule, self.draft_sender.round_trip()) + allowance;
        let ready = self
            .draft_sender
            .send_and_wait(&Draft { proposer, claims: executed.claims.clone() }, &executed.draft_result(), wait)
            .await;
        ready.inspect(|replica| self.executor.note_rehearsal(self.work.slot, *replica)).is_some()
    }

    /// Decides whether the slot's next block may be started now, given its `earlier` blocks. The log does not record sub-slots,
    /// so each earlier block is assumed to have used at least one.
    fn pace(&self, earlier: &SlotClaims) -> SubSlotDecision {
        if earlier.blocks.last().is_some_and(|block| block.is_last) {
            return SubSlotDecision::Over;
        }
        let first_free = self.work.first_free.max(earlier.blocks.len() as u64);
        pace(&self.config.timetable, since_build_start(&self.schedule, self.work.slot), first_free)
    }

    fn budget(&self, earlier: &SlotClaims, sub_slot: SubSlot) -> BlockBudget {
        // Halve the time budget if the followers were too slow for the last block, so that this block is smaller.
        let time = if self.discarded_last_block { sub_slot.time / 2 } else { sub_slot.time };
        BlockBudget { time, ..self.config.policy.budget(earlier, sub_slot, self.view.l1.constants().mana_limit) }
    }

    fn bound(&self, proposer: Address) -> Option<SlotClaims> {
        SlotClaims::from_log(|kind| self.signing.attester.log.bound(&Duty { attester: proposer, slot: self.work.slot, kind }))
    }

    /// Returns the reason to retry when too few transactions are pending for a block. The reason is a reported problem if the
    /// slot would otherwise get no checkpoint, and a routine wait for the next block if not.
    const fn too_few(&self, earlier: &SlotClaims) -> Retry {
        if earlier.is_empty() && !self.config.policy.builds_if_empty {
            Retry::Unavailable(TransientError::TooFewTransactions)
        } else {
            Retry::NextBlock
        }
    }
}

/// Waits until the board of gossiped messages changes. If p2p is off, this never returns.
async fn board_changed(board: &mut Option<watch::Receiver<Board>>) {
    if let Some(board) = board
        && board.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

fn log_outcome(slot: Slot, outcome: &SlotOutcome) {
    match outcome {
        SlotOutcome::BundleClaimed => tracing::info!(%slot, "bundle claimed"),
        SlotOutcome::Left(
            LeaveReason::NotOurs | LeaveReason::Landed | LeaveReason::BundleClaimed | LeaveReason::NothingToBuild,
        ) => {
            tracing::debug!(%slot, reason = %outcome, "slot left");
        }
        SlotOutcome::Left(LeaveReason::TooLateToStart | LeaveReason::SlotOver)
        | SlotOutcome::Abandoned(_)
        | SlotOutcome::Refused(_)
        | SlotOutcome::NoBundle(_)
        | SlotOutcome::NotBuilt(_)
        | SlotOutcome::NotSigned(_) => tracing::warn!(%slot, reason = %outcome, "slot missed"),
    }
}
