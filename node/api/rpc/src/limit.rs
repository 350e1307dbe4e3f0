//! The limits that the HTTP servers impose on their clients.

use std::time::Duration;

/// The size, time and connection limits of an HTTP server. The defaults match the official server's, where it has such a limit.
///
/// Source: npm @aztec/foundation 4.1.2, `src/json-rpc/server/safe_json_rpc_server.ts` (batch and body size).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of calls in one JSON-RPC batch.
    pub batch_size: usize,
    /// The maximum size of a request body, in bytes.
    pub body_bytes: usize,
    /// The timeout for receiving a complete request body.
    pub body_timeout: Duration,
    /// The time without any data sent or received after which a connection is closed. It is also the time within which a
    /// request's head must be complete.
    pub idle_timeout: Duration,
    /// The maximum number of open connections per port. At the limit, a new connection displaces one that has no
    /// complete request.
    pub connections: usize,
    /// The time that requests in progress get to finish at shutdown.
    pub drain_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            batch_size: 100,
            body_bytes: 1024 * 1024,
            body_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(75),
            connections: ollin_tcp::open_files::connections_per_listener(),
            drain_timeout: Duration::from_secs(5),
        }
    }
}
