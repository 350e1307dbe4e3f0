//! Defines the signed proposals and attestations that nodes exchange over gossip.

use alloy_primitives::I256;

use super::GossipTopic;
use crate::field::Fr;
use crate::header::{BlockHeader, CheckpointHeader};
use crate::payload::{AttestationPayload, BlockPayload, CheckpointPayload};
use crate::propose::{MAX_FEE_ASSET_PRICE_MODIFIER, ProposeArgs, modifier_word};
use crate::signature::Signature;
use crate::tx::Tx;
use crate::units::{BlockIndex, Slot};

/// A signed gossip message: a block proposal, a checkpoint proposal or an attestation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "all three are between half a kilobyte and one, and few are alive at once")]
pub enum ConsensusMessage {
    /// The message proposes a single block, separately from its checkpoint.
    Block(BlockProposal),
    Checkpoint(CheckpointProposal),
    Attestation(Attestation),
}

/// A block, signed by its proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockProposal {
    pub header: BlockHeader,
    /// Position of the block in its checkpoint.
    pub index: BlockIndex,
    /// The Merkle root over the checkpoint's L1-to-L2 messages.
    pub in_hash: Fr,
    /// The root of the archive tree once this block's hash has been added.
    pub archive: Fr,
    /// The hashes of the block's transactions, in execution order.
    pub tx_hashes: Vec<Fr>,
    /// The proposer's signature over all other fields of the proposal.
    pub signature: Signature,
}

/// The values that a checkpoint's proposal and its attestations both sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointSignedFields {
    pub header: CheckpointHeader,
    /// The root of the archive tree once all blocks of the checkpoint have been added.
    pub archive: Fr,
    /// The proposed change to the fee asset's price, in basis points. Gossip allows any value, although the rollup contract
    /// accepts only -100 to 100.
    pub fee_asset_price_modifier: I256,
}

/// A checkpoint, signed by its proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointProposal {
    pub terms: CheckpointSignedFields,
    /// The proposer's signature over the checkpoint's header, archive root and fee asset price modifier. It does not cover the
    /// embedded last block.
    pub signature: Signature,
    /// The block built in the slot's last sub-slot, if the proposal embeds it. The block's `in_hash` and `archive` equal those of
    /// the checkpoint.
    pub last_block: Option<BlockProposal>,
}

/// A committee member's attestation to a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attestation {
    pub terms: CheckpointSignedFields,
    /// The attester's signature over the checkpoint's header, archive root and fee asset price modifier.
    pub signature: Signature,
    /// The proposer's signature, copied from the checkpoint proposal.
    pub proposer_signature: Signature,
}

/// Full transactions that a proposer has attached to a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmbeddedTxs {
    /// The attached transactions. Each declares its own hash, and decoding does not verify that hash.
    pub txs: Vec<Tx>,
    /// The proposer's signature over the attached transactions, which is separate from its signature over the proposal.
    pub signature: Signature,
}

impl ConsensusMessage {
    pub const fn topic(&self) -> GossipTopic {
        match self {
            Self::Block(_) => GossipTopic::BlockProposal,
            Self::Checkpoint(_) => GossipTopic::CheckpointProposal,
            Self::Attestation(_) => GossipTopic::CheckpointAttestation,
        }
    }

    pub const fn slot(&self) -> Slot {
        match self {
            Self::Block(block) => block.slot(),
            Self::Checkpoint(CheckpointProposal { terms, .. }) | Self::Attestation(Attestation { terms, .. }) => {
                terms.header.slot
            }
        }
    }

    /// Returns the proposed block, or the last block embedded in a checkpoint proposal. Returns `None` for an attestation, and
    /// for a checkpoint proposal without a block.
    pub const fn block(&self) -> Option<&BlockProposal> {
        match self {
            Self::Block(block) => Some(block),
            Self::Checkpoint(checkpoint) => checkpoint.last_block.as_ref(),
            Self::Attestation(_) => None,
        }
    }
}

impl BlockProposal {
    /// Builds the gossip proposal for a block from its payload in the signing log and the proposer's signature.
    pub fn new(block: &BlockPayload, signature: Signature) -> Self {
        let BlockPayload { header, index, in_hash, archive, .. } = *block;
        Self { header, index, in_hash, archive, tx_hashes: block.tx_hashes.clone(), signature }
    }

    pub const fn slot(&self) -> Slot {
        self.header.global_variables.slot
    }
}

impl CheckpointProposal {
    /// Builds the gossip proposal for a checkpoint from its payload in the signing log. Returns `None` if the payload marks its
    /// last block for embedding (`is_last`) but `block_signature` is missing.
    ///
    /// Only the payload decides whether the block is embedded, so every replica sends the same bytes.
    pub fn new(checkpoint: &CheckpointPayload, signature: Signature, block_signature: Option<Signature>) -> Option<Self> {
        let block = &checkpoint.last_block;
        let last_block = if block.is_last { Some(BlockProposal::new(block, block_signature?)) } else { None };
        Some(Self { terms: checkpoint.propose_args().into(), signature, last_block })
    }

    /// Returns the payload to claim for attesting to this proposal, or `None` if the rollup contract would reject the proposal's
    /// fee asset price modifier.
    pub fn attestation_payload(&self) -> Option<AttestationPayload> {
        let CheckpointSignedFields { header, archive, fee_asset_price_modifier } = self.terms;
        let allowed = -MAX_FEE_ASSET_PRICE_MODIFIER..=MAX_FEE_ASSET_PRICE_MODIFIER;
        let fee_asset_price_modifier =
            i64::try_from(fee_asset_price_modifier).ok().filter(|modifier| allowed.contains(modifier))?;
        Some(AttestationPayload { header, archive, fee_asset_price_modifier, proposer_signature: self.signature })
    }
}

impl Attestation {
    /// Builds the gossip message for an attestation from its payload in the signing log and the attester's signature.
    pub fn new(attestation: &AttestationPayload, signature: Signature) -> Self {
        Self { terms: attestation.propose_args().into(), signature, proposer_signature: attestation.proposer_signature }
    }
}

impl From<ProposeArgs> for CheckpointSignedFields {
    fn from(ProposeArgs { archive, fee_asset_price_modifier, header }: ProposeArgs) -> Self {
        Self { header, archive, fee_asset_price_modifier: I256::from_be_bytes(modifier_word(fee_asset_price_modifier)) }
    }
}
