//! The loop that works slots: reads L1 and the log, decides, claims, signs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_clock::{Horizon, since_build_start, slot_to_build};
use ollin_consensus::{ClaimRequest, Grant, Role, SigningLog, failpoint};
use ollin_guard::{Duty, DutyKind, Refusal};
use ollin_keystore::{Keystore, SignError};
use ollin_l1::L1;
use ollin_protocol::attestations::required_signatures;
use ollin_protocol::payload::{AttestationPayload, DutyPayload};
use ollin_protocol::schedule::{Schedule, Timetable};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{BlockIndex, SigningRoot, Slot};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::bundle;
use crate::decide::{Decision, LeaveReason, SlotFacts, WaitReason, decide};
use crate::executor::Executor;
use crate::l1_view::L1View;
use crate::outcome::{Pass, Retry, SlotOutcome};
use crate::proposal::{self, L1Inputs, Origin, Proposal, Recipients};
use crate::readiness::{Draft, Readiness};
use crate::rehearsal::patience;
use crate::report::SlotReport;

/// Pause between looks at a slot when nothing else wakes the loop.
const TICK: Duration = Duration::from_millis(50);
/// Pause after a step that somebody else refused, L1 or a remote signer, unless something has moved.
const REFUSED: Duration = Duration::from_millis(300);

/// What the sequencer needs to know besides L1 and the log.
#[derive(Clone, Debug)]
pub struct SequencerConfig {
    /// Official deadlines within a slot.
    pub timetable: Timetable,
    /// How long one claim may take before its outcome counts as unknown.
    pub claim_timeout: Duration,
}

/// Works the slots of our attesters while this replica is active.
pub struct Sequencer {
    log: SigningLog,
    keystore: Arc<Keystore>,
    view: L1View,
    executor: Executor,
    readiness: Readiness,
    config: SequencerConfig,
    schedule: Schedule,
    reports: mpsc::Sender<SlotReport>,
    /// A proposal whose claim has an unknown outcome: the same root must be claimed again, never another one.
    draft: Option<(Slot, Proposal)>,
    /// The last block that was built here was left for an empty one.
    has_left_block: bool,
    turn: Option<Turn>,
}

/// Attestations to one checkpoint, all under one root.
struct Attestations {
    root: SigningRoot,
    signatures: BTreeMap<Address, Signature>,
}

/// Whose turn a slot is.
#[derive(Clone, Debug)]
struct Turn {
    slot: Slot,
    committee: Vec<Address>,
    proposer: Option<Address>,
}

impl Sequencer {
    /// Wires a sequencer; [`Self::run`] starts it. What keeps a slot from being finished is told to `reports`.
    pub fn new(
        log: SigningLog,
        keystore: Arc<Keystore>,
        l1: L1,
        executor: Executor,
        readiness: Readiness,
        config: SequencerConfig,
        reports: mpsc::Sender<SlotReport>,
    ) -> Self {
        let schedule = l1.schedule();
        Self {
            log,
            keystore,
            view: L1View { l1, archiver: executor.archiver.clone() },
            executor,
            readiness,
            config,
            schedule,
            reports,
            draft: None,
            has_left_block: false,
            turn: None,
        }
    }

    /// Works until `shutdown`. A step that was begun ends by itself: every wait in it has a deadline.
    pub async fn run(mut self, horizon: Horizon, shutdown: CancellationToken) {
        let mut role = self.log.role();
        let mut view = self.view.archiver.view();
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut concluded: Option<Slot> = None;
        let mut said: Option<(Slot, String)> = None;
        let mut refused: Option<Instant> = None;
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => {}
                changed = view.changed() => if changed.is_err() { return } else { refused = None },
                // A slot that was left may be ours to finish in another term.
                changed = role.changed() => if changed.is_err() { return } else { (concluded, refused) = (None, None) },
            }
            if !matches!(*role.borrow(), Role::Active { .. }) {
                continue;
            }
            let Some(slot) = slot_to_build(&self.schedule) else { continue };
            if concluded == Some(slot) || refused.is_some_and(|at| at.elapsed() < REFUSED) {
                continue;
            }
            // The slot may have begun since the clock's last tick.
            horizon.advance();
            let outcome = match self.work(slot).await {
                Ok(outcome) => outcome,
                Err(Pass::Concluded(outcome)) => *outcome,
                Err(Pass::Again(retry)) => {
                    refused = retry.is_refusal().then(Instant::now);
                    let reason = retry.to_string();
                    if said.as_ref() != Some(&(slot, reason.clone())) {
                        tracing::debug!(%slot, reason, "slot waits");
                        self.tell(SlotReport::waiting(slot, &retry));
                        said = Some((slot, reason));
                    }
                    continue;
                }
            };
            report(slot, &outcome);
            self.tell(SlotReport::concluded(slot, &outcome));
            concluded = Some(slot);
        }
    }

    /// A report that finds no room is lost: the record of missed duties then says less.
    fn tell(&self, report: Option<SlotReport>) {
        if let Some(report) = report
            && let Err(error) = self.reports.try_send(report)
        {
            tracing::debug!(%error, "a report about a slot is lost");
        }
    }

    async fn work(&mut self, slot: Slot) -> Result<SlotOutcome, Pass> {
        let turn = self.turn(slot).await?;
        let ours = turn.proposer.filter(|address| self.builds_for(address));
        let facts = self.facts(slot, ours);
        match (decide(&facts), ours) {
            (Decision::Leave(reason), _) => Ok(SlotOutcome::Left(reason)),
            (Decision::Wait(WaitReason::NotSynced), _) => Err(Retry::NotSynced.into()),
            (Decision::Wait(WaitReason::Transactions), _) => Err(Retry::TooFewTransactions.into()),
            (Decision::Start, Some(_)) if !self.log.leadership().starts() => Err(Retry::HandingOver.into()),
            (Decision::Start | Decision::Finish, Some(proposer)) => {
                self.finish(slot, proposer, &turn.committee, facts.claimed).await
            }
            (Decision::Start | Decision::Finish, None) => Ok(SlotOutcome::Left(LeaveReason::NotOurs)),
        }
    }

    /// The key of a drop-in attester may be here for the signer port; its duties are built by official nodes (rule R26).
    fn builds_for(&self, attester: &Address) -> bool {
        self.keystore.holds(attester) && !self.log.is_drop_in(attester)
    }

    /// Committee and proposer, asked once a slot and not before L1 is read up to it: earlier the seed may still change.
    async fn turn(&mut self, slot: Slot) -> Result<Turn, Pass> {
        if let Some(known) = self.turn.as_ref().filter(|turn| turn.slot == slot) {
            return Ok(known.clone());
        }
        if !self.view.is_synced(slot) {
            return Err(Retry::NotSynced.into());
        }
        let l1 = &self.view.l1;
        let turn = Turn { slot, committee: l1.committee(slot).await?, proposer: l1.proposer(slot).await? };
        self.turn = Some(turn.clone());
        Ok(turn)
    }

    fn facts(&self, slot: Slot, ours: Option<Address>) -> SlotFacts {
        let view = self.view.archiver.view().borrow().clone();
        let bound = |kind| ours.is_some_and(|attester| self.log.bound(&Duty { attester, slot, kind }).is_some());
        SlotFacts {
            slot,
            elapsed: since_build_start(&self.schedule, slot),
            initialize_deadline: self.config.timetable.initialize_deadline,
            slot_end: Duration::from_secs(self.schedule.slot_duration),
            ours: ours.is_some(),
            has_enough: self.executor.has_enough(),
            claimed: bound(DutyKind::CheckpointProposal) || bound(DutyKind::BlockProposal { index: BlockIndex::new(0) }),
            bundle_claimed: bound(DutyKind::AttestationsAndSigners),
            tip_slot: view.tip.slot,
            synced: self.view.is_synced(slot),
        }
    }

    /// From wherever the log is to the bundle's claim.
    async fn finish(&mut self, slot: Slot, proposer: Address, committee: &[Address], claimed: bool) -> Result<SlotOutcome, Pass> {
        let inputs = self.view.inputs(slot, proposer).await?;
        let proposal = self.proposal(slot, proposer, inputs).await?;
        if !claimed {
            failpoint::reach("before-first-claim", slot).await;
        }
        let proposer_signature = self.claim_proposal(slot, proposer, &proposal).await?;
        let attestations = self.attest(slot, committee, &proposal, (proposer, proposer_signature)).await?;
        self.claim_bundle(slot, proposer, committee, &proposal, &attestations).await?;
        self.draft = None;
        Ok(SlotOutcome::BundleClaimed)
    }

    /// The slot's proposal: the bound one re-executed, else the one whose claim is unknown, else a new one.
    async fn proposal(&mut self, slot: Slot, proposer: Address, inputs: L1Inputs) -> Result<Proposal, Pass> {
        let duty = Duty { attester: proposer, slot, kind: DutyKind::CheckpointProposal };
        match proposal::origin(slot, self.log.bound(&duty), self.draft.as_ref()) {
            Origin::Bound(Some(claimed)) => return self.executor.repeat(claimed, inputs).await,
            Origin::Bound(None) => return Err(Pass::concluded(SlotOutcome::Left(LeaveReason::Landed))),
            Origin::Draft(proposal) => return Ok(proposal),
            Origin::New => {}
        }
        let Some(entry) = self.keystore.attester(&proposer) else {
            return Err(Pass::concluded(SlotOutcome::Left(LeaveReason::NotOurs)));
        };
        let recipients = Recipients { coinbase: entry.coinbase, fee_recipient: entry.fee_recipient };
        let built = self.rehearsed(slot, proposer, recipients, inputs).await?;
        self.draft = Some((slot, built.clone()));
        Ok(built)
    }

    /// Ready before risk (rule R17): builds, and has another replica execute it. A block that none could is left for the empty one,
    /// which any successor can finish, and its transactions stay pending. Not twice in a row: slow followers must not stop them for good.
    async fn rehearsed(
        &mut self,
        slot: Slot,
        proposer: Address,
        recipients: Recipients,
        inputs: L1Inputs,
    ) -> Result<Proposal, Pass> {
        let built = self.executor.build(slot, recipients, inputs.clone()).await?;
        let wait = patience(&self.schedule, self.readiness.round_trip()) + self.executor.allowance(&built);
        let ready =
            self.readiness.make_ready(Draft { proposer, checkpoint: built.checkpoint.clone() }, &built.ready(), wait).await;
        if let Some(replica) = ready {
            self.executor.note_rehearsal(slot, replica);
        }
        self.has_left_block = ready.is_none() && !self.has_left_block && self.executor.should_leave(&built);
        if !self.has_left_block {
            return Ok(built);
        }
        tracing::warn!(%slot, "no other replica has executed the block: its transactions wait for the next slot");
        spawn_blocking(move || proposal::build(slot, recipients, &inputs, &inputs.empty_block())).await?.map_err(Pass::concluded)
    }

    /// Claims block and checkpoint in one entry, then signs both. Returns the checkpoint's signature.
    async fn claim_proposal(&self, slot: Slot, attester: Address, proposal: &Proposal) -> Result<Signature, Pass> {
        let checkpoint = &proposal.checkpoint;
        let block = Duty { attester, slot, kind: DutyKind::BlockProposal { index: checkpoint.last_block.index } };
        let whole = Duty { attester, slot, kind: DutyKind::CheckpointProposal };
        let requests = vec![
            ClaimRequest { duties: vec![block], payload: DutyPayload::Block(checkpoint.last_block.clone()) },
            ClaimRequest { duties: vec![whole], payload: DutyPayload::Checkpoint(checkpoint.clone()) },
        ];
        let mut grants = self.claim(slot, requests).await?.into_iter();
        failpoint::reach("claim-committed", slot).await;
        let (Some(block), Some(checkpoint)) = (grants.next(), grants.next()) else {
            return Err(Retry::Unanswered.into());
        };
        self.sign(block).await?;
        failpoint::reach("block-signed", slot).await;
        let signature = self.sign(checkpoint).await?.1;
        failpoint::reach("checkpoint-claimed", slot).await;
        Ok(signature)
    }

    /// Claims and signs the attestations of all our attesters in the committee: one entry, one payload.
    async fn attest(
        &self,
        slot: Slot,
        committee: &[Address],
        proposal: &Proposal,
        (proposer, proposer_signature): (Address, Signature),
    ) -> Result<Attestations, Pass> {
        let ours = committee.iter().copied().filter(|member| self.builds_for(member));
        let duties: Vec<Duty> = ours.map(|attester| Duty { attester, slot, kind: DutyKind::Attestation }).collect();
        let checkpoint = &proposal.checkpoint;
        let payload = DutyPayload::Attestation(AttestationPayload {
            header: checkpoint.header,
            archive: checkpoint.archive,
            fee_asset_price_modifier: checkpoint.fee_asset_price_modifier,
            proposer_signature,
        });
        let root = payload.signing_root();
        let grants = self.claim_attestations(slot, ClaimRequest { duties, payload }).await?;
        let signed = self.keystore.sign_all(grants, self.deadline()).await;
        for error in signed.iter().filter_map(|one| one.as_ref().err()) {
            tracing::warn!(%slot, %error, "an attestation is not signed");
        }
        let signatures = bundle::gather(signed, proposer, required_signatures(committee.len())).map_err(unsigned)?;
        Ok(Attestations { root, signatures })
    }

    async fn claim_bundle(
        &self,
        slot: Slot,
        proposer: Address,
        committee: &[Address],
        proposal: &Proposal,
        attestations: &Attestations,
    ) -> Result<(), Pass> {
        let bundle = bundle::assemble(proposal, &attestations.root, committee, proposer, &attestations.signatures)
            .map_err(Pass::concluded)?;
        let duty = Duty { attester: proposer, slot, kind: DutyKind::AttestationsAndSigners };
        // The publisher claims it again to sign it: the grant made here is not needed.
        self.claim(slot, vec![ClaimRequest { duties: vec![duty], payload: DutyPayload::Bundle(bundle) }]).await?;
        Ok(())
    }

    /// Claims attestations. What the log refuses to one attester (not bound yet, released, frozen, below its own floor) costs that one's
    /// signature and no other's: whether enough are left is decided when the bundle is assembled.
    async fn claim_attestations(&self, slot: Slot, request: ClaimRequest) -> Result<Vec<Grant>, Pass> {
        let (mut granted, mut refused) = (Vec::new(), None);
        for verdict in self.log.claim(vec![request], self.deadline()).await? {
            match verdict {
                Ok(grant) => granted.push(grant),
                Err(conflict @ Refusal::Conflict { .. }) => return Err(Retry::Adopt(Box::new(conflict)).into()),
                Err(refusal) => {
                    tracing::warn!(%slot, %refusal, "an attestation is not granted");
                    refused = refused.or(Some(refusal));
                }
            }
        }
        match refused.filter(|_| granted.is_empty()) {
            Some(refusal) => Err(Pass::concluded(SlotOutcome::Refused(refusal))),
            None => Ok(granted),
        }
    }

    /// Claims, and turns refusals into the next step: adopt a bound payload, or leave the slot.
    async fn claim(&self, slot: Slot, requests: Vec<ClaimRequest>) -> Result<Vec<Grant>, Pass> {
        let verdicts = self.log.claim(requests, self.deadline()).await?;
        verdicts
            .into_iter()
            .map(|verdict| match verdict {
                Ok(grant) => Ok(grant),
                Err(conflict @ Refusal::Conflict { .. }) => {
                    tracing::warn!(%slot, "another payload is bound for the duty: adopting it");
                    Err(Retry::Adopt(Box::new(conflict)).into())
                }
                Err(refusal) => Err(Pass::concluded(SlotOutcome::Refused(refusal))),
            })
            .collect()
    }

    async fn sign(&self, grant: Grant) -> Result<(Address, Signature), Pass> {
        let signed = self.keystore.sign(grant, self.deadline()).await.map_err(unsigned)?;
        Ok((signed.duty.attester, signed.signature))
    }

    /// Of one claim or signature.
    fn deadline(&self) -> Instant {
        Instant::now() + self.config.claim_timeout
    }
}

/// A remote signer that did not answer is asked again while the slot lasts; whatever else went wrong stays so.
fn unsigned(error: SignError) -> Pass {
    if error.may_pass() { Retry::Signer(error).into() } else { Pass::concluded(error) }
}

fn report(slot: Slot, outcome: &SlotOutcome) {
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
