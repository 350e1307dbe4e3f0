//! The faults in a checkpoint that make the archiver stop before it.

use ollin_protocol::blob::BlobCodecError as DecodingError;
use ollin_protocol::chain::CheckpointBuildError;
use ollin_protocol::propose::ProposeError;
use ollin_protocol::units::{BlockNumber, CheckpointNumber, Slot};

use crate::calldata::CalldataError;

/// The reason why a checkpoint on L1 is wrong or cannot be verified. The archiver does not store such a checkpoint, and does not
/// advance until L1 drops it.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointFault {
    /// A block's effects cannot be applied to the state trees.
    #[error("block {block} of checkpoint {checkpoint} does not follow from the state before it: {reason}")]
    Effects { checkpoint: CheckpointNumber, block: BlockNumber, reason: String },
    /// A value that the blobs state for a block differs from the value computed from the block's effects.
    #[error("block {block} of checkpoint {checkpoint} is wrong: {what} is {found}, its inputs give {expected}")]
    Block {
        checkpoint: CheckpointNumber,
        block: BlockNumber,
        what: &'static str,
        /// The value that the checkpoint's blobs state.
        found: String,
        /// The value that this replica computed from the block's effects.
        expected: String,
    },
    /// The checkpoint's `propose` call was found neither in calldata nor in a trace.
    #[error("calldata of checkpoint {checkpoint} not recovered: {source}")]
    Calldata { checkpoint: CheckpointNumber, source: CalldataError },
    /// The checkpoint holds values that no node can parse. Nobody can invalidate it, because its attestations are valid or not
    /// needed.
    #[error("checkpoint {checkpoint} (slot {slot}) cannot be read, and cannot be invalidated either: {source}")]
    Unparsable {
        checkpoint: CheckpointNumber,
        slot: Slot,
        /// The decoding error, which identifies the out-of-range value in the `propose` call.
        source: ProposeError,
    },
    /// The blobs do not decode as a checkpoint.
    #[error("blobs of checkpoint {checkpoint} (slot {slot}) do not decode: {source}")]
    Blobs { checkpoint: CheckpointNumber, slot: Slot, source: DecodingError },
    /// The checkpoint cannot be built on top of this replica's state.
    #[error("checkpoint {checkpoint} (slot {slot}) cannot be executed: {source}")]
    Execution { checkpoint: CheckpointNumber, slot: Slot, source: Box<CheckpointBuildError> },
    /// A value that L1 holds for the checkpoint differs from the value computed from the checkpoint's inputs.
    #[error("checkpoint {checkpoint} (slot {slot}) is wrong: {what} is {found}, its inputs give {expected}")]
    Mismatch {
        checkpoint: CheckpointNumber,
        slot: Slot,
        what: &'static str,
        /// The value that L1 holds for the checkpoint.
        found: String,
        /// The value that this replica computed by rebuilding the checkpoint.
        expected: String,
    },
}
