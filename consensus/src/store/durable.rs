//! Tracks the vote and log position that each sync makes durable. They are captured before the sync, and reported to `Recovery`
//! after it, before any waiter is released.

use std::io;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::primitives::chain::ChainIndex;
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, Recovery};

/// A tracker of the written vote and log position, which reports them to `Recovery` once they are durable. Clones share the same
/// state.
#[derive(Clone, Debug)]
pub(crate) struct DurabilityTracker {
    chain: Arc<RwLock<ChainIndex>>,
    /// The last written vote, which may not be durable yet.
    vote: Arc<RwLock<Option<VoteRecord>>>,
    recovery: Recovery,
}

impl DurabilityTracker {
    pub(crate) fn new(chain: Arc<RwLock<ChainIndex>>, recovery: Recovery) -> Self {
        let vote = Arc::new(RwLock::new(recovery.durable_state().vote));
        Self { chain, vote, recovery }
    }

    pub(super) fn vote_written(&self, vote: VoteRecord) {
        *self.vote.write() = Some(vote);
    }

    /// Returns the vote and last entry that a sync starting now will make durable.
    pub(super) fn written(&self) -> DurableState {
        DurableState { vote: *self.vote.read(), last: self.chain.read().last_stored() }
    }

    /// Reports a completed sync to `Recovery`. `written` is the state that was captured before the sync began.
    pub(super) fn synced(&self, written: DurableState) -> io::Result<()> {
        // Hold the lock until the anchor is written, so that the anchor never names an entry that was truncated in the meantime.
        let chain = self.chain.read();
        let is_kept = written.last.is_some_and(|last| chain.at(last.index) == Some(last)) || written.last == chain.last_stored();
        // If the last entry was truncated or purged during the sync, keep the previous durable position. The entries that
        // replaced it become durable only with the next sync.
        let last = if is_kept { written.last } else { self.recovery.durable_state().last };
        self.recovery.synced(DurableState { last, ..written })
    }

    /// Lowers the durable position before the log is truncated from index `first_gone`, so that the anchor is never ahead of the
    /// disk. The caller must hold the lock on `chain`.
    pub(super) fn before_truncate(&self, chain: &ChainIndex, first_gone: u64) -> io::Result<()> {
        let durable = self.recovery.durable_state();
        if durable.last.is_none_or(|last| last.index < first_gone) {
            return Ok(());
        }
        let left = first_gone.checked_sub(1).and_then(|index| chain.at(index));
        self.recovery.synced(DurableState { last: left, ..durable })
    }
}
