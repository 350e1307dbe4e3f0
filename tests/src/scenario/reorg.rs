//! Removes a checkpoint that has just landed by a shallow L1 reorg. The checkpoint must land again, and the chain must continue.

use anyhow::{Context, Result};

use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn check_reorg(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let slot = world.clock().slot_now() + 1;
    let first = world.wait_for_slot_result(slot).await?.with_context(|| format!("slot {slot} did not land"))?;
    let depth = world.chain().head_number().await?.saturating_sub(first.l1_block()).saturating_add(1);
    world.l1().reorg(depth).await?;
    let gone = !world.chain().landed().await?.contains_key(&slot);
    outcome.check(format!("slot {slot} was taken off L1 by a reorg of {depth} blocks"), gone);
    let again = world.wait_for_slot_result(slot).await?;
    outcome.check(format!("slot {slot} lands again in its slot"), again.is_some());
    let next = world.wait_for_slot_result(slot + 1).await?;
    outcome.check(format!("slot {} lands", slot + 1), next.is_some());
    check_replicas_at_tip(world, 0, 2, outcome).await;
    Ok(())
}

/// Checks that every replica reaches the newest checkpoint from the L1 block `first_block` on, within `slots` slots.
pub(super) async fn check_replicas_at_tip(world: &World, first_block: u64, slots: u32, outcome: &mut ScenarioOutcome) {
    for replica in world.replicas() {
        let agrees = || async {
            let newest = world.chain().landed_since(first_block).await.ok()?.into_values().next_back()?;
            let tip = replica.status().await?.l2_tips.checkpointed.checkpoint.number;
            (tip.get() == newest.checkpoint()).then_some(())
        };
        let agreed = until("L1's tip", world.clock().slots(slots), agrees).await;
        outcome.check(format!("replica {} stands on L1's tip", replica.id()), agreed.is_ok());
    }
}
