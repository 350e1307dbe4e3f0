//! The records that the archiver's store holds.

use alloy_primitives::{Address, B256, FixedBytes};
use ollin_l1::{CheckpointProposed, L1};
use ollin_protocol::attestations::CommitteeAttestations;
use ollin_protocol::blob::TxEffect;
use ollin_protocol::chain::ChainState;
use ollin_protocol::field::Fr;
use ollin_protocol::header::{BlockHeader, CheckpointHeader, TreeSnapshot};
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockIndex, BlockNumber, CheckpointNumber, L1BlockNumber, Slot};
use serde::{Deserialize, Serialize};

/// A verified checkpoint of the pending chain, and the state after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCheckpoint {
    pub number: CheckpointNumber,
    pub header: CheckpointHeader,
    /// The root and size of the archive tree after the checkpoint.
    pub archive: TreeSnapshot,
    /// The number of the checkpoint's first block.
    pub first_block: BlockNumber,
    /// The header of the checkpoint's last block.
    pub block_header: BlockHeader,
    /// The hash of the header of the checkpoint's last block.
    pub block_hash: Fr,
    /// The out hash (the root of the L2-to-L1 messages) of this checkpoint alone, as opposed to the epoch's out hash in the
    /// header.
    pub out_hash: Fr,
    /// The proposer's change to the fee asset's price, in basis points.
    pub fee_asset_price_modifier: i64,
    /// The committee's attestations, in the packed form in which they were published on L1.
    pub attestations: CommitteeAttestations,
    /// The committee members whose signature is among the checkpoint's attestations.
    pub signers: Vec<Address>,
    /// The L1 block that contained the checkpoint when the archiver read it.
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 block that contained the checkpoint when the archiver read it.
    pub l1_block_hash: B256,
    /// The timestamp of the L1 block that contained the checkpoint, in Unix seconds.
    pub l1_timestamp: u64,
    /// The hash of the L1 transaction that proposed the checkpoint.
    pub transaction: B256,
    /// The chain state after the checkpoint. It is stored so that unwinding to this checkpoint needs only a lookup.
    pub state: ChainState,
}

impl StoredCheckpoint {
    /// Returns the number of the checkpoint's last block.
    pub fn block(&self) -> BlockNumber {
        self.block_header.global_variables.block_number
    }

    /// Returns the numbers of all blocks in the checkpoint.
    pub fn blocks(&self) -> impl DoubleEndedIterator<Item = BlockNumber> + use<> {
        (self.first_block.get()..=self.block().get()).map(BlockNumber::new)
    }

    pub fn slot(&self) -> Slot {
        self.header.slot
    }

    /// Checks whether `event` has the same payload digest and attestations hash as this checkpoint.
    pub(crate) fn is_logged_by(&self, event: &CheckpointProposed) -> bool {
        let args = ProposeArgs {
            archive: self.archive.root,
            fee_asset_price_modifier: self.fee_asset_price_modifier,
            header: self.header,
        };
        args.payload_digest() == event.payload_digest && self.attestations.attestations_hash() == event.attestations_hash
    }
}

/// A block of the pending chain, without the effects of its transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBlock {
    pub header: BlockHeader,
    pub hash: Fr,
    /// The root and size of the archive tree after the block.
    pub archive: TreeSnapshot,
    /// The checkpoint that contains the block.
    pub checkpoint: CheckpointNumber,
    /// The block's position in its checkpoint.
    pub index: BlockIndex,
    /// The hashes of the block's transactions, in order.
    pub transactions: Vec<TxHash>,
}

impl StoredBlock {
    pub const fn number(&self) -> BlockNumber {
        self.header.global_variables.block_number
    }
}

/// A transaction of the pending chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MinedTx {
    pub block: StoredBlock,
    /// The transaction's index in the block, from 0.
    pub index: u16,
    pub effect: TxEffect,
}

/// The result of looking up a slot's checkpoint in the pending chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotLookup {
    /// The pending chain has a checkpoint in the slot.
    Checkpoint(Box<StoredCheckpoint>),
    /// The slot has no checkpoint.
    Nothing,
    /// The slot is older than the history that the store keeps, so the result is unknown.
    Pruned,
}

/// An L1-to-L2 message from the inbox contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMessage {
    /// The message's leaf index, counted across the message trees of all checkpoints.
    pub index: u64,
    /// The total number of messages up to and including this message.
    pub count: u64,
    /// The message's hash, which is its leaf in the message tree.
    pub leaf: Fr,
    /// The rolling hash of all messages up to and including this message.
    pub rolling_hash: FixedBytes<16>,
    /// The L1 block that contained the message when the archiver read it.
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 block that contained the message when the archiver read it.
    pub l1_block_hash: B256,
}

/// A checkpoint that L1 accepted but the archiver skips. Either its attestations are invalid, or it builds on a checkpoint whose
/// attestations are invalid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvalidCheckpoint {
    pub number: CheckpointNumber,
    /// The archive root that the proposer stated. It is kept as raw bytes because it may not be a valid field element.
    pub archive: [u8; 32],
    /// The checkpoint's slot, if its calldata was read.
    pub slot: Option<Slot>,
    pub reason: String,
    /// The call that makes L1 drop the checkpoint. It is `None` if the checkpoint is invalid only because an ancestor is.
    pub invalidation: Option<Invalidation>,
    /// The L1 block that contains the checkpoint.
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 transaction that proposed the checkpoint.
    pub transaction: B256,
}

impl InvalidCheckpoint {
    /// Checks whether `event` is the L1 log of this checkpoint.
    pub(crate) fn is_logged_by(&self, event: &CheckpointProposed) -> bool {
        (self.number, self.archive, self.l1_block, self.transaction)
            == (event.checkpoint, event.archive.0, event.l1_block, event.transaction)
    }
}

/// The L1 block up to which `CheckpointProposed` logs have been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SyncPoint {
    pub(crate) block: L1BlockNumber,
    pub(crate) hash: B256,
}

/// The identity of the L1 chain and the rollup that a store belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreBinding {
    pub(crate) chain_id: u64,
    pub(crate) rollup: Address,
    pub(crate) rollup_version: u64,
    pub(crate) genesis_archive_root: Fr,
}

impl StoreBinding {
    pub(crate) fn of(l1: &L1) -> Self {
        let constants = l1.constants();
        Self {
            chain_id: constants.chain_id,
            rollup: l1.contracts().rollup,
            rollup_version: constants.rollup_version,
            genesis_archive_root: constants.genesis_archive_root,
        }
    }
}
