//! What can go wrong with the store, and in a pass over L1.

use std::path::PathBuf;

use ollin_l1::{BlobError, L1Error};
use ollin_protocol::units::CheckpointNumber;
use ollin_world_state::ReadError;

use crate::inbox::InboxFault;

/// Why the store cannot be opened or read.
#[derive(Debug, thiserror::Error)]
pub enum ArchiverError {
    /// RocksDB refuses: no space, no rights, or another process has the directory.
    #[error("the archiver's store at {} cannot be used: {source}", .path.display())]
    Store {
        /// The directory.
        path: PathBuf,
        /// RocksDB's reason.
        #[source]
        source: rocksdb::Error,
    },
    /// The directory belongs to another rollup, chain or version.
    #[error(
        "the archiver's store at {} is for {what} {found}, expected {expected}: if that is right, \
         stop the replica, move this directory away, and start it again",
        .path.display()
    )]
    OtherRollup {
        /// The directory.
        path: PathBuf,
        /// Which property.
        what: &'static str,
        /// In the store.
        found: String,
        /// On L1, or of this version.
        expected: String,
    },
    /// Stored bytes are not what was written.
    #[error("the archiver's store at {} is corrupt ({what}): stop the replica, move this directory away, and start it again. It then reads L1 anew, which needs BLOB_FILE_STORE_URLS for blobs older than 18 days", .path.display())]
    Corrupt {
        /// The directory.
        path: PathBuf,
        /// Which record.
        what: String,
    },
    /// A later release has written the store.
    #[error(
        "the archiver's store at {} has {what} {found}, and this release knows up to {newest}: run the newer release again, or move this \
         directory away to have L1 read anew, which needs BLOB_FILE_STORE_URLS for blobs older than 18 days",
        .path.display()
    )]
    Newer {
        /// The directory.
        path: PathBuf,
        /// The kind of version.
        what: &'static str,
        /// The version in the store.
        found: u32,
        /// The newest version of this release.
        newest: u32,
    },
    /// The store is of a release that kept neither blocks nor state, so that there is nothing to migrate.
    #[error("the archiver's store at {} has schema {schema}, which holds no blocks", .path.display())]
    WithoutBlocks {
        /// The directory.
        path: PathBuf,
        /// Its schema.
        schema: u32,
    },
    /// A store that cannot be used could not be renamed either.
    #[error("the archiver's store at {} cannot be read, and cannot be moved aside ({source}): move its files elsewhere", .path.display())]
    NotMoved {
        /// The directory.
        path: PathBuf,
        /// The file system's reason.
        source: std::io::Error,
    },
    /// The state that was asked for is not there, or no longer.
    #[error(transparent)]
    State(ReadError),
}

impl ArchiverError {
    /// Tells whether no release could go on with the store, so that it is moved aside.
    pub(crate) fn is_unreadable(&self) -> bool {
        match self {
            Self::Store { source, .. } => source.kind() == rocksdb::ErrorKind::Corruption,
            Self::Corrupt { .. } | Self::WithoutBlocks { .. } => true,
            Self::OtherRollup { .. } | Self::Newer { .. } | Self::NotMoved { .. } | Self::State(_) => false,
        }
    }
}

/// Why a pass ended early. The next one tries again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SyncError {
    #[error(transparent)]
    L1(#[from] L1Error),
    #[error(transparent)]
    Store(#[from] ArchiverError),
    #[error(transparent)]
    Blobs(#[from] BlobError),
    #[error(transparent)]
    Inbox(#[from] InboxFault),
    /// The inbox has more messages than its logs show.
    #[error("the inbox has {expected} messages, its logs show {found}")]
    MessagesMissing { expected: u64, found: u64 },
    /// The rollup has more checkpoints than its logs show.
    #[error("the rollup's chain has {expected} checkpoints, its logs show {found}")]
    CheckpointsMissing { expected: CheckpointNumber, found: CheckpointNumber },
    /// The genesis archive is not ours: the compatibility check was left out, or L1 answers for another chain.
    #[error("the rollup's archive at checkpoint 0 is not the genesis that the store began with")]
    Genesis,
    /// An endpoint is days behind or answers for another chain, or L1 took back what it had called final.
    #[error(
        "L1 shows another chain at checkpoint {checkpoint}, and what came before {kept_from} is pruned here: nothing is dropped. Is the L1 \
         endpoint days behind? If L1 has really gone back, stop the replica, move data/archiver away and start it again"
    )]
    Pruned { checkpoint: CheckpointNumber, kept_from: CheckpointNumber },
    /// An endpoint does not know a block below the head that another one gave.
    #[error("L1 block {block} is not known, though the head is {head}: an endpoint is behind")]
    BlockUnknown { block: ollin_protocol::units::L1BlockNumber, head: ollin_protocol::units::L1BlockNumber },
    /// L1 moved while it was read.
    #[error("L1 block {block} of checkpoint {checkpoint} is gone")]
    BlockGone { checkpoint: CheckpointNumber, block: ollin_protocol::units::L1BlockNumber },
    /// A task that verified a checkpoint or wrote to the store ended without an answer.
    #[error("the work on the archive was interrupted")]
    Interrupted,
}
