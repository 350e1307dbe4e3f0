//! Demotes, replaces and removes the current leader, each with a single command, while the cluster keeps building slots.

use anyhow::{Context, Result};
use serde_json::Value;

use super::members::{check_removed, others, raft_id, run, status, voters};
use crate::cluster::TestReplicaKind;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// Demotes, replaces and removes the leader in turn. Returns the Raft ids that were assigned to the two new replicas.
pub(super) async fn leaders_leave(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<Vec<u64>> {
    demoted(world, outcome).await?;
    let file = world.cluster_file().display().to_string();

    // Replace the leader with the new replica 7, sending the command to a follower's admin port.
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let via = others(&status(world, leader).await?, leader).first().copied().context("no followers")?;
    world.prepare_replica(7, TestReplicaKind::Full).await?;
    world.replica_mut(7).start()?;
    let name = leader.to_string();
    let words = ["replace", &name, "7", "--cluster-file", &file];
    let replaced = run(world, via, &words).await?;
    handed_over(&replaced, leader, outcome);
    outcome.check("3 voters after the leader was replaced", voters(&replaced) == 3);
    check_removed(world, leader, outcome).await?;
    let again = run(world, via, &words).await?;
    outcome.check("to replace it again changes nothing", is_already(&again));

    // Remove the leader through its own admin port. Replica 8 is first added as a fourth voter, so that three voters remain.
    world.prepare_replica(8, TestReplicaKind::Full).await?;
    world.replica_mut(8).start()?;
    let added = run(world, 7, &["add", "8", "--cluster-file", &file]).await?;
    run(world, 7, &["promote", "8"]).await?;
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let name = leader.to_string();
    let removed = run(world, leader, &["remove", &name]).await?;
    handed_over(&removed, leader, outcome);
    outcome.check("3 voters after the leader was removed", voters(&removed) == 3);
    check_removed(world, leader, outcome).await?;
    let via = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let again = run(world, via, &["remove", &name]).await?;
    outcome.check("to remove it again changes nothing", is_already(&again));
    Ok(vec![raft_id(&replaced)?, raft_id(&added)?])
}

/// Demotes the leader to a learner, checks that it keeps running, and promotes it to a voter again.
async fn demoted(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let name = leader.to_string();
    let demoted = run(world, leader, &["demote", &name]).await?;
    handed_over(&demoted, leader, outcome);
    outcome.check("2 voters after the leader was demoted", voters(&demoted) == 2);
    let again = run(world, leader, &["demote", &name]).await?;
    outcome.check("to demote it again changes nothing", is_already(&again) && voters(&again) == 2);
    let halted = status(world, leader).await?.halted;
    outcome.check(format!("the demoted one follows on: {halted:?}"), halted.is_none());
    let promoted = run(world, leader, &["promote", &name]).await?;
    outcome.check("3 voters after it was promoted", voters(&promoted) == 3);
    Ok(())
}

fn handed_over(answer: &Value, leader: u64, outcome: &mut ScenarioOutcome) {
    let to = answer.pointer("/handed_over_to").and_then(Value::as_u64);
    outcome.check(format!("replica {leader} handed over first, to {to:?}"), to.is_some_and(|to| to != leader));
}

fn is_already(answer: &Value) -> bool {
    answer.pointer("/already") == Some(&Value::Bool(true))
}
