//! The usual time that the replicas take to answer.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The number of latest answers whose median counts as the usual time. A median ignores the few answers that waited for an election.
const SAMPLES: usize = 31;
const SHORTEST_COPY_DELAY: Duration = Duration::from_millis(100);
/// The longest delay still leaves several copies within the time that a request may take.
const LONGEST_COPY_DELAY: Duration = Duration::from_millis(1500);

/// The times of the latest answers.
#[derive(Debug, Default)]
pub(super) struct Latency {
    times: VecDeque<Duration>,
    last_answered: Option<Instant>,
}

impl Latency {
    /// Notes an answer. Of requests that overlap only one counts, or a committee's attestations in one election would fill all samples.
    pub(super) fn record(&mut self, sent: Instant, answered: Instant) {
        if self.last_answered.is_some_and(|last| sent < last) {
            return;
        }
        if self.times.len() == SAMPLES {
            self.times.pop_front();
        }
        self.times.push_back(answered.saturating_duration_since(sent));
        self.last_answered = Some(answered);
    }

    /// Returns how long a request waits before the next replica gets a copy: three times the usual time, within fixed bounds.
    pub(super) fn copy_delay(&self) -> Duration {
        let mut times = Vec::from(self.times.clone());
        times.sort_unstable();
        let usual = times.get(times.len().saturating_sub(1) / 2).copied().unwrap_or_default();
        (usual * 3).clamp(SHORTEST_COPY_DELAY, LONGEST_COPY_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the delay after bursts of requests, each with its number of requests and the time that they took.
    fn delay_ms(bursts: &[(usize, u64)]) -> u128 {
        let (mut latency, mut now) = (Latency::default(), Instant::now());
        for (requests, ms) in bursts {
            let sent = now;
            now += Duration::from_millis(*ms);
            (0..*requests).for_each(|_| latency.record(sent, now));
        }
        latency.copy_delay().as_millis()
    }

    #[test]
    fn the_delay_follows_distant_replicas() {
        assert_eq!([delay_ms(&[]), delay_ms(&[(1, 150), (1, 160), (1, 320)]), delay_ms(&[(1, 3000)])], [100, 480, 1500]);
        assert_eq!(delay_ms(&[[(1, 3000); SAMPLES], [(1, 2); SAMPLES]].concat()), 100);
    }

    #[test]
    fn one_election_does_not_raise_it_however_many_requests_have_waited() {
        assert_eq!(delay_ms(&[(1, 2), (1, 3), (48, 600)]), 100);
    }
}
