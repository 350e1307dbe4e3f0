//! Kills all replicas at once, restarts them, and checks that checkpoints land again.

use anyhow::Result;

use crate::clock::now_ms;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The number of slots after the restart within which a checkpoint must land.
const BACK_WITHIN_SLOTS: u32 = 4;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("cold-restart", &["killed in slot", "next landed", "s between"]);
    let ids: Vec<u64> = world.replicas().iter().map(crate::replica::ReplicaProcess::id).collect();
    let killed_ms = now_ms();
    for id in &ids {
        world.kill(*id)?;
    }
    let height = world.chain().head_number().await?;
    for id in &ids {
        world.replica_mut(*id).start()?;
    }
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let look = || async { world.chain().landed_since(height + 1).await.ok()?.into_values().next() };
    let next = until("a checkpoint after the restart", world.clock().slots(BACK_WITHIN_SLOTS), look).await;
    let slot = world.clock().slot_at(killed_ms / 1000).unwrap_or(0);
    match &next {
        Ok(one) => {
            outcome.table.row([slot, one.slot(), one.timestamp.saturating_sub(killed_ms / 1000)].map(|cell| cell.to_string()))
        }
        Err(fault) => outcome.table.row([slot.to_string(), fault.to_string()]),
    }
    outcome.check(format!("a slot lands within {BACK_WITHIN_SLOTS} slots of restarting all replicas"), next.is_ok());
    if let Ok(one) = next {
        let following = world.wait_for_slot_result(one.slot() + 1).await?;
        outcome.check(format!("slot {} after it lands too", one.slot() + 1), following.is_some());
    }
    Ok(outcome)
}
