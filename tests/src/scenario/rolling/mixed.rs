//! The scenarios that mix an earlier release with the current build.

use std::path::Path;

use anyhow::{Context, Result};

use super::leader_change::LeaderChange;
use super::{
    CHANGES, check_nothing_lost, create_cluster, fifth_release, fourth_release, previous_release, protected_slot,
    seventh_release, sixth_release, transfer,
};
use crate::program::program;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::scenario::members::{healed, run, status, voters};
use crate::scenario::restored_stores::delete_anchor;
use crate::world::World;

/// Mixes the current build with release 0.3.0, which uses another version of openraft.
pub(in crate::scenario) async fn run_fourth(world: &mut World) -> Result<ScenarioOutcome> {
    run_mixed(world, "rolling-fourth", &fourth_release()?).await
}

pub(in crate::scenario) async fn run_previous(world: &mut World) -> Result<ScenarioOutcome> {
    run_mixed(world, "rolling-previous", &previous_release()?).await
}

pub(in crate::scenario) async fn run_fifth(world: &mut World) -> Result<ScenarioOutcome> {
    run_mixed(world, "rolling-fifth", &fifth_release()?).await
}

pub(in crate::scenario) async fn run_sixth(world: &mut World) -> Result<ScenarioOutcome> {
    run_mixed(world, "rolling-sixth", &sixth_release()?).await
}

pub(in crate::scenario) async fn run_seventh(world: &mut World) -> Result<ScenarioOutcome> {
    run_mixed(world, "rolling-seventh", &seventh_release()?).await
}

/// Lets each release take over from the other, and then lead the other through a recovery and through changes of members. This is
/// done first while the old release has the majority, and then while the current build has it.
async fn run_mixed(world: &mut World, name: &'static str, earlier: &Path) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new(name, &[]);
    create_cluster(world, earlier).await?;
    super::upgrade_all(world).await?;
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
