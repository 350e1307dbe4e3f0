//! Assembles block and checkpoint payloads from executed blocks and L1's inputs, and compares them with claimed payloads.

use alloy_primitives::{Address, B256};
use ollin_execution::{BlockConditions, MAX_TRANSACTIONS};
use ollin_planted::{Fault, planted};
use ollin_protocol::blob;
use ollin_protocol::chain::{BlockContent, BuiltBlock, ChainState, CheckpointBuildError, CheckpointBuilder, CheckpointInputs};
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::payload::{BlockPayload, CheckpointPayload, CheckpointStart};
use ollin_protocol::tree::in_hash;
use ollin_protocol::units::{BlockIndex, BlockNumber, CheckpointNumber, L1BlockNumber, Slot};

use crate::pace::SubSlot;

/// The values that L1 prescribes for a slot's checkpoint, all read at the same L1 block.
#[derive(Clone, Debug)]
pub struct L1Inputs {
    pub l1_block: L1BlockNumber,
    pub l1_block_hash: B256,
    pub chain_id: u64,
    pub rollup_version: u64,
    /// The L2 chain state after the latest checkpoint on L1.
    pub parent: ChainState,
    /// The number of the checkpoint to build, which follows the latest checkpoint on L1.
    pub checkpoint: CheckpointNumber,
    /// The number of the checkpoint's first block.
    pub block: BlockNumber,
    /// The slot's start time, in Unix seconds.
    pub timestamp: u64,
    /// The rollup's minimum fee for the slot, in fee asset per mana (Aztec's unit of L2 gas).
    pub fee_per_l2_gas: u128,
    /// The maximum mana (L2 gas) that a checkpoint may use.
    pub mana_limit: u128,
    /// The L1-to-L2 messages of this checkpoint, in order and without padding.
    pub messages: Vec<Fr>,
    /// The out hashes (roots of the L2-to-L1 messages) of the epoch's earlier checkpoints.
    pub previous_out_hashes: Vec<Fr>,
    /// The L1 call that removes pending checkpoints with invalid attestations, if any must be removed before ours can be
    /// proposed.
    pub invalidation: Option<Invalidation>,
}

/// The addresses that receive a checkpoint's rewards and fees. The proposer chooses them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recipients {
    /// The L1 address that receives the rewards.
    pub coinbase: Address,
    /// The L2 address that receives the fees.
    pub fee_recipient: Fr,
}

/// An executed checkpoint, with its blob commitments encoded for the rollup's `propose` call.
#[derive(Clone, Debug, PartialEq)]
pub struct ClosedCheckpoint {
    /// The checkpoint's payload, which includes its last block.
    pub checkpoint: CheckpointPayload,
    /// The encoded blob commitments: one byte for the number of blobs, then 48 bytes per commitment.
    pub blob_input: Vec<u8>,
    pub blob_fields: Vec<Fr>,
    /// The call that removes earlier checkpoints with invalid attestations from L1, if there are any. It is placed before
    /// `propose` in the same L1 transaction, and does no harm if it is no longer needed by then.
    pub invalidation: Option<Invalidation>,
}

/// A builder that collects a checkpoint's payloads block by block.
#[derive(Clone, Debug)]
pub(crate) struct PayloadAssembler {
    builder: CheckpointBuilder,
    checkpoint: CheckpointNumber,
    start: CheckpointStart,
    in_hash: Fr,
    blocks: Vec<BlockPayload>,
}

impl L1Inputs {
    /// Returns the values against which the transactions of the checkpoint's first block are validated.
    pub(crate) const fn conditions(&self) -> BlockConditions {
        let gas_fees = GasFees { fee_per_da_gas: 0, fee_per_l2_gas: self.fee_per_l2_gas };
        BlockConditions { block: self.block, timestamp: self.timestamp, gas_fees, mana_limit: self.mana_limit }
    }

    /// Checks that claimed blocks still match these L1 inputs, as far as possible without executing them. The checks run in the
    /// same order as in the rollup contract.
    ///
    /// # Errors
    /// [`AbandonReason`] for the first check that fails.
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
    /// Returns the recipients recorded in a claimed block. A successor must keep them even if its own keystore names other
    /// addresses.
    pub(crate) const fn of(block: &BlockPayload) -> Self {
        let globals = &block.header.global_variables;
        Self { coinbase: globals.coinbase, fee_recipient: globals.fee_recipient }
    }
}

/// The reason why a proposal is not sent, although it is claimed in the signing log. A proposal is abandoned if re-executing it
/// with L1's current inputs does not reproduce it (rule R16).
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum AbandonReason {
    /// The tip on L1 is no longer the parent that the proposal was built on.
    #[error("the parent changed on L1: built on archive {claimed}, the tip's is {found}")]
    ParentChanged { claimed: Fr, found: Fr },
    #[error("checkpoint {claimed} was claimed but L1 expects checkpoint {due}")]
    NumberChanged { claimed: CheckpointNumber, due: CheckpointNumber },
    /// L1 requires a different fee than the claimed block uses.
    #[error("the mana min fee changed on L1: claimed {claimed}, now {found}")]
    FeeChanged { claimed: u128, found: u128 },
    /// The L1 inbox has different messages than the claimed block was built with.
    #[error("the inbox changed on L1: claimed in-hash {claimed}, now {found}")]
    InboxChanged { claimed: Fr, found: Fr },
    /// Re-execution produced a different header from the same inputs. The proposal must never be sent.
    #[error("re-execution gives header {found}, the claimed one is {claimed}")]
    HeaderDiffers {
        /// The hash of the claimed block header or checkpoint header.
        claimed: Fr,
        /// The hash of the header that this replica computed by re-execution.
        found: Fr,
    },
    /// A claimed block has more transactions than this version of Ollin supports, so a newer version must have built it.
    #[error("a claimed block has {transactions} transactions: more than this version executes")]
    TooLarge { transactions: usize },
    /// The claimed blocks cannot be executed on top of the current state.
    #[error("the checkpoint cannot be executed: {0}")]
    Execution(String),
}

/// An error from assembling a new proposal.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The block or checkpoint cannot be appended to the chain state.
    #[error(transparent)]
    Chain(#[from] CheckpointBuildError),
    #[error(transparent)]
    Blob(#[from] blob::BlobCodecError),
}

impl PayloadAssembler {
    pub(crate) fn begin(slot: Slot, recipients: Recipients, inputs: &L1Inputs) -> Result<Self, CheckpointBuildError> {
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

    pub(crate) fn blocks(&self) -> &[BlockPayload] {
        &self.blocks
    }

    /// Adds a block that this replica has just built.
    pub(crate) fn add(&mut self, content: &BlockContent, sub_slot: SubSlot) -> Result<BuiltBlock, CheckpointBuildError> {
        let built = self.builder.add(content)?;
        self.blocks.push(BlockPayload { is_last: sub_slot.is_last(), ..self.payload(&built, content) });
        Ok(built)
    }

    /// Adds a claimed block, given the `content` from re-executing it. Returns `Ok` only if every signed byte matches the claim.
    pub(crate) fn add_claimed(&mut self, claimed: &BlockPayload, content: &BlockContent) -> Result<BuiltBlock, AbandonReason> {
        let built = self.builder.add(content).map_err(AbandonReason::execution)?;
        let found = BlockPayload { is_last: claimed.is_last, start: claimed.start, ..self.payload(&built, content) };
        require(found == *claimed, || AbandonReason::HeaderDiffers { claimed: claimed.header.hash(), found: built.hash })?;
        self.blocks.push(found);
        Ok(built)
    }

    /// Closes the checkpoint and makes its blobs.
    pub(crate) fn close(mut self, inputs: &L1Inputs) -> Result<ClosedCheckpoint, BuildError> {
        let (built, block_count) = (self.builder.finish()?, u32::try_from(self.blocks.len()).unwrap_or(u32::MAX));
        let checkpoint = CheckpointPayload {
            header: built.header,
            archive: built.last_block.archive.root,
            fee_asset_price_modifier: 0,
            block_count,
            last_block: self.blocks.pop().ok_or(CheckpointBuildError::NoBlock)?,
            checkpoint: self.checkpoint,
        };
        let blob_input = blob::encode_blob_input(&built.commitments)?;
        Ok(ClosedCheckpoint { checkpoint, blob_input, blob_fields: built.blob_fields, invalidation: inputs.invalidation.clone() })
    }

    /// Closes the checkpoint and compares it with the `claimed` checkpoint. Returns `Ok` only if every signed byte matches.
    pub(crate) fn close_claimed(self, claimed: CheckpointPayload, inputs: &L1Inputs) -> Result<ClosedCheckpoint, AbandonReason> {
        let closed = self.close(inputs).map_err(AbandonReason::execution)?;
        let CheckpointPayload { header, archive, .. } = closed.checkpoint;
        let differs = || AbandonReason::HeaderDiffers { claimed: claimed.header.hash(), found: header.hash() };
        require((header, archive) == (claimed.header, claimed.archive), differs)?;
        Ok(ClosedCheckpoint { checkpoint: claimed, ..closed })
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

/// Returns the error from `otherwise` unless `holds` is true. Every comparison of a claimed payload with this replica's
/// re-execution (rule R16) goes through this function, so that a test build can disable them all with one planted fault.
fn require(holds: bool, otherwise: impl FnOnce() -> AbandonReason) -> Result<(), AbandonReason> {
    if holds || planted(Fault::ResumeWithoutReexecution) { Ok(()) } else { Err(otherwise()) }
}

#[cfg(test)]
mod tests;
