//! The official nodes' table `validator_duties` in PostgreSQL.
//!
//! A node inserts a row there before it signs. Whoever controls that insert therefore controls the node's signing:
//!
//! 1. [`replay`] lists the rows that Ollin would have refused, and changes nothing.
//! 2. [`TableImport`] reads the table and has the import tried. Only the resulting [`CheckedTable`] can lock it.
//! 3. [`MarkedTable`] lets a node prove that it reaches the same table as the command, and gives the table back with a minimum slot.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod advice;
mod connection;
mod dry_run;
mod import;
mod official;
mod postgres;

pub use connection::DatabaseSession;
pub use dry_run::{DryRunReport, ReplayRequest, replay};
pub use import::{CheckedTable, LockedTable, TableImport, TablePreview};
pub use postgres::{MarkedTable, ProvenTable, Reopening, TableLock, TableMark, TableSchema, is_locked, is_locked_at, sees_mark};
