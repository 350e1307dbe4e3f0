//! The scenario in which the parent of a claimed checkpoint is removed from L1 just before the leader is killed. The successor
//! must abandon the slot and log the reason.

use anyhow::Result;

use super::leader_kill::{L1ChangeBeforeKill, kill_leader_at, logged_miss_reason};
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("parent-lost", &[]);
    let one = kill_leader_at(world, Failpoint::CheckpointClaimed, L1ChangeBeforeKill::ParentDropped).await?;
    let reason = logged_miss_reason(world, one.slot)?;
    outcome.check(format!("slot {} is not on L1", one.slot), one.landed.is_none());
    outcome.check(format!("slot {} was given up, saying {reason:?}", one.slot), reason.is_some());
    // Read the clock only now, because restarting the killed replica may have taken more than a slot.
    let next = world.clock().slot_now() + 1;
    let landed = world.wait_for_slot_result(next).await?;
    outcome.check(format!("slot {next} lands on the remaining chain"), landed.is_some());
    Ok(outcome)
}
