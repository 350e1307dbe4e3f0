//! Tests that a silent or a slow leader is replaced in a cluster of the previous release and this one, whichever release leads and
//! whichever has the majority.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::sys::signal::Signal;

use super::{PROMISED_WAIT, PaceScenario};
use crate::program::{previous_program, program};
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::test_chain::TestChain;

/// The round trip between a slow leader and its followers.
const SLOW_ROUND_TRIP: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum LeaderFault {
    Silent,
    Slow,
}

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let previous = previous_program()?;
    let mut stage = PaceScenario::start(site, "rolling-leaders", &previous).await?;
    // Replica 3 keeps the previous release.
    for (upgraded, majority) in [(1, "old"), (2, "new")] {
        stage.cluster.replica_mut(upgraded).set_program(program("ollin")?);
        stage.cluster.restart_gracefully(upgraded).await?;
        for (leader, release) in [(1, "new"), (3, "old")] {
            for (fault, name) in [(LeaderFault::Silent, "silent"), (LeaderFault::Slow, "slow")] {
                let what = format!("a {name} leader of the {release} release, while the {majority} one has the majority");
                let took = replace(&mut stage, leader, fault).await.with_context(|| what.clone())?;
                stage
                    .outcome
                    .check(format!("{what}, is replaced and a duty signed within 10 s: {took:.1?}"), took <= PROMISED_WAIT);
            }
        }
    }
    let said = stage.cluster.run_program(&previous, 1, &["status", "--verbose"]).await?.text;
    stage.outcome.check("the previous release reads the status of this one", said.contains("heartbeat"));
    let said = stage.cluster.ollin(3, &["status", "--verbose"]).await?.text;
    stage.outcome.check("this release reads the status of the previous one", said.contains("heartbeat"));
    Ok(stage.outcome)
}

/// Makes replica `leader` lead, and gives it the fault. Returns the time until another replica leads and a duty is signed.
async fn replace(stage: &mut PaceScenario<'_>, leader: u64, fault: LeaderFault) -> Result<Duration> {
    stage.cluster.make_leader(leader).await?;
    for follower in stage.cluster.others(leader) {
        stage.cluster.wait_until_able_to_lead(follower).await?;
    }
    stage.sign().await?;
    let started = Instant::now();
    match fault {
        LeaderFault::Silent => stage.cluster.signal(leader, Signal::SIGSTOP)?,
        LeaderFault::Slow => stage.links.set_round_trip(&[leader], SLOW_ROUND_TRIP),
    }
    stage.cluster.wait_for_leader(Some(leader), SETTLE_TIMEOUT).await?;
    stage.sign().await?;
    let took = started.elapsed();

    // The restart also ends the pace that the fault has given this replica.
    stage.links.set_round_trip(&[leader], Duration::ZERO);
    stage.cluster.restart_with(&[leader], &[]).await?;
    stage.cluster.wait_until_serving().await?;
    Ok(took)
}
