//! Passes pipelined appends to Raft in the order in which they were sent. Over HTTP/2 a small frame can overtake a large frame,
//! and Raft rejects entries whose predecessor it does not have yet.

use std::time::Duration;

use tokio::sync::watch;

use crate::primitives::chain::TermIndex;
use crate::runtime::timeout;

/// The longest time that an append waits for its predecessor. The predecessor may have been lost, in which case Raft must respond
/// with a conflict.
const PREDECESSOR_TIMEOUT: Duration = Duration::from_millis(100);

/// A tracker of the last log position that was passed to Raft. An append that overtook its predecessor on the network waits here
/// until the predecessor has been passed on.
pub(super) struct AppendOrder {
    given: watch::Sender<Option<TermIndex>>,
}

impl AppendOrder {
    pub(super) fn new() -> Self {
        Self { given: watch::Sender::new(None) }
    }

    /// Waits, for at most `PREDECESSOR_TIMEOUT`, until the append that ends at `place` has been passed to Raft.
    pub(super) async fn wait_for(&self, place: Option<TermIndex>) {
        let mut given = self.given.subscribe();
        // After a timeout the append is passed to Raft anyway. The wait cannot fail otherwise, because `self` owns the sender.
        let _ = timeout(PREDECESSOR_TIMEOUT, given.wait_for(|given| *given >= place)).await;
    }

    /// Records that an append ending at `place` was passed to Raft. An earlier position than the recorded one is ignored, because
    /// heartbeats can name earlier positions.
    pub(super) fn advance(&self, place: Option<TermIndex>) {
        self.given.send_if_modified(|given| {
            let is_further = place > *given;
            *given = place.max(*given);
            is_further
        });
    }

    /// Resets the position to `last`, the real end of the log, after Raft has rejected an append that starts beyond it.
    pub(super) fn reset(&self, last: Option<TermIndex>) {
        self.given.send_replace(last);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn an_append_waits_for_the_preceding_append_until_a_timeout() {
        let turns = AppendOrder::new();
        turns.advance(Some((1, 4)));
        assert!(turns.wait_for(Some((1, 4))).now_or_never().is_some());
        let mut waits = Box::pin(turns.wait_for(Some((1, 5))));
        assert!(waits.as_mut().now_or_never().is_none());
        turns.advance(Some((1, 2)));
        assert!(waits.as_mut().now_or_never().is_none());
        turns.advance(Some((1, 5)));
        assert!(waits.now_or_never().is_some());
        turns.wait_for(Some((1, 6))).await;
        turns.reset(Some((1, 4)));
        assert!(turns.wait_for(Some((1, 5))).now_or_never().is_none());
    }
}
