//! Tests that a cluster whose links are all slow shows its pace, signs, and survives the kill of its leader.

use std::time::Duration;

use anyhow::Result;

use super::{ALL_REPLICAS, PaceScenario};
use crate::program::program;
use crate::report::ScenarioOutcome;
use crate::scenario::metrics::series;
use crate::test_chain::TestChain;

/// A round trip that exceeds the timeouts of a quick cluster for a vote and for a heartbeat.
const ROUND_TRIP: Duration = Duration::from_millis(500);

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut stage = PaceScenario::start(site, "slow-links", &program("ollin")?).await?;
    stage.links.set_round_trip(&ALL_REPLICAS, ROUND_TRIP);
    stage.wait_for_slow_pace().await?;
    let leader = stage.cluster.wait_until_serving().await?;
    stage.check_signs("with slow links").await?;

    let metrics = stage.cluster.replica(leader).public().text("/metrics").await?;
    let pace = series(&metrics, "ollin_pace").map(|(_, pace)| pace).next();
    stage.outcome.check(format!("the metric has a pace above 1: {pace:?}"), pace > Some(1.0));
    let said = stage.cluster.ollin(leader, &["status"]).await?.text;
    stage.outcome.check("`ollin status` shows the pace with its causes", said.contains("round trip to a quorum"));
    stage.outcome.check(format!("it blames no firewall:\n{said}"), !said.contains("firewall"));

    stage.cluster.kill(leader)?;
    stage.links.close(leader);
    stage.check_signs("after the kill of the leader").await?;
    Ok(stage.outcome)
}
