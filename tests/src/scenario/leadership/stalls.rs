//! Tests the default timers. A stall of 500 ms must neither cause an election nor pause the leader's duties, and a leader that is
//! killed or falls silent must still be replaced quickly.

use anyhow::Result;
use nix::sys::signal::Signal;

use super::{others, status};
use crate::clock::{now_ms, sleep_until_ms};
use crate::failpoint::Failpoint;
use crate::report::{ScenarioOutcome, median};
use crate::scenario::SETTLE_TIMEOUT;
use crate::world::World;

const STALL_MS: u64 = 500;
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
    let mut outcome = ScenarioOutcome::new("stalls", &["timers", "what stalls", "times", "elections", "pauses"]);
    world.create_cluster().await?;
    world.wait_for_first_checkpoint().await?;
    for (stall, what, times) in [
        (Stall::Leader, "the leader", rounds),
        (Stall::Follower, "a follower", rounds),
        (Stall::BothFollowers, "both followers", rounds),
        (Stall::AllReplicas, "all replicas", rounds),
        (Stall::AllDisks, "all disks", 1),
    ] {
        let seen = measure(world, stall, times).await?;
        outcome.table.row(seen.row("default", what, times));
        outcome.check(format!("a stall of {what} causes no election and no pause"), seen == Disturbance::default());
    }
    for (signal, what, goal_ms) in [(Signal::SIGKILL, "killed", KILLED_GOAL_MS), (Signal::SIGSTOP, "silent", SILENT_GOAL_MS)] {
        let took_ms = failover_times(world, signal, rounds).await?;
        let median_ms = median(&took_ms).unwrap_or(u64::MAX);
        outcome.figure(format!("a {what} leader is replaced, ms"), format!("median {median_ms} of {took_ms:?}"));
        outcome.optional_check(format!("a {what} leader is replaced within {goal_ms} ms at the median"), median_ms <= goal_ms);
    }

    // The same stalls must disturb the shorter timers, which shows that this scenario can detect a pause.
    world.restart_with(&[1, 2, 3], &[("OLLIN_TIMER_PROFILE", "one-region")]).await?;
    let timers = status(world, 1).await?.leadership.timers;
    outcome.check(
        "`one-region` has a heartbeat of 30 ms, an election timeout of 100 ms and a lease of 160 ms",
        (timers.heartbeat_ms, timers.election_timeout_ms, timers.lease_ms) == (30, 100, 160),
    );
    let seen = measure(world, Stall::BothFollowers, 2).await?;
    outcome.table.row(seen.row("one-region", "both followers", 2));
    outcome.check("with `one-region`, such a stall pauses the leader's duties", seen.pauses > 0);
    Ok(outcome)
}

impl Disturbance {
    fn row(self, timers: &str, what: &str, times: usize) -> [String; 5] {
        [timers.to_owned(), what.to_owned(), times.to_string(), self.elections.to_string(), self.pauses.to_string()]
    }
}

async fn measure(world: &mut World, stall: Stall, times: usize) -> Result<Disturbance> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let (term, pauses) = (status(world, leader).await?.term, logged_pauses(world)?);
    let [one, other] = others(world, leader)?;
    for _ in 0..times {
        match stall {
            Stall::Leader => stall_processes(world, &[leader]).await?,
            Stall::Follower => stall_processes(world, &[one]).await?,
            Stall::BothFollowers => stall_processes(world, &[one, other]).await?,
            Stall::AllReplicas => stall_processes(world, &[leader, one, other]).await?,
            Stall::AllDisks => stall_disks(world).await?,
        }
        sleep_until_ms(now_ms() + OBSERVATION_MS).await;
    }
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    Ok(Disturbance { elections: status(world, leader).await?.term - term, pauses: logged_pauses(world)? - pauses })
}

async fn stall_processes(world: &World, ids: &[u64]) -> Result<()> {
    ids.iter().try_for_each(|id| world.signal(*id, Signal::SIGSTOP))?;
    sleep_until_ms(now_ms() + STALL_MS).await;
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
