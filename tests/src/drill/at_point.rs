//! Helpers that hold the leader at a failpoint, and the drill that pauses the leader there with SIGSTOP.

use anyhow::{Result, bail};
use nix::sys::signal::Signal;
use ollin_chaos::Wake;
use ollin_protocol::units::ReplicaId;
use rand::RngExt;

use super::context::{DrillContext, RECOVERY_TIMEOUT, SLOTS_TO_LAND};
use crate::clock::now_ms;
use crate::failpoint::Failpoint;
use crate::world::World;

/// The maximum number of times that a drill tries again to block the leader at the `AttemptSent` failpoint. The leader misses
/// that failpoint if its slot ends first.
const MAX_RETRIES: u32 = 3;

/// Picks a random failpoint: one that the leader passes during a slot, or the one in the log's disk sync. Replicas that only
/// sign pass just the latter.
pub(super) fn pick_failpoint(stage: &mut DrillContext<'_>) -> Result<Failpoint> {
    if stage.nodes.is_some() {
        return Ok(Failpoint::LogSync);
    }
    stage.pick(&[Failpoint::SLOT_POINTS.as_slice(), &[Failpoint::LogSync]].concat())
}

/// Waits until a leader is blocked at `point`, which is one of those from [`pick_failpoint`]. Returns that replica's id and the slot
/// that it is working on.
///
/// Leadership may move during the wait, so the result is whichever leader gets there. For [`Failpoint::AttemptSent`], L1 mining
/// is paused from before the transaction is sent until [`World::resume_mining_after`] is called.
pub(crate) async fn hold_any_leader_at(world: &World, point: Failpoint) -> Result<(u64, u64)> {
    let max_wait = world.clock().slots(SLOTS_TO_LAND) + RECOVERY_TIMEOUT;
    if point == Failpoint::LogSync {
        // Every replica syncs its log, so this failpoint is armed only on the leader.
        let (leader, _) = world.wait_for_leader(None, RECOVERY_TIMEOUT).await?;
        let points = world.replica(leader).failpoints();
        points.clear()?;
        points.arm(point)?;
        // A log sync belongs to no particular slot, so the current slot is returned.
        return points.wait_for_hit(point, world.clock().slots(SLOTS_TO_LAND)).await.map(|_| (leader, world.clock().slot_now()));
    }
    if point != Failpoint::AttemptSent {
        return world.hold_first_at(point, max_wait).await;
    }
    for _ in 0..=MAX_RETRIES {
        let (victim, _) = world.hold_first_at(Failpoint::AttemptRecorded, max_wait).await?;
        world.l1().pause_mining().await?;
        let points = world.replica(victim).failpoints();
        points.arm(point)?;
        points.release(Failpoint::AttemptRecorded)?;
        // The leader does not send the transaction if its slot has ended in the meantime, so a timeout is retried.
        if let Ok(hit) = points.wait_for_hit(point, world.clock().slots(2)).await {
            return Ok((victim, hit.slot));
        }
        points.disarm(point)?;
        world.l1().resume_mining().await?;
    }
    bail!("no leader has reached {point}")
}

/// Runs one round that pauses the leader (SIGSTOP) at a random failpoint. After another replica has taken over, the old leader is
/// resumed (SIGCONT), either within a second or after the whole next slot.
pub(super) async fn pause_leader(stage: &mut DrillContext<'_>) -> Result<()> {
    stage.wait_until_healthy().await?;
    let point = pick_failpoint(stage)?;
    let long = stage.random.random_bool(0.5);
    let (victim, slot) = hold_any_leader_at(stage.world, point).await?;
    stage.world.signal(victim, Signal::SIGSTOP)?;
    // Release the failpoint now, so that on SIGCONT the replica continues at once with its stale state.
    stage.world.replica(victim).failpoints().release(point)?;
    let stopped_ms = stage.record_fault(victim, format!("stop at {point}, {}", if long { "for a slot" } else { "for a moment" }));
    stage.world.resume_mining_after(point).await?;
    let next = stage.wait_for_failover(victim, stopped_ms).await?;
    let term = stage.status(next).await?.term;
    if long {
        stage.world.wait_for_slot_end(slot + 1).await?;
    } else {
        stage.sleep_random(1_000).await;
    }
    let woke_at_ms = now_ms();
    stage.world.signal(victim, Signal::SIGCONT)?;
    stage.wait_until_caught_up(victim).await?;
    stage.wait_for_completed_slot().await?;
    let until_ms = Some(now_ms());
    let leader = stage.wait_until_healthy().await?;
    // If the slot landed during the pause and the term has not changed since the takeover, the resumed replica must have emitted
    // nothing new. Record the resume so that the oracles check this.
    let is_finished = stage.landed_slots().await?.contains(&slot);
    if long && is_finished && stage.status(leader).await?.term == term {
        stage.world.record_wake(Wake { replica: ReplicaId::new(victim), woke_at_ms, until_ms });
    }
    stage.world.replica(victim).failpoints().clear()
}
