//! Reaches, observes and examines the hosts of a cluster's folder, for all commands that work on them.
//!
//! 1. `ssh` logs in with the system's client, and `remote` calls the hosts' script.
//! 2. `fleet` locks all hosts, and observes their files and the replicas' status. `setup` decides what a node's raw facts mean.
//! 3. `session` keeps the folder together with those connections and the last observation.
//! 4. `examination` probes the nodes until `exposure` has decided the `bypass` and the `fallback` of each. Until then, neither counts
//!    as harmless.
//! 5. `stage` derives the stage of the move from what `move_facts` collects, without any IO. Every command asks it what is allowed.
//!
//! `old_keys` describes the keys with which a node could sign by itself, and `key_guard` keeps each such key from all other nodes.
//!
//! `outage` joins the hosts' facts for the diagnosis of an outage, and `logs` merges the replicas' logs.
//!
//! This crate decides no step. `ollin_apply` and `ollin_migrate` do.

#![cfg_attr(test, allow(clippy::disallowed_methods))]
// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod admin_port;
pub mod bypass;
pub mod companion_files;
pub mod companion_view;
mod discovery;
pub mod examination;
mod exposure;
pub mod fallback;
pub mod finding;
pub mod fleet;
pub mod key_guard;
pub mod list;
mod logs;
mod move_facts;
pub mod observed;
pub mod old_keys;
mod outage;
pub mod probe;
pub mod record;
pub mod release;
pub mod remote;
mod remote_signers;
pub mod session;
pub mod setup;
pub mod ssh;
pub mod stage;

pub use admin_port::{AdminPort, AdminTunnel, RemovedMember, ReplicaChoice};
pub use discovery::read_nodes;
pub use logs::{LogsArgs, follow_logs, read_logs};
pub use outage::find_outages;
