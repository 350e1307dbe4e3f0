//! The main task of a simulated replica. It claims and signs each slot's duties as the sequencer does, with payloads that differ
//! each time they are built.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use alloy_primitives::Address;
use ollin_builder::claims::{PendingClaim, SlotClaims};
use ollin_clock::latest_slot;
use ollin_consensus::simulation::{MemoryAnchor, MemoryDisk, SimulatedWorld};
use ollin_consensus::{
    ClaimError, ClaimRequest, CreateError, DurableState, Grant, OpenError, RaftTimers, SigningLog, SigningLogParts,
    format_error_chain,
};
use ollin_guard::{Binding, Duty, DutyKind};
use ollin_protocol::payload::{CheckpointPayload, DutyPayload};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_sequencer::decide::{SlotDecision, SlotFacts, decide};

use super::evidence::DiskRegistry;
use super::host::{
    CloneAcks, HostClock, L1_SLOT, SLOT, SharedLogCell, cluster_file, config, schedule, slot_at, start_of, timestamp,
};
use super::l1::SimulatedL1;
use super::leader_policy::SimulatedLeaderPolicy;
use super::network::{SimulatedWire, world};
use super::payload::{ATTESTER, KINDS, build, duty};
use super::publish::SimulatedPublisher;
use super::trace::{HostId, SimulationEvent, TraceRecorder};

/// The interval at which a simulated replica checks whether it has work in the current slot.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of a claim, after which its outcome is unknown.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(400);
/// The maximum time that the simulated signer takes, in milliseconds.
const MAX_SIGNING_MS: u64 = 30;

/// The environment of one simulated process: its identity, clock, disk, anchor, L1 and event recorder.
pub(super) struct ProcessContext {
    pub(super) host: HostId,
    pub(super) replica: ReplicaId,
    pub(super) replicas: Vec<ReplicaId>,
    pub(super) clock: HostClock,
    pub(super) timers: RaftTimers,
    pub(super) disk: MemoryDisk,
    pub(super) anchor: MemoryAnchor,
    pub(super) disks: DiskRegistry,
    pub(super) l1: SimulatedL1,
    pub(super) recorder: TraceRecorder,
    pub(super) log: SharedLogCell,
    /// True while the replica refuses to start because its store has lost data.
    pub(super) refused: Arc<AtomicBool>,
    /// The votes and entries that clones of this machine acknowledged and that its own disk may lack.
    pub(super) clone_acks: CloneAcks,
}

/// The payloads that a process has submitted in claims. A claim with an unknown outcome may have committed, so a retry must use
/// the same payload.
#[derive(Default)]
struct SubmittedPayloads {
    proposal: Option<(Slot, PendingClaim)>,
    later: BTreeMap<Duty, DutyPayload>,
}

impl SubmittedPayloads {
    /// Returns the checkpoint payload to claim for `slot`. As in the real sequencer, a bound or already submitted payload is
    /// reused before a new payload is built.
    fn checkpoint(&mut self, log: &SigningLog, slot: Slot) -> Option<CheckpointPayload> {
        let asked = self.proposal.as_ref().filter(|(drafted, _)| *drafted == slot).map(|(_, asked)| asked);
        let claims = SlotClaims::from_log(|kind| log.bound(&duty(kind, slot)))?.or_pending(asked);
        if !claims.is_empty() {
            return claims.checkpoint;
        }
        let built = build(DutyKind::CheckpointProposal, slot, world().random());
        let Some(DutyPayload::Checkpoint(checkpoint)) = built else { return None };
        self.proposal = Some((slot, PendingClaim { bound_blocks: 0, claims: SlotClaims::single(checkpoint.clone()) }));
        Some(checkpoint)
    }

    /// Returns the payload to claim for an attestation or a bundle. A payload that is already bound or was already submitted is
    /// reused, and otherwise a new payload is built.
    fn of(&mut self, log: &SigningLog, duty: Duty) -> Option<DutyPayload> {
        self.later.retain(|drafted, _| drafted.slot == duty.slot);
        let bound = log.bound(&duty).and_then(|bound| bound.payload);
        let drafted = || self.later.get(&duty).cloned().or_else(|| build(duty.kind, duty.slot, world().random()));
        let payload = bound.or_else(drafted)?;
        self.later.insert(duty, payload.clone());
        Some(payload)
    }
}

/// Runs one simulated replica process. It opens the signing log, spawns the background tasks, and then works on slots until it is
/// killed.
pub(super) async fn run_replica(site: Arc<ProcessContext>, plug: SimulatedWire) {
    let parts = SigningLogParts {
        cluster: cluster_file(&site.replicas),
        disk: Box::new(site.disk.clone()),
        wire: Arc::new(plug),
        anchor: Some(Box::new(site.anchor.clone())),
        fatal: |_| world().abort_current(),
    };
    let log = match SigningLog::open_with(config(site.replica, site.timers), parts).await {
        Ok(log) => log,
        Err(error) => {
            site.refused.store(matches!(error, OpenError::Start(_)), Ordering::Relaxed);
            site.record(SimulationEvent::Stopped { host: site.host, reason: format_error_chain(&error) });
            return;
        }
    };
    site.refused.store(false, Ordering::Relaxed);
    *site.log.lock() = Some(log.clone());
    let raft_id = log.view().raft_id.get();
    site.disks.opened(raft_id, site.host, site.disk.clone());
    site.record(SimulationEvent::Opened { host: site.host, raft_id, memory: *log.recovery_status().borrow() });
    drop(world().spawn(watch_role(Arc::clone(&site), log.clone())));
    drop(world().spawn(watch_memory(Arc::clone(&site), log.clone())));
    drop(world().spawn(SimulatedLeaderPolicy::new(Arc::clone(&site), log.clone()).run()));
    drop(world().spawn(SimulatedPublisher::new(Arc::clone(&site), log.clone()).run()));
    if site.replicas.first() == Some(&site.replica) {
        drop(world().spawn(create(Arc::clone(&site), log.clone())));
    }
    let mut drafts = SubmittedPayloads::default();
    loop {
        pause(POLL_INTERVAL).await;
        site.work(&log, &mut drafts).await;
    }
}

/// Creates the cluster, retrying until all replicas are available or the cluster already exists.
///
/// Each try uses the slot after the horizon as the floor. If all disks were rolled back to before an earlier creation, the new floor thus
/// covers every slot that the earlier cluster may have signed in.
async fn create(site: Arc<ProcessContext>, log: SigningLog) {
    let rollup = Address::repeat_byte(0xcc);
    loop {
        pause(POLL_INTERVAL).await;
        let Some(floor) = site.horizon().and_then(Slot::next) else { continue };
        let binding = Binding::native(31337, rollup, [ATTESTER]);
        if let Ok(()) | Err(CreateError::Exists { .. }) = log.create_cluster(binding, floor).await {
            return;
        }
    }
}

async fn watch_role(site: Arc<ProcessContext>, log: SigningLog) {
    let mut role = log.role();
    while role.changed().await.is_ok() {
        let role = *role.borrow_and_update();
        site.record_if_caught_up();
        site.record(SimulationEvent::Role { host: site.host, replica: site.replica, role });
    }
}

async fn watch_memory(site: Arc<ProcessContext>, log: SigningLog) {
    let mut memory = log.recovery_status();
    memory.mark_unchanged();
    while memory.changed().await.is_ok() {
        let memory = *memory.borrow_and_update();
        site.record(SimulationEvent::Memory { host: site.host, memory });
    }
}

impl ProcessContext {
    pub(super) fn record(&self, event: SimulationEvent) {
        self.recorder.record(world().elapsed(), event);
    }

    /// Records a `DiskRestored` event once this machine's disk holds every vote and log entry that clones of the machine had
    /// acknowledged under its Raft id.
    ///
    /// The disk can catch up because the leader's log contains the entries that the clones acknowledged, and a later vote
    /// supersedes their votes.
    fn record_if_caught_up(&self) {
        let mut outlived = self.clone_acks.lock();
        let is_kept = |own: DurableState| outlived.iter().all(|promised| own.keeps(promised));
        if !outlived.is_empty() && self.disk.image().durable_state().is_some_and(is_kept) {
            outlived.clear();
            self.record(SimulationEvent::DiskRestored { host: self.host, replica: self.replica });
        }
    }

    /// Computes the horizon from this host's clock and L1 head. Returns `None` if the host has no L1 head, or if the two disagree.
    fn horizon(&self) -> Option<Slot> {
        let head = self.l1.head(self.host)?;
        latest_slot(&schedule(), timestamp(self.clock.now(&world())), timestamp(head.at))
    }

    /// Runs one iteration of the sequencer's logic for the slot that is currently being built.
    async fn work(&self, log: &SigningLog, drafts: &mut SubmittedPayloads) {
        let now = self.clock.now(&world());
        let slot = slot_at(now + L1_SLOT);
        if let Some(latest) = self.horizon() {
            log.set_slot_horizon(latest);
        }
        if log.role().borrow().active_term().is_none() {
            return;
        }
        let bound = log.duties_in_slot(slot);
        let holds = |wanted: fn(DutyKind) -> bool| bound.iter().any(|duty| wanted(duty.kind));
        let facts = SlotFacts {
            slot,
            elapsed: (now + L1_SLOT).saturating_sub(start_of(slot)),
            initialize_deadline: SLOT / 2,
            slot_end: SLOT + L1_SLOT,
            ours: true,
            has_enough: true,
            claimed: holds(|kind| matches!(kind, DutyKind::BlockProposal { .. } | DutyKind::CheckpointProposal)),
            bundle_claimed: holds(|kind| kind == DutyKind::AttestationsAndSigners),
            tip_slot: self.l1.tip(self.host),
            synced: self.l1.head(self.host).is_some(),
        };
        if matches!(decide(&facts), SlotDecision::Start | SlotDecision::Finish) {
            self.propose(log, slot, drafts).await;
        }
    }

    /// Claims and signs the slot's duties in order, until one is not granted.
    async fn propose(&self, log: &SigningLog, slot: Slot, drafts: &mut SubmittedPayloads) {
        let Some(checkpoint) = drafts.checkpoint(log, slot) else { return };
        let proposals = [DutyPayload::Block(checkpoint.last_block.clone()), DutyPayload::Checkpoint(checkpoint)];
        let [block, whole, later @ ..] = KINDS.map(|kind| duty(kind, slot));
        if !self.claim(log, [block, whole].into_iter().zip(proposals).collect()).await {
            return;
        }
        for duty in later {
            let Some(payload) = drafts.of(log, duty) else { return };
            if !self.claim(log, vec![(duty, payload)]).await {
                return;
            }
        }
    }

    /// Claims the duties in one log entry and signs them in order. Returns true if all were granted.
    async fn claim(&self, log: &SigningLog, wanted: Vec<(Duty, DutyPayload)>) -> bool {
        let duties: Vec<Duty> = wanted.iter().map(|(duty, _)| *duty).collect();
        let requests = wanted.into_iter().map(|(duty, payload)| ClaimRequest { duties: vec![duty], payload }).collect();
        let (asked_at, deadline) = (world().elapsed(), world().now() + CLAIM_TIMEOUT);
        let answers = match log.claim(requests, deadline).await {
            Ok(answers) => answers,
            Err(ClaimError::NotLeader { .. }) => return false,
            Err(error) => {
                duties.into_iter().for_each(|duty| self.not_granted(duty, &error));
                return false;
            }
        };
        for (duty, answer) in duties.into_iter().zip(answers) {
            match answer {
                Ok(grant) => self.sign(log, grant, asked_at).await,
                Err(refusal) => {
                    self.not_granted(duty, &refusal);
                    return false;
                }
            }
        }
        true
    }

    async fn sign(&self, log: &SigningLog, grant: Grant, asked_at: Duration) {
        let takes = Duration::from_millis(world().below(MAX_SIGNING_MS));
        pause(takes).await;
        let (duty, root) = (*grant.duty(), *grant.root());
        let is_bound = log.bound(&duty).is_some_and(|bound| bound.root == root);
        // The process may have been paused since the grant, in which case the watermark may have passed the slot and its record
        // is gone.
        let applied = is_bound || log.view().watermark >= Some(duty.slot);
        self.record_if_caught_up();
        let voters = log.voters().map(|sets| sets.iter().map(|set| set.iter().map(|id| id.get()).collect()).collect());
        let evidence = self.disks.evidence(&root, &voters, applied);
        let took = world().elapsed().saturating_sub(asked_at);
        self.record(SimulationEvent::Signed { host: self.host, replica: self.replica, duty, root, took, evidence });
    }

    fn not_granted(&self, duty: Duty, why: &dyn std::error::Error) {
        self.record(SimulationEvent::NotGranted { host: self.host, duty, why: format_error_chain(why) });
    }
}

pub(super) async fn pause(duration: Duration) {
    let sleep = SimulatedWorld::current().map(|world| world.sleep(duration));
    if let Some(sleep) = sleep {
        sleep.await;
    }
}
