//! What the store holds.

use alloy_primitives::{Address, B256, FixedBytes};
use ollin_l1::CheckpointProposed;
use ollin_protocol::attestations::CommitteeAttestations;
use ollin_protocol::blob::TxEffect;
use ollin_protocol::chain::ChainState;
use ollin_protocol::field::Fr;
use ollin_protocol::header::{BlockHeader, CheckpointHeader, Snapshot};
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockIndex, BlockNumber, CheckpointNumber, L1BlockNumber, Slot};
use serde::{Deserialize, Serialize};

/// A verified checkpoint of the pending chain, and the state after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCheckpoint {
    /// Its number.
    pub number: CheckpointNumber,
    /// Its header.
    pub header: CheckpointHeader,
    /// The archive after it.
    pub archive: Snapshot,
    /// Number of its first block.
    pub first_block: BlockNumber,
    /// Header of its last block.
    pub block_header: BlockHeader,
    /// Hash of that header.
    pub block_hash: Fr,
    /// The checkpoint's own out hash.
    pub out_hash: Fr,
    /// Change of the fee-asset price, basis points.
    pub fee_asset_price_modifier: i64,
    /// The committee's attestations, as published.
    pub attestations: CommitteeAttestations,
    /// The members that signed.
    pub signers: Vec<Address>,
    /// The L1 block that carried it when it was read.
    pub l1_block: L1BlockNumber,
    /// Its hash.
    pub l1_block_hash: B256,
    /// Its timestamp, seconds.
    pub l1_timestamp: u64,
    /// The L1 transaction.
    pub transaction: B256,
    /// The state after the checkpoint: unwinding to it is a look-up.
    pub state: ChainState,
}

impl StoredCheckpoint {
    /// Number of its last block.
    pub fn block(&self) -> BlockNumber {
        self.block_header.global_variables.block_number
    }

    /// Numbers of all its blocks.
    pub fn blocks(&self) -> impl DoubleEndedIterator<Item = BlockNumber> + use<> {
        (self.first_block.get()..=self.block().get()).map(BlockNumber::new)
    }

    /// Its slot.
    pub fn slot(&self) -> Slot {
        self.header.slot
    }

    /// Tells whether a log is of this payload with these attestations.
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
    /// Its header.
    pub header: BlockHeader,
    /// Hash of the header.
    pub hash: Fr,
    /// The archive after it.
    pub archive: Snapshot,
    /// Its checkpoint.
    pub checkpoint: CheckpointNumber,
    /// Its place in the checkpoint.
    pub index: BlockIndex,
    /// Its transactions, in order.
    pub transactions: Vec<TxHash>,
}

impl StoredBlock {
    /// Its height.
    pub const fn number(&self) -> BlockNumber {
        self.header.global_variables.block_number
    }
}

/// A transaction of the pending chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MinedTx {
    /// Its block.
    pub block: StoredBlock,
    /// Its place there, from 0.
    pub index: u16,
    /// What it did.
    pub effect: TxEffect,
}

/// What the pending chain holds for a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InSlot {
    /// Its checkpoint.
    Checkpoint(Box<StoredCheckpoint>),
    /// None.
    Nothing,
    /// It lies before the history that is kept: not known any more.
    Pruned,
}

/// A message from L1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMessage {
    /// Its place over all checkpoints.
    pub index: u64,
    /// How many messages there are up to this one.
    pub count: u64,
    /// Its hash.
    pub leaf: Fr,
    /// Running hash up to this one.
    pub rolling_hash: FixedBytes<16>,
    /// The L1 block that carried it when it was read.
    pub l1_block: L1BlockNumber,
    /// Its hash.
    pub l1_block_hash: B256,
}

/// A checkpoint that L1 took and we skip: its attestations are not valid, or it stands on such a one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvalidCheckpoint {
    /// Its number.
    pub number: CheckpointNumber,
    /// The archive root that its proposer claims, which need not be a field element.
    pub archive: [u8; 32],
    /// Its slot, if its calldata was read.
    pub slot: Option<Slot>,
    /// What is wrong.
    pub reason: String,
    /// What makes L1 drop it; none for one that only stands on another such.
    pub invalidation: Option<Invalidation>,
    /// The L1 block that carried it.
    pub l1_block: L1BlockNumber,
    /// The L1 transaction.
    pub transaction: B256,
}

impl InvalidCheckpoint {
    /// Tells whether this is the checkpoint of that log.
    pub(crate) fn is_logged_by(&self, event: &CheckpointProposed) -> bool {
        (self.number, self.archive, self.l1_block, self.transaction)
            == (event.checkpoint, event.archive.0, event.l1_block, event.transaction)
    }
}

/// A block up to which logs have been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SyncPoint {
    pub(crate) block: L1BlockNumber,
    pub(crate) hash: B256,
}

/// Which chain and rollup a store is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreBinding {
    pub(crate) chain_id: u64,
    pub(crate) rollup: Address,
    pub(crate) rollup_version: u64,
    pub(crate) genesis_archive_root: Fr,
}
