//! The audit trail, a hash chain that records every change to the guard and that anybody can recompute.
//!
//! Every change to the guard produces one record. The hash of record `n + 1` is `SHA-256(hash of n ‖ postcard(record))`. The
//! chain is part of the replicated state, so all replicas have the same hash at the same record count, and snapshots include it.
//! The state keeps only the latest records ([`MAX_RECORDS`], [`MAX_DUTIES`]) and the hash that precedes them. Each replica copies
//! records to files before they are dropped from the state ([`mod@file`]).
//!
//! - `event` and `rollup_event` define the contents of a record.
//! - `trail` holds the chain in the replicated state.
//! - [`mod@file`] defines the file format and the offline check.

mod event;
pub mod file;
mod rollup_event;
mod trail;

pub use event::{AuditEvent, AuditRecord};
pub use rollup_event::RollupEvent;
pub use trail::{AuditHead, AuditPage, AuditTrail, MAX_DUTIES, MAX_RECORDS};
