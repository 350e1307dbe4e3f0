//! The scenarios that mix the previous release with the current build.

mod leader_change;
mod round_trip;

use anyhow::{Context, Result};
use ollin_schema::view::Protection;

use self::leader_change::LeaderChange;
pub(super) use self::round_trip::run_round_trip;
use super::SETTLE_TIMEOUT;
use super::failover::check_no_slot_lost;
use super::members::{healed, run, status, voters};
use super::restored_stores::delete_anchor;
use crate::program::{previous_program, program};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The changes of leader between replica 3, which keeps the old release, and replica 1, which is upgraded first.
const CHANGES: [(&str, LeaderChange); 2] =
    [("old to new", LeaderChange { from: 3, to: 1, voter: 2 }), ("new to old", LeaderChange { from: 1, to: 3, voter: 2 })];

/// Lets each release take over from the other, and then lead the other through a recovery and through changes of members. This is
/// done first while the old release has the majority, and then while the current build has it.
pub(super) async fn run_previous(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("rolling-previous", &[]);
    let previous = previous_program()?;
    world.replicas.iter_mut().for_each(|replica| replica.set_program(previous.clone()));
    world.create_cluster().await?;
    let first_slot = world.wait_for_first_checkpoint().await?.slot();
    for (upgraded, majority) in [(1, "old"), (2, "new")] {
        world.kill(upgraded)?;
        world.replica_mut(upgraded).set_program(program("ollin")?);
        world.restart(upgraded).await?;
        for (direction, change) in CHANGES {
            let attempts = [change.by_transfer(world).await?, change.by_election(world).await?];
            outcome
                .figure(format!("{majority} majority, {direction}: attempts by transfer, by election"), format!("{attempts:?}"));
            recover(world, change.to, change.from).await?;
            demote_and_promote(world, &mut outcome, change).await?;
            protected_slot(world, change.to).await?;
        }
    }
    // Healing gives a replica a new Raft id, which replaces its old one in a joint change.
    for leader in [3, 1] {
        transfer(world, leader, leader).await?;
        healed(world, &mut outcome).await?;
    }
    check_nothing_lost(world, first_slot, &mut outcome).await?;
    Ok(outcome)
}

/// Restarts `follower` as after a reboot, so that it must check its store with the other replicas before it takes part.
async fn recover(world: &mut World, leader: u64, follower: u64) -> Result<()> {
    let cluster = status(world, leader).await?.cluster_id.context("the status names no cluster")?;
    world.kill(follower)?;
    delete_anchor(&cluster, follower)?;
    world.restart(follower).await?;
    world.wait_until_caught_up(follower, SETTLE_TIMEOUT).await
}

/// Makes the successor of `change` take the previous leader's vote away, and give it back.
async fn demote_and_promote(world: &World, outcome: &mut ScenarioOutcome, change: LeaderChange) -> Result<()> {
    transfer(world, change.to, change.to).await?;
    for (command, expected) in [("demote", 2), ("promote", 3)] {
        let changed = run(world, change.to, &[command, &change.from.to_string()]).await?;
        outcome.check(format!("replica {} leaves {expected} voters after `{command}`", change.to), voters(&changed) == expected);
    }
    Ok(())
}

/// Transfers leadership to replica `to`. The request goes to replica `via`.
async fn transfer(world: &World, via: u64, to: u64) -> Result<()> {
    world.wait_until_able_to_lead(to).await?;
    world.transfer(via, to).await
}

/// Waits for a rehearsed slot, and checks that no slot was lost from `first_slot` up to it, and that none was closed.
async fn check_nothing_lost(world: &mut World, first_slot: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let last_slot = protected_slot(world, leader).await?;
    check_no_slot_lost(world, first_slot, last_slot, &[], outcome).await?;
    let closed = status(world, leader).await?.closed;
    outcome.check(format!("no slot was closed on the way: {closed:?}"), closed.is_none());
    Ok(())
}

/// Waits for a future slot of `leader` that another replica has rehearsed and that has landed on L1. Returns the slot number.
async fn protected_slot(world: &World, leader: u64) -> Result<u64> {
    let now = world.clock().slot_now();
    let look = || async {
        let released = status(world, leader).await.ok()?.released.into_iter();
        let protected = released.filter(|row| row.protection == Some(Protection::Ready) && row.landed_l1_block.is_some());
        protected.map(|row| row.slot.get()).find(|slot| *slot > now)
    };
    Ok(until("a protected slot on L1", world.clock().slots(8), look).await?)
}
