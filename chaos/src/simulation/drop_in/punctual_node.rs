//! A simulated official node that makes no mistake. Its claims measure for how long a faulty host pauses the signing.

use std::time::Duration;

use alloy_primitives::keccak256;
use futures::StreamExt;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use ollin_consensus::simulation::ProcessId;
use ollin_consensus::{HoldRequest, Holder};
use ollin_guard::{Duty, DutyKind};

use super::nodes::new_holder;
use super::replica::{ClaimAnswer, SigningReplicas};
use super::rollup::{FIRST, RollupSchedules, START};
use crate::simulation::cluster::SimulatedCluster;
use crate::simulation::network::{SimulatedNetwork, world};
use crate::simulation::payload::ATTESTER;
use crate::simulation::process::pause;
use crate::simulation::trace::{SimulationEvent, TraceRecorder};

const CLAIM_INTERVAL: Duration = Duration::from_millis(700);
/// The time after which the companion also asks the next replica.
const COPY_DELAY: Duration = Duration::from_millis(250);
/// The number of copies after which a claim counts as held up. They take the 2 s for which the ports repeat an early claim.
const MAX_COPIES: usize = 9;

#[derive(Clone)]
struct PunctualNode {
    replicas: SigningReplicas,
    network: SimulatedNetwork,
    recorder: TraceRecorder,
    rollups: RollupSchedules,
    holder: Holder,
}

impl SimulatedCluster {
    /// Starts the node. It claims the attestation of the slot being built again and again, and each claim needs a commit.
    pub(in crate::simulation) fn start_punctual_node(&self, from: Duration) {
        let node = PunctualNode {
            replicas: self.signing_replicas.clone(),
            network: self.network.clone(),
            recorder: self.recorder.clone(),
            rollups: self.rollups,
            holder: new_holder("node-3"),
        };
        drop(self.world.spawn_in(ProcessId::default(), async move {
            pause(from).await;
            loop {
                drop(world().spawn(node.clone().attest()));
                pause(CLAIM_INTERVAL).await;
            }
        }));
    }
}

impl PunctualNode {
    async fn attest(self) {
        let asked_at = world().elapsed();
        let duty = Duty {
            slot: self.rollups.slot_being_built(FIRST, START + asked_at),
            kind: DutyKind::Attestation,
            attester: ATTESTER,
        };
        let hold = HoldRequest { duty, hash: keccak256(duty.to_string()), holder: Some(self.holder.clone()), replaces: None };
        let event = match self.send(hold).await {
            ClaimAnswer::Granted => return,
            ClaimAnswer::Refused => SimulationEvent::PunctualClaimRefused { duty },
            ClaimAnswer::TooEarly | ClaimAnswer::Unavailable => SimulationEvent::PunctualClaimHeldUp { asked_at },
        };
        self.recorder.record(world().elapsed(), event);
    }

    /// Sends copies of the claim to the replicas in turn, and returns the first final answer.
    async fn send(&self, hold: HoldRequest) -> ClaimAnswer {
        let mut replicas = self.replicas.all();
        replicas.retain(|replica| self.network.admits_clients(replica.site.host));
        let first = usize::try_from(world().below(replicas.len() as u64)).unwrap_or_default();
        let mut copies = FuturesUnordered::new();
        for replica in replicas.into_iter().cycle().skip(first).take(MAX_COPIES) {
            let hold = hold.clone();
            copies.push(world().spawn_in(replica.process, async move { replica.claim(FIRST, hold).await }));
            let mut delay = world().sleep(COPY_DELAY);
            while let Either::Left((Some(answer), _)) = select(copies.next(), &mut delay).await {
                if let Some(answer @ (ClaimAnswer::Granted | ClaimAnswer::Refused)) = answer {
                    return answer;
                }
            }
            delay.await;
        }
        ClaimAnswer::Unavailable
    }
}
