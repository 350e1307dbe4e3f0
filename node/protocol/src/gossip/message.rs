//! Proposals and attestations as they travel between nodes, with their signatures.

use alloy_primitives::I256;

use super::Topic;
use crate::field::Fr;
use crate::header::{BlockHeader, CheckpointHeader};
use crate::payload::{AttestationPayload, BlockPayload, CheckpointPayload};
use crate::propose::{MAX_FEE_ASSET_PRICE_MODIFIER, ProposeArgs, modifier_word};
use crate::signature::Signature;
use crate::tx::Tx;
use crate::units::{BlockIndex, Slot};

/// A message of one of the three topics that attesters sign.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "all three are between half a kilobyte and one, and few are alive at once")]
pub enum ConsensusMessage {
    /// A block without its checkpoint.
    Block(BlockProposal),
    /// A checkpoint.
    Checkpoint(CheckpointProposal),
    /// An attestation.
    Attestation(Attestation),
}

/// A block, signed by its proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockProposal {
    /// The block's header.
    pub header: BlockHeader,
    /// Position of the block in its checkpoint.
    pub index: BlockIndex,
    /// Root over the checkpoint's messages from L1.
    pub in_hash: Fr,
    /// Archive root after the block.
    pub archive: Fr,
    /// Hashes of the transactions, in order.
    pub tx_hashes: Vec<Fr>,
    /// The proposer's signature over all of the above.
    pub signature: Signature,
}

/// The values that a checkpoint's proposal and its attestations both sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointTerms {
    /// The checkpoint's header.
    pub header: CheckpointHeader,
    /// Archive root after the checkpoint.
    pub archive: Fr,
    /// Change of the fee-asset price in basis points. Gossip carries any value, although L1 takes only -100 to 100.
    pub fee_asset_price_modifier: I256,
}

/// A checkpoint, signed by its proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointProposal {
    /// The signed values.
    pub terms: CheckpointTerms,
    /// The proposer's signature over the terms. It does not cover the last block.
    pub signature: Signature,
    /// The block of the last sub-slot, if there is one. Its in-hash and archive root are those of the terms.
    pub last_block: Option<BlockProposal>,
}

/// A committee member's attestation to a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attestation {
    /// The signed values.
    pub terms: CheckpointTerms,
    /// The attester's signature.
    pub signature: Signature,
    /// The signature of the checkpoint's proposal.
    pub proposer_signature: Signature,
}

/// Whole transactions that a proposer has put into a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmbeddedTxs {
    /// The transactions, with hashes that are only claimed.
    pub txs: Vec<Tx>,
    /// The proposer's signature over them.
    pub signature: Signature,
}

impl ConsensusMessage {
    /// Returns the topic that carries the message.
    pub const fn topic(&self) -> Topic {
        match self {
            Self::Block(_) => Topic::BlockProposal,
            Self::Checkpoint(_) => Topic::CheckpointProposal,
            Self::Attestation(_) => Topic::CheckpointAttestation,
        }
    }

    /// Returns the slot that the message is for.
    pub const fn slot(&self) -> Slot {
        match self {
            Self::Block(block) => block.slot(),
            Self::Checkpoint(CheckpointProposal { terms, .. }) | Self::Attestation(Attestation { terms, .. }) => {
                terms.header.slot
            }
        }
    }

    /// Returns the block that the message carries, by itself or inside a checkpoint.
    pub const fn block(&self) -> Option<&BlockProposal> {
        match self {
            Self::Block(block) => Some(block),
            Self::Checkpoint(checkpoint) => checkpoint.last_block.as_ref(),
            Self::Attestation(_) => None,
        }
    }
}

impl BlockProposal {
    /// Returns the proposal of a claimed block.
    pub fn new(block: &BlockPayload, signature: Signature) -> Self {
        let BlockPayload { header, index, in_hash, archive, .. } = *block;
        Self { header, index, in_hash, archive, tx_hashes: block.tx_hashes.clone(), signature }
    }

    /// Returns the slot that the block is for.
    pub const fn slot(&self) -> Slot {
        self.header.global_variables.slot
    }
}

impl CheckpointProposal {
    /// Returns the proposal of a claimed checkpoint. `None` if the checkpoint embeds its last block and that block's signature is missing.
    ///
    /// The payload alone decides whether the block is embedded, so that every replica sends the same bytes.
    pub fn new(checkpoint: &CheckpointPayload, signature: Signature, block_signature: Option<Signature>) -> Option<Self> {
        let block = &checkpoint.last_block;
        let last_block = if block.is_last { Some(BlockProposal::new(block, block_signature?)) } else { None };
        Some(Self { terms: checkpoint.propose_args().into(), signature, last_block })
    }

    /// Returns the payload of an attestation to this proposal. `None` if L1 would refuse its price modifier.
    pub fn attestation_payload(&self) -> Option<AttestationPayload> {
        let CheckpointTerms { header, archive, fee_asset_price_modifier } = self.terms;
        let allowed = -MAX_FEE_ASSET_PRICE_MODIFIER..=MAX_FEE_ASSET_PRICE_MODIFIER;
        let fee_asset_price_modifier =
            i64::try_from(fee_asset_price_modifier).ok().filter(|modifier| allowed.contains(modifier))?;
        Some(AttestationPayload { header, archive, fee_asset_price_modifier, proposer_signature: self.signature })
    }
}

impl Attestation {
    /// Returns the message of a claimed attestation.
    pub fn new(attestation: &AttestationPayload, signature: Signature) -> Self {
        Self { terms: attestation.propose_args().into(), signature, proposer_signature: attestation.proposer_signature }
    }
}

impl From<ProposeArgs> for CheckpointTerms {
    fn from(ProposeArgs { archive, fee_asset_price_modifier, header }: ProposeArgs) -> Self {
        Self { header, archive, fee_asset_price_modifier: I256::from_be_bytes(modifier_word(fee_asset_price_modifier)) }
    }
}
