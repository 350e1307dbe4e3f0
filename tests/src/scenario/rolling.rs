//! The scenarios that upgrade a running cluster from an earlier release to the current build, one replica at a time.

mod leader_change;
mod mixed;
mod round_trip;

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use ollin_schema::view::ProtectionName;

use self::leader_change::LeaderChange;
pub(super) use self::mixed::{run_fifth, run_fourth, run_previous, run_seventh, run_sixth};
pub(super) use self::round_trip::run_round_trip;
use super::SETTLE_TIMEOUT;
use super::failover::check_no_slot_lost;
use super::members::{COMMAND_TIMEOUT, run, status};
use crate::program::{earlier_program, program};
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The number of slots for which leadership must stay with a new replica whose followers are of the second release.
const STEADY_SLOTS: u64 = 2;

/// The changes of leader between replica 3, which keeps the old release, and replica 1, which is upgraded first.
const CHANGES: [(&str, LeaderChange); 2] =
    [("old to new", LeaderChange { from: 3, to: 1, voter: 2 }), ("new to old", LeaderChange { from: 1, to: 3, voter: 2 })];

pub(super) fn first_release() -> Result<PathBuf> {
    earlier_program("OLLIN_FIRST_RELEASE", "f35fb06")
}

pub(super) fn second_release() -> Result<PathBuf> {
    earlier_program("OLLIN_SECOND_RELEASE", "de9c2c3")
}

fn third_release() -> Result<PathBuf> {
    earlier_program("OLLIN_THIRD_RELEASE", "528c11ac")
}

pub(super) fn fourth_release() -> Result<PathBuf> {
    earlier_program("OLLIN_FOURTH_RELEASE", "dae77951")
}

fn fifth_release() -> Result<PathBuf> {
    earlier_program("OLLIN_FIFTH_RELEASE", "25963c06")
}

fn sixth_release() -> Result<PathBuf> {
    earlier_program("OLLIN_SIXTH_RELEASE", "a4973f7b")
}

fn seventh_release() -> Result<PathBuf> {
    earlier_program("OLLIN_SEVENTH_RELEASE", "d3109c06")
}

pub(super) fn previous_release() -> Result<PathBuf> {
    earlier_program("OLLIN_PREVIOUS_RELEASE", "4031da07")
}

/// Upgrades a cluster of the first release.
pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("rolling", &["exchanged", "leader", "slot on L1, rehearsed by the other release"]);
    // In each step the leader is the only replica on its release, so its draft is always executed by a replica on the other
    // release.
    for (exchanged, leader) in [(1, 1), (2, 3)] {
        upgrade_replica(world, exchanged).await?;
        for to in [2, leader] {
            transfer(world, leader, to).await?;
        }
        let slot = protected_slot(world, leader).await?;
        outcome.table.row([exchanged, leader, slot].map(|number| number.to_string()));
        for id in [1, 3] {
            let shown = status(world, id).await?;
            let knows_all = shown.members.iter().all(|member| member.rules.is_some())
                && shown.leadership.replicas.iter().all(|one| one.class.is_some());
            outcome.check(format!("{exchanged} exchanged: replica {id} knows rules and fitness of all"), knows_all);
        }
    }
    let (exit, answer) = world.cluster_command(1, &["move", "2", "127.0.0.1:9"], COMMAND_TIMEOUT).await?;
    outcome.check(
        format!("what the first release cannot do names the way: {answer}"),
        exit == 3 && answer["error"]["code"] == "early_leader",
    );
    let (exit, answer) = world.cluster_command(1, &["upgrade"], COMMAND_TIMEOUT).await?;
    outcome.check(format!("the rules wait for the last one: {answer}"), exit == 3 && answer["error"]["code"] == "unsupported");
    upgrade_replica(world, 3).await?;
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    protected_slot(world, leader).await?;
    let closed = status(world, leader).await?.closed;
    outcome.check(format!("no slot was closed on the way: {closed:?}"), closed.is_none());
    Ok(outcome)
}

/// Upgrades a cluster of the second release. Each replica has the default timers of its own release, which differ.
pub(super) async fn run_second(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("rolling-second", &["exchanged", "leader", "slot on L1, rehearsed by a follower"]);
    create_cluster(world, &second_release()?).await?;
    upgrade_rules(world, 2).await?;
    let first_slot = world.wait_for_first_checkpoint().await?.slot();
    for exchanged in [1, 2] {
        upgrade_replica(world, exchanged).await?;
        // Replica 3 has the second release, and replica 1 the current build.
        for leader in [3, 1] {
            transfer(world, leader, leader).await?;
            let slot = protected_slot(world, leader).await?;
            outcome.table.row([exchanged, leader, slot].map(|number| number.to_string()));
        }
        let term = status(world, 1).await?.term;
        world.wait_for_slot_end(world.clock().slot_now() + STEADY_SLOTS).await?;
        let is_steady = status(world, 1).await?.term == term;
        outcome
            .optional_check(format!("{exchanged} exchanged: the old replicas start no election against a new leader"), is_steady);
        world.kill(1)?;
        let (successor, _) = world.wait_for_leader(Some(1), SETTLE_TIMEOUT).await?;
        outcome.figure(format!("{exchanged} exchanged: the killed leader's successor"), format!("replica {successor}"));
        world.restart(1).await?;
    }
    let (exit, answer) = world.cluster_command(1, &["upgrade"], COMMAND_TIMEOUT).await?;
    outcome.check(format!("the rules wait for the last one: {answer}"), exit == 3 && answer["error"]["code"] == "unsupported");
    upgrade_replica(world, 3).await?;
    for version in 3..=6 {
        upgrade_rules(world, version).await?;
    }
    check_nothing_lost(world, first_slot, &mut outcome).await?;
    Ok(outcome)
}

/// Upgrades a cluster of the third release. Leadership moves between the releases in both directions, by transfers and by
/// elections, first while the third release has the majority and then while the current build has it.
pub(super) async fn run_third(world: &mut World) -> Result<ScenarioOutcome> {
    let columns = ["majority", "direction", "change", "attempts", "successor's slot on L1"];
    let mut outcome = ScenarioOutcome::new("rolling-third", &columns);
    create_cluster(world, &third_release()?).await?;
    // The rules stay at version 2, so that `upgrade --all` has several versions to apply at the end.
    upgrade_rules(world, 2).await?;
    let first_slot = world.wait_for_first_checkpoint().await?.slot();
    // The release of replica 2 has the majority.
    for (upgraded, majority) in [(1, "old"), (2, "new")] {
        upgrade_replica(world, upgraded).await?;
        for (direction, change) in CHANGES {
            let attempts = change.by_transfer(world).await?.to_string();
            outcome.table.row([majority, direction, "transfer", &attempts, ""].map(str::to_owned));
        }
        for (direction, change) in CHANGES {
            let attempts = change.by_election(world).await?.to_string();
            let slot = protected_slot(world, change.to).await?.to_string();
            outcome.table.row([majority, direction, "election", &attempts, &slot].map(str::to_owned));
        }
    }
    upgrade_replica(world, 3).await?;
    upgrade_all(world).await?;
    check_nothing_lost(world, first_slot, &mut outcome).await?;
    for id in 1..=3 {
        let rules = status(world, id).await?.rules;
        let (version, (_, newest)) = (rules.version, rules.supported);
        outcome.check(format!("replica {id} has the newest rules: version {version} of {newest}"), version == newest);
    }
    Ok(outcome)
}

/// Starts all replicas with `program`, and creates the cluster.
pub(super) async fn create_cluster(world: &mut World, program: &Path) -> Result<()> {
    world.replicas.iter_mut().for_each(|replica| replica.set_program(program.to_owned()));
    world.create_cluster().await
}

/// Raises the rules by one version, which must then be `version`.
async fn upgrade_rules(world: &World, version: u64) -> Result<()> {
    world.wait_until_rules_are_known().await?;
    let answer = run(world, 1, &["upgrade"]).await?;
    ensure!(answer["version"] == version, "the rules were not raised to version {version}: {answer}");
    Ok(())
}

/// Raises the rules as far as all replicas support them.
async fn upgrade_all(world: &World) -> Result<()> {
    world.wait_until_rules_are_known().await?;
    run(world, 1, &["upgrade", "--all"]).await.map(drop)
}

async fn upgrade_replica(world: &mut World, id: u64) -> Result<()> {
    world.kill(id)?;
    // Enable sub-slots to check that they stay unused in a mixed cluster. The first release can neither rehearse nor finish a
    // slot with several blocks, so no such slot may start while a replica still runs it.
    world.replica_mut(id).set_env("SEQ_BLOCK_DURATION_MS", "2000");
    world.replica_mut(id).set_program(program("ollin")?);
    world.restart(id).await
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
        let protected = released.filter(|row| row.protection == Some(ProtectionName::Ready) && row.landed_l1_block.is_some());
        protected.map(|row| row.slot.get()).find(|slot| *slot > now)
    };
    Ok(until("a protected slot on L1", world.clock().slots(8), look).await?)
}
