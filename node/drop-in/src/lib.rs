//! The two ports by which unmodified official nodes sign through the log: one answers as their PostgreSQL, one as their Web3Signer.
//!
//! [`Ports`] is the handle. `database` and `signer` speak the protocols; `desk` gives the requests of both their meaning.
//! [`Companion`] is a process of its own beside a node, which offers the same two ports and repeats each request at the replicas.
//!
//! What holds:
//!
//! - a node is told to sign, and a key is touched for a duty, only with a [`ollin_consensus::Grant`];
//! - no statement withdraws protection;
//! - all waits of one request together end in less than four seconds;
//! - no idle connection of a node at the database port is closed from here while the replica runs: that ends a node of 4.x;
//! - no secret appears in an error or a log line.
//!
//! Left to others: deciding claims (`ollin-consensus`), keys (`ollin-keystore`), the present.

mod activity;
mod client_kind;
mod companion;
mod config;
mod database;
mod desk;
mod drain;
mod listener;
mod ports;
mod secrets;
mod signer;

pub use activity::{Activity, ActivitySnapshot, NodeHeard, Refusals};
pub use companion::{Companion, CompanionConfig, CompanionError, NoHost, RenderMetrics, ReplicaHost};
pub use config::{PortsConfig, PortsError};
pub use database::database_name;
pub use desk::Parts;
pub use drain::DRAIN;
pub use ports::Ports;
