//! Sends the leader's heartbeats more often than openraft would.
//!
//! openraft has one setting for both the interval between heartbeats and the time that it waits for a response. On a busy host,
//! most responses take longer than a short interval, so the leader's lease would end although every follower hears it. That
//! setting is therefore the timeout, and the task in this module sets the pace.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio_util::sync::CancellationToken;

use super::Leadership;
use crate::runtime;

/// Sends a heartbeat after every `interval` while this replica leads. Runs until `stop` is cancelled or Raft stops.
pub(crate) async fn send_heartbeats(leadership: Arc<Leadership>, interval: Duration, stop: CancellationToken) {
    let raft = &leadership.inner.raft;
    let mut metrics = raft.server_metrics();
    loop {
        let leads = metrics.borrow_and_update().state == ServerState::Leader;
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            changed = metrics.changed(), if !leads => if changed.is_err() { return },
            () = runtime::sleep(interval), if leads => if raft.trigger().heartbeat().await.is_err() { return },
        }
    }
}
