//! Tests stalls of the replicas. A quick cluster replaces a killed or silent leader quickly, and yet a stall of 500 ms must neither
//! cause an election nor pause the leader's duties. Replicas that stall again and again must keep a leader, and name the cause.

use anyhow::{Result, bail};
use nix::sys::signal::Signal;
use serde_json::Value;

use super::{others, status};
use crate::clock::{now_ms, sleep_until_ms};
use crate::failpoint::Failpoint;
use crate::report::{ScenarioOutcome, median};
use crate::scenario::SETTLE_TIMEOUT;
use crate::world::World;

const STALL_MS: u64 = 500;
/// A stall of both followers that outlasts the leader's lease at any pace.
const LONG_STALL_MS: u64 = 12_000;
/// The time for which a replica on a busy host runs between two stalls.
const RUN_MS: u64 = 125;
/// The time in which the pace adapts to a busy host.
const ADAPTATION_MS: u64 = 30_000;
/// The time after a stall in which its effects would show. It is longer than the lease plus the longest election timeout.
const OBSERVATION_MS: u64 = 1_500;
/// The longest allowed median time until a killed leader is replaced, and the same for a leader that falls silent.
const KILLED_GOAL_MS: u64 = 150;
const SILENT_GOAL_MS: u64 = 1_500;
/// The line that a leader logs when it stops its duties. A pause may be too short to show in any status.
const PAUSE_LINE: &str = "this replica is now on standby";

/// The part of the cluster that stalls.
#[derive(Clone, Copy)]
enum Stall {
    Leader,
    Follower,
    BothFollowers,
    AllReplicas,
    /// Every sync of every replica's log takes as long as a stall, for one slot.
    AllDisks,
}

/// The effects of a series of stalls.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Disturbance {
    elections: u64,
    pauses: usize,
}

/// Runs each kind of stall and each kind of failover `rounds` times.
pub(in crate::scenario) async fn run_scenario(world: &mut World, rounds: usize) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("stalls", &["what stalls", "times", "elections", "pauses"]);
    world.create_cluster().await?;
    world.wait_for_first_checkpoint().await?;
    // The failovers come first, because the stalls may raise the pace.
    for (signal, what, goal_ms) in [(Signal::SIGKILL, "killed", KILLED_GOAL_MS), (Signal::SIGSTOP, "silent", SILENT_GOAL_MS)] {
        let took_ms = failover_times(world, signal, rounds).await?;
        let median_ms = median(&took_ms).unwrap_or(u64::MAX);
        outcome.figure(format!("a {what} leader is replaced, ms"), format!("median {median_ms} of {took_ms:?}"));
        outcome.optional_check(format!("a {what} leader is replaced within {goal_ms} ms at the median"), median_ms <= goal_ms);
    }
    for (stall, what, times) in [
        (Stall::Leader, "the leader", rounds),
        (Stall::Follower, "a follower", rounds),
        (Stall::BothFollowers, "both followers", rounds),
        (Stall::AllReplicas, "all replicas", rounds),
        (Stall::AllDisks, "all disks", 1),
    ] {
        let seen = measure(world, stall, times).await?;
        outcome.table.row(seen.row(what, times));
        outcome.check(format!("a stall of {what} causes no election and no pause"), seen == Disturbance::default());
    }

    // A long stall shows that this scenario can detect a pause.
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let pauses = logged_pauses(world)?;
    stall_processes(world, &others(world, leader)?, LONG_STALL_MS).await?;
    outcome.check("a long stall of both followers pauses the leader's duties", logged_pauses(world)? > pauses);

    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let observed = tokio::select! {
        ended = stall_again_and_again(world) => bail!("the stalls have ended: {ended:?}"),
        observed = observe_busy_hosts(world, &mut outcome) => observed,
    };
    world.ids().into_iter().try_for_each(|id| world.signal(id, Signal::SIGCONT))?;
    observed?;
    world.wait_for_end_of_warning("busy_host").await?;
    Ok(outcome)
}

/// Stalls all replicas in four fifths of the time, until a signal cannot be sent.
async fn stall_again_and_again(world: &World) -> Result<()> {
    loop {
        stall_processes(world, &world.ids(), STALL_MS).await?;
        sleep_until_ms(now_ms() + RUN_MS).await;
    }
}

async fn observe_busy_hosts(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    sleep_until_ms(now_ms() + ADAPTATION_MS).await;
    let is_busy = |status: &Value| matches!(status["warnings"][0]["code"].as_str(), Some("busy_host" | "starved_host"));
    for id in world.ids() {
        let status = world.wait_for_status(id, "the warning busy_host", is_busy).await?;
        let warnings = status["warnings"].to_string();
        let blames_others = ["firewall", "MTU", "l1_endpoint", "clock_skew"].iter().any(|word| warnings.contains(word));
        outcome.check(format!("replica {id} blames only the processor: {warnings}"), !blames_others);
        let pace = status["leadership"]["timers"]["pace"].as_f64();
        outcome.check(format!("replica {id} has a pace above 1: {pace:?}"), pace > Some(1.0));
    }
    let leader = world.leader().await?;
    let has_leader = |status: &Value| status["leader"] == leader;
    let before = world.wait_for_status(leader, "its leadership", has_leader).await?;
    sleep_until_ms(now_ms() + ADAPTATION_MS).await;
    let after = world.wait_for_status(leader, "its status", Value::is_object).await?;
    outcome.check("the busy replicas hold no election", after["term"] == before["term"]);
    Ok(())
}

impl Disturbance {
    fn row(self, what: &str, times: usize) -> [String; 4] {
        [what.to_owned(), times.to_string(), self.elections.to_string(), self.pauses.to_string()]
    }
}

async fn measure(world: &mut World, stall: Stall, times: usize) -> Result<Disturbance> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let (term, pauses) = (status(world, leader).await?.term, logged_pauses(world)?);
    let [one, other] = others(world, leader)?;
    for _ in 0..times {
        match stall {
            Stall::Leader => stall_processes(world, &[leader], STALL_MS).await?,
            Stall::Follower => stall_processes(world, &[one], STALL_MS).await?,
            Stall::BothFollowers => stall_processes(world, &[one, other], STALL_MS).await?,
            Stall::AllReplicas => stall_processes(world, &[leader, one, other], STALL_MS).await?,
            Stall::AllDisks => stall_disks(world).await?,
        }
        sleep_until_ms(now_ms() + OBSERVATION_MS).await;
    }
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    Ok(Disturbance { elections: status(world, leader).await?.term - term, pauses: logged_pauses(world)? - pauses })
}

async fn stall_processes(world: &World, ids: &[u64], stall_ms: u64) -> Result<()> {
    ids.iter().try_for_each(|id| world.signal(*id, Signal::SIGSTOP))?;
    sleep_until_ms(now_ms() + stall_ms).await;
    ids.iter().try_for_each(|id| world.signal(*id, Signal::SIGCONT))
}

async fn stall_disks(world: &World) -> Result<()> {
    world.replicas().iter().try_for_each(|replica| replica.failpoints().delay(Failpoint::LogSync, STALL_MS))?;
    sleep_until_ms(now_ms() + world.clock().slot_duration * 1000).await;
    world.replicas().iter().try_for_each(|replica| replica.failpoints().clear())
}

/// Sends `signal` to the leader `rounds` times. Returns the milliseconds until another replica was active each time.
async fn failover_times(world: &mut World, signal: Signal, rounds: usize) -> Result<Vec<u64>> {
    let mut took_ms = Vec::new();
    for _ in 0..rounds {
        let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
        let since_ms = now_ms();
        world.signal(leader, signal)?;
        let (_, until_ms) = world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await?;
        took_ms.push(until_ms - since_ms);
        world.kill(leader)?;
        world.restart(leader).await?;
    }
    Ok(took_ms)
}

fn logged_pauses(world: &World) -> Result<usize> {
    let logs = world.replicas().iter().map(|replica| std::fs::read_to_string(replica.log_path()));
    logs.map(|log| Ok(log?.matches(PAUSE_LINE).count())).sum()
}
