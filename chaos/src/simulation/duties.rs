//! The main task of a simulated native replica. It claims and signs each slot's duties as the sequencer does, with payloads that differ
//! each time they are built.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ollin_builder::claims::{PendingClaim, SlotClaims};
use ollin_clock::latest_slot;
use ollin_consensus::{ClaimError, ClaimRequest, CreateError, Grant, RaftTimers, SigningLog, SupportedRules};
use ollin_guard::{Binding, Duty, DutyKind};
use ollin_leader_policy::SelectorSettings;
use ollin_leader_policy::fitness::{DebounceDelays, HealthReport};
use ollin_protocol::payload::{CheckpointPayload, DutyPayload};
use ollin_protocol::units::Slot;
use ollin_sequencer::decide::{SlotDecision, SlotFacts, decide};

use super::host::{L1_SLOT, SLOT, schedule, slot_at, start_of, timestamp};
use super::leader_policy::SimulatedLeaderPolicy;
use super::network::world;
use super::payload::{ATTESTER, KINDS, ROLLUP, build, duty};
use super::process::{ProcessContext, SignedRoot, pause};
use super::publish::SimulatedPublisher;

/// The interval at which a simulated replica checks whether it has work in the current slot.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of a claim, after which its outcome is unknown. It is the leader's lease if that is longer.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(400);
/// The maximum time that the simulated signer takes, in milliseconds.
const MAX_SIGNING_MS: u64 = 30;
/// The factor by which the leader policy sees L1's slots and the errors of clocks enlarged. Its thresholds are meant for real slots.
const POLICY_SCALE: u32 = 24;
/// The leader policy's settings. Its delays are shortened, because a simulated slot lasts one second.
const POLICY: SelectorSettings = SelectorSettings {
    slot: SLOT,
    l1_slot: Some(L1_SLOT.saturating_mul(POLICY_SCALE)),
    sync_limit: Duration::from_millis(100),
    delays: DebounceDelays { unable_ms: 300, other_ms: 1_000 },
    is_witness: false,
};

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

/// Spawns the background tasks of a native replica, and then works on slots until the process is killed.
pub(super) async fn run_native_replica(site: Arc<ProcessContext>, log: SigningLog) {
    drop(world().spawn(run_leader_policy(Arc::clone(&site), log.clone())));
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

async fn run_leader_policy(site: Arc<ProcessContext>, log: SigningLog) {
    let readings = || {
        // Four simulated blocks pass between two reports, so a true block number would make every other replica seem to lag.
        let l1_head = site.l1.blocks_behind(site.host).map(|blocks| u64::MAX - blocks);
        HealthReport {
            can_grant: l1_head.is_none() || site.horizon().is_some(),
            l1_endpoints: 1,
            l1_endpoints_up: u16::from(l1_head.is_some()),
            l1_head,
            // A block is seen at once, so its delay is the clock's error. That decides if only two replicas can compare their clocks.
            l1_head_delay_ms: l1_head.map(|_| site.clock.error_ms().saturating_mul(POLICY_SCALE.into())),
            archiver_block: l1_head,
            ..HealthReport::default()
        }
    };
    // This is the true time plus the enlarged error of the clock.
    let wall_clock = || (site.clock.now(&world()) * POLICY_SCALE).saturating_sub(world().elapsed() * (POLICY_SCALE - 1));
    // The pace is measured against the default timers, so the limit that it stretches must be theirs.
    let policy = if site.timers == RaftTimers::SHARED_HOSTS {
        SelectorSettings { sync_limit: site.timers.election_timeout_min, ..POLICY }
    } else {
        POLICY
    };
    SimulatedLeaderPolicy::new(&site, &log, policy).run(readings, wall_clock).await;
}

/// Creates the cluster under the newest rules, retrying until all replicas are available or the cluster already exists.
///
/// Each try uses the slot after the horizon as the floor. If all disks were rolled back to before an earlier creation, the new floor thus
/// covers every slot that the earlier cluster may have signed in.
async fn create(site: Arc<ProcessContext>, log: SigningLog) {
    loop {
        pause(POLL_INTERVAL).await;
        if log.rules() < SupportedRules::RELEASED.newest() {
            drop(log.upgrade().await);
            continue;
        }
        let Some(floor) = site.horizon().and_then(Slot::next) else { continue };
        let binding = Binding::native(31337, ROLLUP, [ATTESTER]);
        if let Ok(()) | Err(CreateError::Exists { .. }) = log.create_cluster(binding, floor).await {
            return;
        }
    }
}

impl ProcessContext {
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
            ours: world().elapsed() >= self.idle_until,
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
        let asked_at = world().elapsed();
        let deadline = ollin_consensus::runtime::now() + CLAIM_TIMEOUT.max(log.leadership().timers().election_timeout_max);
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
        let signed = SignedRoot { rollup: grant.rollup(), duty: *grant.duty(), root: *grant.root() };
        self.record_signature(log, signed, *grant.root().get(), asked_at);
    }
}
