//! Defines the inputs and the results of building a checkpoint.

use alloy_primitives::Address;

use super::ChainState;
use crate::blob::{Blob, BlobCommitment};
use crate::field::Fr;
use crate::header::{BlockHeader, CheckpointHeader, GasFees, GlobalVariables, TreeSnapshot};
use crate::units::{BlockNumber, CheckpointNumber, Slot};

/// The inputs to a checkpoint, apart from the content of its blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckpointInputs {
    pub chain_id: u64,
    pub rollup_version: u64,
    pub checkpoint: CheckpointNumber,
    pub first_block: BlockNumber,
    /// The slot in which the checkpoint is proposed.
    pub slot: Slot,
    /// The start time of the slot, in Unix seconds.
    pub timestamp: u64,
    /// The L1 address that receives the checkpoint's rewards.
    pub coinbase: Address,
    /// The L2 address that receives fees.
    pub fee_recipient: Fr,
    /// The gas prices for all blocks of the checkpoint.
    pub gas_fees: GasFees,
    /// The limit on the total mana of all blocks. It is `None` when rebuilding a checkpoint that is already on L1, because the
    /// rollup contract has checked the limit.
    pub mana_limit: Option<u128>,
    /// The checkpoint's L1-to-L2 messages, without the zeros that pad them to a full subtree.
    pub messages: Vec<Fr>,
    /// The out hashes (Merkle roots over the messages to L1) of the epoch's earlier checkpoints, in order.
    pub previous_out_hashes: Vec<Fr>,
}

/// A block that was added to a checkpoint, with the header and hashes computed from its content and its position in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuiltBlock {
    pub header: BlockHeader,
    /// The hash of the header, which is also the block's leaf in the archive tree.
    pub hash: Fr,
    /// The root and size of the archive tree after this block.
    pub archive: TreeSnapshot,
    pub num_txs: u16,
}

/// A finished checkpoint, and the state after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltCheckpoint {
    /// All blocks but the last one, in order.
    pub earlier_blocks: Vec<BuiltBlock>,
    /// The last block. It is stored separately because every checkpoint has at least one block.
    pub last_block: BuiltBlock,
    pub header: CheckpointHeader,
    /// All field elements of the checkpoint's blobs, without padding.
    pub blob_fields: Vec<Fr>,
    /// The blobs that publish the checkpoint's data on L1.
    pub blobs: Vec<Blob>,
    /// The KZG commitment of each blob in `blobs`.
    pub commitments: Vec<BlobCommitment>,
    /// The chain's state after the checkpoint.
    pub state: ChainState,
    /// The Merkle root over this checkpoint's messages to L1, or zero if there are none.
    pub out_hash: Fr,
}

impl CheckpointInputs {
    /// Returns the global variables (chain, slot, time, fees and their recipients) for the header of one of the checkpoint's
    /// blocks. Only the block number differs between blocks.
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
    /// Returns all blocks of the checkpoint, in order.
    pub fn blocks(&self) -> impl Iterator<Item = &BuiltBlock> {
        self.earlier_blocks.iter().chain([&self.last_block])
    }
}
