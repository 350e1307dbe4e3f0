//! Finds a leader whose slot waits for an L1 block that another replica has read. Such a leader is only a block behind, which its
//! fitness does not show until much of the slot has passed.

use std::time::{Duration, Instant};

use crate::fitness::{FitnessProblem, HealthReport};

/// The time for which the slot may wait. Healthy replicas read a block within a few seconds of each other.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The moment since which this replica has been waiting for a block that another one has read.
#[derive(Debug, Default)]
pub(crate) struct L1Wait(Option<Instant>);

impl L1Wait {
    /// Returns `ArchiverBehind` once this replica has lacked, for `MAX_WAIT`, a block that one of the `others` has read.
    pub(crate) fn poll<'a>(
        &mut self,
        own: &HealthReport,
        others: impl Iterator<Item = &'a HealthReport>,
        now: Instant,
    ) -> Option<FitnessProblem> {
        let furthest = others.filter(|other| other.can_grant).filter_map(|other| other.archiver_block).max();
        let blocks = furthest.unwrap_or_default().saturating_sub(own.archiver_block.unwrap_or_default());
        self.0 = (own.awaits_l1 && blocks > 0).then(|| self.0.unwrap_or(now));
        self.is_overdue(now).then_some(FitnessProblem::ArchiverBehind { blocks })
    }

    /// Checks whether the wait has lasted for too long. Only a replica that has the block is a useful successor then.
    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        self.0.is_some_and(|since| now.saturating_duration_since(since) >= MAX_WAIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first of 30 seconds at which a replica at block 100 has waited for too long. `other` gives the other one's block.
    fn gives_up_at(awaits_l1: bool, other: fn(u64) -> u64) -> Option<u64> {
        let (start, mut wait) = (Instant::now(), L1Wait::default());
        let own = HealthReport { can_grant: true, archiver_block: Some(100), awaits_l1, ..HealthReport::default() };
        (0..30).find(|second| {
            let other = HealthReport { archiver_block: Some(other(*second)), ..own.clone() };
            wait.poll(&own, [&other].into_iter(), start + Duration::from_secs(*second)).is_some()
        })
    }

    #[test]
    fn a_slot_waits_five_seconds_for_a_block_that_another_replica_has_read() {
        assert_eq!(gives_up_at(true, |second| if second < 10 { 100 } else { 101 }), Some(15));
        assert_eq!(gives_up_at(true, |_| 100), None, "L1 is late for all replicas");
        assert_eq!(gives_up_at(false, |_| 101), None, "the slot does not need that block");
    }
}
