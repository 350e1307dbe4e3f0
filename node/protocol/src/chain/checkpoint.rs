//! What goes into a checkpoint, and what comes out.

use alloy_primitives::Address;

use super::ChainState;
use crate::blob::{Blob, BlobCommitment};
use crate::field::Fr;
use crate::header::{BlockHeader, CheckpointHeader, GasFees, GlobalVariables, Snapshot};
use crate::units::{BlockNumber, CheckpointNumber, Slot};

/// What a checkpoint depends on besides the content of its blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckpointInputs {
    /// L1 chain id.
    pub chain_id: u64,
    /// The rollup's version.
    pub rollup_version: u64,
    /// Number of the checkpoint.
    pub checkpoint: CheckpointNumber,
    /// Number of its first block.
    pub first_block: BlockNumber,
    /// Its slot.
    pub slot: Slot,
    /// Start of the slot, seconds.
    pub timestamp: u64,
    /// L1 recipient of rewards.
    pub coinbase: Address,
    /// L2 recipient of fees.
    pub fee_recipient: Fr,
    /// Prices.
    pub gas_fees: GasFees,
    /// The most mana of all blocks together; `None` for a checkpoint that L1 has taken, since L1 has compared it.
    pub mana_limit: Option<u128>,
    /// The checkpoint's messages from L1, unpadded.
    pub messages: Vec<Fr>,
    /// Out hashes of the epoch's earlier checkpoints, in order.
    pub previous_out_hashes: Vec<Fr>,
}

/// A block with everything that follows from its content and its place in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuiltBlock {
    /// Its header.
    pub header: BlockHeader,
    /// Hash of the header: the block's leaf in the archive.
    pub hash: Fr,
    /// The archive after it.
    pub archive: Snapshot,
    /// Number of its transactions.
    pub num_txs: u16,
}

/// A finished checkpoint, and the state after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltCheckpoint {
    /// All blocks but the last one, in order.
    pub earlier_blocks: Vec<BuiltBlock>,
    /// The last block: no checkpoint is without one.
    pub last_block: BuiltBlock,
    /// The checkpoint's header.
    pub header: CheckpointHeader,
    /// All fields of its blobs, without padding.
    pub blob_fields: Vec<Fr>,
    /// Its blobs.
    pub blobs: Vec<Blob>,
    /// Their commitments.
    pub commitments: Vec<BlobCommitment>,
    /// The state after it.
    pub state: ChainState,
    /// The checkpoint's own out hash: zero without messages to L1.
    pub out_hash: Fr,
}

impl CheckpointInputs {
    /// The constants of one of the checkpoint's blocks: all but the number are shared.
    pub(super) fn global_variables(&self, block_number: BlockNumber) -> GlobalVariables {
        GlobalVariables {
            chain_id: Fr::from_u64(self.chain_id),
            version: Fr::from_u64(self.rollup_version),
            block_number,
            slot: self.slot,
            timestamp: self.timestamp,
            coinbase: self.coinbase,
            fee_recipient: self.fee_recipient,
            gas_fees: self.gas_fees,
        }
    }
}

impl BuiltCheckpoint {
    /// All blocks, in order.
    pub fn blocks(&self) -> impl Iterator<Item = &BuiltBlock> {
        self.earlier_blocks.iter().chain([&self.last_block])
    }
}
