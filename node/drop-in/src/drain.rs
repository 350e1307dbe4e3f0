//! How long a replica or a companion that stops waits for official nodes to close their connections.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::JoinSet;

/// The wait after the last statement. A node's pool closes a connection 10 s after its last use.
const IDLE: Duration = Duration::from_secs(11);
/// The longest wait in all: a connection may be used once more just before it would be closed. With the 8 s that the other parts of a
/// replica get to stop, this stays below the 30 s of the units and the compose files.
pub const DRAIN: Duration = Duration::from_secs(21);
/// The pause between two checks of the ports and their connections.
pub(crate) const TICK: Duration = Duration::from_millis(50);

/// The time at which a node last used a connection. The lock is held for one read or update.
pub(crate) struct LastUse(Mutex<Instant>);

impl LastUse {
    pub(crate) fn touch(&self) {
        *self.0.lock() = Instant::now();
    }

    /// Tells whether a process that was `stopped` at that time has waited long enough.
    pub(crate) fn ends_drain(&self, stopped: Instant) -> bool {
        stopped.max(*self.0.lock()).elapsed() >= IDLE || stopped.elapsed() >= DRAIN
    }
}

impl Default for LastUse {
    fn default() -> Self {
        Self(Mutex::new(Instant::now()))
    }
}

/// Ends the connections that are still open after the wait.
pub(crate) async fn sever(connections: &mut JoinSet<()>) {
    if !connections.is_empty() {
        tracing::warn!(count = connections.len(), "connections of official nodes are still open, and are severed");
    }
    connections.shutdown().await;
}
