//! Helpers that hold the leader at a failpoint, and the drill that pauses the leader there with SIGSTOP.

use anyhow::{Context, Result, bail};
use nix::sys::signal::Signal;
use ollin_chaos::Wake;
use ollin_protocol::units::ReplicaId;
use rand::Rng;

use super::stage::{SLOTS_TO_LAND, Stage, WELL};
use crate::clock::now_ms;
use crate::failpoint::Point;
use crate::wait::until;
use crate::world::World;

/// The maximum number of retries when the leader misses the `AttemptSent` failpoint because its slot ended first.
const TRIES: u32 = 3;

/// Picks a random failpoint: one that the leader passes during a slot, or the one in the log's disk sync.
pub(super) fn draw(stage: &mut Stage<'_>) -> Result<Point> {
    stage.draw(&[Point::ALL.as_slice(), &[Point::LogSync]].concat())
}

/// Waits until a leader is blocked at the failpoint `point`. Returns that replica's id and the slot that it is working on.
///
/// Leadership may move during the wait, so the result is whichever leader gets there. For [`Point::AttemptSent`], L1 mining is
/// paused from before the transaction is sent until [`release_l1`] is called.
pub(super) async fn bring_to(stage: &mut Stage<'_>, point: Point) -> Result<(u64, u64)> {
    let world = &*stage.world;
    let brought = match point {
        Point::AttemptSent => {
            let mut tries = 1..=TRIES;
            loop {
                let (victim, _) = first_at(world, Point::AttemptRecorded).await?;
                world.l1().pause_mining().await?;
                let points = world.replica(victim)?.failpoints();
                points.arm(point)?;
                points.release(Point::AttemptRecorded)?;
                // The leader does not send the transaction if its slot has ended in the meantime, so a timeout is retried.
                match points.reached(point, world.clock().slots(2)).await {
                    Err(_) if tries.next().is_some() => {
                        points.disarm(point)?;
                        world.l1().resume_mining().await?;
                    }
                    hit => break hit.map(|hit| (victim, hit.slot)),
                }
            }
        }
        Point::LogSync => {
            // Every replica syncs its log, so this failpoint is armed only on the leader.
            let (leader, _) = world.acting(None, WELL).await?;
            let points = world.replica(leader)?.failpoints();
            points.clear()?;
            points.arm(point)?;
            // A log sync belongs to no particular slot, so the current slot is returned.
            points.reached(point, world.clock().slots(SLOTS_TO_LAND)).await.map(|_| (leader, world.clock().slot_now()))
        }
        Point::BlockBuilt
        | Point::BlockRehearsed
        | Point::BeforeFirstClaim
        | Point::ClaimCommitted
        | Point::BlockSigned
        | Point::CheckpointClaimed
        | Point::BundleClaimed
        | Point::AttemptRecorded => first_at(world, point).await,
        Point::OrderTaken | Point::IdReserved | Point::JointApplied | Point::MembersChanged => {
            bail!("an order about the members leads to {point}, and no slot does")
        }
        Point::SnapshotReceived => bail!("a replica that has lost its log comes to {point}, and no slot does"),
        Point::BeforeAnnouncing
        | Point::BeforeGossip
        | Point::BlockSent
        | Point::Collecting
        | Point::AttestationClaimed
        | Point::AttestationSigned => {
            bail!("{point} is meant for a cluster with peers, which the scenario `peer` has and no drill")
        }
    };
    if brought.is_err() {
        release_l1(stage, point).await?;
    }
    brought
}

/// Resumes L1 mining if [`bring_to`] paused it for this failpoint.
pub(super) async fn release_l1(stage: &Stage<'_>, point: Point) -> Result<()> {
    if point == Point::AttemptSent {
        stage.world.l1().resume_mining().await?;
    }
    Ok(())
}

/// Arms `point` on all replicas, waits for the first to reach it, and disarms it on the others. Returns that replica's id and the
/// slot. The replica is the leader, because only a leader reaches the failpoints of a slot.
async fn first_at(world: &World, point: Point) -> Result<(u64, u64)> {
    for replica in world.replicas() {
        replica.failpoints().clear()?;
        replica.failpoints().arm(point)?;
    }
    let first = || {
        let mut hits = world.replicas().iter().filter_map(|one| Some((one.id(), one.failpoints().hit(point)?.slot)));
        std::future::ready(hits.next())
    };
    let patience = world.clock().slots(SLOTS_TO_LAND) + WELL;
    let found = until(format!("a leader at {point}"), patience, first).await.with_context(|| world.log_tails(8));
    for replica in world.replicas() {
        if found.as_ref().map_or(true, |(id, _)| *id != replica.id()) {
            replica.failpoints().disarm(point)?;
        }
    }
    found
}

/// Runs one round that pauses the leader (SIGSTOP) at a random failpoint. After another replica has taken over, the old leader is
/// resumed (SIGCONT), either within a second or after the whole next slot.
pub(super) async fn stop(stage: &mut Stage<'_>) -> Result<()> {
    stage.well().await?;
    let point = draw(stage)?;
    let long = stage.random.random_bool(0.5);
    let (victim, slot) = bring_to(stage, point).await?;
    stage.world.signal(victim, Signal::SIGSTOP)?;
    // Release the failpoint now, so that on SIGCONT the replica continues at once with its stale state.
    stage.world.replica(victim)?.failpoints().release(point)?;
    let stopped_ms = stage.note(victim, format!("stop at {point}, {}", if long { "for a slot" } else { "for a moment" }));
    release_l1(stage, point).await?;
    let next = stage.takeover(victim, stopped_ms).await?;
    let term = stage.status(next).await?.term;
    if long {
        stage.world.slot_over(slot + 1).await?;
    } else {
        stage.any_instant(1_000).await?;
    }
    let woke_at_ms = now_ms();
    stage.world.signal(victim, Signal::SIGCONT)?;
    stage.back(victim).await?;
    stage.lands().await?;
    let until_ms = Some(now_ms());
    let leader = stage.well().await?;
    // If the slot landed during the pause and the term has not changed since the takeover, the resumed replica must have emitted
    // nothing new. Record the resume so that the oracles check this.
    let is_finished = stage.landed().await?.contains_key(&slot);
    if long && is_finished && stage.status(leader).await?.term == term {
        stage.world.woke(Wake { replica: ReplicaId::new(victim), woke_at_ms, until_ms });
    }
    stage.world.replica(victim)?.failpoints().clear()
}
