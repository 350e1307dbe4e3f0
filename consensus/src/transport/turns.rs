//! Passes pipelined appends to Raft in the order in which they were sent. Over HTTP/2 a small frame can overtake a large frame,
//! and Raft rejects entries whose predecessor it does not have yet.

use std::time::Duration;

use tokio::sync::watch;

use crate::chain::Place;
use crate::runtime::timeout;

/// The longest time that an append waits for its predecessor. The predecessor may have been lost, in which case Raft must respond
/// with a conflict.
const LONGEST: Duration = Duration::from_millis(100);

/// A tracker of the last log position passed to Raft, on which out-of-order appends wait.
pub(super) struct Turns {
    given: watch::Sender<Option<Place>>,
}

impl Turns {
    pub(super) fn new() -> Self {
        Self { given: watch::Sender::new(None) }
    }

    /// Waits, for at most `LONGEST`, until the append that ends at `place` has been passed to Raft.
    pub(super) async fn wait_for(&self, place: Option<Place>) {
        let mut given = self.given.subscribe();
        // After a timeout the append is passed to Raft anyway. The wait cannot fail otherwise, because `self` owns the sender.
        let _ = timeout(LONGEST, given.wait_for(|given| *given >= place)).await;
    }

    /// Records that an append ending at `place` was passed to Raft. The position never moves back here, because heartbeats can
    /// name earlier positions.
    pub(super) fn give(&self, place: Option<Place>) {
        self.given.send_if_modified(|given| {
            let is_further = place > *given;
            *given = place.max(*given);
            is_further
        });
    }

    /// Resets the position to `last`, the real end of the log, after Raft has rejected an append that starts beyond it.
    pub(super) fn refuse(&self, last: Option<Place>) {
        self.given.send_replace(last);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn an_append_waits_for_the_one_before_it_but_not_for_ever() {
        let turns = Turns::new();
        turns.give(Some((1, 4)));
        assert!(turns.wait_for(Some((1, 4))).now_or_never().is_some());
        let mut waits = Box::pin(turns.wait_for(Some((1, 5))));
        assert!(waits.as_mut().now_or_never().is_none());
        turns.give(Some((1, 2)));
        assert!(waits.as_mut().now_or_never().is_none());
        turns.give(Some((1, 5)));
        assert!(waits.now_or_never().is_some());
        turns.wait_for(Some((1, 6))).await;
        turns.refuse(Some((1, 4)));
        assert!(turns.wait_for(Some((1, 5))).now_or_never().is_none());
    }
}
