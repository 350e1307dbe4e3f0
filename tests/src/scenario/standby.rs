//! Tests the preference for a healthy builder (safety rule R33) on real replicas. Most races are on the cluster's second rollup,
//! which has short slots.

mod drain;
mod mainnet_timing;
mod race;
mod second_rollup;

use anyhow::Result;
use futures::future::try_join_all;
use ollin_dev_l1::NextRollup;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use self::race::{FastNode, Race};
use crate::clock::now_ms;
use crate::cluster::{CommandOutput, TestCluster};
use crate::drop_in::{TestRollup, attesters};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

/// The number of rounds. Each has one slot of another proposer, followed by [`OWN_SLOTS_PER_ROUND`] of our own.
const ROUNDS: u64 = 5;
const OWN_SLOTS_PER_ROUND: u64 = 4;
/// The time into a slot's building at which its races may still begin.
const LATE_START_MS: u64 = 500;

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("standby", &["the faster node", "slots on time", "built by it"]);
    let keys = attesters(0..FastNode::ALL.len() + 1);
    let mut cluster = TestCluster::prepare(site, "cluster", &keys).await?;
    let logins = FastNode::ALL.map(FastNode::name).into_iter().chain(["node-1", "node-2"]);
    let secrets: String = logins.map(|login| format!("{login} {}\n", cluster.access(login, &[]).secret)).collect();
    cluster.write_file("secrets", &secrets)?;
    cluster.set_env("SEQ_BLOCK_DURATION_MS", &mainnet_timing::SUB_SLOT_MS.to_string());
    cluster.start().await?;
    let floor = cluster.create(Family::V5, &keys).await?;
    let rollup = site.deploy_rollup(NextRollup { slot_duration_s: Some(4), ..NextRollup::default() }).await?;
    second_rollup::add(&cluster, rollup, &keys[0], &mut outcome).await?;
    site.wait_for_slot(floor).await?;

    let races = FastNode::ALL.into_iter().zip(&keys[1..]).map(|(fast, key)| Race::start(&cluster, rollup, fast, key));
    let mut races = try_join_all(races).await?;
    // The first slot is the one that a node leaves unfinished, and it must have ended when the races begin.
    let first = rollup.clock.slot_now() + 1;
    try_join_all(races.iter_mut().map(|race| race.prepare(&cluster, first))).await?;
    let ((), results) = tokio::try_join!(play_rounds(&mut races, rollup), mainnet_timing::play(site, &cluster, &keys[0]))?;
    results.judge(&mut outcome);
    races.iter().for_each(|race| race.judge(&mut outcome));
    check_reports(&cluster, &mut outcome).await?;
    drain::run(&mut cluster, rollup, &keys[0], &mut outcome).await?;
    Ok(outcome)
}

/// Plays only slots whose building has hardly begun. On a busy machine, delays would otherwise add up until a slot is over.
async fn play_rounds(races: &mut [Race], rollup: TestRollup) -> Result<()> {
    let is_ahead = |slot: &u64| now_ms() < rollup.clock.build_start_ms(slot - 1) + LATE_START_MS;
    let mut earliest = rollup.clock.slot_now() + 3;
    for round in 0..=ROUNDS {
        let attested = (earliest..).find(is_ahead).expect("slots do not end");
        wait_for_build_start(rollup, attested).await?;
        try_join_all(races.iter_mut().map(|race| race.attest(attested))).await?;
        // A last slot of another proposer gives the status something recent to report.
        if round == ROUNDS {
            break;
        }
        earliest = attested + OWN_SLOTS_PER_ROUND + 1;
        for slot in (attested + 1..earliest).filter(is_ahead) {
            wait_for_build_start(rollup, slot).await?;
            try_join_all(races.iter_mut().map(|race| race.build(slot))).await?;
        }
    }
    Ok(())
}

/// Checks that every replica reports exactly the unhealthy nodes, whichever replica has received their requests.
async fn check_reports(cluster: &TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
    let expected = json!({"alone": "drained", "drained": "drained", "never-attests": "not_attesting",
        "cannot-update": "not_attesting", "never-finishes": "unfinished_slot"});
    let reasons = |status: &Value| -> Value {
        let nodes = status["official_nodes"]["standby"].as_array().into_iter().flatten();
        nodes.filter_map(|one| Some((one["node"].as_str()?, one["reason"].clone()))).collect()
    };
    for id in 1..=3 {
        let status = cluster.wait_for_status(id, "the nodes on standby", |status| reasons(status) == expected).await?;
        outcome
            .check(format!("replica {id} lists the drains"), status["official_nodes"]["drained"] == json!(["alone", "drained"]));
    }
    let metrics = cluster.replica(1).public().text("/metrics").await?;
    for line in [r#"standby{node="never-finishes"} 1"#, r#"standby{node="healthy"} 0"#, r#"drained{node="alone"} 1"#] {
        outcome.check(format!("the metrics have ollin_official_{line}"), metrics.contains(&format!("ollin_official_{line}")));
    }
    let public: Value = cluster.replica(1).public().get("/cluster/status").await?;
    outcome.check("the public status names no node", !public["official_nodes"].to_string().contains("alone"));
    Ok(())
}

/// Waits until nodes of versions 5 and 6 start to build `slot`, and returns that Unix time in milliseconds.
async fn wait_for_build_start(rollup: TestRollup, slot: u64) -> Result<u64> {
    let start_ms = rollup.clock.build_start_ms(slot - 1);
    Ok(until(format!("the time to build slot {slot}"), STEP_TIMEOUT, || async { (now_ms() >= start_ms).then_some(start_ms) })
        .await?)
}

/// Runs an `ollin` command with `--json` at a follower, which forwards it to the leader.
async fn at_follower(cluster: &TestCluster, words: &[&str]) -> Result<CommandOutput> {
    cluster.ollin(cluster.leader().await? % 3 + 1, &[words, &["--json"]].concat()).await
}
