//! Decides whether an endpoint is too slow for a scan.

use std::time::Duration;

/// The time after which an endpoint's pace is judged.
const TRIAL_TIME: Duration = Duration::from_secs(20);
const MAX_SCAN_TIME: Duration = Duration::from_secs(2 * 3_600);
/// The longest time without any progress. It outlasts a limit on the requests per minute.
const MAX_STALL: Duration = Duration::from_secs(120);
/// The number of failed requests whose time does not count. A timeout may only show that the range was too wide.
const FREE_FAILURES: u32 = 4;

#[derive(Default)]
pub(super) struct ScanPace {
    elapsed: Duration,
    blocks_read: u64,
    stalled: Duration,
    failures: u32,
}

impl ScanPace {
    pub(super) fn record(&mut self, time: Duration, blocks: u64) {
        self.elapsed += time;
        self.blocks_read += blocks;
        self.stalled = if blocks == 0 { self.stalled + time } else { Duration::ZERO };
    }

    /// Records a failed request after which the scan asks for fewer blocks.
    pub(super) fn record_too_wide(&mut self, time: Duration) {
        self.failures += 1;
        if self.failures > FREE_FAILURES {
            self.record(time, 0);
        }
    }

    pub(super) fn is_hopeless(&self, blocks_left: u64) -> bool {
        let is_slow =
            self.elapsed.as_millis() * u128::from(blocks_left) > MAX_SCAN_TIME.as_millis() * u128::from(self.blocks_read);
        (self.elapsed >= TRIAL_TIME && is_slow) || self.stalled > MAX_STALL
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::REQUEST_TIMEOUT;

    const BLOCKS_LEFT: u64 = 3_000_000;

    fn pace(time: Duration, blocks: u64) -> ScanPace {
        let mut pace = ScanPace::default();
        pace.record(time, blocks);
        pace
    }

    #[test]
    fn ten_requests_a_second_are_hopeless_with_ten_blocks_each_and_enough_with_a_hundred() {
        assert_eq!([10, 100].map(|width| pace(TRIAL_TIME, 200 * width).is_hopeless(BLOCKS_LEFT)), [true, false]);
        assert!(!pace(TRIAL_TIME / 2, 0).is_hopeless(BLOCKS_LEFT), "the limit is still being sought");
    }

    #[test]
    fn a_timeout_ends_a_scan_only_if_narrower_requests_time_out_too() {
        let mut pace = ScanPace::default();
        for is_hopeless in [false, false, false, false, true] {
            pace.record_too_wide(REQUEST_TIMEOUT);
            assert_eq!(pace.is_hopeless(BLOCKS_LEFT), is_hopeless);
        }
    }

    #[test]
    fn a_scan_that_stalls_near_its_end_is_hopeless() {
        let mut pace = pace(TRIAL_TIME, 3_000_000);
        pace.record(2 * MAX_STALL, 0);
        assert!(pace.is_hopeless(1));
    }
}
