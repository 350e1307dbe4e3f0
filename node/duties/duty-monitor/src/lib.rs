//! Shows operators which duties were bound, which were missed and why, and keeps the audit trail on disk. This crate only
//! observes, and never decides what may be signed.
//!
//! A missed duty is recorded in these steps:
//!
//! 1. During the slot, [`missed::DutyMonitor`] samples who leads and whether L1 responds. The sequencer, validator and
//!    publisher send it their problems through [`missed::MissReporters`].
//! 2. After the slot, it reads the proposer and committee from L1, the bound duties from the signing log, and the slot's
//!    checkpoint from the archiver.
//! 3. It determines which of our duties were missed, and picks a reason for each.
//! 4. It appends the result to a file and publishes it on a [`missed::MissedFeed`].
//! 5. [`streak`] counts the slots in a row with a missed duty, from which the status warns.
//!
//! Separately, [`list`] builds the list of bound duties, and [`audit_file`] copies the log's audit records to files.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod audit_file;
pub mod list;
pub mod missed;
pub mod streak;
