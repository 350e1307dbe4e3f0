//! A replica's two HTTP servers: the public port and the admin port.
//!
//! The public port serves the official node's JSON-RPC API, `/status`, `/metrics`, `/cluster/status` and `/cluster/health`. The
//! admin port requires an API key, shows the full status and accepts operators' commands. This crate makes no decision about
//! duties and has no access to signing keys.
//!
//! A wallet's JSON-RPC request passes through these steps:
//!
//! 1. [`serve_public`] accepts the connection within the configured [`Limits`].
//! 2. The port's router matches the path and the method. The body is read and charged to the port's `MemoryBudget`.
//! 3. `envelope` splits a batch into calls, and `NodeApi` looks up each method.
//! 4. A method about the node itself is answered from [`Views`], which the `ollin` binary fills with the `ollin_schema::view` types, mostly
//!    through `watch` channels.
//! 5. A method about blocks, state or transactions goes to [`ChainApi`]. It reads the archiver and the transaction pool, and runs
//!    blocking work on `Workers`, which limit CPU use.
//! 6. `response` encodes the result with the official server's status code and headers.
//!
//! An operator's request goes to [`serve_admin`] instead, which checks the [`AdminKey`], sends an `AdminCommand` to the binary
//! over a channel, and waits for the outcome.
//!
//! Invariants:
//!
//! - Responses, status codes and headers match those of the official 4.1.2 server, except for the differences listed in
//!   `docs/native/transactions.md`.
//! - No view contains a secret or an unreleased signing root. Endpoints, replica addresses and error texts are served only on the
//!   admin port (safety rule R25).
//! - Body size, batch size, time to receive a request, response size, concurrent connections and CPU time are all limited.
//!
//! Sources: npm @aztec/foundation 4.1.2, `src/json-rpc/server/safe_json_rpc_server.ts`, `src/json-rpc/server/api_key_auth.ts`;
//! npm @aztec/aztec 4.1.2, `src/cli/admin_api_key_store.ts`; npm @aztec/stdlib 4.1.2, `src/versioning/versioning.ts`.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod admin_api;
mod admin_key;
mod budget;
mod call;
mod chain_api;
mod committee;
mod envelope;
#[cfg(test)]
mod fuzz;
mod idle_stream;
mod limit;
mod listener;
mod log_filter;
mod node_api;
mod p2p_api;
mod port;
mod server;
mod validator_stats;
mod worker;

pub use admin_key::{AdminKey, AdminKeyError, AdminKeySource, KeyHash};
pub use chain_api::{ChainApi, l2_tips};
pub use limit::Limits;
pub use p2p_api::P2pView;
pub use port::{AdminViews, NodeDescription, ReaderKeys, Views};
pub use server::{serve_admin, serve_public};
