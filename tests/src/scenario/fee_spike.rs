//! Raises L1's base fee in the middle of a slot, above the fee cap of the checkpoint's pending L1 transaction. The slot must
//! still land, through a new attempt with higher fees.

use std::time::Duration;

use anyhow::{Context, Result};

use super::leader_kill::{attempts, hold_leader_at};
use crate::chain::parse_quantity;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("fee-spike", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let slot = hold_leader_at(world, leader, Failpoint::AttemptSent).await?;
    let first = attempts(&world.outlets()?, slot).pop().context("attempt-sent without an outlet record")?;
    let transaction = world.chain().transaction(first.1).await?.context("the attempt is not at L1")?;
    let cap = parse_quantity(transaction.get("maxFeePerGas").context("an attempt without a fee cap")?)?;
    let before = world.chain().base_fee_wei().await?;
    // Raise the base fee at least fourfold, and in any case above the first attempt's fee cap.
    let raised = before.saturating_mul(4).max(cap.saturating_add(cap / 2));
    world.l1().set_next_base_fee(raised.into()).await?;
    world.l1().resume_mining().await?;
    world.replica(leader).failpoints().release(Failpoint::AttemptSent)?;
    let end = world.clock().slot_end(slot);
    let look = || async {
        // Set the base fee again on every poll, because each empty L1 block lowers it by an eighth.
        world.l1().set_next_base_fee(raised.into()).await.ok()?;
        let now = world.chain().head_timestamp().await.ok()?;
        let landed = world.chain().landed().await.ok()?.remove(&slot);
        (landed.is_some() || now >= end).then_some(landed)
    };
    let max_wait = world.clock().slots(1) + Duration::from_secs(10);
    let landed = until(format!("slot {slot} landed or over"), max_wait, look).await?;
    world.l1().set_next_base_fee(before.into()).await?;
    world.replica(leader).failpoints().clear()?;
    let attempts = attempts(&world.outlets()?, slot);
    let by = landed
        .as_ref()
        .and_then(|one| attempts.iter().find(|(_, hash)| *hash == one.fact.transaction))
        .map(|(number, _)| *number);
    outcome
        .check(format!("slot {slot} is on L1 under a base fee of {raised} wei, above the first cap of {cap}"), landed.is_some());
    outcome.check(format!("by a recorded bump (attempt {by:?})"), by.is_some_and(|number| number > first.0));
    Ok(outcome)
}
