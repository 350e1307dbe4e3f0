//! The checkpoint that a node should have, if it follows the rollup.

use std::ops::RangeInclusive;

/// The number of checkpoints by which a node may trail L1. A node skips one with a wrong signature, which L1 does not check.
const MAX_CHECKPOINT_LAG: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedTip {
    /// The number of the newest checkpoint that has enough attestations, and that a node has had time to read.
    pub newest: u64,
    /// The numbers that a node may have if a prune is due. A node drops the unproven checkpoints at their deadline, while L1 keeps
    /// them until the next proposal.
    pub after_prune: Option<RangeInclusive<u64>>,
}

impl ExpectedTip {
    /// Checks whether a healthy node may have `checkpoint` as its newest.
    pub fn allows(&self, checkpoint: u64) -> bool {
        checkpoint.saturating_add(MAX_CHECKPOINT_LAG) >= self.newest
            || self.after_prune.as_ref().is_some_and(|numbers| numbers.contains(&checkpoint))
    }
}
