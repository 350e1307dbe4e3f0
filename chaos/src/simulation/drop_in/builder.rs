//! Two simulated official nodes that race for the slots of one proposer. The faster one signs everything, and lands nothing.

use std::time::Duration;

use alloy_primitives::keccak256;
use ollin_consensus::simulation::ProcessId;
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::units::Slot;

use super::node::{DutyMessage, SimulatedNode};
use super::rollup::{FIRST, START};
use crate::simulation::cluster::SimulatedCluster;
use crate::simulation::network::world;
use crate::simulation::payload::ATTESTER;
use crate::simulation::process::pause;

pub(super) const FAILING_BUILDER: &str = "node-1";
pub(super) const HEALTHY_BUILDER: &str = "node-2";
/// The time by which the healthy node is behind.
const HEAD_START: Duration = Duration::from_millis(300);
/// The number of slots from one of the proposer's slots to its next.
const SLOTS_APART: u32 = 3;

impl SimulatedCluster {
    pub(in crate::simulation) fn start_builders(&self) {
        let [failing, healthy] = [FAILING_BUILDER, HEALTHY_BUILDER].map(|login| self.node_with_running_companion(login));
        let (rollups, l1) = (self.rollups, self.endpoints.clone());
        drop(self.world.spawn_in(ProcessId::default(), async move {
            // The building of a slot starts one L1 block before a slot does.
            pause(rollups.slot().saturating_sub(Duration::from_secs(1))).await;
            loop {
                let slot = rollups.slot_being_built(FIRST, START + world().elapsed());
                let (failing, healthy, l1) = (failing.clone(), healthy.clone(), l1.clone());
                drop(world().spawn(async move {
                    if build(&failing, slot).await {
                        l1.lose_checkpoint(slot);
                    }
                }));
                drop(world().spawn(async move {
                    pause(HEAD_START).await;
                    build(&healthy, slot).await;
                }));
                pause(SLOTS_APART * rollups.slot()).await;
            }
        }));
    }
}

/// Signs a proposer's duties in order, and returns true if the node has got them all.
async fn build(node: &SimulatedNode, slot: Slot) -> bool {
    for kind in [DutyKind::FIRST_BLOCK, DutyKind::CheckpointProposal, DutyKind::AttestationsAndSigners] {
        let duty = Duty { slot, kind, attester: ATTESTER };
        let message = DutyMessage { rollup: FIRST, duty, hash: keccak256(format!("{duty} {}", node.login)) };
        let asked_at = world().elapsed();
        let Ok(held) = node.claim(message).await else { return false };
        node.record_signature(message, asked_at);
        node.update(held, message.hash).await;
    }
    true
}
