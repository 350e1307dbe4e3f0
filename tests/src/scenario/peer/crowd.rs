//! The scenario in which the cluster and an official validator attest to each other among 50 further peers, of which 10 misbehave.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{PROOF_FIELDS, Proof, Tx, TxHash};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};

use super::MEMORY_LIMIT_MIB;
use super::context::PeerScenario;
use crate::failpoint::Failpoint;
use crate::peering::{Crowd, CrowdPeer, CrowdRole};
use crate::report::ScenarioOutcome;
use crate::scenario::metrics::series;
use crate::traffic;
use crate::world::World;

const SLOTS: usize = 20;
/// The number of slots before the leader is killed. In each of them a peer sends a padded transaction.
const SLOTS_BEFORE_KILL: usize = 10;

pub(in crate::scenario) async fn run_scenario(world: &mut World, seed: u64) -> Result<ScenarioOutcome> {
    let mut stage = PeerScenario::start(world, "crowd", &[]).await?;
    let crowd = Crowd::join(stage.world, &stage.peering).await?;
    stage.skip_begun_slots();
    stage.warm_up().await?;
    let (end, connections) = (stage.checked_slots() + SLOTS, stage.peering.connections_made());

    let (mut random, mut padded) = (StdRng::seed_from_u64(seed), Vec::new());
    for _ in 0..SLOTS_BEFORE_KILL {
        let tx = incompressible_transaction(stage.world, &mut random)?;
        crowd.send_padded(&tx).await?;
        padded.push(tx.hash);
        stage.check_next_slot("").await?;
    }
    check_memory(&mut stage, "before the kill")?;
    stage.kill_leader_at(Failpoint::AttestationClaimed).await?;
    let killed = stage.last_restarted().context("no replica was killed")?;
    while stage.checked_slots() < end {
        stage.check_next_slot("").await?;
    }

    check_memory(&mut stage, "at the end")?;
    check_official_validator(&mut stage, connections, killed).await?;
    let peers = crowd.wait_until_connected().await?;
    check_honest_peers(&mut stage, &peers, killed).await?;
    check_misbehaving_peers(&mut stage, &peers, &padded).await?;
    Ok(stage.outcome)
}

/// Builds a transaction with a random proof. A few of them fill the receive window of a peer that does not read.
fn incompressible_transaction(world: &World, random: &mut StdRng) -> Result<Tx> {
    let field = |_| Fr::from_be_bytes(&std::array::from_fn(|index| if index == 0 { 0 } else { random.random() }));
    let proof = Proof::new((0..PROOF_FIELDS).map(field).collect::<Result<_, _>>()?)?;
    Ok(Tx { proof, ..traffic::build_tx(world, |_| ()) })
}

fn check_memory(stage: &mut PeerScenario<'_>, when: &str) -> Result<()> {
    for replica in stage.world.replicas() {
        let status = std::fs::read_to_string(format!("/proc/{}/status", replica.child().context("a replica is down")?.pid()))?;
        let peak_kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next());
        let (id, mib) = (replica.id(), peak_kib.context("the kernel reports no peak memory")?.parse::<f64>()? / 1024.0);
        stage
            .outcome
            .check(format!("{when}, replica {id} has peaked at {mib:.0} of {MEMORY_LIMIT_MIB} MiB"), mib < MEMORY_LIMIT_MIB);
    }
    Ok(())
}

/// Checks that the official validator lists no offence, and that only the killed replica has had to connect to it again.
async fn check_official_validator(
    stage: &mut PeerScenario<'_>,
    mut connections: BTreeMap<u64, usize>,
    killed: u64,
) -> Result<()> {
    let official = stage.peering.official();
    let offences = official.offences().await?;
    stage.outcome.check(format!("the official validator lists no offence: {offences:?}"), offences.is_empty());
    *connections.entry(killed).or_default() += 1;
    let made = stage.peering.connections_made();
    stage
        .outcome
        .check(format!("it has disconnected no replica: connections {made:?}, expected {connections:?}"), made == connections);
    Ok(())
}

async fn check_honest_peers(stage: &mut PeerScenario<'_>, peers: &[CrowdPeer], killed: u64) -> Result<()> {
    let honest = || peers.iter().filter(|peer| peer.role == CrowdRole::Honest);
    let killed =
        stage.world.replica(killed)?.status().await.and_then(|status| status.p2p.peer_id).context("a replica's peer id")?;
    let kept = honest().filter(|peer| peer.goodbyes == 0 && peer.dropped_by.iter().all(|node| *node == killed)).count();
    stage.outcome.check(format!("{kept} of 40 honest peers were never banned or disconnected by a running replica"), kept == 40);
    for replica in stage.world.replicas() {
        let known: Vec<Value> = replica.public().call("p2p_getPeers", json!([])).await?;
        let unpenalized = honest().filter(|peer| known.iter().any(|one| one["id"] == peer.id && one["score"] == 0.0)).count();
        stage.outcome.check(format!("replica {} gives {unpenalized} of them the score 0", replica.id()), unpenalized == 40);
    }
    Ok(())
}

async fn check_misbehaving_peers(stage: &mut PeerScenario<'_>, peers: &[CrowdPeer], padded: &[TxHash]) -> Result<()> {
    let (outcome, with_role) = (&mut stage.outcome, |role| peers.iter().filter(move |peer| peer.role == role));
    outcome.check("the peers that flood are sent away", with_role(CrowdRole::Flooder).all(|peer| peer.goodbyes > 0));
    // The killed replica accounts for one disconnect.
    outcome.check("the peers that do not read are dropped", with_role(CrowdRole::Idle).all(|peer| peer.dropped_by.len() > 1));
    let fewest = with_role(CrowdRole::Twice).map(|peer| peer.attestations).min().unwrap_or(0);
    outcome.check(format!("a peer that dials twice has received {fewest} attestations"), fewest >= 3 * SLOTS);
    outcome.check("no peer has received padding", peers.iter().all(|peer| peer.padded == 0));
    let landed: Vec<TxHash> = traffic::transactions_on_l1(stage.world, 0).await?.into_values().flatten().collect();
    outcome.check("the transactions that arrived only with padding have landed", padded.iter().all(|hash| landed.contains(hash)));

    let mut metrics = String::new();
    for replica in stage.world.replicas() {
        metrics += &replica.public().text("/metrics").await?;
    }
    for reason in ["near_slot", "queue_full", "gossip_quota", "unread_gossip", "padded"] {
        let counts = series(&metrics, "ollin_p2p_refusals_total").filter(|(labels, _)| labels.contains(reason));
        let count: f64 = counts.map(|(_, count)| count).sum();
        outcome.check(format!("the metrics count {count} refusals as {reason}"), count > 0.0);
    }
    Ok(())
}
