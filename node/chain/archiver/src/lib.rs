//! Follows the rollup on L1, and stores its checkpoints, blocks, inbox messages and tips for the rest of the replica.
//!
//! The archiver polls L1 for its newest block. It then runs a *pass*, which reads the inbox, the rollup's pending chain and any
//! due prune as of that one L1 block. An L1 log alone is never trusted. A new checkpoint takes this path:
//!
//! 1. [`Archiver`] owns the store and runs the polling loop. A pass finds the checkpoint's `CheckpointProposed` log.
//! 2. [`fetch_propose`] finds the `propose` call, which must match the hashes in the log.
//! 3. The attestations are validated against the slot's committee. If they are invalid, the checkpoint is skipped and recorded as
//!    an [`InvalidCheckpoint`].
//! 4. The blobs are decoded into blocks, and the blocks' effects are applied to this replica's world state. Transactions are not
//!    executed again, because the committee attested to their effects.
//! 5. Every root in the header must equal the root computed here. Otherwise the archiver stops before the checkpoint and reports
//!    a [`CheckpointFault`].
//! 6. The checkpoint, its blocks and the world state after them are written in one atomic batch. The world state shares the
//!    archiver's database.
//! 7. The rest of the replica reads the result through an [`ArchiverHandle`]. The handle also serves the [`ProposedBlocks`]
//!    blocks, which are not on L1 yet, until their slot ends.
//!
//! The store can be rebuilt from L1 only while some source still has the blobs. It is therefore migrated or moved aside, and
//! never deleted. [`SnapshotRequest`] copies it for a backup or for another replica, and [`check_copy`] checks such a copy.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod archiver;
mod calldata;
mod checkpoint_fetch;
mod copy_check;
mod disk;
mod error;
mod fault;
#[cfg(test)]
mod fuzz;
mod inbox;
mod offence;
mod progress;
mod proposed;
mod record;
mod reporter;
mod retention;
mod snapshot;
mod store;
mod sync;
mod tip;
mod topic;
mod tx_position;
mod verification;
mod view;

pub use archiver::Archiver;
pub use calldata::{CalldataError, fetch_propose, recover_propose};
pub use copy_check::{CopyCheckError, check_copy};
pub use disk::{DiskReserve, LowDisk};
pub use error::ArchiverError;
pub use fault::CheckpointFault;
pub use inbox::InboxFault;
pub use offence::{Offence, OffenceKind};
pub use progress::{Progress, ProgressMeter, format_bytes};
pub use proposed::{LatestState, ProposedBlock, ProposedBlocks};
pub use record::{InvalidCheckpoint, MinedTx, SlotLookup, StoredBlock, StoredCheckpoint, StoredMessage};
pub use snapshot::{ArchiveFile, ArchiveSnapshot, SYNC_INTERVAL_BYTES, SnapshotError, SnapshotRequest};
pub use store::{ArchiveSummary, DEFAULT_CACHE_BYTES, Durability, move_aside};
pub use sync::SyncPause;
pub use tip::{ArchiverTips, Tip, TipState};
pub use topic::{LogTopic, TxLog};
pub use tx_position::TxPosition;
pub use view::{ArchiverHandle, ArchiverView, MessageTree};
