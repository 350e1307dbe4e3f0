//! Chooses the replica to copy from. A change of the source discards the unfinished copy, so the source is kept while it works.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_protocol::units::ReplicaId;

/// The longest time for which the source of an unfinished copy is awaited.
const MAX_SOURCE_PATIENCE: Duration = Duration::from_secs(120);
/// The time for which a replica whose archive was refused is not used as a source.
const REFUSAL_BACKOFF: Duration = Duration::from_secs(3600);
/// The number of consecutive attempts that get no further, after which another source is preferred.
const MAX_FRUITLESS_ATTEMPTS: u32 = 5;

/// The copy that an earlier attempt has left on the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnfinishedCopy {
    pub(crate) source: ReplicaId,
    /// The time that it would take to download as much again.
    pub(crate) download_time: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Use(ReplicaId),
    /// The source of the unfinished copy is not available, but may return.
    WaitFor(ReplicaId),
    Nobody,
}

/// The receiver's memory of how its sources have behaved. The methods take the current time as an argument.
#[derive(Debug, Default)]
pub(crate) struct SourceSelection {
    /// The replicas whose archive was refused, each with the time and the reason.
    refused: BTreeMap<ReplicaId, (Instant, String)>,
    /// The time since which the source of the unfinished copy has not been available.
    missed_since: Option<Instant>,
    /// The most bytes that an attempt with the current source has stored.
    most_bytes: u64,
    fruitless_attempts: u32,
}

impl SourceSelection {
    /// Chooses among the `usable` replicas, which are in order of preference.
    pub(crate) fn choose(&mut self, now: Instant, usable: &[ReplicaId], unfinished: Option<UnfinishedCopy>) -> Choice {
        let previous = unfinished.map(|copy| copy.source);
        let other = usable.iter().copied().find(|replica| Some(*replica) != previous);
        if let Some(UnfinishedCopy { source, download_time }) = unfinished {
            if usable.contains(&source) {
                self.missed_since = None;
                if other.is_none() || self.fruitless_attempts < MAX_FRUITLESS_ATTEMPTS {
                    return Choice::Use(source);
                }
            } else if now.duration_since(*self.missed_since.get_or_insert(now)) < download_time.min(MAX_SOURCE_PATIENCE) {
                return Choice::WaitFor(source);
            }
        }
        let Some(other) = other else { return Choice::Nobody };
        (self.missed_since, self.most_bytes, self.fruitless_attempts) = (None, 0, 0);
        Choice::Use(other)
    }

    /// Records that the source stopped answering when `stored_bytes` had arrived. Returns the number of consecutive attempts that
    /// got no further than an earlier one.
    pub(crate) fn record_interruption(&mut self, stored_bytes: u64) -> u32 {
        self.fruitless_attempts = if stored_bytes > self.most_bytes { 0 } else { self.fruitless_attempts.saturating_add(1) };
        self.most_bytes = self.most_bytes.max(stored_bytes);
        self.fruitless_attempts
    }

    pub(crate) fn record_refusal(&mut self, now: Instant, source: ReplicaId, reason: String) {
        self.refused.insert(source, (now, reason));
    }

    /// Returns the reason why the archive of `source` was refused recently, if it was.
    pub(crate) fn refusal(&self, now: Instant, source: ReplicaId) -> Option<&str> {
        self.refused.get(&source).filter(|(at, _)| now.duration_since(*at) < REFUSAL_BACKOFF).map(|(_, reason)| reason.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: ReplicaId = ReplicaId::new(1);
    const TWO: ReplicaId = ReplicaId::new(2);

    fn from_two(download_seconds: u64) -> Option<UnfinishedCopy> {
        Some(UnfinishedCopy { source: TWO, download_time: Duration::from_secs(download_seconds) })
    }

    #[test]
    fn a_partial_download_waits_a_bounded_time_for_its_offline_source_replica() {
        let (start, mut selection) = (Instant::now(), SourceSelection::default());
        let mut at = |second, usable: &[_], unfinished| selection.choose(start + Duration::from_secs(second), usable, unfinished);
        assert_eq!([at(0, &[], None), at(0, &[ONE, TWO], None)], [Choice::Nobody, Choice::Use(ONE)]);
        assert_eq!(at(0, &[ONE, TWO], from_two(9_999)), Choice::Use(TWO));
        assert_eq!(
            [1, 120, 121].map(|second| at(second, &[ONE], from_two(9_999))),
            [Choice::WaitFor(TWO), Choice::WaitFor(TWO), Choice::Use(ONE)]
        );
        assert_eq!(at(200, &[ONE], from_two(0)), Choice::Use(ONE));
    }

    #[test]
    fn a_download_source_that_keeps_failing_without_progress_is_replaced() {
        let (now, mut selection) = (Instant::now(), SourceSelection::default());
        for _ in 0..=MAX_FRUITLESS_ATTEMPTS {
            assert_eq!(selection.choose(now, &[ONE, TWO], from_two(9_999)), Choice::Use(TWO));
            selection.record_interruption(1_000);
        }
        assert_eq!(selection.choose(now, &[TWO], from_two(9_999)), Choice::Use(TWO));
        assert_eq!(selection.choose(now, &[TWO, ONE], from_two(9_999)), Choice::Use(ONE));
    }

    #[test]
    fn a_refused_download_source_may_be_retried_after_an_hour() {
        let (now, mut selection) = (Instant::now(), SourceSelection::default());
        selection.record_refusal(now, TWO, "damaged".to_owned());
        assert_eq!([ONE, TWO].map(|replica| selection.refusal(now, replica)), [None, Some("damaged")]);
        assert_eq!(selection.refusal(now + REFUSAL_BACKOFF, TWO), None);
    }
}
