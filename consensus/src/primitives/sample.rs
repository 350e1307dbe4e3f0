//! A sliding window of recent duration measurements.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The size of the sliding window. A new measurement beyond this number evicts the oldest.
const MAX_SAMPLES: usize = 32;
/// The number of latest measurements among which a delay must recur.
const RECURRENCE_SAMPLES: usize = 6;
/// The age from which a measurement no longer shows that a delay recurs.
const RECURRENCE_LIFETIME: Duration = Duration::from_secs(60);

/// The age from which a measurement no longer shows how slow something is at present.
const PRESENT_LIFETIME: Duration = Duration::from_secs(3);

/// The latest measurements with their times, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Samples(VecDeque<(Duration, Instant)>);

impl Samples {
    pub(crate) fn add(&mut self, sample: Duration, now: Instant) {
        if self.0.len() == MAX_SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back((sample, now));
    }

    /// Returns the time at which the latest measurement ended.
    pub(crate) fn last_added(&self) -> Option<Instant> {
        self.0.back().map(|(_, at)| *at)
    }

    /// Returns up to `count` measurements, newest first.
    pub(crate) fn latest(&self, count: usize) -> impl Iterator<Item = Duration> {
        self.0.iter().rev().take(count).map(|(sample, _)| *sample)
    }

    /// Returns the median of the kept measurements, or `None` if there are none.
    pub(crate) fn median(&self) -> Option<Duration> {
        let mut sorted = Vec::from_iter(self.latest(MAX_SAMPLES));
        sorted.sort_unstable();
        sorted.get(sorted.len() / 2).copied()
    }

    /// Returns the longest measurement that has ended in the last seconds.
    pub(crate) fn present(&self, now: Instant) -> Duration {
        let present = self.0.iter().filter(|(_, at)| now.saturating_duration_since(*at) < PRESENT_LIFETIME);
        present.map(|(sample, _)| *sample).max().unwrap_or_default()
    }

    /// Returns the longest duration that two of the latest measurements have reached, or `None` if there are not two recent ones.
    pub(crate) fn recurring(&self, now: Instant) -> Option<Duration> {
        let recent = self.0.iter().filter(|(_, at)| now.saturating_duration_since(*at) < RECURRENCE_LIFETIME).count();
        let mut sorted = Vec::from_iter(self.latest(recent.min(RECURRENCE_SAMPLES)));
        sorted.sort_unstable();
        sorted.into_iter().nth_back(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(milliseconds: impl IntoIterator<Item = u64>, now: Instant) -> Samples {
        let mut samples = Samples::default();
        milliseconds.into_iter().for_each(|number| samples.add(Duration::from_millis(number), now));
        samples
    }

    #[test]
    fn the_median_covers_only_the_most_recent_samples() {
        assert_eq!(Samples::default().median(), None);
        assert_eq!(samples(0..100, Instant::now()).median(), Some(Duration::from_millis(84)));
    }

    #[test]
    fn a_delay_recurs_if_two_of_the_latest_samples_have_it() {
        let now = Instant::now();
        let recurring = |list: &[u64]| samples(list.iter().copied(), now).recurring(now).map(|time| time.as_millis());
        assert_eq!([recurring(&[900]), recurring(&[1, 900, 2]), recurring(&[800, 1, 900])], [None, Some(2), Some(800)]);
        assert_eq!(recurring(&[900, 900, 1, 1, 1, 1, 1]), Some(1));
        assert_eq!(samples([900, 900], now).recurring(now + RECURRENCE_LIFETIME), None);
    }
}
