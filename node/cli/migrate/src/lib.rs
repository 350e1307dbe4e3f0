//! The move of official nodes to a cluster, and their way back. A duty is never open both in the cluster and outside it.
//!
//! 1. [`ollin_hosts::stage`] derives one stage from what the folder, the hosts, the replicas and the table say.
//! 2. `order` takes the steps that remain from that stage. Each step needs a value that only the step before it can create.
//! 3. `forward` and `back` implement the steps of `cluster migrate` and `cluster migrate-back`.
//!
//! A dry run takes the first step, which makes all checks, and then stops. Whatever fails later, the same command can be repeated.
//!
//! Both commands examine the real nodes through `node_check`, and so does [`FolderReport`] for `ollin doctor`.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod back;
mod doctor;
mod forward;
mod node_check;
mod node_release;
mod order;
mod text;

pub use back::{WayBackArgs, WayBackProgress, WayBackReport, migrate_back};
pub use doctor::FolderReport;
pub use forward::{MoveArgs, MoveReport, create_cluster, migrate, raise_rules};
pub use order::{MoveSteps, WayBackSteps};
