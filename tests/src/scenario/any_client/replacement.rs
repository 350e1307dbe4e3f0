//! Has the client's pool replace an attempt by a dearer one, and then lets a stale leader send the old one.

use anyhow::Result;
use nix::sys::signal::Signal;

use super::send_gate::{Delivery, GateMode, SendGate};
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// The number of slots in which the replacement is tried. On a busy machine, a block may take the first attempt before the second
/// arrives, or the slot may end before the stale leader sends.
const MAX_ROUNDS: usize = 4;

pub(super) async fn run(world: &mut World, gate: &SendGate, outcome: &mut ScenarioOutcome) -> Result<()> {
    for _ in 0..MAX_ROUNDS {
        let (slot, deliveries) = pause_leader_until_replaced(world, gate).await?;
        let landed = world.wait_for_slot_result(slot).await?.map(|landed| landed.fact.transaction);
        let [old, dearer, later @ ..] = deliveries.as_slice() else { continue };
        let Some(stale) = later.iter().find(|delivery| delivery.raw == old.raw) else { continue };
        if landed.is_none() || landed == old.answer.clone().ok() {
            continue;
        }
        outcome
            .check("the pool takes an attempt, and then a dearer one in its place", old.answer.is_ok() && dearer.answer.is_ok());
        outcome.check("it refuses the old attempt from a stale leader", stale.answer.is_err());
        outcome.check(format!("slot {slot} lands by the dearer attempt"), landed == dearer.answer.clone().ok());
        return Ok(());
    }
    outcome.check(format!("an attempt is replaced in one of {MAX_ROUNDS} slots"), false);
    Ok(())
}

/// Pauses the leader before it sends an attempt, and resumes it when its successor has replaced that attempt. Returns the slot, and
/// the transactions that have reached the client in it.
async fn pause_leader_until_replaced(world: &mut World, gate: &SendGate) -> Result<(u64, Vec<Delivery>)> {
    // After a lost slot, the leader gives way first.
    world.wait_for_next_checkpoint(4).await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let (stale, slot) = world.hold_first_at(Failpoint::AttemptRecorded, STEP_TIMEOUT).await?;
    let earlier = gate.deliveries().len();
    gate.set(GateMode::HoldUntilReplaced);
    world.signal(stale, Signal::SIGSTOP)?;
    world.replica(stale).failpoints().release(Failpoint::AttemptRecorded)?;
    let clock = *world.clock();
    let wait_for_deliveries = async |count: usize| {
        let is_done =
            || std::future::ready((gate.deliveries().len() >= earlier + count || clock.slot_now() > slot).then_some(()));
        until("the end of the slot", STEP_TIMEOUT, is_done).await
    };
    wait_for_deliveries(2).await?;
    world.signal(stale, Signal::SIGCONT)?;
    wait_for_deliveries(3).await?;
    gate.set(GateMode::Open);
    world.replica(stale).failpoints().clear()?;
    Ok((slot, gate.deliveries().split_off(earlier)))
}
