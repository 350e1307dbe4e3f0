//! Implements `ollin cluster apply`, which brings the hosts in line with the folder of `ollin cluster init`.
//!
//! 1. `wanted` derives each host's files from the folder.
//! 2. `fleet` connects to all hosts with the system's `ssh`, locks them, and observes their files and the replicas' status.
//!    `setup` decides what a node's raw facts mean.
//! 3. `plan` compares the two without any IO. It refuses, or returns the steps and what remains for the operator.
//! 4. `changes` works out what those steps mean, for the question to the operator.
//! 5. `execute` performs one step. The hosts are then observed again, so each step rests on their present state.
//!
//! `fallback` finds the keys with which a node could sign by itself, `old_keys` sets them aside, and `key_guard` keeps each such key
//! from all other nodes, in every command.
//!
//! All progress is kept on the hosts, so a run may be interrupted at any point, and the next one continues.
//!
//! The other commands that work on the folder's hosts share its `session`: `migrate` for `cluster migrate` and `cluster migrate-back`,
//! and [`FolderDiagnosis`] for `doctor`. They examine the real nodes through `node_check`.

#![cfg_attr(test, allow(clippy::disallowed_methods))]
// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod admin_port;
mod arguments;
mod bypass;
mod changes;
mod command;
mod companion_files;
mod companion_view;
mod discovery;
mod doctor;
mod examination;
mod execute;
mod fallback;
mod fetch;
mod finding;
mod fleet;
mod health;
mod key_guard;
mod list;
mod logs;
mod migrate;
mod node_check;
mod node_release;
mod observed;
mod old_keys;
mod plan;
mod probe;
mod record;
mod recovery;
mod release;
mod remote;
mod report;
mod session;
mod setup;
mod ssh;
mod wanted;

pub use admin_port::AdminTunnel;
pub use arguments::ApplyArgs;
pub use command::run;
pub use discovery::read_nodes;
pub use doctor::FolderDiagnosis;
pub use logs::{LogsArgs, read_log};
pub use migrate::back::{WayBackArgs, WayBackProgress, WayBackReport, migrate_back};
pub use migrate::forward::{MoveArgs, MoveReport, create_cluster, migrate, raise_rules};
pub use migrate::order::{MoveSteps, WayBackSteps};
pub use probe::{OwnKeys, ProbeReply, ProbeRequest, SignerView, TableView};
pub use report::ApplyReport;
