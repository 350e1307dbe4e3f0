//! Simulated official nodes that ask at the right time, and for duties that no other node competes for. Their claims show whether
//! the cluster signs.

use std::time::Duration;

use alloy_primitives::keccak256;
use ollin_consensus::runtime;
use ollin_consensus::simulation::ProcessId;
use ollin_guard::{Duty, DutyKind};

use super::companion::SimulatedCompanion;
use super::node::{ClaimFailure, DutyMessage, SimulatedNode};
use super::rollup::{FIRST, RollupSchedules, START};
use crate::simulation::cluster::SimulatedCluster;
use crate::simulation::faulty_host::FaultyHost;
use crate::simulation::network::world;
use crate::simulation::payload::ATTESTER;
use crate::simulation::process::pause;
use crate::simulation::trace::SimulationEvent;

/// The time for a claim and its `UPDATE` above which the duty counts as held up.
const HELD_UP_AFTER: Duration = Duration::from_secs(2);
/// The time after which such a duty is given up. It is longer than the promised pause, and short enough to be seen before a run ends.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(11);
/// The pause between two duties of a slow cluster.
const PATIENT_INTERVAL: Duration = Duration::from_secs(2);
/// The pause before a duty of a slow cluster is tried again.
const PATIENT_BACKOFF: Duration = Duration::from_millis(100);

impl SimulatedCluster {
    /// Starts two nodes that claim the bundle of each slot. The first falls silent once it holds the duty, and the second takes it over.
    pub(in crate::simulation) fn start_bundle_nodes(&self) {
        let nodes = ["node-1", "node-2"].map(|login| self.node_with_running_companion(login));
        let rollups = self.rollups;
        drop(self.world.spawn_in(ProcessId::default(), async move {
            loop {
                drop(world().spawn(take_over(nodes.clone(), current_message(rollups, DutyKind::AttestationsAndSigners))));
                pause(rollups.slot()).await;
            }
        }));
    }

    /// Starts a node that signs the attestation of the slot being built again and again. Each of its claims needs a commit.
    pub(in crate::simulation) fn start_attesting_node(&self, faulty: FaultyHost) {
        let node = self.node_with_running_companion("node-3");
        let rollups = self.rollups;
        drop(self.world.spawn_in(ProcessId::default(), async move {
            pause(faulty.first_duty).await;
            loop {
                drop(world().spawn(attest(node.clone(), rollups)));
                pause(faulty.duty_interval).await;
            }
        }));
    }

    /// Starts a node that signs one attestation after another, and tries each until it succeeds.
    pub(in crate::simulation) fn start_patient_node(&self) {
        let node = self.node_with_running_companion("node-3");
        let rollups = self.rollups;
        drop(self.world.spawn_in(ProcessId::default(), async move {
            loop {
                let message = current_message(rollups, DutyKind::Attestation);
                let is_signed = match node.claim(message).await {
                    Ok(held) => node.update(held, message.hash).await,
                    Err(_) => false,
                };
                if is_signed {
                    let now = world().elapsed();
                    node.recorder.record(now, SimulationEvent::PatientNodeSigned { next_at: now + PATIENT_INTERVAL });
                }
                pause(if is_signed { PATIENT_INTERVAL } else { PATIENT_BACKOFF }).await;
            }
        }));
    }

    pub(super) fn node_with_running_companion(&self, login: &'static str) -> SimulatedNode {
        let companion = SimulatedCompanion::new(self.signing_replicas.clone(), self.network.clone(), self.ids());
        drop(self.world.spawn_in(ProcessId::default(), companion.clone().keep_probing()));
        SimulatedNode { login, companion, recorder: self.recorder.clone() }
    }
}

/// Returns the message of a duty in the slot of the first rollup that is being built by the true time.
fn current_message(rollups: RollupSchedules, kind: DutyKind) -> DutyMessage {
    let duty = Duty { slot: rollups.slot_being_built(FIRST, START + world().elapsed()), kind, attester: ATTESTER };
    DutyMessage { rollup: FIRST, duty, hash: keccak256(duty.to_string()) }
}

async fn take_over([silent, waiting]: [SimulatedNode; 2], message: DutyMessage) {
    if silent.claim(message).await.is_err() {
        return;
    }
    let asked_at = world().elapsed();
    let is_taken_over = match waiting.claim(message).await {
        Ok(held) => waiting.update(held, message.hash).await,
        Err(_) => false,
    };
    if !is_taken_over {
        waiting.recorder.record(world().elapsed(), SimulationEvent::NotTakenOver { duty: message.duty, asked_at });
    }
}

async fn attest(node: SimulatedNode, rollups: RollupSchedules) {
    let asked_at = world().elapsed();
    let message = current_message(rollups, DutyKind::Attestation);
    let signing = async { Ok(node.update(node.claim(message).await?, message.hash).await) };
    let outcome = runtime::timeout(GIVEN_UP_AFTER, signing).await;
    let is_held_up = world().elapsed() - asked_at > HELD_UP_AFTER;
    if is_held_up {
        node.recorder.record(world().elapsed(), SimulationEvent::PunctualClaimHeldUp { asked_at });
    }
    // A simulated slot is so short that a claim that is held up may rightly be refused as late.
    let is_late = rollups.first().slot_at((START + world().elapsed()).as_secs()) > Some(message.duty.slot);
    let is_refused = match outcome {
        Ok(Ok(true)) => false,
        Ok(Err(ClaimFailure::Refused)) => !is_late,
        Ok(Ok(false) | Err(ClaimFailure::Failed | ClaimFailure::StillHeld)) | Err(_) => !is_held_up,
    };
    if is_refused {
        node.recorder.record(world().elapsed(), SimulationEvent::PunctualClaimRefused { duty: message.duty });
    }
}
