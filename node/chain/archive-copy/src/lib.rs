//! Copies the archive from one full replica to another, so that a replica can join a chain whose blobs L1 has dropped.
//!
//! A replica always starts to read the chain from L1, so a young chain waits for nothing here. A copy takes these steps:
//!
//! 1. The [`CopyReceiver`] notices that its archiver waits for expired blobs, or has most of a long chain still to read.
//! 2. It asks the other full replicas for their tips, and chooses one that has caught up with L1.
//! 3. That replica's [`CopySource`] takes a snapshot of its archive, and serves the files in small pieces at a limited rate.
//! 4. The receiver stores the files beside its own archive, and compares each with the source's checksum. After a restart of
//!    either side, it keeps the files and the parts of files that the source's new snapshot still has.
//! 5. The receiver checks the whole copy against L1, and requests a restart of the process.
//! 6. At the start, [`install_checked_copy`] moves the old archive aside and puts the copy in its place.
//!
//! The checks find damage, another rollup and another chain. They do not hash every leaf of the trees again, so a source that
//! forges old rows on purpose is not detected. Replicas of one cluster hold the same keys, and trust each other that far.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod download;
mod error;
mod folders;
#[cfg(test)]
mod fuzz;
mod message;
mod need;
mod rate_limit;
mod receiver;
mod selection;
mod source;
mod status;

use ollin_archiver::DiskReserve;

pub use folders::install_checked_copy;
pub use message::{ARCHIVE_COPY, CopyRequest};
pub use receiver::CopyReceiver;
pub use source::CopySource;
pub use status::{CopyStatus, CopyStep, RunningCopy};

/// The limits that apply to a replica both when it sends and when it receives an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyLimits {
    pub bytes_per_second: u64,
    pub reserve: DiskReserve,
}
