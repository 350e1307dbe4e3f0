//! Why the archiver stops in front of a checkpoint.

use ollin_protocol::blob::BlobError as DecodingError;
use ollin_protocol::chain::ChainError;
use ollin_protocol::propose::ProposeError;
use ollin_protocol::units::{BlockNumber, CheckpointNumber, Slot};

use crate::calldata::CalldataError;

/// A checkpoint of L1's chain that cannot be verified, or is wrong. It is not stored; the archiver stands still in front of it until
/// L1 drops it.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// A block's effects cannot enter the trees.
    #[error("block {block} of checkpoint {checkpoint} does not follow from the state before it: {reason}")]
    Effects {
        /// The checkpoint.
        checkpoint: CheckpointNumber,
        /// The block.
        block: BlockNumber,
        /// Why.
        reason: String,
    },
    /// The blobs say of a block what its effects do not give.
    #[error("block {block} of checkpoint {checkpoint} is wrong: {what} is {found}, its inputs give {expected}")]
    Block {
        /// The checkpoint.
        checkpoint: CheckpointNumber,
        /// The block.
        block: BlockNumber,
        /// Which value.
        what: &'static str,
        /// In the blobs.
        found: String,
        /// Computed here.
        expected: String,
    },
    /// The calldata is not where it can be read.
    #[error("calldata of checkpoint {checkpoint} not recovered: {source}")]
    Calldata {
        /// The checkpoint.
        checkpoint: CheckpointNumber,
        /// Why.
        source: CalldataError,
    },
    /// The checkpoint holds values that no node can parse. Nobody can invalidate it, because its attestations are valid or not needed.
    #[error("checkpoint {checkpoint} (slot {slot}) cannot be read, and cannot be invalidated either: {source}")]
    Words {
        /// The checkpoint.
        checkpoint: CheckpointNumber,
        /// Its slot.
        slot: Slot,
        /// The word that is out of range.
        source: ProposeError,
    },
    /// The blobs hold no checkpoint.
    #[error("blobs of checkpoint {checkpoint} (slot {slot}) do not decode: {source}")]
    Blobs {
        /// The checkpoint.
        checkpoint: CheckpointNumber,
        /// Its slot.
        slot: Slot,
        /// Why.
        source: DecodingError,
    },
    /// The checkpoint cannot follow our state.
    #[error("checkpoint {checkpoint} (slot {slot}) cannot be executed: {source}")]
    Execution {
        /// The checkpoint.
        checkpoint: CheckpointNumber,
        /// Its slot.
        slot: Slot,
        /// Why.
        source: Box<ChainError>,
    },
    /// A value differs from the one that the inputs give.
    #[error("checkpoint {checkpoint} (slot {slot}) is wrong: {what} is {found}, its inputs give {expected}")]
    Mismatch {
        /// The checkpoint.
        checkpoint: CheckpointNumber,
        /// Its slot.
        slot: Slot,
        /// Which value.
        what: &'static str,
        /// On L1.
        found: String,
        /// By execution.
        expected: String,
    },
}
