//! Builds the bytes that are signed for each gossip message, and computes their signing roots.
//!
//! Source: npm @aztec/stdlib 4.1.2,
//! `src/p2p/{signature_utils,block_proposal,checkpoint_proposal,consensus_payload,signed_txs}.ts`.

use alloy_primitives::{Address, B256, keccak256};

use super::{BlockProposal, CheckpointSignedFields, write_hashes};
use crate::bytes::{wire_count, wire_u32};
use crate::field::Fr;
use crate::header::{BlockHeader, CheckpointHeader};
use crate::official::Family;
use crate::tx::Tx;
use crate::units::DutyKind;
use crate::units::{BlockIndex, SigningRoot};

/// The domain separator that starts the signed message of a block proposal. Each kind of message has its own, so that a signature
/// for one kind is not valid for another.
const BLOCK_PROPOSAL: u32 = 0;
const CHECKPOINT_ATTESTATION: u64 = 1;
const CHECKPOINT_PROPOSAL: u32 = 3;
const SIGNED_TXS: u32 = 4;

/// The protocol family, chain and rollup for which signing roots are computed. This type computes the signing roots of all gossip
/// messages.
///
/// The 4.x family signs neither the chain id nor the rollup address. They are stored anyway, because later families sign both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SigningDomain {
    family: Family,
    chain_id: u64,
    rollup: Address,
}

impl SigningDomain {
    /// Returns the signing domain of a 4.x rollup. This crate implements the gossip messages of that family only.
    pub const fn v4(chain_id: u64, rollup: Address) -> Self {
        Self { family: Family::V4, chain_id, rollup }
    }

    pub const fn chain_id(&self) -> u64 {
        self.chain_id
    }

    pub const fn rollup(&self) -> Address {
        self.rollup
    }

    /// Returns the root that a block's proposer signs.
    pub fn block_root(&self, block: &BlockProposal) -> SigningRoot {
        let message = block_message(&block.header, block.index, [block.in_hash, block.archive], &block.tx_hashes);
        self.root(DutyKind::BlockProposal { index: block.index }, &message)
    }

    /// Returns the root that a checkpoint's proposer signs.
    pub fn checkpoint_root(&self, terms: &CheckpointSignedFields) -> SigningRoot {
        let message = checkpoint_message(&terms.header, terms.archive, terms.fee_asset_price_modifier.to_be_bytes());
        self.root(DutyKind::CheckpointProposal, &message)
    }

    /// Returns the root that a checkpoint's attesters sign.
    pub fn attestation_root(&self, terms: &CheckpointSignedFields) -> SigningRoot {
        let message =
            attestation_message(terms.header.hash(), terms.archive.to_word(), terms.fee_asset_price_modifier.to_be_bytes());
        self.root(DutyKind::Attestation, &message)
    }

    /// Returns the root that a proposer signs over the transactions that it embeds in a proposal.
    pub fn embedded_txs_root(&self, txs: &[Tx]) -> SigningRoot {
        let mut message = [SIGNED_TXS.to_be_bytes(), wire_count(txs.len())].concat();
        txs.iter().for_each(|tx| message.extend(tx.to_bytes()));
        // Embedded transactions are not a duty of their own, so they are hashed in the same way as the proposal that carries
        // them.
        self.root(DutyKind::CheckpointProposal, &message)
    }

    fn root(&self, kind: DutyKind, message: &[u8]) -> SigningRoot {
        self.family.form(kind).root(keccak256(message))
    }
}

/// Returns the message hash that a validator signs to answer a peer's authentication challenge.
///
/// The hashed text starts with a letter, while every duty's message starts with a zero byte. A peer therefore cannot use a
/// challenge to obtain a duty's signature.
///
/// Source: npm @aztec/p2p 4.1.2, `src/services/reqresp/protocols/auth.ts`.
pub fn challenge_hash(challenge: Fr) -> B256 {
    keccak256(format!("Aztec Validator Challenge:{}", challenge.to_word()))
}

/// Returns the bytes signed for a block proposal: `u32 0 ‖ header ‖ index ‖ in-hash ‖ archive ‖ count ‖ transaction hashes`.
pub(crate) fn block_message(header: &BlockHeader, index: BlockIndex, in_hash_and_archive: [Fr; 2], tx_hashes: &[Fr]) -> Vec<u8> {
    let mut message = BLOCK_PROPOSAL.to_be_bytes().to_vec();
    message.extend(header.to_bytes());
    message.extend(wire_u32(index.get()));
    message.extend(in_hash_and_archive.iter().flat_map(Fr::to_be_bytes));
    write_hashes(tx_hashes, &mut message);
    message
}

/// Returns the bytes signed for a checkpoint proposal: `u32 3 ‖ header ‖ archive ‖ int256 modifier`, where the modifier is the
/// change in the fee asset's price.
pub(crate) fn checkpoint_message(header: &CheckpointHeader, archive: Fr, modifier: [u8; 32]) -> Vec<u8> {
    [&CHECKPOINT_PROPOSAL.to_be_bytes()[..], &header.to_bytes(), &archive.to_be_bytes(), &modifier].concat()
}

/// Returns the bytes signed for an attestation, which the rollup contract also verifies. They are the ABI encoding of `(uint8 1,
/// (bytes32 archive, (int256 modifier), bytes32 header hash))`.
pub(crate) fn attestation_message(header_hash: Fr, archive: B256, modifier: [u8; 32]) -> [u8; 128] {
    let words = [Fr::from_u64(CHECKPOINT_ATTESTATION).to_be_bytes(), archive.0, modifier, header_hash.to_be_bytes()];
    std::array::from_fn(|index| words[index / 32][index % 32])
}
