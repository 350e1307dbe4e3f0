//! Restarts a replica at a new address. Its messages still reach the other replicas, but they cannot connect to it until `ollin
//! cluster move` records the new address.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;

use super::SETTLE_TIMEOUT;
use super::leadership::others;
use super::members::COMMAND_TIMEOUT;
use crate::port;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("address-change", &[]);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let [mover, follower] = others(world, leader)?;
    let ports = world.replica(mover).ports();
    let [old, new] = [ports.cluster, port::free(1)?[0]].map(|port| format!("{}:{port}", ports.host));
    let (exit, answer) =
        world.cluster_command(follower, &["move", &mover.to_string(), &new, "--timeout", "0"], COMMAND_TIMEOUT).await?;
    outcome.check(format!("not to where nobody answers: {answer}"), exit == 3 && answer["error"]["code"] == "not_there");

    restart_at(world, mover, &old, &new).await?;
    for id in [leader, follower] {
        let told = shows_warnings(world, id, &["address_changed", "unreachable"]).await;
        outcome.check(format!("replica {id} tells of the address, and that it does not reach the member"), told);
    }
    let answer = request_move(world, follower, mover, &new).await?;
    outcome.check(format!("moved by one command at a follower: {answer}"), answer["done"] == "moved");
    let again = request_move(world, follower, mover, &new).await?;
    outcome.check(format!("given again, it changes nothing: {again}"), again["already"] == true);
    for id in [leader, follower, mover] {
        outcome.check(format!("replica {id} warns no more"), shows_warnings(world, id, &[]).await);
    }

    world.kill(leader)?;
    outcome.check("the moved member counts in the quorum", world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await.is_ok());
    world.restart(leader).await?;
    restart_at(world, mover, &new, &old).await?;
    request_move(world, follower, mover, &old).await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await.context("moved back")?;
    Ok(outcome)
}

/// Replaces the address `old` with `new` in every replica's `cluster.json`, and restarts replica `id` so that it listens at the
/// new address.
async fn restart_at(world: &mut World, id: u64, old: &str, new: &str) -> Result<()> {
    world.kill(id)?;
    for replica in world.replicas() {
        let file = Path::new(replica.variable("OLLIN_CLUSTER_DIRECTORY").context("no cluster directory")?).join("cluster.json");
        std::fs::write(&file, std::fs::read_to_string(&file)?.replace(&format!("\"{old}\""), &format!("\"{new}\"")))?;
    }
    world.replica_mut(id).start()?;
    let replica = world.replica(id);
    until("the status of the moved replica", SETTLE_TIMEOUT, || replica.status()).await?;
    Ok(())
}

async fn request_move(world: &World, via: u64, id: u64, address: &str) -> Result<Value> {
    Ok(world.cluster_command(via, &["move", &id.to_string(), address], COMMAND_TIMEOUT).await?.1)
}

/// Waits until the warnings about membership in the status of replica `id` have exactly the `expected` codes. Returns false if
/// that does not happen before a timeout.
async fn shows_warnings(world: &World, id: u64, expected: &[&str]) -> bool {
    let look = || async {
        let warnings = world.find_replica(id)?.status().await?.warnings;
        let codes = warnings.iter().map(|warning| warning.code.as_str());
        codes
            .filter(|code| ["address_changed", "unreachable", "behind"].contains(code))
            .eq(expected.iter().copied())
            .then_some(())
    };
    until("the warnings", SETTLE_TIMEOUT, look).await.is_ok()
}
