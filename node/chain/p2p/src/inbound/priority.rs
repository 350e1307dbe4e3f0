//! Lets proposals and attestations go to their consumers before transactions do.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The longest time that the next transaction waits. The limit keeps a flood of proposals from stopping all transactions.
const MAX_DELAY: Duration = Duration::from_millis(10);

/// The number of queued proposals and attestations that no consumer has taken yet. Clones share the number.
#[derive(Clone, Debug, Default)]
pub(super) struct ConsensusBacklog {
    count: watch::Sender<usize>,
    /// The end of this clone's current wait. It is stored so that cancelling the wait does not extend it.
    deadline: Option<Instant>,
}

impl ConsensusBacklog {
    pub(super) fn increment(&self) {
        self.count.send_modify(|count| *count += 1);
    }

    pub(super) fn decrement(&self) {
        self.count.send_modify(|count| *count -= 1);
    }

    /// Waits until the backlog is empty, but for at most `MAX_DELAY`.
    pub(super) async fn wait_until_empty(&mut self) {
        let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + MAX_DELAY);
        drop(timeout_at(deadline, self.count.subscribe().wait_for(|count| *count == 0)).await);
        self.deadline = None;
    }
}
