//! Decides whether a node's world state follows the blocks in that node's archive.
//!
//! Both numbers come from the node itself. A rollup that stands still, a skipped checkpoint and a prune affect them alike.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The time in which a world state must apply a block, or remove a pruned one.
pub(super) const MAX_STATE_LAG: Duration = Duration::from_secs(30);

/// The numbers of a node's newest blocks at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockNumbers {
    pub(super) archive: u64,
    pub(super) state: u64,
}

/// The samples since the state last matched the archive. Only the first may be older than [`MAX_STATE_LAG`].
#[derive(Default)]
pub(super) struct StateLag(VecDeque<(Instant, BlockNumbers)>);

impl StateLag {
    pub(super) fn record(&mut self, now: Instant, numbers: BlockNumbers) {
        if numbers.state == numbers.archive {
            self.0.clear();
            return;
        }
        self.0.push_back((now, numbers));
        while self.0.get(1).is_some_and(|(at, _)| now - *at >= MAX_STATE_LAG) {
            self.0.pop_front();
        }
    }

    /// Checks whether the state lacks a block that the archive has had for the whole time, or keeps one that the archive has lost.
    pub(super) fn is_stuck(&self) -> bool {
        let Some(((since, _), (now, last))) = self.0.front().zip(self.0.back()) else { return false };
        let lacks_block = self.0.iter().all(|(_, then)| then.archive > last.state.max(then.state));
        let stands_still = self.0.iter().all(|(_, then)| then.state == last.state);
        *now - *since >= MAX_STATE_LAG && (lacks_block || stands_still)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which the state counts as stuck, with one sample every ten seconds.
    fn stuck_at(archive: [u64; 6], state: [u64; 6]) -> Vec<u64> {
        let start = Instant::now();
        let mut lag = StateLag::default();
        let judge = |((archive, state), second)| {
            lag.record(start + Duration::from_secs(second), BlockNumbers { archive, state });
            lag.is_stuck().then_some(second)
        };
        archive.into_iter().zip(state).zip((0..).step_by(10)).filter_map(judge).collect()
    }

    #[test]
    fn a_world_state_is_stuck_after_half_a_minute_without_following_the_archive() {
        assert_eq!(stuck_at([5, 6, 7, 8, 9, 10], [5; 6]), [40, 50]);
        assert_eq!(stuck_at([6; 6], [5; 6]), [30, 40, 50], "the rollup stands still too");
        assert_eq!(stuck_at([90; 6], [1, 2, 3, 4, 5, 90]), [30, 40], "the state catches up");
        assert_eq!(stuck_at([9, 2, 2, 3, 4, 5], [9; 6]), [40, 50], "the state has missed a prune");
    }

    #[test]
    fn a_world_state_that_follows_the_archive_is_never_stuck() {
        assert!(stuck_at([5; 6], [5; 6]).is_empty(), "the rollup stands still");
        assert!(stuck_at([5, 6, 7, 8, 9, 10], [4, 5, 6, 7, 8, 9]).is_empty(), "each sample meets a new block");
        assert!(stuck_at([9, 9, 9, 2, 2, 3], [9, 9, 9, 9, 2, 3]).is_empty(), "the archive is pruned first");
        assert!(stuck_at([9, 9, 9, 9, 2, 3], [9, 9, 9, 2, 2, 3]).is_empty(), "a prune falls between the two requests");
    }
}
