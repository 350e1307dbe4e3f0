//! Tests signing through a companion while replicas are killed, paused, drained or stopped, and while the companion itself stops
//! or dies.

use std::time::{Duration, Instant};

use anyhow::Result;
use nix::sys::signal::Signal::{SIGCONT, SIGSTOP, SIGTERM};
use serde_json::json;

use super::CompanionScenario;
use crate::cluster::TestCluster;
use crate::drop_in::wire::{ParameterFormat, PgTestClient, request};
use crate::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDutyKind, new_lock_token, statement};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The time within which a replica should exit after SIGTERM while a companion is connected. A stopping replica waits 11 s for an
/// official node's direct connections to close, so it would exceed this limit if it mistook the companion for a node.
const MAX_STOP_TIME: Duration = Duration::from_secs(8);

/// The fault that is injected into the replica that the companion tries first.
#[derive(Clone, Copy, Debug)]
enum PreferredReplicaFault {
    Kill,
    Freeze,
    Stop,
}

pub(super) async fn run_scenario(setup: &mut CompanionScenario<'_>) -> Result<()> {
    for fault in [PreferredReplicaFault::Kill, PreferredReplicaFault::Freeze, PreferredReplicaFault::Stop] {
        for (place, role) in ["leader", "follower"].into_iter().enumerate() {
            let victim = TestCluster::ids_starting_with(setup.cluster.wait_until_serving().await?)[place];
            fails_after_the_insert(setup, victim, fault, role).await?;
        }
    }
    drained(setup).await?;
    companion_stops(setup).await?;
    companion_dies(setup).await?;
    no_quorum(setup).await
}

/// Injects `fault` into the replica `victim` after a node has claimed a duty with its `INSERT`, and checks that the duty is still
/// signed. Like an official node, the test does not retry the signing request or the `UPDATE` that follow.
async fn fails_after_the_insert(
    setup: &mut CompanionScenario<'_>,
    victim: u64,
    fault: PreferredReplicaFault,
    role: &str,
) -> Result<()> {
    let (_companion, mut node) = setup.node_at(victim).await?;
    setup.signs(&mut node, "a duty before the fault").await;
    let (duty, token) = (setup.duty(TestDutyKind::Block(0)), new_lock_token());
    node.insert(&duty, &token).await?;
    let started = Instant::now();
    match fault {
        PreferredReplicaFault::Kill => setup.cluster.replica_mut(victim).kill()?,
        PreferredReplicaFault::Freeze => setup.cluster.signal(victim, SIGSTOP)?,
        PreferredReplicaFault::Stop => {
            setup.cluster.signal(victim, SIGTERM)?;
            let replica = setup.cluster.replica_mut(victim);
            until("the replica's end", STEP_TIMEOUT, || std::future::ready(replica.exit_code())).await?;
            let took = started.elapsed();
            setup
                .outcome
                .optional_check(format!("a {role} with a companion's connections stops in {took:.1?}"), took < MAX_STOP_TIME);
        }
    }
    let verdict = node.finish(&duty, &token).await;
    let what = format!("{fault:?} of the {role} after an insert: {verdict:?} in {:.2?}", started.elapsed());
    setup.outcome.check(what, matches!(verdict, Ok(SigningOutcome::Signed)));
    if let PreferredReplicaFault::Freeze = fault {
        setup.cluster.signal(victim, SIGCONT)?;
    }
    setup.cluster.start().await
}

async fn drained(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let [_, follower, _] = TestCluster::ids_starting_with(setup.cluster.wait_until_serving().await?);
    // Restart the follower to reset its refusal counters, which are checked below.
    setup.cluster.restart_gracefully(follower).await?;
    let (companion, mut node) = setup.node_at(follower).await?;
    setup.cluster.ollin(follower, &["cluster", "drain"]).await?.ensure_success()?;
    setup.cluster.wait_for_status(follower, "closed ports", |status| status["official_nodes"]["ports_open"] == false).await?;
    let row = node.insert(&setup.duty(TestDutyKind::Block(0)), &new_lock_token()).await?;
    let has_moved = companion.preferred().await? != setup.cluster.host(follower);
    setup.outcome.check("a drained replica is left at the first insert", row["is_new"] == "t" && has_moved);
    let is_told = companion.wait_for_status("the drain", |status| status["replicas"][0]["serves"] == false).await;
    setup.outcome.check("and the companion's status says that it does not serve", is_told.is_ok());
    let refusals = setup.cluster.status(follower).await["official_nodes"]["refusals"].take();
    let of_drain = refusals.as_array().into_iter().flatten().filter(|refusal| refusal["last"].to_string().contains("draining"));
    let inserts_only = of_drain.map(|refusal| refusal["count"].as_u64()).all(|count| count <= Some(1));
    setup.outcome.check(format!("the replica counts no probe as a refusal: {refusals}"), inserts_only);
    setup.cluster.restart_gracefully(follower).await
}

async fn companion_stops(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (mut companion, mut node) = setup.node_at(1).await?;
    let (duty, token) = (setup.duty(TestDutyKind::Block(0)), new_lock_token());
    node.insert(&duty, &token).await?;
    let signature = node.signature(&duty).await?;
    companion.child.signal(SIGTERM)?;
    until("the companion's closed ports", STEP_TIMEOUT, || async { companion.get("/status").await.err() }).await?;
    let tag = node.update(&duty, &signature, &token).await;
    setup
        .outcome
        .check(format!("a companion that stops serves its open connections: {tag:?}"), tag.is_ok_and(|tag| tag == "UPDATE 1"));
    drop(node);
    let status = companion.child.wait_for_exit(STEP_TIMEOUT).await?;
    setup.outcome.check(
        format!("and ends when the node has closed them: {status}"),
        status.success() && !companion.child.tail(5).contains("severed"),
    );
    Ok(())
}

async fn companion_dies(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (mut companion, mut node) = setup.node_at(1).await?;
    let other = CompanionProcess::start(&setup.cluster.access("node-2", &[2, 3, 1]), &setup.next_directory()).await?;
    let (duty, token) = (setup.duty(TestDutyKind::Attestation), new_lock_token());
    node.insert(&duty, &token).await?;
    companion.child.kill()?;
    let verdicts = (node.finish(&duty, &token).await.ok(), setup.node(&other)?.sign(&duty).await?);
    setup
        .outcome
        .check(format!("a companion dies, and the other node attests: {verdicts:?}"), verdicts == (None, SigningOutcome::Signed));
    Ok(())
}

async fn no_quorum(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (companion, node) = setup.node_at(1).await?;
    let (duty, mut connection) = (setup.duty(TestDutyKind::Bundle), PgTestClient::open(&companion.access).await?);
    [2, 3].into_iter().try_for_each(|id| setup.cluster.signal(id, SIGSTOP))?;
    let parameters: Vec<String> = node.columns(&duty, &new_lock_token()).into_iter().map(|(_, value)| value).collect();
    let (insert, started) = (request(statement::insert(node.family), &parameters, ParameterFormat::Text), Instant::now());
    connection.send(&insert).await?;
    let (row, signature) = tokio::join!(connection.read_result(), node.signature(&duty));
    let waited = started.elapsed();
    let hosts = [1, 2, 3].map(|id| setup.cluster.host(id).to_string());
    let words = |code: &'static str| [code, &hosts[0], &hosts[1], &hosts[2], "no answer"];
    setup.refused("an insert without a quorum", &row, &words("57P03"));
    setup.refused("a signer's call without a quorum", &signature, &words("-32002"));
    setup.outcome.check(format!("both have waited for {waited:.1?}"), waited >= Duration::from_secs(10));

    [2, 3].into_iter().try_for_each(|id| setup.cluster.signal(id, SIGCONT))?;
    companion.wait_for_status("a replica that serves", |status| status["serves"] == true).await?;
    setup.outcome.check("the node's connection has stayed open", connection.query(statement::VERSION, &[]).await.is_ok());
    let accounts = SignerClient::new(companion.access.clone(), node.family, node.rollup)?.call("eth_accounts", json!([])).await;
    setup.outcome.check("and its signer answers again", accounts.is_ok());
    Ok(())
}
