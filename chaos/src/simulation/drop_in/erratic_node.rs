//! Simulated official nodes that are worse than real ones.
//!
//! They go on after a refusal, skip block 0, add blocks after their checkpoint, ask too early or too late, and build another message
//! each time that they return to a slot. Their companions have always just started, so any replica may get a claim.

use std::time::Duration;

use alloy_primitives::{Address, keccak256};
use ollin_consensus::simulation::ProcessId;
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::units::{BlockIndex, Slot};

use super::companion::SimulatedCompanion;
use super::node::{DutyMessage, SimulatedNode};
use super::replica::SigningReplicas;
use super::rollup::{FAST, FIRST, RollupSchedules, SLOW, START, UNNAMED};
use super::{LEAVING_KEY, NEW_KEYS, pick};
use crate::simulation::cluster::SimulatedCluster;
use crate::simulation::host::HostClock;
use crate::simulation::network::{SimulatedNetwork, world};
use crate::simulation::payload::ATTESTER;
use crate::simulation::process::pause;
use crate::simulation::trace::TraceRecorder;

const LOGINS: [&str; 2] = ["node-1", "node-2"];
/// The longest time between two slots that a node begins to work on, in milliseconds.
const MAX_IDLE_MS: u64 = 1_000;

const CHECKPOINT: DutyKind = DutyKind::CheckpointProposal;
/// The orders in which a node claims a proposer's duties. The first is the right one.
const PROPOSALS: [&[DutyKind]; 4] =
    [&[block(0), block(1), CHECKPOINT], &[block(0), CHECKPOINT, block(1)], &[block(1), CHECKPOINT], &[block(0)]];

#[derive(Clone)]
struct ErraticNode {
    login: &'static str,
    replicas: SigningReplicas,
    network: SimulatedNetwork,
    recorder: TraceRecorder,
    rollups: RollupSchedules,
    /// The clocks of the hosts. For each slot, the node uses one of them.
    clocks: Vec<HostClock>,
}

impl SimulatedCluster {
    pub(in crate::simulation) fn start_erratic_nodes(&self) {
        for login in LOGINS {
            let node = ErraticNode {
                login,
                replicas: self.signing_replicas.clone(),
                network: self.network.clone(),
                recorder: self.recorder.clone(),
                rollups: self.rollups,
                clocks: self.hosts.values().map(|host| host.clock.clone()).collect(),
            };
            drop(self.world.spawn_in(ProcessId::default(), node.work_at_random()));
        }
    }
}

impl ErraticNode {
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

    /// Claims the duties in order, and signs those that are granted. Now and then it gives a duty back and stops, or does not report
    /// a signature.
    async fn work(self, rollup: Address, attester: Address, slot: Slot, kinds: &'static [DutyKind]) {
        let companion = SimulatedCompanion::new(self.replicas.clone(), self.network, self.replicas.hosts());
        let node = SimulatedNode { login: self.login, companion, recorder: self.recorder };
        // Two nodes sometimes build the same messages, and only then can one take a duty over from the other.
        let variant = if world().below(2) == 0 { 0 } else { world().random() };
        for kind in kinds {
            let duty = Duty { slot, kind: *kind, attester };
            let message = DutyMessage { rollup, duty, hash: keccak256(format!("{rollup} {duty} {variant}")) };
            let asked_at = world().elapsed();
            let Ok(held) = node.claim(message).await else { continue };
            if world().below(12) == 0 {
                return node.give_back(held).await;
            }
            node.record_signature(message, asked_at);
            if world().below(3) != 0 {
                node.update(held, message.hash).await;
            }
        }
    }
}

const fn block(index: u64) -> DutyKind {
    DutyKind::BlockProposal { index: BlockIndex::new(index) }
}
