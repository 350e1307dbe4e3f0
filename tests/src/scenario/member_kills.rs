//! Kills the leader in the middle of a membership change.
//!
//! The change must take effect either fully or not at all, and the successor must complete a change that is in joint consensus.
//! Repeating the same command must then lead to the intended membership.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use serde_json::Value;

use super::failover::check_no_slot_lost;
use super::leader_kill::FAILOVER_TIMEOUT;
use super::members::{COMMAND_TIMEOUT, STATUS_TIMEOUT, check_removed, others, run, status};
use crate::classify::LeaderlessPeriod;
use crate::clock::now_ms;
use crate::cluster::TestReplicaKind;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The exit codes that a command may return when the leader to which it was forwarded dies: 0 for success, and 1 for an unknown
/// result.
const ALLOWED_EXIT_CODES: [i32; 2] = [0, 1];
const NEW_REPLICA: u64 = 9;
const NEW_REPLICA_NAME: &str = "9";

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("member-kills", &[]);
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let first_slot = world.clock().slot_now().saturating_add(1);
    let mut gaps = Vec::new();

    world.prepare_replica(NEW_REPLICA, TestReplicaKind::Full).await?;
    let file = world.cluster_file().display().to_string();
    let add = ["add", NEW_REPLICA_NAME, "--cluster-file", file.as_str()];
    for point in [Failpoint::OrderTaken, Failpoint::IdReserved, Failpoint::MembersChanged] {
        let (via, gap) = kill_leader_during(world, &mut outcome, &add, point).await?;
        gaps.push(gap);
        repeat_and_check(world, &mut outcome, via, &add, "it is a learner", |voters, learners| {
            voters.len() == 3 && learners.contains(&NEW_REPLICA)
        })
        .await?;
        if point != Failpoint::MembersChanged {
            run(world, via, &["remove", NEW_REPLICA_NAME]).await?;
        }
    }
    world.replica_mut(NEW_REPLICA).start()?;
    world.wait_until_caught_up(NEW_REPLICA, STATUS_TIMEOUT).await?;
    for (word, point, count) in [
        ("promote", Failpoint::OrderTaken, 4),
        ("promote", Failpoint::JointApplied, 4),
        ("demote", Failpoint::JointApplied, 3),
        ("promote", Failpoint::MembersChanged, 4),
        ("demote", Failpoint::MembersChanged, 3),
    ] {
        let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
        let current = status(world, leader).await?;
        if voters(&current).len() == count {
            let back = if word == "promote" { "demote" } else { "promote" };
            run(world, current.replica.id.get(), &[back, NEW_REPLICA_NAME]).await?;
        }
        let words = [word, NEW_REPLICA_NAME];
        let (via, gap) = kill_leader_during(world, &mut outcome, &words, point).await?;
        gaps.push(gap);
        repeat_and_check(world, &mut outcome, via, &words, &format!("{count} voters"), |voters, _| voters.len() == count).await?;
    }
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let old = others(&status(world, leader).await?, leader).last().copied().context("no followers")?;
    let name = old.to_string();
    let words = ["replace", name.as_str(), NEW_REPLICA_NAME];
    let (via, gap) = kill_leader_during(world, &mut outcome, &words, Failpoint::JointApplied).await?;
    gaps.push(gap);
    repeat_and_check(world, &mut outcome, via, &words, &format!("{NEW_REPLICA} is in, {old} is out"), |voters, learners| {
        voters.len() == 3 && voters.contains(&NEW_REPLICA) && !voters.contains(&old) && !learners.contains(&old)
    })
    .await?;
    check_removed(world, old, &mut outcome).await?;

    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let last_slot = world.clock().slot_now();
    world.wait_for_slot_end(last_slot).await?;
    check_no_slot_lost(world, first_slot, last_slot, &gaps, &mut outcome).await?;
    Ok(outcome)
}

/// Sends the membership command `words` through a follower, kills the leader at the failpoint `point`, and restarts it. Returns
/// that follower's id and the period without a leader.
async fn kill_leader_during(
    world: &mut World,
    outcome: &mut ScenarioOutcome,
    words: &[&str],
    point: Failpoint,
) -> Result<(u64, LeaderlessPeriod)> {
    let (mut leader, _) = world.wait_for_leader(None, super::SETTLE_TIMEOUT).await?;
    if words.contains(&leader.to_string().as_str()) {
        run(world, leader, &["transfer"]).await?;
        (leader, _) = world.wait_for_leader(Some(leader), FAILOVER_TIMEOUT).await?;
    }
    // Send the command through a follower that the command does not name, because a named replica may be removed.
    let candidates = others(&status(world, leader).await?, leader);
    let via = candidates.into_iter().find(|id| !words.contains(&id.to_string().as_str())).context("no replica to ask")?;
    world.wait_until_caught_up(via, super::SETTLE_TIMEOUT).await?;
    let points = world.replica(leader).failpoints();
    points.clear()?;
    points.arm(point)?;
    let (ended, killed_ms) = tokio::join!(world.cluster_command(via, words, COMMAND_TIMEOUT), async {
        let reached = world.replica(leader).failpoints().wait_for_hit(point, COMMAND_TIMEOUT).await;
        let now = now_ms();
        world.signal(leader, Signal::SIGKILL)?;
        reached.map(|_| now)
    });
    let from_ms = killed_ms.with_context(|| format!("{} to {point}", words.join(" ")))?;
    let (exit, answer) = ended?;
    let code = answer.pointer("/error/code").and_then(Value::as_str).unwrap_or("done").to_owned();
    outcome
        .check(format!("{} at {point}: done or not known (exit {exit}, {code})", words[0]), ALLOWED_EXIT_CODES.contains(&exit));
    let (_, until_ms) = world.wait_for_leader(Some(leader), FAILOVER_TIMEOUT).await?;
    world.kill(leader)?;
    world.restart(leader).await?;
    Ok((via, LeaderlessPeriod { from_ms, until_ms }))
}

/// Repeats the membership command `words`, which must succeed even if it has already taken effect. Then checks that the voters
/// and learners satisfy `holds`.
async fn repeat_and_check(
    world: &World,
    outcome: &mut ScenarioOutcome,
    via: u64,
    words: &[&str],
    what: &str,
    holds: impl Fn(&BTreeSet<u64>, &BTreeSet<u64>) -> bool,
) -> Result<()> {
    run(world, via, words).await?;
    let look = || async {
        let status = status(world, via).await.ok()?;
        let learners = status.members.iter().filter(|member| !member.voter).map(|member| member.id.get()).collect();
        holds(&voters(&status), &learners).then_some(())
    };
    let held = until(what, STATUS_TIMEOUT, look).await;
    outcome.check(format!("given again, {what}"), held.is_ok());
    Ok(())
}

fn voters(status: &ollin_schema::view::ClusterStatus) -> BTreeSet<u64> {
    status.members.iter().filter(|member| member.voter).map(|member| member.id.get()).collect()
}
