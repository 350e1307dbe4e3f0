//! Tracks the L1 block ranges for which no endpoint returned logs or traces. They are retried in rotation, because the endpoint
//! that has them may only have been down.

use std::collections::VecDeque;

use ollin_protocol::units::L1BlockNumber;
use tokio::time::Instant;

use super::{ENDPOINT_CHECK_INTERVAL, MAX_BLOCKS_PER_REQUEST};

/// The maximum number of incompletely scanned L1 block ranges that are remembered for a retry. This covers years of L1 blocks.
const MAX_GAPS: usize = 8_192;

#[derive(Debug, Default)]
pub(super) struct Gaps {
    ranges: VecDeque<(L1BlockNumber, L1BlockNumber)>,
    failed: Option<Instant>,
}

impl Gaps {
    pub(super) fn note(&mut self, from: L1BlockNumber, to: L1BlockNumber, now: Instant) {
        self.failed = Some(now);
        if let Some((first, last)) = self.ranges.back_mut()
            && (*first..=*last).contains(&from)
            && to < first.saturating_add(MAX_BLOCKS_PER_REQUEST)
        {
            *last = to.max(*last);
            return;
        }
        tracing::warn!(%from, %to, "cannot scan these L1 blocks for foreign signatures until an endpoint with their logs and traces is reachable");
        if self.ranges.len() == MAX_GAPS {
            self.ranges.pop_front();
        }
        self.ranges.push_back((from, to));
    }

    /// Returns the incompletely scanned L1 block range to scan again now, or `None` if no retry is due. The retry counts as
    /// failed unless [`Self::close`] is called afterwards.
    pub(super) fn due(&mut self, now: Instant) -> Option<(L1BlockNumber, L1BlockNumber)> {
        if self.failed.is_some_and(|failed| now < failed + ENDPOINT_CHECK_INTERVAL) {
            return None;
        }
        let range = self.ranges.pop_front()?;
        self.ranges.push_back(range);
        self.failed = Some(now);
        Some(range)
    }

    /// Removes the range last returned by `due`, after it has been scanned completely.
    pub(super) fn close(&mut self) {
        self.ranges.pop_back();
        self.failed = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unscanned_l1_ranges_are_retried_in_rotation_so_that_none_blocks_the_others() {
        let (mut gaps, start) = (Gaps::default(), Instant::now());
        for (from, to) in [(1, 1_000), (1_001, 1_010), (1_002, 1_011)] {
            gaps.note(L1BlockNumber::new(from), L1BlockNumber::new(to), start);
        }
        let due = |gaps: &mut Gaps, pauses: u32| {
            gaps.due(start + ENDPOINT_CHECK_INTERVAL * pauses).map(|(from, to)| (from.get(), to.get()))
        };
        assert_eq!([0, 1, 1, 2].map(|pauses| due(&mut gaps, pauses)), [None, Some((1, 1_000)), None, Some((1_001, 1_011))]);
        gaps.close();
        assert_eq!([2, 3].map(|pauses| due(&mut gaps, pauses)), [Some((1, 1_000)); 2]);
    }
}
