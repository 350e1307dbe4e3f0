//! Defines the payloads that claims store in the signing log, and computes their signing roots. A payload holds enough data for
//! the next leader to continue with exactly the same bytes.

mod codec;

use alloy_primitives::{Address, B256, keccak256};
use serde::{Deserialize, Serialize};

use crate::attestations::{CommitteeAttestations, attestations_and_signers_message};
use crate::field::Fr;
use crate::gossip::{block_message, checkpoint_message};
use crate::header::{BlockHeader, CheckpointHeader, GasFees};
use crate::invalidation::Invalidation;
use crate::multicall::{BundledCall, encode_aggregate3};
use crate::official::HashForm;
use crate::propose::{ProposeArgs, ProposeCall, modifier_word};
use crate::signature::{RawSignature, Signature, eip191};
use crate::units::DutyKind;
use crate::units::{BlockIndex, CheckpointNumber, L1BlockNumber, SigningRoot, Slot};
use crate::vote::{GovernanceSignal, SlashingVote};

#[cfg(test)]
pub(crate) use codec::tests::samples;
pub use codec::{MAX_PAYLOAD_BYTES, MAX_SIGNERS, MAX_TX_HASHES, MAX_VOTE_BYTES, PAYLOAD_VERSION, PayloadError};

/// The content of the message that is signed for a duty, as stored in the signing log. The order of the variants is part of the
/// stored format. Append new variants, and never reorder them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "a few per slot, and shared behind an Arc")]
pub enum DutyPayload {
    Block(BlockPayload),
    Checkpoint(CheckpointPayload),
    Attestation(AttestationPayload),
    /// The attestations collected for a checkpoint, with all other arguments of the L1 `propose` call except the proposer's
    /// signature over this payload.
    Bundle(BundlePayload),
    /// The EIP-712 typed data of a proposer's signal in support of a governance payload.
    GovernanceVote(GovernanceSignal),
    /// The EIP-712 typed data of a proposer's vote to slash validators.
    SlashingVote(SlashingVote),
    /// A message built by an official node, of which the log knows only the hash.
    Opaque(OpaquePayload),
}

/// A message built by an official node, of which only the hash is known. The slot and duty kind are as stated by that node, and
/// cannot be verified from the hash (safety rule R26).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpaquePayload {
    pub slot: Slot,
    pub kind: DutyKind,
    pub hash: B256,
    /// The rule that turns the official node's message hash into the signing root, either by adding the EIP-191 prefix or by
    /// using the hash unchanged.
    pub form: HashForm,
}

/// The payload that a claim stores for one block proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockPayload {
    pub header: BlockHeader,
    /// The block's position in its checkpoint, from 0.
    pub index: BlockIndex,
    /// The Merkle root over the checkpoint's L1-to-L2 messages.
    pub in_hash: Fr,
    /// The root of the archive tree once this block's hash has been added.
    pub archive: Fr,
    /// The hashes of the block's transactions, in order.
    pub tx_hashes: Vec<Fr>,
    /// True if the block is claimed together with its checkpoint, and is sent inside the checkpoint proposal. If the last
    /// sub-slot produces no block, no block of the checkpoint has this flag.
    pub is_last: bool,
    pub checkpoint: CheckpointNumber,
    /// The parent state and the L1 inputs from which the checkpoint is built. Only the checkpoint's first block (index 0) has
    /// them.
    pub start: Option<CheckpointStart>,
}

/// The parent state and the L1 inputs with which a checkpoint was started. They are stored with the checkpoint's first block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointStart {
    /// The archive root of the parent checkpoint.
    pub parent_archive: Fr,
    /// The number of the L1 block at which the checkpoint's inputs were read.
    pub l1_block: L1BlockNumber,
    pub l1_block_hash: B256,
    /// The L1 address that receives the rewards for the checkpoint.
    pub coinbase: Address,
    /// The L2 address that the proposer names as the recipient of fees.
    pub fee_recipient: Fr,
    /// The gas prices for all blocks of the checkpoint.
    pub gas_fees: GasFees,
    /// The start time of the slot, in Unix seconds.
    pub timestamp: u64,
}

/// The payload that a claim stores for a checkpoint proposal, including the checkpoint's last block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointPayload {
    pub header: CheckpointHeader,
    /// The archive root after the checkpoint.
    pub archive: Fr,
    /// The proposed change to the fee asset's price, in basis points.
    pub fee_asset_price_modifier: i64,
    pub block_count: u32,
    /// The checkpoint's last block. The signature of the checkpoint proposal does not cover it.
    pub last_block: BlockPayload,
    pub checkpoint: CheckpointNumber,
}

/// The payload that a claim stores for an attestation. It names no attester, so all attesters that are claimed in one batch share
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttestationPayload {
    pub header: CheckpointHeader,
    /// The archive root after the checkpoint.
    pub archive: Fr,
    /// The proposed change to the fee asset's price, in basis points.
    pub fee_asset_price_modifier: i64,
    /// The proposer's signature of the checkpoint proposal. Every gossiped attestation includes a copy.
    pub proposer_signature: Signature,
}

/// The payload that a claim stores for a slot's bundle, which is the attested checkpoint in the form in which it is sent to L1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BundlePayload {
    /// The committee's attestations, in the rollup contract's packed format.
    pub attestations: CommitteeAttestations,
    /// The committee members that signed, in committee order.
    pub signers: Vec<Address>,
    /// The proposed checkpoint, as the first argument of the L1 `propose` call.
    pub propose: ProposeArgs,
    /// The `blobInput` argument of `propose`, which is the number of blobs followed by their commitments.
    pub blob_input: Vec<u8>,
    pub checkpoint: CheckpointNumber,
    /// An optional call that removes an earlier checkpoint with bad attestations, sent before `propose` in the same L1
    /// transaction. No signature covers it, because the rollup contract accepts it from anyone.
    pub invalidation: Option<Invalidation>,
}

impl DutyPayload {
    /// Returns the bytes whose keccak-256 hash is the duty's message hash. Returns `None` for an official node's payload, of
    /// which only the hash is known.
    pub fn message(&self) -> Option<Vec<u8>> {
        Some(match self {
            Self::Block(block) => block.message(),
            Self::Checkpoint(checkpoint) => checkpoint.message(),
            Self::Attestation(attestation) => attestation.propose_args().attestation_message().to_vec(),
            Self::Bundle(bundle) => attestations_and_signers_message(&bundle.attestations, &bundle.signers),
            Self::GovernanceVote(signal) => signal.message().to_vec(),
            Self::SlashingVote(vote) => vote.message().to_vec(),
            Self::Opaque(_) => return None,
        })
    }

    /// Returns the duty's message hash, which is the value that official nodes store in their high-availability database when
    /// they claim the duty.
    pub fn message_hash(&self) -> B256 {
        if let Self::Opaque(opaque) = self {
            return opaque.hash;
        }
        keccak256(self.message().expect("only an opaque payload has no message"))
    }

    /// Returns the signing root, which is the 32 bytes that ECDSA signs. For most duties it is the EIP-191 hash of the message
    /// hash. For a vote it is the message hash itself, which is already an EIP-712 digest.
    ///
    /// Source for votes: npm @aztec/validator-client 4.1.2, `src/key_store/ha_key_store.ts` (`signTypedDataWithAddress`).
    pub fn signing_root(&self) -> SigningRoot {
        match self {
            Self::Block(_) | Self::Checkpoint(_) | Self::Attestation(_) | Self::Bundle(_) => eip191(self.message_hash()),
            Self::GovernanceVote(signal) => signal.signing_root(),
            Self::SlashingVote(vote) => vote.signing_root(),
            Self::Opaque(opaque) => opaque.form.root(opaque.hash),
        }
    }

    pub const fn kind(&self) -> DutyKind {
        match self {
            Self::Block(block) => DutyKind::BlockProposal { index: block.index },
            Self::Checkpoint(_) => DutyKind::CheckpointProposal,
            Self::Attestation(_) => DutyKind::Attestation,
            Self::Bundle(_) => DutyKind::AttestationsAndSigners,
            Self::GovernanceVote(_) => DutyKind::GovernanceVote,
            Self::SlashingVote(_) => DutyKind::SlashingVote,
            Self::Opaque(opaque) => opaque.kind,
        }
    }

    pub const fn slot(&self) -> Slot {
        match self {
            Self::Block(block) => block.header.global_variables.slot,
            Self::Checkpoint(checkpoint) => checkpoint.header.slot,
            Self::Attestation(attestation) => attestation.header.slot,
            Self::Bundle(bundle) => bundle.propose.header.slot,
            Self::GovernanceVote(signal) => signal.slot,
            Self::SlashingVote(vote) => vote.slot,
            Self::Opaque(opaque) => opaque.slot,
        }
    }
}

impl BlockPayload {
    fn message(&self) -> Vec<u8> {
        block_message(&self.header, self.index, [self.in_hash, self.archive], &self.tx_hashes)
    }
}

impl CheckpointPayload {
    /// Returns the checkpoint as the first argument of the rollup contract's `propose` function.
    pub const fn propose_args(&self) -> ProposeArgs {
        ProposeArgs { archive: self.archive, fee_asset_price_modifier: self.fee_asset_price_modifier, header: self.header }
    }

    fn message(&self) -> Vec<u8> {
        checkpoint_message(&self.header, self.archive, modifier_word(self.fee_asset_price_modifier))
    }
}

impl BundlePayload {
    /// Builds the complete L1 `propose` call, by adding the proposer's `signature` over this bundle.
    pub fn propose_call(&self, signature: &Signature) -> ProposeCall {
        ProposeCall {
            args: self.propose,
            attestations: self.attestations.clone(),
            signers: self.signers.clone(),
            signature: RawSignature::from(*signature),
            blob_input: self.blob_input.clone(),
        }
    }
}

impl AttestationPayload {
    /// Returns the attested checkpoint as the first argument of the rollup contract's `propose` function.
    pub const fn propose_args(&self) -> ProposeArgs {
        ProposeArgs { archive: self.archive, fee_asset_price_modifier: self.fee_asset_price_modifier, header: self.header }
    }
}

/// Returns the calls that publish a bundle, which are its invalidation, if any, followed by `propose`. Each call may fail on its
/// own, because someone else may already have sent the invalidation.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/multicall.ts`; npm @aztec/sequencer-client 4.1.2,
/// `src/publisher/sequencer-publisher.ts`.
pub fn bundle_calls(rollup: Address, bundle: &BundlePayload, signature: &Signature) -> Vec<BundledCall> {
    let invalidation = bundle.invalidation.as_ref().map(Invalidation::encode);
    let calls = invalidation.into_iter().chain([bundle.propose_call(signature).encode()]);
    calls.map(|calldata| BundledCall { target: rollup, allow_failure: true, calldata }).collect()
}

/// Encodes the calldata of an L1 transaction that carries only a bundle. It is a Multicall3 `aggregate3` call of
/// [`bundle_calls`].
pub fn encode_bundle_calldata(rollup: Address, bundle: &BundlePayload, signature: &Signature) -> Vec<u8> {
    encode_aggregate3(&bundle_calls(rollup, bundle, signature))
}
