//! The scenario in which the Ollin cluster and an official validator share one committee. Each must attest to the other's blocks,
//! and killing Ollin's leader must not cost a slot or an attestation.

mod context;
pub(super) mod crowd;
mod extras;
mod hostile;
mod keyless_nodes;
mod wallets;

use anyhow::{Result, ensure};
use context::PeerScenario;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde_json::{Value, json};

use super::metrics::series;
use super::{RunLength, ScenarioOptions};
use crate::failpoint::Failpoint;
use crate::peering::{KeyOwner, P2pIdentity};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The failpoints at which Ollin's leader is killed. Each is paired with the proposer, Ollin or the official validator, of the
/// slot in which the kill happens.
const KILLS: [(Failpoint, KeyOwner); 10] = [
    (Failpoint::BeforeFirstClaim, KeyOwner::Ollin),
    (Failpoint::ClaimCommitted, KeyOwner::Ollin),
    (Failpoint::BlockSigned, KeyOwner::Ollin),
    (Failpoint::BlockSent, KeyOwner::Ollin),
    (Failpoint::CheckpointClaimed, KeyOwner::Ollin),
    (Failpoint::AttestationClaimed, KeyOwner::Ollin),
    (Failpoint::Collecting, KeyOwner::Ollin),
    (Failpoint::BundleClaimed, KeyOwner::Ollin),
    (Failpoint::AttestationClaimed, KeyOwner::Official),
    (Failpoint::AttestationSigned, KeyOwner::Official),
];
/// The minimum number of slots that the scenario runs, even in its short form.
const MIN_SLOTS: usize = 7;
const MAX_SLOTS_PER_WAIT: usize = 24;
/// The peer score below which an official node disconnects a peer.
const DISCONNECT_SCORE: f64 = -50.0;
/// The limit on the resident memory of a replica with p2p enabled, in MiB.
const MEMORY_LIMIT_MIB: f64 = 256.0;

pub(super) async fn run_scenario(world: &mut World, request: ScenarioOptions) -> Result<ScenarioOutcome> {
    let validators_only = P2pIdentity::new()?;
    let mut stage =
        PeerScenario::start(world, "peer", request.form.pick(&[][..], std::slice::from_ref(&validators_only))).await?;
    let mut kills = KILLS.to_vec();
    kills.shuffle(&mut StdRng::seed_from_u64(request.seed));
    kills.truncate(request.form.pick(1, KILLS.len()));

    stage.warm_up().await?;
    for _ in 0..MAX_SLOTS_PER_WAIT * kills.len() {
        let side = stage.next_side().await?;
        match kills.iter().position(|(_, of)| *of == side) {
            Some(place) => stage.kill_leader_at(kills.remove(place).0).await?,
            None if kills.is_empty() && stage.checked_slots() >= MIN_SLOTS && stage.has_both_sides() => break,
            None => stage.check_next_slot("").await?,
        }
    }
    ensure!(kills.is_empty(), "no slot came for a kill at {kills:?}");
    stage.check_transactions().await?;

    if request.form == RunLength::Full {
        // The `keyless_nodes` checks run first because they need every replica in the validator's gossip mesh. The `extras`
        // checks cause one replica to be dropped from that mesh.
        keyless_nodes::run_scenario(&mut stage, &validators_only).await?;
        extras::run_scenario(&mut stage).await?;
        hostile::exceed_limits(&mut stage).await?;
    }
    check_peer_status(&mut stage).await?;
    hostile::equivocate(&mut stage).await?;
    Ok(stage.outcome)
}

/// Checks that the official validator lists no offence and gives the replicas acceptable peer scores. Also checks each replica's
/// p2p status and memory use.
async fn check_peer_status(stage: &mut PeerScenario<'_>) -> Result<()> {
    stage.peering.connect(stage.world).await?;
    let (official, outcome) = (stage.peering.official(), &mut stage.outcome);
    let offences = official.offences().await?;
    outcome.check(format!("the official validator lists no offence: {offences:?}"), offences.is_empty());
    let peers: Vec<Value> = official.rpc().call("p2p_getPeers", json!([])).await?;
    for replica in stage.world.replicas() {
        let peer_id = replica.status().await.and_then(|status| status.p2p.peer_id);
        let score = peers.iter().find(|peer| peer["id"].as_str() == peer_id.as_deref()).and_then(|peer| peer["score"].as_f64());
        let least = if stage.score_exempt.contains(&replica.id()) { DISCONNECT_SCORE } else { 0.0 };
        outcome.check(
            format!("it gives replica {} the score {}, and no less than {least}", replica.id(), json!(score)),
            score >= Some(least),
        );
    }

    let mut most_mib: f64 = 0.0;
    for replica in stage.world.replicas() {
        let look = || async {
            replica.status().await.filter(|status| status.p2p.attestations.is_some_and(|tally| tally.collected == 4))
        };
        let status = until("a slot's four attestations in the status", stage.world.clock().slots(2), look).await?;
        let (needed, ours) = (
            status.p2p.attestations.map(|tally| tally.needed),
            replica.public().call::<Vec<Value>>("p2p_getPeers", json!([])).await?,
        );
        let is_forgiving = !ours.is_empty() && ours.iter().all(|peer| peer["score"] == 0.0);
        outcome.check(
            format!("replica {} shows 4 attestations of 3 needed, and its peers with the score 0", replica.id()),
            needed == Some(3) && is_forgiving,
        );
        outcome
            .check(format!("its cluster takes evidence from gossip: rules {}", status.rules.version), status.rules.version >= 3);
        let metrics = replica.public().text("/metrics").await?;
        most_mib = series(&metrics, "process_resident_memory_bytes")
            .map(|(_, bytes)| bytes / f64::from(1 << 20))
            .fold(most_mib, f64::max);
    }
    outcome.figure("memory of a replica with p2p", format!("{most_mib:.0} MiB"));
    outcome.check(format!("a replica takes less than {MEMORY_LIMIT_MIB} MiB"), most_mib > 0.0 && most_mib < MEMORY_LIMIT_MIB);
    Ok(())
}
