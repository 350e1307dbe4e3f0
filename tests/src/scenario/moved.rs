//! Restarts a replica at a new address. Its messages still reach the other replicas, but they cannot connect to it until `ollin
//! cluster move` records the new address.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;

use super::SETTLED;
use super::leadership::others;
use super::members::COMMAND;
use crate::port;
use crate::report::Outcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn play(world: &mut World) -> Result<Outcome> {
    let mut outcome = Outcome::new("moved", &[]);
    let leader = world.settled(SETTLED).await?;
    let [mover, follower] = others(world, leader)?;
    let ports = world.replica(mover)?.ports();
    let [old, new] = [ports.cluster, port::free(1)?[0]].map(|port| format!("{}:{port}", ports.host));
    let (exit, answer) = world.cluster_command(follower, &["move", &mover.to_string(), &new, "--timeout", "0"], COMMAND).await?;
    outcome.check(format!("not to where nobody answers: {answer}"), exit == 3 && answer["error"]["code"] == "not_there");

    restart_at(world, mover, &old, &new).await?;
    for id in [leader, follower] {
        let told = tells(world, id, &["address_changed", "unreachable"]).await;
        outcome.check(format!("replica {id} tells of the address, and that it does not reach the member"), told);
    }
    let answer = order(world, follower, mover, &new).await?;
    outcome.check(format!("moved by one command at a follower: {answer}"), answer["done"] == "moved");
    let again = order(world, follower, mover, &new).await?;
    outcome.check(format!("given again, it changes nothing: {again}"), again["already"] == true);
    for id in [leader, follower, mover] {
        outcome.check(format!("replica {id} warns no more"), tells(world, id, &[]).await);
    }

    world.kill(leader)?;
    outcome.check("the moved member counts in the quorum", world.acting(Some(leader), SETTLED).await.is_ok());
    world.restart(leader).await?;
    restart_at(world, mover, &new, &old).await?;
    order(world, follower, mover, &old).await?;
    world.settled(SETTLED).await.context("moved back")?;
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
    world.replica_mut(id)?.start()?;
    let replica = world.replica(id)?;
    until("the status of the moved replica", SETTLED, || replica.status()).await?;
    Ok(())
}

async fn order(world: &World, via: u64, id: u64, address: &str) -> Result<Value> {
    Ok(world.cluster_command(via, &["move", &id.to_string(), address], COMMAND).await?.1)
}

/// Checks whether, before a timeout, the membership warnings in the status of replica `id` become exactly the `expected` codes.
async fn tells(world: &World, id: u64, expected: &[&str]) -> bool {
    let look = || async {
        let warnings = world.replica(id).ok()?.status().await?.warnings;
        let codes = warnings.iter().map(|warning| warning.code.as_str());
        codes
            .filter(|code| ["address_changed", "unreachable", "behind"].contains(code))
            .eq(expected.iter().copied())
            .then_some(())
    };
    until("the warnings", SETTLED, look).await.is_ok()
}
