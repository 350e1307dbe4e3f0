//! The simulated official nodes and their companions.
//!
//! The nodes are worse than real ones. They go on after a refusal, skip block 0, add blocks after their checkpoint, ask too early
//! or too late, and build another message each time that they return to a slot.

use std::time::Duration;

use alloy_primitives::{Address, keccak256};
use futures::future::{Either, select};
use ollin_consensus::simulation::ProcessId;
use ollin_consensus::{HoldRequest, Holder};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::units::{BlockIndex, Slot};

use super::replica::{ClaimAnswer, SigningReplicas, deadline};
use super::rollup::{FAST, FIRST, RollupSchedules, SLOW, START, UNNAMED};
use super::{LEAVING_KEY, NEW_KEYS, pick};
use crate::simulation::cluster::SimulatedCluster;
use crate::simulation::host::HostClock;
use crate::simulation::network::world;
use crate::simulation::payload::ATTESTER;
use crate::simulation::process::pause;
use crate::simulation::trace::{SimulationEvent, TraceRecorder};

const LOGINS: [&str; 2] = ["node-1", "node-2"];
/// The longest time between two slots that a node begins to work on, in milliseconds.
const MAX_IDLE_MS: u64 = 1_000;
/// The time after which a companion repeats a request at another replica, while the first replica may still be working on it.
const RETRY_AFTER: Duration = Duration::from_millis(600);
const MAX_TRIES: usize = 5;

const CHECKPOINT: DutyKind = DutyKind::CheckpointProposal;
/// The orders in which a node claims a proposer's duties. The first is the right one.
const PROPOSALS: [&[DutyKind]; 4] =
    [&[block(0), block(1), CHECKPOINT], &[block(0), CHECKPOINT, block(1)], &[block(1), CHECKPOINT], &[block(0)]];

/// An official node with its companion.
#[derive(Clone)]
struct SimulatedNode {
    login: &'static str,
    replicas: SigningReplicas,
    recorder: TraceRecorder,
    rollups: RollupSchedules,
    /// The clocks of the hosts. For each slot, the node uses one of them.
    clocks: Vec<HostClock>,
}

impl SimulatedCluster {
    pub(in crate::simulation) fn start_nodes(&self) {
        let clocks: Vec<_> = self.hosts.values().map(|host| host.clock.clone()).collect();
        let (replicas, recorder) = (&self.signing_replicas, &self.recorder);
        let nodes = LOGINS.map(|login| SimulatedNode {
            login,
            rollups: self.rollups,
            replicas: replicas.clone(),
            recorder: recorder.clone(),
            clocks: clocks.clone(),
        });
        drop(self.world.spawn_in(ProcessId::default(), nodes[0].clone().claim_every_bundle()));
        for node in nodes {
            drop(self.world.spawn_in(ProcessId::default(), node.work_at_random()));
        }
    }
}

impl SimulatedNode {
    /// Claims the bundle of each slot of the first rollup, by the true time. No other claim competes, so a refusal shows that the
    /// cluster does not sign.
    async fn claim_every_bundle(self) {
        loop {
            let slot = self.rollups.slot_being_built(FIRST, START + world().elapsed());
            drop(world().spawn(self.clone().work(FIRST, ATTESTER, slot, &[DutyKind::AttestationsAndSigners])));
            pause(self.rollups.slot()).await;
        }
    }

    async fn work_at_random(self) {
        loop {
            let idle = Duration::from_millis(world().below(MAX_IDLE_MS));
            pause(idle).await;
            if let Some((rollup, attester, slot, kinds)) = self.choose_work() {
                drop(world().spawn(self.clone().work(rollup, attester, slot, kinds)));
            }
        }
    }

    fn choose_work(&self) -> Option<(Address, Address, Slot, &'static [DutyKind])> {
        let rollup = pick(&[FIRST, FIRST, FIRST, FIRST, FAST, FAST, FAST, SLOW, SLOW, UNNAMED])?;
        let now = START + pick(&self.clocks)?.now(&world()).min(world().elapsed());
        let slot = self.rollups.slot_being_built(rollup, now).saturating_add(1).saturating_sub(pick(&[0, 1, 1, 1, 1, 2, 2, 3])?);
        if world().below(2) == 0 {
            return Some((rollup, ATTESTER, slot, pick(&PROPOSALS)?));
        }
        Some((rollup, pick(&[LEAVING_KEY, NEW_KEYS[0], NEW_KEYS[1]])?, slot, &[DutyKind::Attestation]))
    }

    /// Claims the duties in order, and signs those that are granted. Now and then it gives a duty back instead, and stops.
    async fn work(self, rollup: Address, attester: Address, slot: Slot, kinds: &'static [DutyKind]) {
        // Two nodes sometimes build the same messages, and only then can one take a duty over from the other.
        let variant = if world().below(3) == 0 { 0 } else { world().random() };
        for kind in kinds {
            let duty = Duty { slot, kind: *kind, attester };
            let hash = keccak256(format!("{rollup} {duty} {variant}"));
            let (holder, asked_at) = (new_holder(self.login), world().elapsed());
            if !self.send(rollup, HoldRequest { duty, hash, holder: Some(holder.clone()), replaces: None }).await {
                continue;
            }
            if world().below(12) == 0 {
                return self.give_back(rollup, duty, holder);
            }
            self.recorder.record(world().elapsed(), SimulationEvent::NodeSigned { node: self.login, rollup, duty, asked_at });
        }
    }

    /// Sends a claim to one replica after another, as a companion does, and returns true if one of them has granted it.
    async fn send(&self, rollup: Address, hold: HoldRequest) -> bool {
        for _ in 0..MAX_TRIES {
            let patience = world().sleep(RETRY_AFTER);
            let Some(replica) = self.replicas.any() else {
                patience.await;
                continue;
            };
            let hold = hold.clone();
            let answer = world().spawn_in(replica.process, async move { replica.claim(rollup, hold).await });
            match select(answer, patience).await {
                Either::Left((Some(ClaimAnswer::Unavailable) | None, _)) => pause(RETRY_AFTER / 4).await,
                Either::Left((Some(answer), _)) => return answer == ClaimAnswer::Granted,
                Either::Right(_) => {}
            }
        }
        false
    }

    fn give_back(&self, rollup: Address, duty: Duty, holder: Holder) {
        let Some(replica) = self.replicas.any() else { return };
        let Some(log) = replica.log.drop_in().on_rollup(rollup) else { return };
        drop(world().spawn_in(replica.process, async move { drop(log.give_back(duty, holder.token, deadline()).await) }));
    }
}

/// Returns a holder with a new lock token.
pub(super) fn new_holder(login: &str) -> Holder {
    let text = "the names are short and printable";
    Holder {
        node: "the same id".to_owned().try_into().expect(text),
        token: world().random().to_string().try_into().expect(text),
        since_ms: 0,
        login: Some(login.to_owned().try_into().expect(text)),
    }
}

const fn block(index: u64) -> DutyKind {
    DutyKind::BlockProposal { index: BlockIndex::new(index) }
}
