//! Probes one replica again and again, and keeps its rating up to date.
//!
//! Like `router`, this module leaves the connections to its caller, so that the deterministic simulation runs this same code.

use std::time::{Duration, Instant};

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use ollin_consensus::runtime;
use parking_lot::Mutex;

use super::failure::ForwardFailure;
use super::ranking::ReplicaRating;

pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The round trip to a replica that would serve a duty now, or the reason why it would not.
pub type ProbeOutcome = Result<Duration, ForwardFailure>;

/// Runs `probe` once a second, and passes each outcome to `observe` before it changes the `rating`.
///
/// A probe that is late counts as failed, and the next one starts. The late one still runs to its end, which `probe` must ensure.
/// It may be the only source of the replica's pace, and of a connection whose login takes longer than a quick response.
pub async fn keep_probing<F: Future<Output = ProbeOutcome>>(
    rating: &Mutex<ReplicaRating>,
    mut probe: impl FnMut() -> F,
    mut observe: impl FnMut(&ProbeOutcome),
) -> ! {
    let mut late_probes = FuturesUnordered::new();
    loop {
        let started = runtime::now();
        let wait = rating.lock().pace().response_timeout();
        let mut current = Box::pin(probe().map(move |outcome| {
            record_pace(rating, &outcome, started);
            outcome
        }));
        let in_time = beside(&mut late_probes, runtime::timeout(wait, current.as_mut())).await;
        let outcome = in_time.unwrap_or_else(|_| {
            late_probes.push(current);
            Err(ForwardFailure::late(wait))
        });
        observe(&outcome);
        match outcome {
            Ok(round_trip) => rating.lock().record_passed_probe(round_trip),
            Err(_) => rating.lock().record_failed_probe(),
        }
        beside(&mut late_probes, runtime::sleep_until(started + PROBE_INTERVAL)).await;
    }
}

/// Records how long the replica took to respond. A replica that has no leader or no cluster yet has a pace too.
fn record_pace(rating: &Mutex<ReplicaRating>, outcome: &ProbeOutcome, started: Instant) {
    let took = match outcome {
        Ok(round_trip) => *round_trip,
        Err(ForwardFailure::AskElsewhere(_)) => runtime::elapsed(started),
        Err(ForwardFailure::Connection(_) | ForwardFailure::Misconfigured(_)) => return,
    };
    rating.lock().record_probe_time(took, runtime::now());
}

/// Runs `future` to its end, and the `late_probes` meanwhile.
async fn beside<T>(late_probes: &mut FuturesUnordered<impl Future>, future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    loop {
        tokio::select! {
            biased;
            output = &mut future => return output,
            Some(_) = late_probes.next() => {}
        }
    }
}
