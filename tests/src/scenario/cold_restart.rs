//! Kills all replicas at once, restarts them, and checks that checkpoints land again.

use anyhow::Result;

use crate::report::ScenarioOutcome;
use crate::world::World;

/// The number of slots after the restart within which a checkpoint must land.
const BACK_WITHIN_SLOTS: u32 = 4;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("cold-restart", &[]);
    let killed_in = world.clock().slot_now();
    world.kill_all()?;
    let height = world.chain().head_number().await?;
    world.start().await?;
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let slot = world.wait_for_checkpoint_since(height + 1, BACK_WITHIN_SLOTS).await?.slot();
    let following = world.wait_for_slot_result(slot + 1).await?;
    outcome
        .check(format!("after a kill of all replicas in slot {killed_in}, slot {slot} and the next land"), following.is_some());
    Ok(outcome)
}
