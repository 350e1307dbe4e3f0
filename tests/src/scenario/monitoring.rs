//! The scenario that tests the alert rules of `deploy/monitoring` with a real Prometheus.

use std::time::Duration;

use alloy::primitives::U256;
use anyhow::{Context, Result};
use serde_json::Value;

use super::SETTLE_TIMEOUT;
use crate::prometheus::Prometheus;
use crate::report::ScenarioOutcome;
use crate::wait::until_every;
use crate::world::World;

/// The timeout for a query to give the expected result. It covers several slots, and the time for which an alert is pending.
const QUERY_TIMEOUT: Duration = Duration::from_secs(120);
const QUERY_INTERVAL: Duration = Duration::from_millis(500);
/// The query for the alerts that page somebody now.
const PAGES: &str = r#"ALERTS{severity="critical", alertstate="firing"}"#;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("monitoring", &[]);
    let prometheus = Prometheus::start(world.directory(), world.replicas()).await?;
    wait_for(&prometheus, "count(ollin_health == 0) == 3").await?;

    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    world.kill(leader)?;
    // The rules are evaluated every second, so this waits half as long again as the alert about the quorum is pending.
    wait_for(&prometheus, r#"count_over_time(ALERTS{alertname="OllinReplicaDown"}[10m]) > 45"#).await?;
    let paged = prometheus.query(&format!("count_over_time({PAGES}[1h])")).await?;
    outcome.check(format!("a failover alone pages nobody: {}", Value::from(paged.clone())), paged.is_empty());

    let (successor, _) = world.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await?;
    let follower = (1..=3).find(|id| ![leader, successor].contains(id)).context("no follower")?;
    world.kill(follower)?;
    let fired = wait_for(&prometheus, r#"ALERTS{alertname="OllinNoQuorum", alertstate="firing"}"#).await;
    outcome.check("the quorum alert fires when two replicas are dead", fired.is_ok());
    world.replica_mut(leader).start()?;
    world.restart(follower).await?;
    let ended = wait_for(&prometheus, &format!("count(ollin_health == 0) == 3 unless on () {PAGES}")).await;
    outcome.check("all pages end when the replicas are back", ended.is_ok());

    let publisher = world.l1_info().publisher_keys.first().context("no publisher")?.address;
    world.l1().set_balance(publisher, U256::ZERO).await?;
    let missed = wait_for(&prometheus, r#"ALERTS{alertname="OllinDutiesMissedInARow", reason="publish_failed"}"#).await;
    outcome.check("a publisher without funds pages, with the reason", missed.is_ok());
    let is_pending = !prometheus.query(r#"ALERTS{alertname="OllinPublishersEmpty"}"#).await?.is_empty();
    outcome.check("the alert about its balance is pending", is_pending);
    world.l1().set_balance(publisher, U256::from(10).pow(U256::from(20))).await?;
    outcome.check("the page ends after a refill", wait_for(&prometheus, &format!("absent({PAGES})")).await.is_ok());
    let expiring = prometheus.query(r#"ALERTS{alertname="OllinCertificateExpires"}"#).await?;
    outcome.check("new certificates raise no alert", expiring.is_empty());
    Ok(outcome)
}

/// Waits until `expression` returns at least one series.
async fn wait_for(prometheus: &Prometheus, expression: &str) -> Result<()> {
    let look = || async { prometheus.query(expression).await.ok()?.pop().map(drop) };
    Ok(until_every(QUERY_INTERVAL, expression, QUERY_TIMEOUT, look).await?)
}
