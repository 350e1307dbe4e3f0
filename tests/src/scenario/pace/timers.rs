//! Tests that the timers need no setting. One far replica does not slow the others down, slow disks stop neither the signing nor a
//! restart, and the pace falls back afterwards. The settings of the timers only set their floor.

use std::time::Duration;

use anyhow::{Context, Result};

use super::{ALL_REPLICAS, PaceScenario, pace};
use crate::cluster::TestCluster;
use crate::failpoint::Failpoint;
use crate::program::program;
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until_every;

const FAR_ROUND_TRIP: Duration = Duration::from_millis(600);
const SYNC_MS: u64 = 500;
/// The time within which the manual promises that the pace falls back.
const FALL_BACK_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut stage = PaceScenario::start(site, "timers", &program("ollin")?).await?;
    one_far_replica(&mut stage).await.context("with one far replica")?;
    slow_disks(&mut stage).await.context("with slow disks")?;
    let is_quick = || async { pace(&stage.cluster.status(1).await).filter(|pace| *pace <= 1.0) };
    let fell_back = until_every(POLL_INTERVAL, "a pace of 1", FALL_BACK_TIMEOUT, is_quick).await;
    stage.outcome.check("the pace falls back within five minutes", fell_back.is_ok());
    floors(&mut stage).await.context("with settings for the timers")?;
    Ok(stage.outcome)
}

async fn one_far_replica(stage: &mut PaceScenario<'_>) -> Result<()> {
    let [leader, _, far] = TestCluster::ids_starting_with(stage.cluster.leader().await?);
    stage.links.set_round_trip(&[far], FAR_ROUND_TRIP);
    stage.cluster.restart_with(&[far], &[]).await?;
    stage.check_signs("beside a far follower").await?;
    let of_leader = pace(&stage.cluster.status(leader).await);
    stage.outcome.optional_check(format!("the leader's pace stays at 1: {of_leader:?}"), of_leader == Some(1.0));
    stage.links.set_round_trip(&[far], Duration::ZERO);
    Ok(())
}

async fn slow_disks(stage: &mut PaceScenario<'_>) -> Result<()> {
    stage.cluster.replicas().iter().try_for_each(|replica| replica.failpoints().delay(Failpoint::LogSync, SYNC_MS))?;
    // An idle log has no syncs to measure.
    for _ in 0..5 {
        stage.sign().await?;
    }
    stage.check_signs("with slow disks").await?;
    let [leader, follower, _] = TestCluster::ids_starting_with(stage.cluster.leader().await?);
    stage.cluster.wait_for_status(leader, "a slow pace", |status| pace(status) > Some(1.0)).await?;

    stage.cluster.kill(follower)?;
    let restarted = stage.cluster.replica_mut(follower);
    restarted.start()?;
    restarted.failpoints().delay(Failpoint::LogSync, SYNC_MS)?;
    stage.cluster.wait_until_caught_up(follower, STEP_TIMEOUT).await.context("the restart")?;
    let leader = stage.cluster.wait_until_serving().await?;
    stage.cluster.kill(leader)?;
    stage.check_signs("after a restart and the kill of the leader").await?;
    stage.cluster.replicas().iter().try_for_each(|replica| replica.failpoints().clear())?;
    stage.cluster.restart(leader).await
}

/// Restarts the replicas with each kind of setting, and checks that the election timeout is at least the setting's.
async fn floors(stage: &mut PaceScenario<'_>) -> Result<()> {
    let overrides = [("OLLIN_HEARTBEAT_INTERVAL_MS", "250"), ("OLLIN_ELECTION_TIMEOUT_MS", "1500")];
    let cases: [(&[(&str, &str)], u64); 3] =
        [(&[("OLLIN_TIMER_PROFILE", "one-region")], 100), (&[("OLLIN_TIMER_PROFILE", "multi-region")], 800), (&overrides, 1_500)];
    for (settings, floor_ms) in cases {
        stage.cluster.restart_with(&ALL_REPLICAS, settings).await?;
        stage.check_signs(&format!("with {settings:?}")).await?;
        let status = stage.cluster.wait_for_status(1, "its pace", |status| pace(status).is_some()).await?;
        let timeout_ms = status["leadership"]["timers"]["election_timeout_ms"].as_u64();
        stage
            .outcome
            .check(format!("an election timeout of at least {floor_ms} ms: {timeout_ms:?}"), timeout_ms >= Some(floor_ms));
    }
    Ok(())
}
