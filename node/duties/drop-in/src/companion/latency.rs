//! Tracks the replicas' typical response time, which determines how long the companion waits before it also tries the next
//! replica.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The number of recent response times from which the replicas' typical response time is computed. The median is used, so that a
/// few responses delayed by an election have no effect.
const MAX_SAMPLES: usize = 31;
const SHORTEST_COPY_DELAY: Duration = Duration::from_millis(100);
/// The upper limit for how long the companion waits for one replica before it also sends the request to the next. It still allows
/// several attempts within a request's overall timeout.
const LONGEST_COPY_DELAY: Duration = Duration::from_millis(1500);
/// The size up to which a request gets no extra time. The requests of official nodes are smaller, once their blobs are left out.
const SMALL_REQUEST_BYTES: usize = 32 << 10;
/// The speed of the slowest link that a larger request allows for, which is about 0.5 Mbit/s.
const SLOWEST_BYTES_PER_MS: usize = 64;
/// The time after which a replica stops reading a request's body.
const LONGEST_UPLOAD: Duration = Duration::from_secs(5);

/// Returns the extra time that a large request gets before it is copied or given up. Its copies would share the link with it.
pub(super) fn upload_time(request: &[u8]) -> Duration {
    let ms = request.len().saturating_sub(SMALL_REQUEST_BYTES) / SLOWEST_BYTES_PER_MS;
    Duration::from_millis(u64::try_from(ms).unwrap_or(u64::MAX)).min(LONGEST_UPLOAD)
}

/// The response times of the most recent requests.
#[derive(Debug, Default)]
pub(super) struct Latency {
    times: VecDeque<Duration>,
    last_answered: Option<Instant>,
}

impl Latency {
    /// Records a response time, unless the request was sent before the previously recorded request was answered.
    ///
    /// Concurrent requests thus count once. Otherwise, a whole committee's attestations that waited for the same election would
    /// displace all other samples.
    pub(super) fn record(&mut self, sent: Instant, answered: Instant) {
        if self.last_answered.is_some_and(|last| sent < last) {
            return;
        }
        if self.times.len() == MAX_SAMPLES {
            self.times.pop_front();
        }
        self.times.push_back(answered.saturating_duration_since(sent));
        self.last_answered = Some(answered);
    }

    /// Returns how long to wait for a response before the request is also sent to the next replica. This is three times the
    /// median response time, within fixed limits.
    ///
    /// Most requests need no quorum, so the median hides how long a claim takes. A claim at a follower takes one round trip to the
    /// leader and one to a quorum. The delay leaves time for both, and estimates each as the round trip to the `farthest` replica.
    pub(super) fn copy_delay(&self, farthest: Duration) -> Duration {
        let mut times = Vec::from(self.times.clone());
        times.sort_unstable();
        let usual = times.get(times.len().saturating_sub(1) / 2).copied().unwrap_or_default();
        (usual * 3).max(SHORTEST_COPY_DELAY + farthest * 2).min(LONGEST_COPY_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records a series of request bursts, and returns the resulting `Latency::copy_delay` in milliseconds. Each burst is a
    /// number of simultaneous requests and their response time in milliseconds.
    fn delay_ms(bursts: &[(usize, u64)]) -> u128 {
        let (mut latency, mut now) = (Latency::default(), Instant::now());
        for (requests, ms) in bursts {
            let sent = now;
            now += Duration::from_millis(*ms);
            (0..*requests).for_each(|_| latency.record(sent, now));
        }
        latency.copy_delay(Duration::ZERO).as_millis()
    }

    #[test]
    fn the_hedging_delay_tracks_recent_replica_latency_within_bounds() {
        assert_eq!([delay_ms(&[]), delay_ms(&[(1, 150), (1, 160), (1, 320)]), delay_ms(&[(1, 3000)])], [100, 480, 1500]);
        assert_eq!(delay_ms(&[[(1, 3000); MAX_SAMPLES], [(1, 2); MAX_SAMPLES]].concat()), 100);
    }

    #[test]
    fn the_hedging_delay_leaves_time_for_a_claim_that_crosses_regions_twice() {
        let delays_ms = [50, 3000].map(|farthest| Latency::default().copy_delay(Duration::from_millis(farthest)).as_millis());
        assert_eq!(delays_ms, [200, 1500]);
    }

    #[test]
    fn a_burst_of_slow_concurrent_requests_does_not_raise_the_hedging_delay() {
        assert_eq!(delay_ms(&[(1, 2), (1, 3), (48, 600)]), 100);
    }
}
