//! Tests `ollin cluster drain`: drains one replica, then all three, and then undoes the drains.

use anyhow::Result;
use ollin_schema::view::{DutyState, FitnessClass};
use serde_json::Value;

use super::{becomes, cluster, others, status};
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("drain", &["step", "exit", "answer"]);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let [first, second] = others(world, leader)?;
    // Wait until all replicas are fit, because a replica that has just started does not count as fit yet.
    let fit = || async {
        let replicas = status(world, leader).await.ok()?.leadership.replicas;
        replicas.iter().all(|one| one.class == Some(FitnessClass::Fit)).then_some(())
    };
    until("three replicas that are fit to lead", SETTLE_TIMEOUT, fit).await?;
    // Drain the leader through a follower's admin port, naming the leader with `--replica`.
    let named = ["--replica".to_owned(), leader.to_string()];
    let exit = step(world, &mut outcome, first, &named).await?;
    let (next, _) = world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await?;
    outcome.check(
        format!("replica {leader} is drained and replica {next} leads"),
        exit == Some(0) && becomes(world, next, DutyState::Active).await,
    );
    outcome.check("the status says so", draining_becomes(world, leader, true).await);
    let other = if next == first { second } else { first };
    let exit = step(world, &mut outcome, other, &[]).await?;
    outcome.check(format!("replica {other}, a follower, is drained at once"), exit == Some(0));
    let knows_drains = |status: &Value| {
        let reports = status["leadership"]["replicas"].as_array().into_iter().flatten();
        reports.filter(|report| report["class"] == "draining").count() == 2
    };
    world.wait_for_status(next, "the drains of both other replicas", knows_drains).await?;
    let exit = step(world, &mut outcome, next, &[]).await?;
    let leads = becomes(world, next, DutyState::Active).await;
    outcome.check(format!("replica {next} is the last one: it says so, exit {exit:?}, and leads on"), exit == Some(3) && leads);
    let slot = world.clock().slot_now() + 1;
    outcome.check(format!("slot {slot} is on L1 with all three drained"), world.wait_for_slot_result(slot).await?.is_some());
    for id in [1, 2, 3] {
        let exit = step(world, &mut outcome, id, &["--undo".to_owned()]).await?;
        outcome
            .check(format!("the drain of replica {id} is undone"), exit == Some(0) && draining_becomes(world, id, false).await);
    }
    undo_pending_drain(world, &mut outcome).await?;
    Ok(outcome)
}

/// Undoes a drain whose hand-over is still waiting for a suitable moment in the slot. Checks that the leader keeps leading and
/// that the next slot lands.
async fn undo_pending_drain(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let [asked, _] = others(world, leader)?;
    let points = world.replica(leader).failpoints();
    points.arm(Failpoint::ClaimCommitted)?;
    let slot = points.wait_for_hit(Failpoint::ClaimCommitted, SETTLE_TIMEOUT).await?.slot;
    let named = leader.to_string();
    let words = ["drain", "--replica", &named];
    let undo = async {
        let waits = || async {
            let decision = status(world, leader).await.ok()?.leadership.decision?;
            decision.starts_with("hands over:").then_some(())
        };
        until("a hand-over that waits", SETTLE_TIMEOUT, waits).await?;
        cluster(world, leader, &["drain", "--undo"]).await
    };
    let (drained, undone) = tokio::join!(cluster(world, asked, &words), undo);
    points.release(Failpoint::ClaimCommitted)?;
    let ((exit, said), (undone, _)) = (drained?, undone?);
    outcome.table.row([format!("at replica {asked}: {}", words.join(" ")), format!("{exit:?}"), said.clone()]);
    outcome.check("a drain that was undone in time says so", (exit, undone) == (Some(3), Some(0)) && said.contains("called_off"));
    let landed = world.wait_for_slot_result(slot + 1).await?.is_some();
    outcome.check(
        format!("slot {} is on L1, and replica {leader} leads", slot + 1),
        landed && becomes(world, leader, DutyState::Active).await,
    );
    world.replica(leader).failpoints().clear()
}

async fn step(world: &World, outcome: &mut ScenarioOutcome, at: u64, words: &[String]) -> Result<Option<i32>> {
    let arguments: Vec<&str> = ["drain"].into_iter().chain(words.iter().map(String::as_str)).collect();
    let (exit, said) = cluster(world, at, &arguments).await?;
    outcome.table.row([format!("at replica {at}: drain {}", words.join(" ")), format!("{exit:?}"), said]);
    Ok(exit)
}

/// Checks whether the `draining` flag in the status of replica `id` becomes equal to `drained` before a timeout.
async fn draining_becomes(world: &World, id: u64, drained: bool) -> bool {
    let look = || async { (status(world, id).await.ok()?.leadership.draining == drained).then_some(()) };
    until("a drain in the status", SETTLE_TIMEOUT, look).await.is_ok()
}
