//! The scenario in which the cluster and an official validator attest to each other among 50 further peers, of which 10 misbehave.

mod observations;

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use observations::Observations;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{PROOF_FIELDS, Proof, Tx, TxHash};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::context::PeerScenario;
use super::{DISCONNECT_SCORE, MEMORY_LIMIT_MIB};
use crate::failpoint::Failpoint;
use crate::peering::{CONNECT_TIMEOUT, Crowd, CrowdRole};
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::scenario::metrics::series;
use crate::traffic;
use crate::wait::until;
use crate::world::World;

const SLOTS: usize = 20;
const MIN_SLOTS_BEFORE_KILL: usize = 10;
const MAX_SLOTS_BEFORE_KILL: usize = 26;
const MIN_SLOTS_AFTER_KILL: usize = 3;
const HONEST_PEERS: usize = 40;

pub(in crate::scenario) async fn run_scenario(world: &mut World, seed: u64) -> Result<ScenarioOutcome> {
    let mut stage = PeerScenario::start(world, "crowd", &[]).await?;
    let mut connections = stage.peering.connections_made();
    let crowd = Crowd::join(stage.world, &stage.peering).await?;
    stage.skip_begun_slots();
    stage.warm_up().await?;
    let (first_slot, end) = (stage.slot, stage.checked_slots() + SLOTS);

    // Until the kill, every disconnect is a replica's decision, and every replica's metrics are complete.
    let padded = send_padded_transactions(&mut stage, &crowd, seed).await?;
    let seen = Observations::collect(stage.world, &crowd).await?;
    check_misbehaving_peers(&mut stage, &seen).await?;
    check_honest_peers(&mut stage, &seen, None).await?;
    check_official_validator(&mut stage, &seen, &connections).await?;
    check_memory(&mut stage, "before the kill")?;

    stage.kill_leader_at(Failpoint::AttestationClaimed).await?;
    let killed = stage.last_restarted().context("no replica was killed")?;
    *connections.entry(killed).or_default() += 1;
    let end = end.max(stage.checked_slots() + MIN_SLOTS_AFTER_KILL);
    // Proposers are chosen at random, so further slots may be needed until both sides have proposed.
    while stage.checked_slots() < end || !stage.has_both_sides() {
        stage.check_next_slot("").await?;
    }

    crowd.wait_until_connected().await?;
    let seen = Observations::collect(stage.world, &crowd).await?;
    check_honest_peers(&mut stage, &seen, Some(killed)).await?;
    check_official_validator(&mut stage, &seen, &connections).await?;
    check_memory(&mut stage, "at the end")?;
    check_deliveries(&mut stage, &crowd, first_slot).await?;
    check_padding(&mut stage, &seen, &padded).await?;
    Ok(stage.outcome)
}

/// Checks the slots before the kill, and lets a peer send a padded transaction in each. It goes on until every replica has dropped
/// the peers that do not read, because chance decides how much a replica forwards to them. Returns the transactions' hashes.
async fn send_padded_transactions(stage: &mut PeerScenario<'_>, crowd: &Crowd, seed: u64) -> Result<Vec<TxHash>> {
    let (mut random, mut padded) = (StdRng::seed_from_u64(seed), Vec::new());
    for slots in 1..=MAX_SLOTS_BEFORE_KILL {
        let tx = incompressible_transaction(stage.world, &mut random)?;
        crowd.send_padded(&tx).await?;
        padded.push(tx.hash);
        stage.check_next_slot("").await?;
        if slots >= MIN_SLOTS_BEFORE_KILL
            && Observations::collect(stage.world, crowd).await?.has_every_replica_dropped(CrowdRole::Idle)
        {
            break;
        }
    }
    Ok(padded)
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

/// Checks that the official validator lists no offence and has every replica as a peer, and that the replicas have connected to it
/// only as often as `expected`.
async fn check_official_validator(
    stage: &mut PeerScenario<'_>,
    seen: &Observations,
    expected: &BTreeMap<u64, usize>,
) -> Result<()> {
    let (official, outcome) = (stage.peering.official(), &mut stage.outcome);
    let offences = official.offences().await?;
    outcome.check(format!("the official validator lists no offence: {offences:?}"), offences.is_empty());
    for (replica, peer_id) in &seen.replicas {
        let look = || async { peer_scores(&official.rpc()).await.ok()?.remove(peer_id) };
        let score = until(format!("replica {replica} as a peer of the official validator"), CONNECT_TIMEOUT, look).await?;
        outcome.check(format!("it keeps replica {replica} as a peer, with the score {score:.0}"), score >= DISCONNECT_SCORE);
    }
    let made = stage.peering.connections_made();
    outcome.check(format!("it has disconnected no replica: connections {made:?}, expected {expected:?}"), made == *expected);
    Ok(())
}

async fn check_honest_peers(stage: &mut PeerScenario<'_>, seen: &Observations, killed: Option<u64>) -> Result<()> {
    let (honest, killed) = (|| seen.with_role(CrowdRole::Honest), killed.and_then(|replica| seen.replicas.get(&replica)));
    let kept = honest().filter(|peer| peer.goodbyes == 0 && peer.dropped_by.iter().all(|node| Some(node) == killed)).count();
    stage.outcome.check(
        format!("{kept} of {HONEST_PEERS} honest peers were never banned or disconnected by a running replica"),
        kept == HONEST_PEERS,
    );
    for replica in stage.world.replicas() {
        // A replica lists a peer only after their handshake, which may still be running at the restarted replica.
        let look = || async {
            peer_scores(replica.public()).await.ok().filter(|known| honest().all(|peer| known.contains_key(&peer.id)))
        };
        let scores = until(format!("every honest peer at replica {}", replica.id()), CONNECT_TIMEOUT, look).await?;
        let unpenalized = honest().filter(|peer| scores[&peer.id] >= 0.0).count();
        stage
            .outcome
            .check(format!("replica {} gives {unpenalized} of them the score 0", replica.id()), unpenalized == HONEST_PEERS);
    }
    Ok(())
}

async fn check_misbehaving_peers(stage: &mut PeerScenario<'_>, seen: &Observations) -> Result<()> {
    let outcome = &mut stage.outcome;
    outcome.check("every replica has dropped every peer that floods", seen.has_every_replica_dropped(CrowdRole::Flooder));
    outcome.check("each of those peers has received a goodbye", seen.with_role(CrowdRole::Flooder).all(|peer| peer.goodbyes > 0));
    outcome.check("every replica has dropped every peer that does not read", seen.has_every_replica_dropped(CrowdRole::Idle));
    for replica in stage.world.replicas() {
        let metrics = replica.public().text("/metrics").await?;
        for reason in ["near_slot", "queue_full", "gossip_quota", "unread_gossip", "padded"] {
            let counts = series(&metrics, "ollin_p2p_refusals_total").filter(|(labels, _)| labels.contains(reason));
            let count: f64 = counts.map(|(_, count)| count).sum();
            outcome.check(format!("replica {} counts {count} refusals as {reason}", replica.id()), count > 0.0);
        }
    }
    Ok(())
}

/// Checks that the peers that dial twice have received each of the cluster's attestations in the slots checked since `first_slot`.
async fn check_deliveries(stage: &mut PeerScenario<'_>, crowd: &Crowd, first_slot: u64) -> Result<()> {
    let (world, slots) = (&*stage.world, first_slot..stage.slot);
    let missing = || async { Observations::collect(world, crowd).await?.missing_attestations(world.l1_info(), &slots) };
    // The last slot's attestations may still be on their way. After a timeout, the check below names what is missing.
    drop(until("the last attestations", world.clock().slots(1), || async { missing().await.ok().filter(Vec::is_empty) }).await);
    let missing = missing().await?;
    stage
        .outcome
        .check(format!("the peers that dial twice miss none of the cluster's attestations: {missing:?}"), missing.is_empty());
    Ok(())
}

async fn check_padding(stage: &mut PeerScenario<'_>, seen: &Observations, padded: &[TxHash]) -> Result<()> {
    stage.outcome.check("no peer has received padding", seen.peers.iter().all(|peer| peer.padded == 0));
    let landed: Vec<TxHash> = traffic::transactions_on_l1(stage.world, 0).await?.into_values().flatten().collect();
    stage
        .outcome
        .check("the transactions that arrived only with padding have landed", padded.iter().all(|hash| landed.contains(hash)));
    Ok(())
}

/// Returns the scores that a node gives its connected peers, by peer id.
async fn peer_scores(node: &Rpc) -> Result<BTreeMap<String, f64>> {
    let peers: Vec<Value> = node.call("p2p_getPeers", json!([])).await?;
    Ok(peers.iter().filter_map(|peer| Some((peer["id"].as_str()?.to_owned(), peer["score"].as_f64()?))).collect())
}
