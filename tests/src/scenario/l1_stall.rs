//! The scenario in which L1 mines no block for the rest of a slot. The `propose` transaction that missed its slot must not block
//! the next slot's transaction.

use anyhow::Result;
use ollin_schema::view::MissReason;

use super::leader_kill::hold_leader_at;
use super::missed::wait_for_missed_duty;
use crate::clock::sleep_until_ms;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("l1-stall", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    // For this failpoint, `hold_leader_at` pauses L1 mining before the transaction is sent.
    let slot = hold_leader_at(world, leader, Failpoint::AttemptSent).await?;
    world.replica(leader).failpoints().release(Failpoint::AttemptSent)?;
    sleep_until_ms(world.clock().slot_end(slot) * 1000).await;
    world.l1().resume_mining().await?;
    world.replica(leader).failpoints().clear()?;
    world.wait_for_slot_end(slot).await?;
    let missed = world.chain().landed().await?.remove(&slot);
    outcome.check(format!("slot {slot} had no L1 block to land in"), missed.is_none());
    // The leader that sent the transaction must report it as sent but not mined, and not just report that the slot ended.
    let said = wait_for_missed_duty(world, leader, |missed| missed.slot.get() == slot).await?;
    outcome
        .check(format!("replica {leader} says of it: {:?}, {}", said.reason, said.detail), said.reason == MissReason::NotMined);
    let next = world.wait_for_slot_result(slot + 1).await?;
    outcome.check(format!("slot {} lands", slot + 1), next.is_some());
    Ok(outcome)
}
