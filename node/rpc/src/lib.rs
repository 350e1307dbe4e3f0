//! The HTTP face of a replica: JSON-RPC as the official node speaks it, `/status`, `/metrics`, `/cluster/status`, the admin port.
//!
//! The crate owns the shapes it serves ([`view`]) and reads them from `watch` channels that the binary fills; blocks and transactions
//! come from the archiver and the pool ([`ChainApi`]). It decides nothing about duties and reaches no key.
//!
//! Invariants:
//! - answers, status codes and headers equal those of the official 4.1.2 server, but for the differences that
//!   `docs/transactions.md` lists;
//! - no signing root and no secret is part of a view; endpoints, addresses of replicas and error texts leave only by the admin
//!   port (safety R25);
//! - every request is bounded: body size, batch size, time to arrive, size of the answer, connections at once, processor time.
//!
//! Sources: npm @aztec/foundation 4.1.2, `src/json-rpc/server/safe_json_rpc_server.ts`, `src/json-rpc/server/api_key_auth.ts`;
//! npm @aztec/aztec 4.1.2, `src/cli/admin_api_key_store.ts`; npm @aztec/stdlib 4.1.2, `src/versioning/versioning.ts`.

mod activity;
mod admin;
mod admin_api;
mod admin_key;
mod budget;
mod call;
mod chain_api;
mod committee;
mod duties;
mod envelope;
#[cfg(test)]
mod fuzz;
mod limit;
mod listener;
mod log_filter;
mod node_api;
mod order;
mod p2p_api;
mod port;
mod server;
pub mod view;
mod worker;

pub use admin::{
    AdminCommand, ClusterCreated, CommandRefused, CommandReply, CompanionSetup, CreateOrder, MemberChange, MembersChanged,
    RulesUpgraded,
};
pub use admin_key::{AdminKey, AdminKeyError, AdminKeySource, KeyHash};
pub use chain_api::ChainApi;
pub use duties::{DropInOrder, DutiesAnswer, DutiesRequest};
pub use limit::Limits;
pub use order::{LeadershipOrder, OrderDone};
pub use p2p_api::P2pView;
pub use port::{AdminViews, NodeDescription, Views};
pub use server::{serve_admin, serve_public};
