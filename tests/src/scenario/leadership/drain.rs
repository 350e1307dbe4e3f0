//! Tests `ollin cluster drain`: drains one replica, then all three, and then undoes the drains.

use std::time::Instant;

use anyhow::Result;
use ollin_schema::view::FitnessWord;

use super::{cluster, comes_to_lead, others, status};
use crate::failpoint::Point;
use crate::report::Outcome;
use crate::scenario::SETTLED;
use crate::wait::until;
use crate::world::World;

pub(in crate::scenario) async fn play(world: &mut World) -> Result<Outcome> {
    let mut outcome = Outcome::new("drain", &["step", "exit", "answer"]);
    let leader = world.settled(SETTLED).await?;
    let [first, second] = others(world, leader)?;
    // Wait until all replicas are fit, because a replica that has just started does not count as fit yet.
    let fit = || async {
        let replicas = status(world, leader).await.ok()?.leadership.replicas;
        replicas.iter().all(|one| one.class == Some(FitnessWord::Fit)).then_some(())
    };
    until("three replicas that are fit to lead", SETTLED, fit).await?;
    // Drain the leader through a follower's admin port, naming the leader with `--replica`.
    let named = ["--replica".to_owned(), leader.to_string()];
    let exit = step(world, &mut outcome, first, &named).await?;
    let (next, _) = world.acting(Some(leader), SETTLED).await?;
    outcome.check(
        format!("replica {leader} is drained and replica {next} leads"),
        exit == Some(0) && comes_to_lead(world, next).await,
    );
    outcome.check("the status says so", comes_to_be(world, leader, true).await);
    let other = if next == first { second } else { first };
    let exit = step(world, &mut outcome, other, &[]).await?;
    outcome.check(format!("replica {other}, a follower, is drained at once"), exit == Some(0));
    let (mut next, mut exit) = (next, step(world, &mut outcome, next, &[]).await?);
    // The last two replicas hand leadership back and forth until each has learned that the other is drained too. Repeat the
    // command until it is refused.
    let deadline = Instant::now() + SETTLED;
    while exit == Some(0) && Instant::now() < deadline {
        (next, _) = world.acting(None, SETTLED).await?;
        exit = step(world, &mut outcome, next, &[]).await?;
    }
    let leads = comes_to_lead(world, next).await;
    outcome.check(format!("replica {next} is the last one: it says so, exit {exit:?}, and leads on"), exit == Some(3) && leads);
    let slot = world.clock().slot_now() + 1;
    outcome.check(format!("slot {slot} is on L1 with all three drained"), world.landed_or_over(slot).await?.is_some());
    for id in [1, 2, 3] {
        let exit = step(world, &mut outcome, id, &["--undo".to_owned()]).await?;
        outcome.check(format!("the drain of replica {id} is undone"), exit == Some(0) && comes_to_be(world, id, false).await);
    }
    called_off(world, &mut outcome).await?;
    Ok(outcome)
}

/// Undoes a drain whose hand-over is still waiting for a suitable moment in the slot. Checks that the leader keeps leading and
/// that the next slot lands.
async fn called_off(world: &mut World, outcome: &mut Outcome) -> Result<()> {
    let leader = world.settled(SETTLED).await?;
    let [asked, _] = others(world, leader)?;
    let points = world.replica(leader)?.failpoints();
    points.arm(Point::ClaimCommitted)?;
    let slot = points.reached(Point::ClaimCommitted, SETTLED).await?.slot;
    let named = leader.to_string();
    let words = ["drain", "--replica", &named];
    let undo = async {
        let waits = || async {
            let decision = status(world, leader).await.ok()?.leadership.decision?;
            decision.starts_with("hands over:").then_some(())
        };
        until("a hand-over that waits", SETTLED, waits).await?;
        cluster(world, leader, &["drain", "--undo"]).await
    };
    let (drained, undone) = tokio::join!(cluster(world, asked, &words), undo);
    points.release(Point::ClaimCommitted)?;
    let ((exit, said), (undone, _)) = (drained?, undone?);
    outcome.table.row([format!("at replica {asked}: {}", words.join(" ")), format!("{exit:?}"), said.clone()]);
    outcome.check("a drain that was undone in time says so", (exit, undone) == (Some(3), Some(0)) && said.contains("called_off"));
    let landed = world.landed_or_over(slot + 1).await?.is_some();
    outcome
        .check(format!("slot {} is on L1, and replica {leader} leads", slot + 1), landed && comes_to_lead(world, leader).await);
    world.replica(leader)?.failpoints().clear()
}

async fn step(world: &World, outcome: &mut Outcome, at: u64, words: &[String]) -> Result<Option<i32>> {
    let arguments: Vec<&str> = ["drain"].into_iter().chain(words.iter().map(String::as_str)).collect();
    let (exit, said) = cluster(world, at, &arguments).await?;
    outcome.table.row([format!("at replica {at}: drain {}", words.join(" ")), format!("{exit:?}"), said]);
    Ok(exit)
}

/// Checks whether the `draining` flag in the status of replica `id` becomes equal to `drained` before a timeout.
async fn comes_to_be(world: &World, id: u64, drained: bool) -> bool {
    let look = || async { (status(world, id).await.ok()?.leadership.draining == drained).then_some(()) };
    until("a drain in the status", SETTLED, look).await.is_ok()
}
