//! Tests signing through a companion while replicas are killed, paused, drained or stopped, and while the companion itself stops
//! or dies.

use std::time::{Duration, Instant};

use anyhow::Result;
use nix::sys::signal::Signal::{SIGCONT, SIGSTOP, SIGTERM};
use serde_json::json;

use super::Setup;
use crate::drop_in::wire::{Connection, Format, request};
use crate::drop_in::{Client, Cluster, Companion, Kind, PATIENCE, Verdict, statement, token};
use crate::wait::until;

/// The time within which a replica should exit after SIGTERM. A replica that mistook a companion's connections for a node's would
/// wait 11 s for them to close, and exceed this limit.
const PROMPT_STOP: Duration = Duration::from_secs(8);

/// The fault that is injected into the companion's preferred replica.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Freeze,
    Stop,
}

pub(super) async fn play(setup: &mut Setup<'_>) -> Result<()> {
    for fault in [Fault::Kill, Fault::Freeze, Fault::Stop] {
        for (place, role) in ["leader", "follower"].into_iter().enumerate() {
            let victim = Cluster::order(setup.cluster.serving().await?)[place];
            fails_after_the_insert(setup, victim, fault, role).await?;
        }
    }
    drained(setup).await?;
    companion_stops(setup).await?;
    companion_dies(setup).await?;
    no_quorum(setup).await
}

/// Injects `fault` into the replica `victim` after a node has inserted a duty, and checks that the duty is still signed. Like an
/// official node, the test sends the signing request and the update only once.
async fn fails_after_the_insert(setup: &mut Setup<'_>, victim: u64, fault: Fault, role: &str) -> Result<()> {
    let (_companion, mut node) = setup.node_at(victim).await?;
    setup.signs(&mut node, "a duty before the fault").await;
    let (duty, token) = (setup.duty(Kind::Block(0)), token());
    node.insert(&duty, &token).await?;
    let started = Instant::now();
    match fault {
        Fault::Kill => setup.cluster.replica_mut(victim).kill()?,
        Fault::Freeze => setup.cluster.signal(victim, SIGSTOP)?,
        Fault::Stop => {
            setup.cluster.signal(victim, SIGTERM)?;
            let replica = setup.cluster.replica_mut(victim);
            until("the replica's end", PATIENCE, || std::future::ready(replica.exit_code())).await?;
            let took = started.elapsed();
            setup.outcome.goal(format!("a {role} with a companion's connections stops in {took:.1?}"), took < PROMPT_STOP);
        }
    }
    let verdict = node.finish(&duty, &token).await;
    let what = format!("{fault:?} of the {role} after an insert: {verdict:?} in {:.2?}", started.elapsed());
    setup.outcome.check(what, matches!(verdict, Ok(Verdict::Signed)));
    if let Fault::Freeze = fault {
        setup.cluster.signal(victim, SIGCONT)?;
    }
    setup.cluster.start().await
}

async fn drained(setup: &mut Setup<'_>) -> Result<()> {
    let [_, follower, _] = Cluster::order(setup.cluster.serving().await?);
    // Restart the follower to reset its refusal counters, which are checked below.
    setup.cluster.restart(follower).await?;
    let (companion, mut node) = setup.node_at(follower).await?;
    setup.cluster.ollin(follower, &["cluster", "drain"]).await?.done()?;
    setup.cluster.shows(follower, "closed ports", |status| status["official_nodes"]["ports_open"] == false).await?;
    let row = node.insert(&setup.duty(Kind::Block(0)), &token()).await?;
    let has_moved = companion.preferred().await? != setup.cluster.host(follower);
    setup.outcome.check("a drained replica is left at the first insert", row["is_new"] == "t" && has_moved);
    let is_told = companion.shows("the drain", |status| status["replicas"][0]["serves"] == false).await;
    setup.outcome.check("and the companion's status says that it does not serve", is_told.is_ok());
    let refusals = setup.cluster.status(follower).await["official_nodes"]["refusals"].take();
    let of_drain = refusals.as_array().into_iter().flatten().filter(|refusal| refusal["last"].to_string().contains("draining"));
    let inserts_only = of_drain.map(|refusal| refusal["count"].as_u64()).all(|count| count <= Some(1));
    setup.outcome.check(format!("the replica counts no probe as a refusal: {refusals}"), inserts_only);
    setup.cluster.restart(follower).await
}

async fn companion_stops(setup: &mut Setup<'_>) -> Result<()> {
    let (mut companion, mut node) = setup.node_at(1).await?;
    let (duty, token) = (setup.duty(Kind::Block(0)), token());
    node.insert(&duty, &token).await?;
    let signature = node.signature(&duty).await?;
    companion.child.signal(SIGTERM)?;
    until("the companion's closed ports", PATIENCE, || async { companion.get("/status").await.err() }).await?;
    let tag = node.update(&duty, &signature, &token).await;
    setup
        .outcome
        .check(format!("a companion that stops serves its open connections: {tag:?}"), tag.is_ok_and(|tag| tag == "UPDATE 1"));
    drop(node);
    let status = companion.child.end(PATIENCE).await?;
    setup.outcome.check(
        format!("and ends when the node has closed them: {status}"),
        status.success() && !companion.child.tail(5).contains("severed"),
    );
    Ok(())
}

async fn companion_dies(setup: &mut Setup<'_>) -> Result<()> {
    let (mut companion, mut node) = setup.node_at(1).await?;
    let other = Companion::start(&setup.cluster.access("node-2", &[2, 3, 1]), &setup.next_directory()).await?;
    let (duty, token) = (setup.duty(Kind::Attestation), token());
    node.insert(&duty, &token).await?;
    companion.child.kill()?;
    let verdicts = (node.finish(&duty, &token).await.ok(), setup.node(&other)?.sign(&duty).await?);
    setup
        .outcome
        .check(format!("a companion dies, and the other node attests: {verdicts:?}"), verdicts == (None, Verdict::Signed));
    Ok(())
}

async fn no_quorum(setup: &mut Setup<'_>) -> Result<()> {
    let (companion, node) = setup.node_at(1).await?;
    let (duty, mut connection) = (setup.duty(Kind::Bundle), Connection::open(&companion.access).await?);
    [2, 3].into_iter().try_for_each(|id| setup.cluster.signal(id, SIGSTOP))?;
    let parameters: Vec<String> = node.columns(&duty, &token()).into_iter().map(|(_, value)| value).collect();
    let (insert, started) = (request(statement::insert(node.family), &parameters, Format::Text), Instant::now());
    connection.send(&insert).await?;
    let (row, signature) = tokio::join!(connection.answer(), node.signature(&duty));
    let waited = started.elapsed();
    let hosts = [1, 2, 3].map(|id| setup.cluster.host(id).to_string());
    let words = |code: &'static str| [code, &hosts[0], &hosts[1], &hosts[2], "no answer"];
    setup.refused("an insert without a quorum", &row, &words("57P03"));
    setup.refused("a signer's call without a quorum", &signature, &words("-32002"));
    setup.outcome.check(format!("both have waited for {waited:.1?}"), waited >= Duration::from_secs(10));

    [2, 3].into_iter().try_for_each(|id| setup.cluster.signal(id, SIGCONT))?;
    companion.shows("a replica that serves", |status| status["serves"] == true).await?;
    setup.outcome.check("the node's connection has stayed open", connection.query(statement::VERSION, &[]).await.is_ok());
    let accounts = Client::new(companion.access.clone(), node.family, node.rollup)?.call("eth_accounts", json!([])).await;
    setup.outcome.check("and its signer answers again", accounts.is_ok());
    Ok(())
}
