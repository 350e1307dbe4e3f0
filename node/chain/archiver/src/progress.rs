//! Measures the rate of long work, such as the first sync or a copy of the archive, and estimates the time left.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The period over which the rate is averaged. Early checkpoints are often empty, so an average since the start would mislead.
const RATE_WINDOW: Duration = Duration::from_secs(60);
/// The minimum time between two samples that are kept, and therefore the shortest period for which a rate is given.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// The minimum time between two log lines about the same work.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The state of long work, counted in checkpoints or in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    pub total: u64,
    /// The recent rate, or `None` if the work has only just begun.
    pub per_minute: Option<u64>,
    /// The time left at the recent rate, or `None` if that rate is unknown or zero.
    pub seconds_left: Option<u64>,
}

impl Progress {
    /// Describes work that is counted in checkpoints.
    pub fn in_checkpoints(&self) -> String {
        let rate = self.per_minute.map(|rate| format!("{}.{}", rate / 60, rate % 60 / 6));
        format!("checkpoint {} of {}{}", self.done, self.total, self.outlook(rate))
    }

    /// Describes work that is counted in bytes.
    pub fn in_bytes(&self) -> String {
        let rate = self.per_minute.map(|rate| format_bytes(rate / 60));
        format!("{} of {}{}", format_bytes(self.done), format_bytes(self.total), self.outlook(rate))
    }

    fn outlook(&self, per_second: Option<String>) -> String {
        let rate = per_second.map(|rate| format!(", {rate} a second"));
        let left = self.seconds_left.map(|seconds| match seconds {
            ..120 => format!(", {seconds} s left"),
            120..7200 => format!(", {} min left", seconds / 60),
            7200.. => format!(", {} h {} min left", seconds / 3600, seconds % 3600 / 60),
        });
        rate.into_iter().chain(left).collect()
    }
}

/// The recent samples of one piece of work, from which its [`Progress`] is computed.
#[derive(Debug, Default)]
pub struct ProgressMeter {
    samples: VecDeque<(Instant, u64)>,
    logged: Option<(Instant, u64)>,
}

impl ProgressMeter {
    /// Records that `done` of `total` units are finished at the time `now`.
    pub fn record(&mut self, now: Instant, done: u64, total: u64) -> Progress {
        if self.samples.back().is_none_or(|(at, _)| now.duration_since(*at) >= SAMPLE_INTERVAL) {
            self.samples.push_back((now, done));
        }
        while self.samples.get(1).is_some_and(|(at, _)| now.duration_since(*at) >= RATE_WINDOW) {
            self.samples.pop_front();
        }
        let (since, before) = self.samples.front().copied().unwrap_or((now, done));
        let (millis, gained) = (now.duration_since(since).as_millis(), u128::from(done.saturating_sub(before)));
        let saturate = |value: u128| u64::try_from(value).unwrap_or(u64::MAX);
        Progress {
            done,
            total,
            per_minute: (gained * 60_000).checked_div(millis).filter(|_| self.samples.len() > 1).map(saturate),
            seconds_left: (u128::from(total.saturating_sub(done)) * millis)
                .checked_div(gained * 1000)
                .filter(|_| self.samples.len() > 1)
                .map(saturate),
        }
    }

    /// Checks whether `progress` should be logged now, and remembers a positive answer. Work that stands still is logged once.
    pub fn is_log_due(&mut self, now: Instant, progress: &Progress) -> bool {
        let is_news = self.logged.is_none_or(|(at, done)| now.duration_since(at) >= LOG_INTERVAL && done != progress.done);
        let is_due = is_news && progress.per_minute.is_some();
        if is_due {
            self.logged = Some((now, progress.done));
        }
        is_due
    }
}

/// Formats a size with the largest binary unit in which it has at least two digits.
pub fn format_bytes(bytes: u64) -> String {
    let unit = [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter().find(|(shift, _)| bytes >> shift >= 10);
    unit.map_or_else(|| format!("{bytes} bytes"), |(shift, name)| format!("{} {name}", bytes >> shift))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_rate_and_remaining_time_are_estimated_from_the_last_minute() {
        let (start, mut meter) = (Instant::now(), ProgressMeter::default());
        let mut at = |second, done| meter.record(start + Duration::from_secs(second), done, 500_000);
        assert_eq!(at(0, 1_000).in_checkpoints(), "checkpoint 1000 of 500000");
        assert_eq!(at(2, 1_081).in_checkpoints(), "checkpoint 1081 of 500000, 40.5 a second, 3 h 25 min left");
        assert_eq!(at(100, 499_000).seconds_left, Some(0));
        assert_eq!(at(160, 499_600).in_checkpoints(), "checkpoint 499600 of 500000, 10.0 a second, 40 s left");
        assert_eq!(at(220, 499_600).in_checkpoints(), "checkpoint 499600 of 500000, 0.0 a second");
    }

    #[test]
    fn bytes_are_shown_in_a_readable_unit() {
        let progress = Progress { done: 9 << 30, total: 40 << 30, per_minute: Some(960 << 20), seconds_left: Some(1_984) };
        assert_eq!(progress.in_bytes(), "9216 MiB of 40 GiB, 16 MiB a second, 33 min left");
    }
}
