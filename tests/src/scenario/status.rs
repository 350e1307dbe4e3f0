//! The scenario that checks the output and exit code of `ollin status` while replicas are killed and restarted.

use std::time::Duration;

use anyhow::{Context, Result};

use super::leader_kill::FAILOVER_TIMEOUT;
use crate::child::run;
use crate::program::command;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The timeout for `ollin status` to show a change. It covers the 3 s until a member counts as unreachable, and the time that a
/// leader needs to step down after losing its quorum.
const STATUS_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("status", &["cluster", "exit", "says"]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    expect(world, leader, "all replicas run", 0, "healthy", &mut outcome).await?;

    let others: Vec<u64> = world.replicas().iter().map(crate::replica::ReplicaProcess::id).filter(|id| *id != leader).collect();
    let (first, second) = (*others.first().context("a cluster of one")?, *others.last().context("a cluster of one")?);
    world.kill(first)?;
    expect(world, leader, "one is dead", 1, &format!("replica {first} does not answer"), &mut outcome).await?;
    world.kill(second)?;
    expect(world, leader, "two are dead", 2, "no quorum", &mut outcome).await?;
    world.replica_mut(first).start()?;
    world.replica_mut(second).start()?;
    let (acting, _) = world.wait_for_leader(None, FAILOVER_TIMEOUT).await?;
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    expect(world, acting, "they are back", 0, "healthy", &mut outcome).await?;

    world.kill(acting)?;
    expect(world, acting, "the one that is asked is dead", 1, "no replica answers", &mut outcome).await?;
    world.wait_for_leader(Some(acting), FAILOVER_TIMEOUT).await?;
    world.restart(acting).await?;
    Ok(outcome)
}

/// Polls `ollin status` against replica `id` until it exits with `code` and prints `words`. Records a failed check on timeout.
async fn expect(world: &World, id: u64, state: &str, code: i32, words: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    let url = world.replica(id).public().url().to_owned();
    let log = world.directory().join("status.log");
    let last = std::cell::RefCell::new((None, String::new()));
    let ask = || async {
        // Output is appended to this file, so delete it first to see only this run's output.
        std::fs::remove_file(&log).ok();
        let recipe = command("status", &["status".into(), "--url".into(), url.clone()], log.clone()).ok()?;
        let (status, text) = run(recipe, STATUS_TIMEOUT).await.ok()?;
        let said = status.code() == Some(code) && text.contains(words);
        *last.borrow_mut() = (status.code(), text);
        said.then_some(())
    };
    let told = until(format!("exit code {code} of ollin status"), STATUS_TIMEOUT, ask).await.is_ok();
    let (exit, text) = last.into_inner();
    let head = text.lines().take(2).map(str::trim).collect::<Vec<_>>().join(": ");
    let exit = exit.map_or_else(|| "signal".to_owned(), |code: i32| code.to_string());
    outcome.table.row([state.to_owned(), exit, head.chars().take(100).collect()]);
    outcome.check(format!("{state}: ollin status returns {code} and says {words:?}"), told);
    Ok(())
}
