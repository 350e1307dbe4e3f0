//! The times by which recent closings and floors were computed (safety rule R36).
//!
//! A limit that was computed by a lagging clock leaves slots open that had begun. That shows only later, when the clock is
//! corrected or another replica has the right time. Each limit's time is therefore kept together with its age, which no setting of
//! a wall clock changes.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The maximum number of limits that are kept. At most one is added in each second, and each is needed for a few slots.
const MAX_RECENT_LIMITS: usize = 1_024;
/// The number of milliseconds by which two limits with the same time must differ in age to count as different limits.
const SAME_MOMENT_MS: i64 = 1_000;

/// The recent limits that this replica has computed, or has learnt from other replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentLimits {
    /// This machine's uptime at the moment when each limit was computed, by the limit's time. The uptime is in milliseconds, and
    /// is negative for a limit from before this machine booted.
    computed_at_ms: BTreeMap<u64, i64>,
}

/// A closing or a floor that some replica has computed recently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentLimit {
    /// The Unix time, in seconds, that the computing replica expected the next L1 block to have.
    pub next_block_time: u64,
    /// The time that has passed since the limit was computed.
    pub age: Duration,
}

impl RecentLimits {
    /// Adds the limits that are not known yet, and returns true if there were any. `uptime` is the moment at which they had the
    /// ages that they state.
    ///
    /// A clock that was set back can give a time again. The later of two such limits is kept, because its time lags more.
    pub(crate) fn add(&mut self, limits: &[RecentLimit], uptime: Duration) -> bool {
        let mut has_changed = false;
        for limit in limits {
            let (known_ms, new_ms) =
                (self.computed_at_ms.get(&limit.next_block_time), millis(uptime).saturating_sub(millis(limit.age)));
            if known_ms.is_none_or(|known_ms| new_ms > known_ms.saturating_add(SAME_MOMENT_MS)) {
                self.computed_at_ms.insert(limit.next_block_time, new_ms);
                has_changed = true;
            }
        }
        if self.computed_at_ms.len() > MAX_RECENT_LIMITS {
            let mut newest = Vec::from_iter(std::mem::take(&mut self.computed_at_ms));
            newest.sort_by_key(|(_, computed_at_ms)| std::cmp::Reverse(*computed_at_ms));
            self.computed_at_ms = newest.into_iter().take(MAX_RECENT_LIMITS).collect();
        }
        has_changed
    }

    /// Removes the limits that are older than `max_age` at `uptime`, and returns the others.
    pub(crate) fn keep_younger_than(&mut self, max_age: Duration, uptime: Duration) -> Vec<RecentLimit> {
        let age = |computed_at_ms: i64| {
            Duration::from_millis(millis(uptime).saturating_sub(computed_at_ms).try_into().unwrap_or_default())
        };
        self.computed_at_ms.retain(|_, computed_at_ms| age(*computed_at_ms) <= max_age);
        self.computed_at_ms.iter().map(|(time, at)| RecentLimit { next_block_time: *time, age: age(*at) }).collect()
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(next_block_time: u64, age_s: u64) -> RecentLimit {
        RecentLimit { next_block_time, age: Duration::from_secs(age_s) }
    }

    #[test]
    fn a_limit_ages_with_the_uptime_even_if_it_is_older_than_the_last_boot() {
        let (mut limits, seconds) = (RecentLimits::default(), Duration::from_secs);
        assert!(limits.add(&[limit(1000, 50), limit(1040, 0)], seconds(20)));
        assert!(!limits.add(&[limit(1000, 52)], seconds(21)), "a limit that returns from another replica keeps its age");
        assert_eq!(limits.keep_younger_than(seconds(60), seconds(30)), [limit(1000, 60), limit(1040, 10)]);
        assert_eq!(limits.keep_younger_than(seconds(60), seconds(31)), [limit(1040, 11)]);
    }

    #[test]
    fn a_later_limit_with_the_same_time_replaces_the_earlier_one() {
        let (mut limits, seconds) = (RecentLimits::default(), Duration::from_secs);
        assert!(limits.add(&[limit(1000, 0)], seconds(20)) && limits.add(&[limit(1000, 0)], seconds(300)));
        assert_eq!(limits.keep_younger_than(seconds(600), seconds(301)), [limit(1000, 1)]);
    }

    #[test]
    fn only_the_youngest_limits_are_kept_if_there_are_too_many() {
        let mut limits = RecentLimits::default();
        limits.add(&Vec::from_iter((0..5_000).map(|number| limit(number, number))), Duration::ZERO);
        limits.add(&[limit(u64::MAX, u64::MAX)], Duration::ZERO);
        let kept = limits.keep_younger_than(Duration::MAX, Duration::ZERO);
        assert_eq!((kept.len(), kept[0]), (MAX_RECENT_LIMITS, limit(0, 0)));
    }
}
