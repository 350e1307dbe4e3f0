//! Measures how fast a new replica reads a long chain from a distant L1, and checks that it shows its progress.

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::metrics::series;
use crate::l1_proxy::{L1Proxy, ProviderTerms};
use crate::long_chain::LongChain;
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::wait::{until, until_every};
use crate::world::World;

/// The delay of every request to L1 and for a blob.
const DELAY: Duration = Duration::from_millis(50);
/// The goal, at which a year of slots is read in three hours.
const GOAL_PER_SECOND: u64 = 40;
/// The most requests that ten checkpoints may take. Each takes three, every second one has a blob, and each epoch of four takes
/// two or three more.
const MAX_REQUESTS_PER_TEN: u64 = 47;
/// A length of the chain at which a new replica certainly prefers a copy to reading L1.
const COPIED_LENGTH: u64 = 2_000;
const STATUS_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(900);

pub(super) async fn run_scenario(world: &mut World, length: u64) -> Result<ScenarioOutcome> {
    let (mut outcome, began) = (ScenarioOutcome::new("first-sync", &["request", "count"]), Instant::now());
    let LongChain { blobs, archive } = LongChain::publish(world, length).await?;
    outcome.figure("making the chain", format!("{} s", began.elapsed().as_secs()));
    let proxy =
        L1Proxy::start_at(Ipv4Addr::LOCALHOST, world.l1_info(), ProviderTerms { delay: DELAY, ..ProviderTerms::default() })
            .await?;
    proxy.add_blobs(blobs);
    let replica = start_replica(world, 1, &proxy)?;

    // The clock starts when the log is last seen without the line that follows the start of the archiver.
    let (began, outlook) = (Cell::new(Instant::now()), Cell::new(None));
    let started = || async {
        let now = Instant::now();
        let has_started = std::fs::read_to_string(replica.log_path()).ok()?.contains("replica started");
        if !has_started {
            began.set(now);
        }
        has_started.then_some(())
    };
    until("the replica's start", TIMEOUT, started).await.with_context(|| replica.log_tail(10))?;
    let processor_before = processor_seconds(replica).await?;
    let synced = || async {
        let status = replica.status().await?;
        outlook.set(status.catch_up.filter(|shown| shown.seconds_left.is_some()).or(outlook.get()));
        (status.l2_tips.checkpointed.checkpoint.number.get() == length).then_some(status)
    };
    let status =
        until_every(STATUS_INTERVAL, "the end of the sync", TIMEOUT, synced).await.with_context(|| replica.log_tail(10))?;
    let (took_ms, requests) = (u64::try_from(began.get().elapsed().as_millis())?.max(1), proxy.requests());

    let processor_ms = (processor_seconds(replica).await? - processor_before) * 1e3 / f64::from(u32::try_from(length)?);
    outcome.figure("processor time", format!("{processor_ms:.1} ms for each checkpoint"));

    let state = status.transactions.and_then(|section| section.state);
    outcome.check("the replica has the chain's archive root", state.is_some_and(|state| state.archive == archive));
    let shown = outlook.get().map(|shown| serde_json::json!(shown)).unwrap_or_default();
    outcome.check(
        format!("the status showed the progress, and no longer does: {shown}"),
        shown["total"] == length && status.catch_up.is_none(),
    );
    let log = std::fs::read_to_string(replica.log_path())?;
    let line = log.lines().find(|line| line.contains("reading the chain from L1") && line.contains(" a second"));
    outcome.check(format!("the log showed it: {}", line.unwrap_or("no")), line.is_some() && log.contains("caught up with L1"));
    let total: u64 = requests.values().sum();
    for (request, count) in requests {
        outcome.table.row([request, count.to_string()]);
    }
    outcome.check(
        format!("{total} requests for {length} checkpoints, the start included"),
        total <= 100 + length * MAX_REQUESTS_PER_TEN / 10,
    );
    let rate = length * 1000 / took_ms;
    outcome
        .figure("first sync", format!("{rate} checkpoints a second: {length} in {took_ms} ms, behind {} ms", DELAY.as_millis()));
    outcome.optional_check(format!("{rate} checkpoints a second, at least {GOAL_PER_SECOND}"), rate >= GOAL_PER_SECOND);
    if length >= COPIED_LENGTH {
        check_copy_is_preferred(world, &proxy, length, &mut outcome).await?;
    }
    Ok(outcome)
}

/// Starts a second replica, which must copy the first replica's archive although all blobs are available.
async fn check_copy_is_preferred(world: &mut World, proxy: &L1Proxy, length: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let replica = start_replica(world, 2, proxy)?;
    let synced = || async { (replica.status().await?.l2_tips.checkpointed.checkpoint.number.get() == length).then_some(()) };
    until_every(STATUS_INTERVAL, "the second replica's sync", TIMEOUT, synced).await.with_context(|| replica.log_tail(10))?;
    let log = std::fs::read_to_string(replica.log_path())?;
    let read = u64::try_from(log.matches("checkpoint verified").count())?;
    outcome.check(
        format!("a second replica copies the archive, and reads only {read} checkpoints from L1"),
        log.contains("the copied archive is now in use") && read < length / 2,
    );
    Ok(())
}

fn start_replica<'a>(world: &'a mut World, id: u64, proxy: &L1Proxy) -> Result<&'a ReplicaProcess> {
    let slot_duration = world.l1_info().slot_duration;
    let replica = world.replica_mut(id);
    proxy.connect(replica);
    // This chain has one L1 block in each slot. A replica that knows this reads the logs of 100 checkpoints at once, as on
    // Ethereum.
    replica.set_env("ETHEREUM_SLOT_DURATION", slot_duration.to_string());
    replica.start()?;
    Ok(replica)
}

async fn processor_seconds(replica: &ReplicaProcess) -> Result<f64> {
    let metrics = replica.public().with_long_timeout().text("/metrics").await?;
    series(&metrics, "process_cpu_seconds_total").map(|(_, seconds)| seconds).next().context("no processor time in the metrics")
}
