//! The payloads of a slot: made of executed blocks and L1's inputs, and compared with claimed ones.

use alloy_primitives::{Address, B256};
use ollin_execution::{Conditions, MAX_TRANSACTIONS};
use ollin_planted::{Fault, planted};
use ollin_protocol::blob;
use ollin_protocol::chain::{BlockContent, BuiltBlock, ChainError, ChainState, CheckpointBuilder, CheckpointInputs};
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::payload::{BlockPayload, CheckpointPayload, CheckpointStart};
use ollin_protocol::tree::in_hash;
use ollin_protocol::units::{BlockIndex, BlockNumber, CheckpointNumber, L1BlockNumber, Slot};

use crate::pace::SubSlot;

/// What L1 dictates for the checkpoint of a slot, as read at one L1 block.
#[derive(Clone, Debug)]
pub struct L1Inputs {
    /// The L1 block at which everything here was read.
    pub l1_block: L1BlockNumber,
    /// Its hash.
    pub l1_block_hash: B256,
    /// L1 chain id.
    pub chain_id: u64,
    /// The rollup's version.
    pub rollup_version: u64,
    /// The state after the tip on L1.
    pub parent: ChainState,
    /// Number of the checkpoint to build: the tip's, plus one.
    pub checkpoint: CheckpointNumber,
    /// Number of its first block.
    pub block: BlockNumber,
    /// The slot's start, seconds.
    pub timestamp: u64,
    /// The mana min fee at that time, in fee asset per mana.
    pub fee_per_l2_gas: u128,
    /// The most mana of a checkpoint.
    pub mana_limit: u128,
    /// L1-to-L2 messages of this checkpoint, in order, unpadded.
    pub messages: Vec<Fr>,
    /// Out hashes of the earlier checkpoints of the epoch.
    pub previous_out_hashes: Vec<Fr>,
    /// What drops the checkpoints that stand in the way: somebody's, with attestations that do not hold.
    pub invalidation: Option<Invalidation>,
}

/// Whom a checkpoint pays: the proposer's choice.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recipients {
    /// Of rewards, on L1.
    pub coinbase: Address,
    /// Of fees, on L2.
    pub fee_recipient: Fr,
}

/// An executed checkpoint with its blob commitments in the form of L1's `propose` argument.
#[derive(Clone, Debug, PartialEq)]
pub struct Proposal {
    /// The checkpoint, with its last block in it.
    pub checkpoint: CheckpointPayload,
    /// One byte with the number of blobs, then 48 bytes of commitment each.
    pub blob_input: Vec<u8>,
    /// What the blobs hold.
    pub blob_fields: Vec<Fr>,
    /// What goes before it in its transaction. Whether it is still needed then does not matter.
    pub invalidation: Option<Invalidation>,
}

/// A checkpoint's payloads, block by block.
#[derive(Clone, Debug)]
pub(crate) struct Assembly {
    builder: CheckpointBuilder,
    checkpoint: CheckpointNumber,
    start: CheckpointStart,
    in_hash: Fr,
    blocks: Vec<BlockPayload>,
}

impl L1Inputs {
    /// What the transactions of the checkpoint's first block are judged by.
    pub(crate) const fn conditions(&self) -> Conditions {
        let gas_fees = GasFees { fee_per_da_gas: 0, fee_per_l2_gas: self.fee_per_l2_gas };
        Conditions { block: self.block, timestamp: self.timestamp, gas_fees, mana_limit: self.mana_limit }
    }

    /// Whether claimed blocks still stand on what L1 says, as far as that shows before they are executed. In the order in which L1 would
    /// refuse.
    ///
    /// # Errors
    /// [`AbandonReason`].
    pub fn check(&self, blocks: &[BlockPayload]) -> Result<(), AbandonReason> {
        let Some(first) = blocks.first() else { return Ok(()) };
        let transactions = blocks.iter().map(|block| block.tx_hashes.len()).max().unwrap_or_default();
        require(transactions <= MAX_TRANSACTIONS, || AbandonReason::TooLarge { transactions })?;
        let (claimed, found) = (first.header.last_archive.root, self.parent.archive().root);
        require(claimed == found, || AbandonReason::ParentChanged { claimed, found })?;
        let (claimed, due) = (first.checkpoint, self.checkpoint);
        require(claimed == due, || AbandonReason::NumberChanged { claimed, due })?;
        let (claimed, found) = (first.header.global_variables.gas_fees.fee_per_l2_gas, self.fee_per_l2_gas);
        require(claimed == found, || AbandonReason::FeeChanged { claimed, found })?;
        let (claimed, found) = (first.in_hash, in_hash(&self.messages).unwrap_or_default());
        require(claimed == found, || AbandonReason::InboxChanged { claimed, found })
    }
}

impl Recipients {
    /// Those of a claimed block. They are the proposer's choice and not L1's, so that a successor keeps them whatever its keystore says.
    pub(crate) const fn of(block: &BlockPayload) -> Self {
        let globals = &block.header.global_variables;
        Self { coinbase: globals.coinbase, fee_recipient: globals.fee_recipient }
    }
}

/// Why a claimed proposal is not sent (rule R16: a grant permits, it does not oblige).
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum AbandonReason {
    /// L1's tip is not the parent it was built on.
    #[error("the parent changed on L1: built on archive {claimed}, the tip's is {found}")]
    ParentChanged {
        /// Archive root in the claimed block.
        claimed: Fr,
        /// Archive root of the tip.
        found: Fr,
    },
    /// Another number of checkpoint is due.
    #[error("checkpoint {claimed} was claimed and L1 is due for {due}")]
    NumberChanged {
        /// The claimed one.
        claimed: CheckpointNumber,
        /// The one L1 would take.
        due: CheckpointNumber,
    },
    /// L1 asks for another fee than the claimed one.
    #[error("the mana min fee changed on L1: claimed {claimed}, now {found}")]
    FeeChanged {
        /// In the claimed header.
        claimed: u128,
        /// On L1 for the slot.
        found: u128,
    },
    /// The inbox gives other messages.
    #[error("the inbox changed on L1: claimed in-hash {claimed}, now {found}")]
    InboxChanged {
        /// In the claimed header.
        claimed: Fr,
        /// Of the messages on L1.
        found: Fr,
    },
    /// Re-execution gave another header, with equal inputs: never send it.
    #[error("re-execution gives header {found}, the claimed one is {claimed}")]
    HeaderDiffers {
        /// Hash of the claimed header, of a block or of the checkpoint.
        claimed: Fr,
        /// Hash of the one computed here.
        found: Fr,
    },
    /// A claimed block is a later version's.
    #[error("a claimed block has {transactions} transactions: more than this version executes")]
    TooLarge {
        /// Its transactions.
        transactions: usize,
    },
    /// The state cannot be extended.
    #[error("the checkpoint cannot be executed: {0}")]
    Execution(String),
}

/// Why no proposal was built.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The state cannot be extended.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The blobs cannot be made.
    #[error(transparent)]
    Blob(#[from] blob::BlobError),
}

impl Assembly {
    /// Begins the checkpoint of `slot`.
    pub(crate) fn begin(slot: Slot, recipients: Recipients, inputs: &L1Inputs) -> Result<Self, ChainError> {
        let (Recipients { coinbase, fee_recipient }, gas_fees) = (recipients, inputs.conditions().gas_fees);
        let start = CheckpointStart {
            parent_archive: inputs.parent.archive().root,
            l1_block: inputs.l1_block,
            l1_block_hash: inputs.l1_block_hash,
            coinbase,
            fee_recipient,
            gas_fees,
            timestamp: inputs.timestamp,
        };
        let checkpoint = CheckpointInputs {
            chain_id: inputs.chain_id,
            rollup_version: inputs.rollup_version,
            checkpoint: inputs.checkpoint,
            first_block: inputs.block,
            slot,
            timestamp: inputs.timestamp,
            coinbase,
            fee_recipient,
            gas_fees,
            mana_limit: Some(inputs.mana_limit),
            messages: inputs.messages.clone(),
            previous_out_hashes: inputs.previous_out_hashes.clone(),
        };
        let builder = CheckpointBuilder::begin(&inputs.parent, checkpoint)?;
        Ok(Self { builder, checkpoint: inputs.checkpoint, start, in_hash: in_hash(&inputs.messages)?, blocks: Vec::new() })
    }

    /// So far.
    pub(crate) fn blocks(&self) -> &[BlockPayload] {
        &self.blocks
    }

    /// Adds a block that was built here.
    pub(crate) fn add(&mut self, content: &BlockContent, sub_slot: SubSlot) -> Result<BuiltBlock, ChainError> {
        let built = self.builder.add(content)?;
        self.blocks.push(BlockPayload { is_last: sub_slot.is_last(), ..self.payload(&built, content) });
        Ok(built)
    }

    /// Adds a claimed block as it was executed here; `Ok` means that every signed byte is as claimed.
    pub(crate) fn repeat(&mut self, claimed: &BlockPayload, content: &BlockContent) -> Result<BuiltBlock, AbandonReason> {
        let built = self.builder.add(content).map_err(AbandonReason::execution)?;
        let found = BlockPayload { is_last: claimed.is_last, start: claimed.start, ..self.payload(&built, content) };
        require(found == *claimed, || AbandonReason::HeaderDiffers { claimed: claimed.header.hash(), found: built.hash })?;
        self.blocks.push(found);
        Ok(built)
    }

    /// Closes the checkpoint and makes its blobs.
    pub(crate) fn close(mut self, inputs: &L1Inputs) -> Result<Proposal, BuildError> {
        let (built, block_count) = (self.builder.finish()?, u32::try_from(self.blocks.len()).unwrap_or(u32::MAX));
        let checkpoint = CheckpointPayload {
            header: built.header,
            archive: built.last_block.archive.root,
            fee_asset_price_modifier: 0,
            block_count,
            last_block: self.blocks.pop().ok_or(ChainError::NoBlock)?,
            checkpoint: self.checkpoint,
        };
        let blob_input = blob::encode_blob_input(&built.commitments)?;
        Ok(Proposal { checkpoint, blob_input, blob_fields: built.blob_fields, invalidation: inputs.invalidation.clone() })
    }

    /// Closes a claimed checkpoint again; `Ok` means that every signed byte is as claimed.
    pub(crate) fn close_as(self, claimed: CheckpointPayload, inputs: &L1Inputs) -> Result<Proposal, AbandonReason> {
        let closed = self.close(inputs).map_err(AbandonReason::execution)?;
        let CheckpointPayload { header, archive, .. } = closed.checkpoint;
        let differs = || AbandonReason::HeaderDiffers { claimed: claimed.header.hash(), found: header.hash() };
        require((header, archive) == (claimed.header, claimed.archive), differs)?;
        Ok(Proposal { checkpoint: claimed, ..closed })
    }

    fn payload(&self, built: &BuiltBlock, content: &BlockContent) -> BlockPayload {
        BlockPayload {
            header: built.header,
            index: BlockIndex::new(self.blocks.len() as u64),
            in_hash: self.in_hash,
            archive: built.archive.root,
            tx_hashes: content.effects.iter().map(|effect| effect.tx_hash).collect(),
            is_last: false,
            checkpoint: self.checkpoint,
            start: self.blocks.is_empty().then_some(self.start),
        }
    }
}

impl AbandonReason {
    pub(crate) fn execution(cause: impl std::fmt::Display) -> Self {
        Self::Execution(cause.to_string())
    }
}

/// Every comparison of a claim with what this replica comes to (rule R16).
fn require(holds: bool, otherwise: impl FnOnce() -> AbandonReason) -> Result<(), AbandonReason> {
    if holds || planted(Fault::ResumeWithoutReexecution) { Ok(()) } else { Err(otherwise()) }
}

#[cfg(test)]
mod tests;
