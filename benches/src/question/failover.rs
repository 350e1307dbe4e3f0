//! Measures the time from the leader's failure to the next grant that a node gets from a follower's database port, with the default
//! timers.
//!
//! The leader fails in two ways. After `SIGKILL` its connections are reset, so the followers start an election at once (see
//! "Leadership" in `docs/dev/ARCHITECTURE.md`). After `SIGSTOP` the connections stay open but silent, as when a host is lost, so
//! the followers wait for the election timeout.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use ollin_bench_report::{ReportSection, median, ms};
use ollin_dev_l1::{DevAccount, RollupProfile};
use ollin_protocol::official::Family;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::attesters;
use ollin_tests::test_chain::{STEP_TIMEOUT, TestChain};

use crate::drop_in;
use crate::plot::{ChartLine, Labels, svg};
use crate::setting::BenchSettings;

const TIMES: u64 = 100;

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    drop_in::block_on(measure(setting))
}

async fn measure(setting: &BenchSettings) -> Result<ReportSection> {
    let times = usize::try_from(setting.repetitions(TIMES))?;
    // Each failover has an attester of its own, so that no two claim the same duty.
    let (site, keys) = (TestChain::start(RollupProfile::Demo, &setting.path("ours")).await?, attesters(0..2 * times));
    let mut cluster = drop_in::prepare(&site, "cluster", &keys).await?;
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V4, &keys).await? + 1).await?;
    let (mut killed, mut silent) = (Vec::new(), Vec::new());
    for [first, second] in keys.as_chunks().0 {
        killed.extend(time_failover(&site, &mut cluster, Signal::SIGKILL, first).await?);
        silent.extend(time_failover(&site, &mut cluster, Signal::SIGSTOP, second).await?);
    }
    section(killed, silent)
}

/// Kills or stops the leader's process with `signal`, and returns the microseconds until a follower grants a duty of `attester`.
/// Restarts the old leader afterwards. Returns `None` if the leadership has moved by itself before the signal.
async fn time_failover(
    site: &TestChain,
    cluster: &mut TestCluster,
    signal: Signal,
    attester: &DevAccount,
) -> Result<Option<u64>> {
    cluster.wait_until_serving().await?;
    let [leader, follower, _] = TestCluster::ids_starting_with(cluster.wait_until_settled(STEP_TIMEOUT).await?);
    let mut client = drop_in::connect(site, cluster, follower).await?;
    // The address serves as a random number, which spreads the failures over two heartbeat intervals.
    tokio::time::sleep(Duration::from_millis(200) * u32::from(attester.address[0]) / 256).await;
    if cluster.leader().await? != leader {
        return Ok(None);
    }
    let duty = drop_in::block(std::slice::from_ref(attester), site.clock.slot_now(), 0)?;
    let signalled = Instant::now();
    cluster.signal(leader, signal)?;
    drop_in::claim(&mut client, &duty).await?;
    let took = signalled.elapsed();
    cluster.kill(leader)?;
    cluster.restart(leader).await?;
    Ok(Some(took.as_micros().try_into()?))
}

fn section(mut killed: Vec<u64>, mut silent: Vec<u64>) -> Result<ReportSection> {
    let mut section = ReportSection::new("failover");
    killed.sort_unstable();
    silent.sort_unstable();
    section.head(["leader", "median, ms", "p90", "longest", "of"]);
    let ninetieth = |times: &[u64]| times.get(times.len() * 9 / 10).copied().unwrap_or(0);
    let longest = |times: &[u64]| times.last().copied().unwrap_or(0);
    for (what, times) in [("its process is killed", &killed), ("it falls silent", &silent)] {
        let middle = median(times.clone()).context("no failover was measured")?;
        section.row([what.to_owned(), ms(middle), ms(ninetieth(times)), ms(longest(times)), format!("{} times", times.len())]);
    }
    let labels = Labels { title: "From a leader's death to the next grant", x: "ms", y: "% of the deaths" };
    let lines = [("killed", &killed), ("silent", &silent)];
    let lines = lines.map(|(name, times)| ChartLine { name: name.to_owned(), points: distribution(times), failures: Vec::new() });
    section.plot("benchmarks-failover.svg", svg(&labels, &lines)?);
    Ok(section)
}

/// Returns the cumulative distribution of the `sorted` failover times, as points of milliseconds and percent.
#[allow(clippy::cast_precision_loss, reason = "points of a plot")]
fn distribution(sorted: &[u64]) -> Vec<(f64, f64)> {
    let count = sorted.len() as f64;
    let point = |(at, micros): (usize, &u64)| (*micros as f64 / 1000.0, (at + 1) as f64 * 100.0 / count);
    sorted.iter().enumerate().map(point).collect()
}
