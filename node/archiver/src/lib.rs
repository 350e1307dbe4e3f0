//! L1's history as checkpoints, blocks, messages and tips.
//!
//! The archiver follows the newest L1 block. Each pass is pinned to one block and reads what that block makes true: the inbox, the
//! pending chain, a prune that is due. Nothing is believed because a log says so. A checkpoint enters the store only after its
//! calldata was found and matches the hashes in the log, its attestations are those of the slot's committee, its blobs decode, and
//! every root in its header is the one that its inputs give on top of our own state.
//!
//! Blocks are derived from the blobs and applied to the world state, which shares the store: a checkpoint, its blocks and the state
//! after them are one atomic batch. Transactions are not executed again: their effects are what the committee attested to.
//!
//! - [`Archiver`]: opens the store, runs the loop.
//! - [`ArchiverHandle`]: what the rest of the replica reads.
//! - [`Proposed`]: our own claimed blocks, which it shows on top of L1's while their slot lasts.
//! - The store can be read from L1 again only while a source has the blobs. So it is migrated or moved aside, and never deleted.

mod archiver;
mod at_work;
mod calldata;
mod error;
mod fault;
#[cfg(test)]
mod fuzz;
mod inbox;
mod kept;
mod place;
mod proposed;
mod published;
mod record;
mod store;
mod sync;
mod tip;
mod topic;
mod verification;
mod view;

pub use archiver::Archiver;
pub use at_work::{AtWork, keys_at_work};
pub use calldata::{CalldataError, fetch_propose, recover_propose};
pub use error::ArchiverError;
pub use fault::Fault;
pub use inbox::InboxFault;
pub use place::Place;
pub use proposed::{Latest, Proposed, ProposedBlock};
pub use record::{InSlot, InvalidCheckpoint, MinedTx, StoredBlock, StoredCheckpoint, StoredMessage};
pub use store::{DEFAULT_CACHE_BYTES, Durability};
pub use tip::{Tip, TipState, Tips};
pub use topic::{Log, Topic};
pub use view::{ArchiverHandle, ArchiverView, MessageTree};
