//! Drills that kill the leader with SIGKILL, at a random moment or at a failpoint.

use anyhow::Result;

use super::at_point::{self, hold_any_leader_at};
use super::context::DrillContext;

/// The upper bound of the random time, in milliseconds, that a drill round waits before it kills the leader.
const MAX_KILL_DELAY_MS: u64 = 1_000;

pub(super) async fn leader(stage: &mut DrillContext<'_>) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    stage.sleep_random(MAX_KILL_DELAY_MS).await;
    let killed_ms = stage.kill(leader, "kill")?;
    stage.wait_for_failover(leader, killed_ms).await?;
    stage.restart(leader).await
}

pub(super) async fn at_point(stage: &mut DrillContext<'_>) -> Result<()> {
    stage.wait_until_healthy().await?;
    let point = at_point::pick_failpoint(stage)?;
    let (victim, _) = hold_any_leader_at(stage.world, point).await?;
    let killed_ms = stage.kill(victim, format!("kill at {point}"))?;
    stage.world.resume_mining_after(point).await?;
    stage.wait_for_failover(victim, killed_ms).await?;
    stage.restart(victim).await
}
