//! The scenario that checks the output and exit code of `ollin status` while replicas are killed and restarted.

use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use super::leader_kill::FAILOVER_TIMEOUT;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The timeout for `ollin status` to show a change. It covers the 3 s until a member counts as unreachable, and the time that a
/// leader needs to step down after losing its quorum.
const STATUS_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("status", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    expect(world, leader, "all replicas run", 0, "healthy", &mut outcome).await?;
    expect_served(world, leader, 200, "healthy", &mut outcome).await;

    let short = world.replica(leader).ollin_status().await?.text;
    outcome
        .check(format!("the status has at most 20 lines:\n{short}"), short.lines().count() <= 20 && short.contains("\nchain "));
    let has_duties =
        |text: &str| text.lines().any(|row| row.contains("1, 2, 3") && row.contains("attests from") && !row.contains(" 0 done"));
    let list = || async { world.ollin(leader, &["attester", "list"]).await.ok().filter(|list| has_duties(&list.text)) };
    let list = until("an attester with past and next duties", super::SETTLE_TIMEOUT, list).await?.text;
    outcome.check(format!("the list of attesters has their stake:\n{list}"), !list.contains("not read"));

    let [first, second] = super::leadership::others(world, leader)?;
    world.kill(first)?;
    expect(world, leader, "one is dead", 1, &format!("replica {first} does not answer"), &mut outcome).await?;
    expect(world, second, "a follower is asked", 1, &format!("{first}   follower  DOWN"), &mut outcome).await?;
    expect_served(world, second, 503, "degraded", &mut outcome).await;
    outcome.check("the follower stays ready", world.replica(second).public().text("/ready").await.is_ok());
    world.kill(second)?;
    expect(world, leader, "two are dead", 2, "no quorum", &mut outcome).await?;
    expect_served(world, leader, 503, "no_quorum", &mut outcome).await;
    world.replica_mut(first).start()?;
    world.replica_mut(second).start()?;
    let (acting, _) = world.wait_for_leader(None, FAILOVER_TIMEOUT).await?;
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    expect(world, acting, "they are back", 0, "healthy", &mut outcome).await?;

    check_without_attesters(world, acting, &mut outcome).await?;

    world.kill(acting)?;
    expect(world, acting, "the one that is asked is dead", 1, "no replica answers", &mut outcome).await?;
    Ok(outcome)
}

/// Releases all attesters, and checks that this lowers the health only after their last slot, and holds no restart up.
async fn check_without_attesters(world: &World, id: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let attesters = Vec::from_iter(world.l1_info().validators.iter().map(|validator| validator.address.to_string()));
    let release = Vec::from_iter(["attester", "release"].into_iter().chain(attesters.iter().map(String::as_str)));
    world.ollin(id, &release).await?.ensure_success()?;
    let replica = world.replica(id);
    let released = || async { replica.status().await.filter(|status| status.attesters.is_empty()) };
    let status = until("the release", STATUS_TIMEOUT, released).await?;
    outcome.check("released attesters count until their last slot", !status.lacks_attesters());
    let ended = || async { replica.status().await.filter(|status| status.lacks_attesters()) };
    until("the end of the last slot", world.clock().slots(4) + STATUS_TIMEOUT, ended).await?;
    expect(world, id, "all attesters are released", 1, "can sign        no: the cluster has no attester", outcome).await?;
    expect_served(world, id, 503, "degraded", outcome).await;
    outcome.check("the replica stays ready", replica.public().text("/ready").await.is_ok());
    let waited = world.ollin(id, &["status", "--wait"]).await?;
    outcome.check("status --wait does not wait for an attester", waited.code == Some(0));
    Ok(())
}

/// Polls `ollin status` against replica `id` until it exits with `code` and prints `words`. Records a failed check on timeout.
async fn expect(world: &World, id: u64, state: &str, code: i32, words: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    let replica = world.replica(id);
    let ask = || async { replica.ollin_status().await.ok().filter(|said| said.code == Some(code) && said.text.contains(words)) };
    let told = until(format!("exit code {code} of ollin status"), STATUS_TIMEOUT, ask).await.is_ok();
    if !told {
        println!("{}", replica.ollin_status().await?.text);
    }
    outcome.check(format!("{state}: ollin status returns {code} and says {words:?}"), told);
    Ok(())
}

/// Polls replica `id` until `/cluster/health` answers with `code` and `verdict`, and `/cluster/status` has the same object.
async fn expect_served(world: &World, id: u64, code: u16, verdict: &str, outcome: &mut ScenarioOutcome) {
    let port = world.replica(id).public();
    let ask = || async {
        let (answered, health) = port.get_with_code::<Value>("/cluster/health").await.ok()?;
        let status: Value = port.get("/cluster/status").await.ok()?;
        (answered == code && health["verdict"] == verdict && status["health"] == health).then_some(health)
    };
    let health = until(verdict, STATUS_TIMEOUT, ask).await.unwrap_or_default();
    outcome.check(format!("replica {id} serves {verdict} with {code}: {health}"), health.is_object());
}
