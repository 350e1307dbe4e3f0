//! Builds signed messages for tests. Every byte of validator `n`'s private key equals `n`.

use alloy_primitives::{Address, B256, I256};
use ollin_protocol::field::Fr;
use ollin_protocol::gossip::{
    Attestation, BlockProposal, CheckpointProposal, CheckpointSignedFields, ConsensusMessage, SigningDomain,
};
use ollin_protocol::header::{BlockHeader, CheckpointHeader};
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::{BlockIndex, SigningRoot, Slot};
use secp256k1::ecdsa::RecoverableSignature;
use secp256k1::{Message, SecretKey};

use crate::committees::SlotCommittee;
use crate::gate::RecoveredMessage;

pub(crate) const DOMAIN: SigningDomain = SigningDomain::v4(31_337, Address::ZERO);
pub(crate) const SLOT: Slot = Slot::new(9);
pub(crate) const PROPOSER: u8 = 1;

pub(crate) fn sign(validator: u8, root: &SigningRoot) -> Signature {
    let key = SecretKey::from_secret_bytes([validator; 32]).unwrap();
    let (id, halves) = RecoverableSignature::sign_ecdsa_recoverable(Message::from_digest(root.get().0), &key).serialize_compact();
    Signature::new(B256::from_slice(&halves[..32]), B256::from_slice(&halves[32..]), 27 + id.to_u8()).unwrap()
}

pub(crate) fn address(validator: u8) -> Address {
    let root = SigningRoot::new(B256::repeat_byte(1));
    recover(&root, &sign(validator, &root)).unwrap()
}

/// Returns a committee of validators 1 to 4.
pub(crate) fn turn() -> SlotCommittee {
    SlotCommittee { committee: [1, 2, 3, 4].map(address).into(), proposer: Some(address(PROPOSER)), is_hatch_open: false }
}

/// Returns the signed fields of a test checkpoint. Each `variant` has a different header, but all have the same archive root.
pub(crate) fn terms(variant: u64) -> CheckpointSignedFields {
    let header = CheckpointHeader { slot: SLOT, timestamp: variant, ..CheckpointHeader::default() };
    CheckpointSignedFields { header, archive: Fr::ZERO, fee_asset_price_modifier: I256::ZERO }
}

pub(crate) fn block(signer: u8, index: u64, tx_hashes: Vec<Fr>) -> BlockProposal {
    let mut header = BlockHeader::default();
    header.global_variables.slot = SLOT;
    let signature = sign(signer, &SigningRoot::new(B256::repeat_byte(1)));
    let unsigned =
        BlockProposal { header, index: BlockIndex::new(index), in_hash: Fr::ZERO, archive: Fr::ZERO, tx_hashes, signature };
    BlockProposal { signature: sign(signer, &DOMAIN.block_root(&unsigned)), ..unsigned }
}

pub(crate) fn checkpoint(signer: u8, terms: CheckpointSignedFields, last_block: Option<BlockProposal>) -> ConsensusMessage {
    ConsensusMessage::Checkpoint(CheckpointProposal {
        terms,
        signature: sign(signer, &DOMAIN.checkpoint_root(&terms)),
        last_block,
    })
}

pub(crate) fn attestation(attester: u8, proposer: u8, terms: CheckpointSignedFields) -> ConsensusMessage {
    let (signature, proposer_signature) =
        (sign(attester, &DOMAIN.attestation_root(&terms)), sign(proposer, &DOMAIN.checkpoint_root(&terms)));
    ConsensusMessage::Attestation(Attestation { terms, signature, proposer_signature })
}

pub(crate) fn recovered(message: ConsensusMessage) -> RecoveredMessage {
    RecoveredMessage::of(message, &DOMAIN, None).unwrap()
}
