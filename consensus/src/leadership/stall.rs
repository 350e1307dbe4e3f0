//! Hands leadership over to another replica when the leader's disk hangs.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::Leadership;
use crate::runtime;

/// The delay before a leader with a stalled disk tries again to hand leadership over.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// Hands over whenever the watchdog reports a stalled disk while this replica leads. Runs until `stop` is cancelled.
pub(crate) async fn hand_over_when_stalled(leadership: Arc<Leadership>, stop: CancellationToken) {
    let mut stalled = leadership.inner.stalled.subscribe();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            seen = stalled.wait_for(|stalled| *stalled) => if seen.is_err() { return },
        }
        if leadership.time_since_leader_contact().is_none()
            && let Some(to) = leadership.best_successor()
            && let Err(error) = leadership.hand_over_by_fitness(to).await
        {
            tracing::error!(%error, "hand-over failed: this replica still leads although its disk is stalled");
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = runtime::sleep(RETRY_BACKOFF) => {}
        }
    }
}
