//! The errors of the archiver's store and of a sync pass over L1.

use std::path::PathBuf;

use ollin_l1::{BlobFetchError, L1Error};
use ollin_protocol::units::CheckpointNumber;
use ollin_world_state::StateReadError;

use crate::disk::LowDisk;
use crate::inbox::InboxFault;

/// An error from opening or reading the archiver's store.
#[derive(Debug, thiserror::Error)]
pub enum ArchiverError {
    /// RocksDB failed, for example because the disk is full, permission is denied, or another process has the directory open.
    #[error("the archiver's store at {} cannot be used: {source}", .path.display())]
    Store {
        path: PathBuf,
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
        path: PathBuf,
        /// The name of the property in which the store differs from the expected rollup, chain or version.
        what: &'static str,
        found: String,
        expected: String,
    },
    /// The stored data is damaged.
    #[error("the archiver's store at {} is corrupt ({what}): stop the replica, move this directory away, and start it again. It then reads L1 anew, or copies the archive of another replica", .path.display())]
    Corrupt { path: PathBuf, what: String },
    /// A later release of Ollin has written the store.
    #[error(
        "the archiver's store at {} has {what} {found}, and this release knows up to {newest}: run the newer release again, or move this \
         directory away to have L1 read anew, which needs BLOB_FILE_STORE_URLS for blobs older than 18 days",
        .path.display()
    )]
    Newer {
        path: PathBuf,
        /// The kind of version that is too new, such as "schema".
        what: &'static str,
        found: u32,
        newest: u32,
    },
    /// The store was written by a release that kept neither blocks nor world state, so there is nothing to migrate.
    #[error("the archiver's store at {} has schema {schema}, which holds no blocks", .path.display())]
    WithoutBlocks { path: PathBuf, schema: u32 },
    /// The store is unusable, and moving it aside failed too.
    #[error("the archiver's store at {} cannot be read, and cannot be moved aside ({source}): move its files elsewhere", .path.display())]
    NotMoved { path: PathBuf, source: std::io::Error },
    /// The requested world state does not exist yet, or is no longer kept.
    #[error(transparent)]
    State(StateReadError),
}

impl ArchiverError {
    /// Describes what is wrong with a store, without its path and without the remedy. Those do not apply to a copy of a store.
    pub(crate) fn fault(&self) -> String {
        match self {
            Self::Store { source, .. } => source.to_string(),
            Self::OtherRollup { what, found, expected, .. } => format!("it is for {what} {found}, expected {expected}"),
            Self::Corrupt { what, .. } => format!("it is corrupt ({what})"),
            Self::Newer { what, found, newest, .. } => format!("it has {what} {found}, and this release knows up to {newest}"),
            Self::WithoutBlocks { schema, .. } => format!("it has schema {schema}, which holds no blocks"),
            Self::NotMoved { .. } | Self::State(_) => self.to_string(),
        }
    }

    /// Checks whether the error means that the store is corrupt or too old to migrate. The archiver moves such a store aside and
    /// starts with an empty store.
    pub(crate) fn is_unreadable(&self) -> bool {
        match self {
            Self::Store { source, .. } => source.kind() == rocksdb::ErrorKind::Corruption,
            Self::Corrupt { .. } | Self::WithoutBlocks { .. } => true,
            Self::OtherRollup { .. } | Self::Newer { .. } | Self::NotMoved { .. } | Self::State(_) => false,
        }
    }
}

/// An error that ends a sync pass early. The next pass retries.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SyncError {
    #[error(transparent)]
    L1(#[from] L1Error),
    #[error(transparent)]
    Store(#[from] ArchiverError),
    #[error(transparent)]
    Blobs(#[from] BlobFetchError),
    #[error(transparent)]
    Inbox(#[from] InboxFault),
    /// The archiver stores nothing more, so that the signing log keeps its room on the disk.
    #[error("archiving has stopped, because {0}")]
    LowDisk(#[from] LowDisk),
    /// The pass has stored checkpoints, and has stopped before its target because its time is up or a pause was requested. The
    /// next pass continues from a newer L1 block.
    #[error("the pass has ended before its target")]
    Unfinished,
    /// The inbox contract counts more messages than were found in its logs.
    #[error("the inbox has {expected} messages, its logs show {found}")]
    MessagesMissing { expected: u64, found: u64 },
    /// The rollup contract counts more checkpoints than were found in its logs.
    #[error("the rollup's chain has {expected} checkpoints, its logs show {found}")]
    CheckpointsMissing { expected: CheckpointNumber, found: CheckpointNumber },
    /// The rollup's genesis archive root differs from the root in the archiver's store. Either the rollup was not checked for
    /// compatibility with this release, or the endpoint serves another chain.
    #[error("the rollup's archive root at checkpoint 0 differs from the genesis of the archiver's store")]
    Genesis,
    /// Following L1 would require unwinding past the history that the store keeps. An endpoint is days behind or serves another
    /// chain, or L1 reverted finalized blocks.
    #[error(
        "L1 shows another chain at checkpoint {checkpoint}, and this replica has pruned its history before {kept_from}, so nothing is unwound. Is the L1 \
         endpoint days behind? If L1 has really gone back, stop the replica, move data/archiver away and start it again"
    )]
    Pruned { checkpoint: CheckpointNumber, kept_from: CheckpointNumber },
    /// An endpoint does not know a block below the head that another endpoint reported.
    #[error("L1 block {block} is not known, though the head is {head}: an endpoint is behind")]
    BlockUnknown { block: ollin_protocol::units::L1BlockNumber, head: ollin_protocol::units::L1BlockNumber },
    /// A reorg removed the checkpoint's L1 block during the pass.
    #[error("L1 block {block} of checkpoint {checkpoint} is gone")]
    BlockGone { checkpoint: CheckpointNumber, block: ollin_protocol::units::L1BlockNumber },
    /// A background task that was verifying a checkpoint or writing to the store ended without a result.
    #[error("a background task of the archiver was interrupted")]
    Interrupted,
}
