//! Drills with network partitions. Packets are dropped silently and no connection is reset, as happens between real hosts.

use anyhow::{Context, Result};
use rand::RngExt;

use super::context::DrillContext;

/// Runs one round that cuts the leader off from both followers, and in half of the rounds from L1 too. A follower must take over,
/// and the old leader must stop being active.
pub(super) async fn whole(stage: &mut DrillContext<'_>) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let without_l1 = stage.random.random_bool(0.5);
    stage.sleep_random(1_000).await;
    let network = stage.world.network()?;
    for other in stage.world.others(leader) {
        network.cut(leader, other)?;
    }
    if without_l1 {
        network.drop_packets_to_l1(leader)?;
    }
    let at = stage.record_fault(leader, if without_l1 { "cut off from replicas and L1" } else { "cut off from replicas" });
    stage.wait_for_failover(leader, at).await?;
    stage.wait_until_inactive(leader).await?;
    stage.wait_for_completed_slot().await.context("while the old leader was cut off")?;
    repair_network(stage).await
}

/// Runs one round that drops packets in one direction between the leader and one or both followers.
pub(super) async fn one_way(stage: &mut DrillContext<'_>) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let mute = stage.random.random_bool(0.5);
    let mut others = stage.world.others(leader);
    if stage.random.random_bool(0.5) {
        let kept = stage.pick(&others)?;
        others.retain(|other| *other != kept);
    }
    stage.sleep_random(1_000).await;
    let network = stage.world.network()?;
    for other in &others {
        if mute { network.drop_packets(leader, *other)? } else { network.drop_packets(*other, leader)? }
    }
    let at = stage.record_fault(leader, format!("{} {others:?}", if mute { "not heard by" } else { "does not hear" }));
    // A leader that has lost only one follower still has its quorum.
    if others.len() > 1 {
        stage.wait_for_failover(leader, at).await?;
    }
    stage.wait_for_completed_slot().await.context("while the leader was half cut off")?;
    repair_network(stage).await
}

/// Runs one round that cuts the link between two replicas in both directions. Both can still reach the third replica.
pub(super) async fn bridge(stage: &mut DrillContext<'_>) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let bridge = stage.pick(&[leader].into_iter().chain(stage.world.others(leader)).collect::<Vec<_>>())?;
    let ends = stage.world.others(bridge);
    stage.sleep_random(1_000).await;
    for (position, one) in ends.iter().enumerate() {
        for other in ends.iter().skip(position + 1) {
            stage.world.network()?.cut(*one, *other)?;
        }
    }
    stage.record_fault(bridge, format!("bridge between {ends:?}, replica {leader} leading"));
    stage.wait_for_completed_slot().await.context("while two replicas did not see each other")?;
    repair_network(stage).await
}

async fn repair_network(stage: &mut DrillContext<'_>) -> Result<()> {
    stage.world.network()?.restore_links()?;
    stage.wait_until_healthy().await.context("after the network was mended").map(|_| ())
}
