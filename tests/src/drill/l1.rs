//! Drills with L1 faults. The endpoint of the leader or of every replica is down, lags, returns false data, or drops or rejects
//! transactions, or the chain has a reorg.

use anyhow::{Context, Result};
use rand::RngExt;

use super::context::{DrillContext, RECOVERY_TIMEOUT};
use crate::clock::now_ms;
use crate::l1_proxy::L1ProxyMode;

/// The number of slots after an L1 fault that may still be lost. The replicas must read L1 again, and the publisher may have to
/// cancel a transaction first.
const RECOVERY_SLOTS: u64 = 2;
const MAX_REORG_DEPTH: u64 = 8;

/// A category of L1 endpoint fault, such as lagging or returning false data. Each drill round picks one `L1ProxyMode` from the
/// category.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndpointFault {
    Down,
    Lag,
    Lie,
    Drop,
    Underprice,
}

/// Runs one round that makes the leader's L1 endpoint faulty for one to two slots. In a third of the rounds, the endpoints of all
/// replicas are faulty.
pub(super) async fn endpoint(stage: &mut DrillContext<'_>, harm: EndpointFault) -> Result<()> {
    start_proxies(stage).await?;
    let leader = stage.wait_until_healthy().await?;
    let mode = match harm {
        EndpointFault::Down => L1ProxyMode::Down,
        EndpointFault::Lag => {
            let blocks = stage.random.random_range(2..=12);
            stage.pick(&[L1ProxyMode::Lag, L1ProxyMode::Lag, L1ProxyMode::MemberLags, L1ProxyMode::MemberLogsLag])?(blocks)
        }
        EndpointFault::Lie => stage.pick(&L1ProxyMode::LIES)?,
        EndpointFault::Drop => stage.pick(&[L1ProxyMode::DropSends, L1ProxyMode::AlreadyKnown])?,
        EndpointFault::Underprice => L1ProxyMode::Underpriced,
    };
    let all = stage.random.random_bool(0.33);
    stage.sleep_random(3_000).await;
    for (id, proxy) in stage.proxies.iter() {
        if all || *id == leader {
            proxy.set(mode);
        }
    }
    let at = stage.record_fault(
        if all { 0 } else { leader },
        format!("L1 endpoint: {mode:?}{}", if all { ", of all" } else { ", of the leader" }),
    );
    let slots = stage.random.random_range(1..=2);
    let now = stage.world.clock().slot_now();
    stage.world.wait_for_slot_end(now + slots).await?;
    set_all_proxies(stage, L1ProxyMode::Honest);
    // Drop-in replicas need L1 for nothing but the time, so only an endpoint in the future may cost them a slot.
    if stage.nodes.is_none() || mode == L1ProxyMode::FutureTimestamps {
        stage.record_disruption(at, RECOVERY_SLOTS);
    }
    stage.wait_for_completed_slot().await.with_context(|| format!("after an L1 endpoint that was {mode:?}"))?;
    stage.wait_until_healthy().await.map(|_| ())
}

/// Runs one round in which an L1 reorg removes a checkpoint that has just landed. Two variations are each applied with a
/// probability of one half: the leader is killed at the same time, and the replicas' L1 endpoints falsely report the checkpoint
/// as final before the reorg.
pub(super) async fn reorg(stage: &mut DrillContext<'_>) -> Result<()> {
    if stage.nodes.is_some() {
        return reorg_without_checkpoint(stage).await;
    }
    let is_final = stage.random.random_bool(0.5);
    if is_final {
        start_proxies(stage).await?;
        set_all_proxies(stage, L1ProxyMode::AllFinal);
    }
    let leader = stage.wait_until_healthy().await?;
    let landed = stage.wait_for_checkpoint().await?;
    if is_final {
        // Wait for a second checkpoint. By then the signing log treats the first checkpoint's transaction as settled.
        stage.wait_for_completed_slot().await?;
    }
    let dies = stage.random.random_bool(0.5);
    if dies {
        stage.world.kill(leader)?;
    }
    let depth = stage.world.chain().head_number().await?.saturating_sub(landed.l1_block()).saturating_add(1);
    stage.world.l1().reorg(depth).await?;
    set_all_proxies(stage, L1ProxyMode::Honest);
    let finality = if is_final { ", called final" } else { "" };
    let at =
        stage.record_fault(leader, format!("reorg of {depth} blocks{finality}{}", if dies { ", leader killed" } else { "" }));
    // The reorg itself removes the checkpoints from `landed` on.
    stage.record_disruption(stage.world.clock().slot_start(landed.slot()) * 1000, RECOVERY_SLOTS);
    if dies {
        stage.wait_for_failover(leader, at).await?;
        stage.restart(leader).await?;
    }
    stage.wait_for_completed_slot().await
}

/// Runs one round in drop-in mode, in which a reorg replaces L1's newest blocks. That must cost no slot.
async fn reorg_without_checkpoint(stage: &mut DrillContext<'_>) -> Result<()> {
    let (leader, depth) = (stage.wait_until_healthy().await?, stage.random.random_range(1..=MAX_REORG_DEPTH));
    stage.world.l1().reorg(depth).await?;
    stage.record_fault(leader, format!("reorg of {depth} blocks"));
    stage.wait_for_completed_slot().await
}

/// Sets the mode of every replica's L1 proxy. Does nothing if the proxies have not been started.
fn set_all_proxies(stage: &DrillContext<'_>, mode: L1ProxyMode) {
    for proxy in stage.proxies.values() {
        proxy.set(mode);
    }
}

/// Gives each replica its own L1 proxy, and restarts the replica to use it. Replicas that already have a proxy are skipped.
async fn start_proxies(stage: &mut DrillContext<'_>) -> Result<()> {
    for id in stage.world.ids() {
        if stage.proxies.contains_key(&id) {
            continue;
        }
        let proxy = stage.world.start_l1_proxy().await?;
        stage.world.replica_mut(id).set_env("ETHEREUM_HOSTS", proxy.url());
        stage.proxies.insert(id, proxy);
        let killed_ms = now_ms();
        stage.world.kill(id)?;
        stage.world.wait_for_leader(Some(id), RECOVERY_TIMEOUT).await?;
        stage.restart(id).await?;
        // These restarts only prepare the drill, and can cost a slot on a busy machine. Other drills test kills.
        stage.record_disruption(killed_ms, 0);
    }
    Ok(())
}
