//! The scenario that pauses the leader at a failpoint and resumes it a slot later. The resumed replica must not sign or send
//! anything new.

use anyhow::Result;
use nix::sys::signal::Signal;
use ollin_chaos::Wake;
use ollin_chaos::invariant::no_news_after_wake;
use ollin_protocol::units::ReplicaId;

use super::leader_kill::{FAILOVER_TIMEOUT, hold_leader_at};
use crate::clock::now_ms;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// Runs the scenario twice. The leader is first paused while it holds an unused grant, and then with an L1 attempt that is
/// recorded but not yet sent.
pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("pause", &[]);
    for point in [Failpoint::ClaimCommitted, Failpoint::AttemptRecorded] {
        pause_at(world, point, &mut outcome).await?;
    }
    Ok(outcome)
}

async fn pause_at(world: &mut World, point: Failpoint, outcome: &mut ScenarioOutcome) -> Result<()> {
    let stopped = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let slot = hold_leader_at(world, stopped, point).await?;
    world.signal(stopped, Signal::SIGSTOP)?;
    // Release the failpoint now, so that on SIGCONT the replica continues at once with its stale state.
    world.replica(stopped).failpoints().release(point)?;
    let stopped_ms = now_ms();
    let (_, active_ms) = world.wait_for_leader(Some(stopped), FAILOVER_TIMEOUT).await?;
    // A paused process keeps its connections open, so this figure measures a failover that relies on the election timeout.
    outcome.figure(format!("stopped at {point}, to the next leader"), format!("{} ms", active_ms.saturating_sub(stopped_ms)));
    let landed = world.wait_for_slot_result(slot).await?;
    world.wait_for_slot_end(slot + 1).await?;
    let woke_at_ms = now_ms();
    world.signal(stopped, Signal::SIGCONT)?;
    world.wait_until_caught_up(stopped, FAILOVER_TIMEOUT).await?;
    // Wait for one more undisturbed slot, which gives the resumed replica time to emit anything stale.
    let next = world.clock().slot_now() + 1;
    let quiet = world.wait_for_slot_result(next).await?;
    world.replica(stopped).failpoints().clear()?;
    let wake = Wake { replica: ReplicaId::new(stopped), woke_at_ms, until_ms: Some(now_ms()) };
    let fresh = no_news_after_wake(&world.outlets()?, wake);
    // Record the resume, so that the oracles also check it at the end of the scenario.
    world.record_wake(wake);
    outcome.check(format!("stopped at {point}: slot {slot} is on L1"), landed.is_some());
    outcome.check(format!("woken after {point}: replica {stopped} emitted nothing new"), fresh.is_empty());
    outcome.check(format!("slot {next} after the waking is on L1"), quiet.is_some());
    Ok(())
}
