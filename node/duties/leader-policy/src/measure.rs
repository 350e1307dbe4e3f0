//! Measures disk and network latency at startup, and checks that Raft's timers are long enough for them.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_consensus::{MemberView, RaftTimers, SigningLog, failpoint};
use ollin_protocol::units::ReplicaId;

use crate::timers::{MeasuredLatency, TimerConflict};

/// The number of samples for each measurement of disk or network latency. The fastest sample is used, because it shows what the
/// disk or network is capable of.
const SAMPLES_PER_MEASUREMENT: usize = 7;
/// The maximum number of times that latency is measured before Raft's timers are rejected as too short. Repeating avoids
/// mistaking a briefly busy host for a slow network.
const MAX_ROUNDS: usize = 10;
/// The delay before disk and network latency are measured again, after Raft's timers appeared too short.
const ROUND_DELAY: Duration = Duration::from_millis(500);
/// The size of each write that measures the disk's fsync time. It is about the size of a log entry.
const RECORD_BYTES: usize = 4096;
const ROUND_TRIP_TIMEOUT: Duration = Duration::from_secs(1);
const FILE: &str = "sync-measured";

/// An error reporting that Raft's timers are too short for this network or disk.
#[derive(Debug, thiserror::Error)]
#[error(
    "raft's timers do not fit: {}; set OLLIN_TIMER_PROFILE=multi-region, or a longer OLLIN_ELECTION_TIMEOUT_MS, \
     the same on every replica",
    .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
)]
pub struct TimersTooShort(Vec<TimerConflict>);

/// Checks that `timers` suit the fsync time of the disk under `directory` and the round-trip times to the other voters.
///
/// # Errors
/// [`TimersTooShort`] if the timers are too short, so that this replica would only cause elections.
pub async fn check_timers(log: &SigningLog, timers: &RaftTimers, directory: &Path) -> Result<(), TimersTooShort> {
    let (mut measured, mut misfits) = (MeasuredLatency::default(), Vec::new());
    for _ in 0..MAX_ROUNDS {
        let sync = measure_sync(directory).await;
        let mut voters = log.leadership().members();
        voters.retain(|member| member.voter && member.id != log.replica());
        let round_trips =
            join_all(voters.iter().map(|voter| measure_round_trip(log, voter))).await.into_iter().flatten().collect();
        measured.keep_fastest(MeasuredLatency { sync, round_trips });
        misfits = measured.blocking_conflicts(timers, &voters.iter().map(|voter| voter.id).collect::<BTreeSet<_>>());
        if misfits.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(ROUND_DELAY).await;
    }
    Err(TimersTooShort(misfits))
}

/// Returns the fastest time for a small fsync on the disk under `directory`, or `None` if it cannot be measured.
async fn measure_sync(directory: &Path) -> Option<Duration> {
    let path = directory.join(FILE);
    match tokio::task::spawn_blocking(move || syncs(&path)).await {
        Ok(Ok(samples)) => samples.into_iter().min(),
        Ok(Err(error)) => {
            tracing::warn!(%error, "the disk could not be measured");
            None
        }
        Err(_) => None,
    }
}

fn syncs(path: &Path) -> std::io::Result<Vec<Duration>> {
    let mut file = std::fs::File::create(path)?;
    let mut samples = Vec::new();
    for _ in 0..SAMPLES_PER_MEASUREMENT {
        file.write_all(&[7; RECORD_BYTES])?;
        let started = Instant::now();
        failpoint::hold("log-sync");
        file.sync_data()?;
        samples.push(started.elapsed());
    }
    drop(file);
    std::fs::remove_file(path)?;
    Ok(samples)
}

/// Returns the fastest round-trip time to member `to`. The first request opens the connection and is not counted.
async fn measure_round_trip(log: &SigningLog, to: &MemberView) -> Option<(ReplicaId, Duration)> {
    log.leadership().round_trip(to, ROUND_TRIP_TIMEOUT).await?;
    let mut samples = Vec::new();
    while samples.len() < SAMPLES_PER_MEASUREMENT
        && let Some(took) = log.leadership().round_trip(to, ROUND_TRIP_TIMEOUT).await
    {
        samples.push(took);
    }
    Some((to.id, samples.into_iter().min()?))
}
