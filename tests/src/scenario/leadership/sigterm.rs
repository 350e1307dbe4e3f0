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
use crate::wait::until;
use crate::world::World;

/// The maximum time from SIGTERM to the exit of the process. `docs/reference.md#timers` promises this limit, and Docker's
/// `stop_grace_period` allows it.
const MAX_SHUTDOWN_TIME: Duration = Duration::from_secs(30);
/// The time for which the test keeps the leader blocked at a failpoint after sending it SIGTERM. The leader has claimed a block
/// by then, and must not hand over during this time.
const PAUSE_DURATION: Duration = Duration::from_secs(1);

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("sigterm", &["when", "slot", "seconds to the end", "no leader for ms", "L1 block"]);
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
    let ended = exits_cleanly(world, leader).await?;
    let took = started.elapsed();
    let gap_ms = gap(world, leader).await?;
    let landed = world.wait_for_slot_result(slot).await?;
    let history = world.outlets()?;
    let own = history.emissions.iter().any(|one| {
        let transaction = matches!(one.emitted, ollin_chaos::Emitted::Transaction(_));
        transaction && slot_of(&one.emitted) == slot && one.origin.replica.get() == leader && one.origin.time_ms >= started_ms
    });
    row(outcome, "claimed, free to go on", slot, took, gap_ms, landed.as_ref().map(crate::chain::LandedCheckpoint::l1_block));
    outcome.check(format!("replica {leader} sent slot {slot} to L1 itself, after the signal"), own);
    outcome.check(format!("slot {slot} is on L1"), landed.is_some());
    outcome.check(
        format!("it ended by itself, with exit code 0, within {} s", MAX_SHUTDOWN_TIME.as_secs()),
        ended && took < MAX_SHUTDOWN_TIME,
    );
    next_slot(world, slot, outcome).await?;
    world.replica_mut(leader).kill()?;
    world.restart(leader).await
}

/// Sends SIGTERM to a leader that is paused after a claim and never resumed. The leader must still exit in time. The successor
/// then publishes the slot, unless the slot is already over.
async fn cannot_finish(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let slot = hold_leader_at(world, leader, Failpoint::ClaimCommitted).await?;
    let started = Instant::now();
    world.signal(leader, Signal::SIGTERM)?;
    let ended = exits_cleanly(world, leader).await?;
    let took = started.elapsed();
    let gap_ms = gap(world, leader).await?;
    let landed = world.wait_for_slot_result(slot).await?;
    row(outcome, "claimed, held for ever", slot, took, gap_ms, landed.as_ref().map(crate::chain::LandedCheckpoint::l1_block));
    outcome.check(
        format!("a leader that cannot finish ends within {} s all the same", MAX_SHUTDOWN_TIME.as_secs()),
        ended && took < MAX_SHUTDOWN_TIME,
    );
    next_slot(world, slot + 1, outcome).await?;
    world.replica_mut(leader).kill()?;
    world.restart(leader).await
}

/// Sends SIGTERM to all three replicas at once. Each must exit in time instead of waiting for a successor that is also stopping.
async fn all_at_once(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let ids: Vec<u64> = world.replicas().iter().map(crate::replica::ReplicaProcess::id).collect();
    let started = Instant::now();
    for id in &ids {
        world.signal(*id, Signal::SIGTERM)?;
    }
    let mut in_order = true;
    for id in &ids {
        in_order &= exits_cleanly(world, *id).await?;
    }
    let took = started.elapsed();
    row(outcome, "all three", world.clock().slot_now(), took, 0, None);
    outcome.check(
        format!("all three, replica {leader} leading, end by themselves within {} s", MAX_SHUTDOWN_TIME.as_secs()),
        in_order && took < MAX_SHUTDOWN_TIME,
    );
    for id in &ids {
        world.replica_mut(*id).kill()?;
        world.replica_mut(*id).start()?;
    }
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    next_slot(world, world.clock().slot_now(), outcome).await
}

/// Waits until the replica's process has exited, and returns whether its exit code was 0.
async fn exits_cleanly(world: &mut World, leader: u64) -> Result<bool> {
    let replica = world.replica_mut(leader);
    let look = || std::future::ready((!replica.alive()).then_some(()));
    until("the end of the signalled replica", MAX_SHUTDOWN_TIME * 2, look).await?;
    Ok(world.replica_mut(leader).exit_code() == Some(0))
}

/// Returns the time without an active leader, in milliseconds, as reported by the successor of replica `old`.
async fn gap(world: &World, old: u64) -> Result<u64> {
    let (next, _) = world.wait_for_leader(Some(old), FAILOVER_TIMEOUT).await?;
    let change = status(world, next).await?.last_failover.context("a change of leader in the status")?;
    Ok(change.gap_ms)
}

async fn next_slot(world: &World, slot: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let next = world.clock().slot_now().max(slot) + 1;
    outcome.check(format!("slot {next} after it is on L1"), world.wait_for_slot_result(next).await?.is_some());
    Ok(())
}

fn row(outcome: &mut ScenarioOutcome, when: &str, slot: u64, took: Duration, gap_ms: u64, l1_block: Option<u64>) {
    outcome.table.row([
        when.to_owned(),
        slot.to_string(),
        format!("{:.1}", took.as_secs_f64()),
        gap_ms.to_string(),
        l1_block.map_or_else(|| "-".to_owned(), |block| block.to_string()),
    ]);
}
