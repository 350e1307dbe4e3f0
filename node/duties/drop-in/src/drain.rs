//! Limits how long a replica or a companion waits at shutdown for official nodes to close their connections.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::JoinSet;

/// The time that shutdown waits after an official node last used a connection. The node's connection pool closes an idle
/// connection after 10 s, so this lets the node close first.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(11);
/// The maximum time that shutdown waits for official nodes to close their connections.
///
/// A node closes a connection after 10 idle seconds, but may reuse it just before that, so the wait covers two such periods.
/// Together with the 8 s that the rest of a replica gets to stop, it stays below the 30 s stop timeout of the systemd units and
/// compose files.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(21);
/// The interval at which closed ports check whether they can open, and at which shutdown checks for remaining connections.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time at which a node last used a connection. The lock is held for one read or update.
pub(crate) struct LastUse(Mutex<Instant>);

impl LastUse {
    pub(crate) fn touch(&self) {
        *self.0.lock() = Instant::now();
    }

    /// Checks whether a shutdown that began at `stopped` has waited long enough for the nodes to close their connections.
    pub(crate) fn is_drain_over(&self, stopped: Instant) -> bool {
        stopped.max(*self.0.lock()).elapsed() >= DRAIN_IDLE_TIMEOUT || stopped.elapsed() >= DRAIN_TIMEOUT
    }
}

impl Default for LastUse {
    fn default() -> Self {
        Self(Mutex::new(Instant::now()))
    }
}

/// Aborts the connections that are still open when the shutdown wait has ended.
pub(crate) async fn abort_connections(connections: &mut JoinSet<()>) {
    if !connections.is_empty() {
        tracing::warn!(
            count = connections.len(),
            "connections of official nodes are still open at the end of the shutdown wait, and are severed"
        );
    }
    connections.shutdown().await;
}
