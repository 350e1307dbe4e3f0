//! Tests replicas that have an unreachable L1 endpoint.
//!
//! If a working endpoint is listed after it, replicas skip the dead endpoint, report it in their status, and keep landing slots.
//! If it is a replica's only endpoint, that replica cannot lead but still votes.

use anyhow::{Context, Result};
use ollin_test_servers::TcpProxy;

use crate::port;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("dead-endpoint", &[]);
    let good = world.l1_info().rpc_url.to_string();
    // Nothing listens on this port, because it was free a moment ago.
    let dead = format!("http://127.0.0.1:{}", port::free(1)?[0]);
    world.restart_with(&[1, 2, 3], &[("ETHEREUM_HOSTS", &format!("{dead},{good}"))]).await?;
    for replica in world.replicas() {
        let shown = || async {
            let endpoints = replica.status().await?.l1.endpoints;
            endpoints
                .iter()
                .any(|one| !one.healthy && one.url.as_deref().is_some_and(|url| url.contains(&dead[7..])))
                .then_some(())
        };
        let seen = until("the dead endpoint in status", super::SETTLE_TIMEOUT, shown).await;
        outcome.check(format!("replica {} shows the dead endpoint", replica.id()), seen.is_ok());
    }
    let slot = world.clock().slot_now() + 1;
    for slot in [slot, slot + 1] {
        let landed = world.wait_for_slot_result(slot).await?;
        outcome.check(format!("slot {slot} is on L1"), landed.is_some());
    }
    votes_without_l1(world, &mut outcome, &dead).await?;
    Ok(outcome)
}

/// Checks that a replica that starts without a working L1 endpoint still votes. The cluster must keep its quorum when the other
/// follower is killed.
async fn votes_without_l1(world: &mut World, outcome: &mut ScenarioOutcome, dead: &str) -> Result<()> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let [blind, gone] = super::leadership::others(world, leader)?;
    world.kill(blind)?;
    wait_for_reachability(world, leader, blind, false).await?;
    let replica = world.replica_mut(blind);
    replica.set_env("ETHEREUM_HOSTS", dead);
    replica.start()?;
    wait_for_reachability(world, leader, blind, true).await?;
    let says = || world.replica(blind).warning("l1_missing");
    outcome.check("it says what it lacks", until("its warning", super::SETTLE_TIMEOUT, says).await.is_ok());
    world.kill(gone)?;
    let slot = world.clock().slot_now() + 1;
    let landed = world.wait_for_slot_result(slot).await?.is_some();
    outcome.check(format!("slot {slot} is on L1 by replica {leader} and the vote of {blind}, which has no L1"), landed);
    world.restart(gone).await?;
    // Start a proxy to L1 on the dead port, so that the replica's endpoint begins to work.
    let port = dead.rsplit(':').next().and_then(|port| port.parse().ok()).context("a port")?;
    let rpc = &world.l1_info().rpc_url;
    let target = format!("{}:{}", rpc.host_str().context("a host")?, rpc.port().context("a port")?);
    let _l1 = TcpProxy::start(port, target.parse()?)?;
    let reads = || async { world.find_replica(blind)?.status().await?.l1.head.map(|_| ()) };
    let read = until("L1 in its status", super::SETTLE_TIMEOUT, reads).await;
    outcome.check(format!("replica {blind} reads L1 when that answers, without a restart by hand"), read.is_ok());
    Ok(())
}

/// Waits until the leader's status shows replica `id` as reachable, or as unreachable if `is_heard` is false.
async fn wait_for_reachability(world: &World, leader: u64, id: u64, is_heard: bool) -> Result<()> {
    let look = || async {
        let members = world.find_replica(leader)?.status().await?.members;
        members.iter().any(|member| member.id.get() == id && member.reachable == Some(is_heard)).then_some(())
    };
    Ok(until(format!("replica {id} heard by replica {leader}: {is_heard}"), super::SETTLE_TIMEOUT, look).await?)
}
