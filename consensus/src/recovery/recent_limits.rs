//! The times by which recent closings and floors were computed (safety rule R36).
//!
//! A limit that was computed by a lagging clock leaves slots open that had begun. That shows only later, when the clock is
//! corrected or another replica has the right time. Each limit's time is therefore kept together with its age, which no setting of
//! a wall clock changes.
//!
//! A hypervisor's pause does stop the age. So each limit has an id, by which the other replicas recognize it when the paused
//! replica reports it as younger than it is.

use std::collections::BTreeMap;
use std::time::Duration;

use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

/// The maximum number of recent limits, and of expired limits. At most one is added in each second, and each is recent for a few
/// slots.
const MAX_LIMITS: usize = 1_024;
/// The number of milliseconds by which two limits with the same time must differ in age to count as different limits.
const SAME_MOMENT_MS: i64 = 1_000;

/// This machine's uptime at the moment when each limit was computed, by the limit's time and id. The uptime is in milliseconds,
/// and is negative for a limit from before this machine booted.
type UptimeByLimit = BTreeMap<(u64, Option<u64>), i64>;

/// The limits that this replica has computed, or has learnt from other replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentLimits {
    recent: UptimeByLimit,
    /// The limits that are too old to matter. They are kept so that a replica that was paused cannot bring them back.
    expired: UptimeByLimit,
}

/// A closing or a floor that some replica has computed recently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentLimit {
    /// The Unix time, in seconds, that the computing replica expected the next L1 block to have.
    pub next_block_time: u64,
    /// A random number, because a clock that was set back can give a time again. It is `None` in a request,
    /// and for a limit that release 0.4.0 has stored.
    pub id: Option<u64>,
    /// The time that has passed since the limit was computed.
    pub age: Duration,
}

impl RecentLimits {
    /// Adds the limits that are not known yet, and returns true if there were any. `uptime` is the moment at which they had the
    /// ages that they state.
    pub(crate) fn add(&mut self, limits: &[RecentLimit], uptime: Duration) -> bool {
        let mut has_changed = false;
        for limit in limits {
            has_changed |= self.add_one(limit.key(), limit.computed_at_ms(uptime));
        }
        keep_youngest(&mut self.recent);
        has_changed
    }

    /// Adds a limit that this replica has computed at `uptime`, unless it has just added one with the same time.
    pub(crate) fn add_computed(&mut self, limit: RecentLimit, uptime: Duration) -> bool {
        !self.covers(limit.next_block_time, limit.computed_at_ms(uptime)) && self.add(&[limit], uptime)
    }

    /// Stores `limits` with the given ages, even if they had expired. Returns true unless `limits` is empty.
    pub(crate) fn set_ages(&mut self, limits: &[RecentLimit], uptime: Duration) -> bool {
        for limit in limits {
            self.expired.remove(&limit.key());
            self.recent.insert(limit.key(), limit.computed_at_ms(uptime));
        }
        !limits.is_empty()
    }

    /// Lets the limits expire that are older than `max_age` at `uptime`, and returns the others.
    pub(crate) fn keep_younger_than(&mut self, max_age: Duration, uptime: Duration) -> Vec<RecentLimit> {
        self.expired.extend(self.recent.extract_if(.., |_, at_ms| age(*at_ms, uptime) > max_age));
        keep_youngest(&mut self.expired);
        self.recent.iter().map(|entry| RecentLimit::of(entry, uptime)).collect()
    }

    /// Returns the recent and the expired limits that have this time.
    pub(crate) fn with_time(&self, next_block_time: u64, uptime: Duration) -> Vec<RecentLimit> {
        self.entries_with_time(next_block_time).map(|entry| RecentLimit::of(entry, uptime)).collect()
    }

    /// Adds limits as release 0.4.0 has stored them, which is the latest uptime for each time.
    pub(super) fn add_without_ids(&mut self, limits: BTreeMap<u64, i64>) {
        for (time, at_ms) in limits {
            self.add_one((time, None), at_ms);
        }
    }

    /// Adds a limit unless it is known. A limit without an id counts as new if it is younger than all others with its time, because
    /// its time then lags more.
    fn add_one(&mut self, key @ (time, id): (u64, Option<u64>), at_ms: i64) -> bool {
        let is_known = if id.is_some() && !planted(Fault::LimitMadeYounger) {
            self.recent.contains_key(&key) || self.expired.contains_key(&key)
        } else {
            self.covers(time, at_ms)
        };
        if !is_known {
            self.recent.insert(key, at_ms);
        }
        !is_known
    }

    /// Checks whether a known limit with this time was computed at about the uptime `at_ms`, or later.
    fn covers(&self, time: u64, at_ms: i64) -> bool {
        self.entries_with_time(time).any(|(_, known_ms)| at_ms <= known_ms.saturating_add(SAME_MOMENT_MS))
    }

    fn entries_with_time(&self, time: u64) -> impl Iterator<Item = (&(u64, Option<u64>), &i64)> {
        [&self.recent, &self.expired].into_iter().flat_map(move |limits| limits.range((time, None)..=(time, Some(u64::MAX))))
    }
}

impl RecentLimit {
    /// Returns the time and the id, which are equal in all copies of one limit.
    pub const fn key(&self) -> (u64, Option<u64>) {
        (self.next_block_time, self.id)
    }

    fn of((&(next_block_time, id), &at_ms): (&(u64, Option<u64>), &i64), uptime: Duration) -> Self {
        Self { next_block_time, id, age: age(at_ms, uptime) }
    }

    fn computed_at_ms(&self, uptime: Duration) -> i64 {
        millis(uptime).saturating_sub(millis(self.age))
    }
}

fn keep_youngest(limits: &mut UptimeByLimit) {
    if limits.len() > MAX_LIMITS {
        let mut youngest = Vec::from_iter(std::mem::take(limits));
        youngest.sort_by_key(|(_, at_ms)| std::cmp::Reverse(*at_ms));
        *limits = youngest.into_iter().take(MAX_LIMITS).collect();
    }
}

fn age(computed_at_ms: i64, uptime: Duration) -> Duration {
    Duration::from_millis(millis(uptime).saturating_sub(computed_at_ms).try_into().unwrap_or_default())
}

pub(super) fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(next_block_time: u64, age_s: u64) -> RecentLimit {
        RecentLimit { next_block_time, id: None, age: Duration::from_secs(age_s) }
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
    fn a_known_limit_becomes_neither_younger_nor_recent_again_but_another_with_its_time_is_added() {
        let (mut limits, seconds) = (RecentLimits::default(), Duration::from_secs);
        let with_id = |id, age_s| RecentLimit { id: Some(id), ..limit(1000, age_s) };
        assert!(limits.add_computed(with_id(7, 0), seconds(20)) && !limits.add_computed(with_id(8, 0), seconds(20)));
        assert!(!limits.add(&[with_id(7, 5)], seconds(70)), "a paused replica has made the limit younger");
        assert_eq!(limits.keep_younger_than(seconds(60), seconds(300)), []);
        assert!(!limits.add(&[with_id(7, 5)], seconds(300)) && limits.add(&[with_id(9, 5)], seconds(300)));
        assert_eq!(limits.with_time(1000, seconds(300)), [with_id(9, 5), with_id(7, 280)]);
    }

    #[test]
    fn a_later_limit_without_an_id_replaces_an_earlier_one_with_the_same_time() {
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
        assert_eq!((kept.len(), kept[0]), (MAX_LIMITS, limit(0, 0)));
    }
}
