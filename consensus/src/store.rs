//! Stores a replica's log, vote and snapshot in one RocksDB database with three column families.
//!
//! The store follows these rules (safety rule R5):
//!
//! - A damaged write-ahead log is never truncated silently.
//! - Write-ahead log files are tracked and never recycled.
//! - The database does not resume automatically after a background error.
//! - A failed sync aborts the process.
//! - Every value carries its own checksum.
//! - The log's hash chain is verified each time the store is opened.

mod database;
pub(crate) mod directory;
mod disk;
mod durable;
mod entry_cache;
mod error;
mod framing;
#[cfg(test)]
mod fuzz;
mod log_store;
mod machine;
mod options;
mod retired_mark;
mod rocks;
mod sync;
mod sync_clock;
#[cfg(test)]
mod tests;

pub(crate) use database::{Database, StoreIdentity};
pub use disk::{Disk, DiskBatch, DiskError, StoreTable, TableChange, TableRecord};
pub(crate) use durable::DurabilityTracker;
pub use error::StoreError;
pub(crate) use log_store::LogStore;
pub(crate) use machine::{ApplyProgress, SharedState, StateMachine};
pub(crate) use retired_mark::RetiredMark;
pub(crate) use rocks::RocksDisk;
pub use sync::FatalHandler;
pub(crate) use sync::{SyncQueue, abort_process};
pub(crate) use sync_clock::SyncClock;
