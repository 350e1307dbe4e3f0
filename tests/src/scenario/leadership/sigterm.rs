//! Sends SIGTERM to the leader in the middle of a slot. The leader must finish the slot that it has claimed if it can, hand over,
//! and exit.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use ollin_schema::view::DutyState;

use super::status;
use crate::classify::slot_of;
use crate::clock::now_ms;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::scenario::leader_kill::{FAILOVER_TIMEOUT, hold_leader_at};
use crate::world::World;

/// The maximum time from SIGTERM to the exit of the process. `docs/reference.md#pace` promises this limit, and Docker's
/// `stop_grace_period` allows it.
const MAX_SHUTDOWN_TIME: Duration = Duration::from_secs(30);
/// The time for which the test keeps the leader blocked at a failpoint after sending it SIGTERM. The leader has claimed a block
/// by then, and must not hand over during this time.
const PAUSE_DURATION: Duration = Duration::from_secs(1);

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("sigterm", &[]);
    finishes(world, &mut outcome).await?;
    cannot_finish(world, &mut outcome).await?;
    all_at_once(world, &mut outcome).await?;
    Ok(outcome)
}

/// Sends SIGTERM to a leader that is paused after a claim, and resumes it a second later. That leader must send the slot to L1
/// itself before it exits.
async fn finishes(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let slot = hold_leader_at(world, leader, Failpoint::ClaimCommitted).await?;
    let (started, started_ms) = (Instant::now(), now_ms());
    world.signal(leader, Signal::SIGTERM)?;
    let mut leads = true;
    while started.elapsed() < PAUSE_DURATION {
        leads &= status(world, leader).await?.replica.duty_state == DutyState::Active;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    outcome.check(format!("SIGTERM after the claim: replica {leader} leads until slot {slot} is on its way"), leads);
    world.replica(leader).failpoints().release(Failpoint::ClaimCommitted)?;
    check_exit(world, leader, started, outcome).await?;
    record_gap(world, leader, outcome).await?;
    let landed = world.wait_for_slot_result(slot).await?;
    let history = world.outlets()?;
    let own = history.emissions.iter().any(|one| {
        let transaction = matches!(one.emitted, ollin_chaos::Emitted::Transaction(_));
        transaction && slot_of(&one.emitted) == slot && one.origin.replica.get() == leader && one.origin.time_ms >= started_ms
    });
    outcome.check(format!("replica {leader} sent slot {slot} to L1 itself, after the signal"), own);
    outcome.check(format!("slot {slot} is on L1"), landed.is_some());
    next_slot(world, slot, outcome).await?;
    world.restart(leader).await
}

/// Sends SIGTERM to a leader that is paused after a claim and never resumed. The leader must still exit in time. The successor
/// then publishes the slot, unless the slot is already over.
async fn cannot_finish(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let slot = hold_leader_at(world, leader, Failpoint::ClaimCommitted).await?;
    let started = Instant::now();
    world.signal(leader, Signal::SIGTERM)?;
    check_exit(world, leader, started, outcome).await?;
    record_gap(world, leader, outcome).await?;
    world.wait_for_slot_result(slot).await?;
    next_slot(world, slot + 1, outcome).await?;
    world.restart(leader).await
}

/// Sends SIGTERM to all three replicas at once. Each must exit in time instead of waiting for a successor that is also stopping.
async fn all_at_once(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let started = Instant::now();
    world.ids().into_iter().try_for_each(|id| world.signal(id, Signal::SIGTERM))?;
    for id in world.ids() {
        check_exit(world, id, started, outcome).await?;
    }
    world.start().await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    next_slot(world, world.clock().slot_now(), outcome).await
}

/// Checks that replica `id`, which got SIGTERM at `signalled`, exits in time and with the code 0.
async fn check_exit(world: &mut World, id: u64, signalled: Instant, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (code, took) = (world.wait_for_exit(id, MAX_SHUTDOWN_TIME * 2).await?, signalled.elapsed());
    outcome.check(format!("replica {id} ends with {code:?} after {took:.1?}"), code == Some(0) && took < MAX_SHUTDOWN_TIME);
    Ok(())
}

/// Records the time without an active leader, as the successor of replica `old` reports it.
async fn record_gap(world: &World, old: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (next, _) = world.wait_for_leader(Some(old), FAILOVER_TIMEOUT).await?;
    let change = status(world, next).await?.last_failover.context("a change of leader in the status")?;
    outcome.figure(format!("without a leader after replica {old}"), format!("{} ms", change.gap_ms));
    Ok(())
}

async fn next_slot(world: &World, slot: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let next = world.clock().slot_now().max(slot) + 1;
    outcome.check(format!("slot {next} after it is on L1"), world.wait_for_slot_result(next).await?.is_some());
    Ok(())
}
