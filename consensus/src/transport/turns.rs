//! Appends reach Raft in the order in which they left. The way may turn them round: over HTTP/2 a small frame overtakes a large one,
//! and Raft refuses entries whose predecessor it does not hold yet.

use std::time::Duration;

use tokio::sync::watch;

use crate::chain::Place;
use crate::runtime::timeout;

/// The one before may have been lost: then Raft is to say what it holds.
const LONGEST: Duration = Duration::from_millis(100);

/// How far the entries go that were given to Raft.
pub(super) struct Turns {
    given: watch::Sender<Option<Place>>,
}

impl Turns {
    pub(super) fn new() -> Self {
        Self { given: watch::Sender::new(None) }
    }

    /// Waits for the append that ends at `place`.
    pub(super) async fn wait_for(&self, place: Option<Place>) {
        let mut given = self.given.subscribe();
        // Late, it is given to Raft as it came; the sender is never gone.
        let _ = timeout(LONGEST, given.wait_for(|given| *given >= place)).await;
    }

    /// An append that ends at `place` was given to Raft. Heartbeats name places before it.
    pub(super) fn give(&self, place: Option<Place>) {
        self.given.send_if_modified(|given| {
            let is_further = place > *given;
            *given = place.max(*given);
            is_further
        });
    }

    /// Raft has refused an append because the log ends before it, at `last`.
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
