//! Tests how replicas react when the network or the disk is too slow for Raft's heartbeat and election timeout. High latency to
//! one voter causes only a warning. A replica whose disk is too slow refuses to start.

use std::time::Duration;

use anyhow::{Context, Result};
use ollin_test_servers::TcpProxy;

use super::{others, status};
use crate::child::run;
use crate::failpoint::Failpoint;
use crate::port;
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// The one-way network delay that the test adds to simulate a distant replica. The resulting round trip of 160 ms exceeds the
/// 150 ms that a vote timeout of 225 ms allows.
const ONE_WAY_DELAY: Duration = Duration::from_millis(80);
/// The duration of one sync on the simulated slow disk, in milliseconds. It is just above the 150 ms that a replica accepts,
/// because the election timeout of 300 ms must cover two syncs.
const SYNC_MS: u64 = 160;
/// The timeout for a replica on a slow disk to refuse to start. The replica first measures the disk for several seconds.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(60);

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("timers", &[]);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let [far, near] = others(world, leader)?;
    // Move the `far` replica to another port, and put a proxy that can add latency at its advertised address.
    let (advertised, behind) = (world.replica(far).ports().cluster, port::free(1)?[0]);
    world.kill(far)?;
    let proxy = TcpProxy::start(advertised, format!("127.0.0.1:{behind}").parse()?)?;
    world.replica_mut(far).set_env("OLLIN_CLUSTER_LISTEN", format!("127.0.0.1:{behind}"));
    world.restart(far).await?;
    let fits = status(world, leader).await?.leadership.timers.misfits;
    outcome.optional_check(format!("timers fit replicas on one host (misfits: {fits:?})"), fits.is_empty());

    proxy.delay(ONE_WAY_DELAY);
    let warned = until("a warning about timers", SETTLE_TIMEOUT, || world.replica(near).warning("timers")).await;
    let said = warned.as_ref().map_or_else(ToString::to_string, Clone::clone);
    outcome.check(
        format!("the status names what was measured: {said}"),
        said.contains(&format!("the round trip to replica {far} takes")),
    );

    // The `near` replica can still start, because its latency to the leader is low and the two form a quorum.
    world.kill(near)?;
    world.restart(near).await.context("with one far voter and a near one")?;
    outcome.check("a replica starts all the same where a quorum is near", true);

    proxy.delay(Duration::ZERO);
    world.kill(near)?;
    slow_disk(world, &mut outcome, near).await?;
    world.restart(near).await?;
    Ok(outcome)
}

/// Checks that replica `id` refuses to start when its disk syncs are too slow for the election timeout. The network has no added
/// latency here.
async fn slow_disk(world: &World, outcome: &mut ScenarioOutcome, id: u64) -> Result<()> {
    let replica = world.replica(id);
    replica.failpoints().delay(Failpoint::LogSync, SYNC_MS)?;
    let ran = run(replica.process_spec("slow-disk"), REFUSAL_TIMEOUT).await;
    replica.failpoints().clear()?;
    let (ended, output) = ran?;
    let line = output.lines().find(|line| line.contains("timers do not fit")).unwrap_or("nothing").to_owned();
    let names = line.contains("two syncs") && line.contains("OLLIN_ELECTION_TIMEOUT_MS");
    outcome.check(format!("it is refused ({ended}) for what a sync takes, with the remedy: {line}"), !ended.success() && names);
    Ok(())
}
