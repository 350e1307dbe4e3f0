use std::assert_matches;

use alloy_primitives::{Address, B256};
use proptest::prelude::*;

use super::*;
use crate::field::Fr;
use crate::header::{BlockHeader, CheckpointHeader};
use crate::invalidation::Invalidation;
use crate::payload::{AttestationPayload, CheckpointPayload};
use crate::propose::ProposeArgs;
use crate::signature::Signature;
use crate::units::{BlockIndex, BlockNumber, CheckpointNumber};
use crate::vote::{GovernanceSignal, SlashingVote};

fn block(tx_hashes: Vec<Fr>) -> BlockPayload {
    BlockPayload {
        header: BlockHeader::default(),
        index: BlockIndex::new(1),
        in_hash: Fr::from_u64(1),
        archive: Fr::from_u64(2),
        tx_hashes,
        is_last: false,
        checkpoint: CheckpointNumber::new(3),
        start: None,
    }
}

fn checkpoint(fee_asset_price_modifier: i64) -> DutyPayload {
    DutyPayload::Checkpoint(CheckpointPayload {
        header: CheckpointHeader::default(),
        archive: Fr::from_u64(2),
        fee_asset_price_modifier,
        block_count: 1,
        last_block: block(Vec::new()),
        checkpoint: CheckpointNumber::new(3),
    })
}

fn bundle() -> BundlePayload {
    BundlePayload {
        attestations: CommitteeAttestations { signature_indices: vec![0x80], signatures_or_addresses: vec![7; 65] },
        signers: vec![Address::repeat_byte(1)],
        propose: ProposeArgs::default(),
        blob_input: [vec![1], vec![9; 48]].concat(),
        checkpoint: CheckpointNumber::new(3),
        invalidation: Some(Invalidation {
            checkpoint: CheckpointNumber::new(3),
            attestations: CommitteeAttestations { signature_indices: vec![0], signatures_or_addresses: vec![7; 20] },
            committee: vec![Address::repeat_byte(1)],
            wrong_attestation: Some(0),
        }),
    }
}

fn signal(slot: u64) -> GovernanceSignal {
    let (payload, instance) = (Address::repeat_byte(3), Address::repeat_byte(4));
    GovernanceSignal { chain_id: 1, verifying_contract: Address::repeat_byte(2), payload, slot: Slot::new(slot), instance }
}

fn vote(slot: u64, bytes: usize) -> SlashingVote {
    SlashingVote { chain_id: 1, verifying_contract: Address::repeat_byte(2), votes: vec![0b11; bytes], slot: Slot::new(slot) }
}

/// Returns one sample payload of each kind.
pub(crate) fn samples() -> Vec<DutyPayload> {
    vec![
        DutyPayload::Block(block(vec![Fr::from_u64(5); 3])),
        checkpoint(-100),
        DutyPayload::Attestation(AttestationPayload {
            header: CheckpointHeader::default(),
            archive: Fr::from_u64(2),
            fee_asset_price_modifier: 100,
            proposer_signature: Signature::new(B256::repeat_byte(1), B256::repeat_byte(2), 27).unwrap(),
        }),
        DutyPayload::Bundle(bundle()),
        DutyPayload::GovernanceVote(signal(9)),
        DutyPayload::SlashingVote(vote(9, MAX_VOTE_BYTES)),
    ]
}

#[test]
fn duty_payloads_round_trip_and_truncated_or_extended_bytes_are_rejected() {
    for payload in samples() {
        let stored = payload.encode();
        assert_eq!(DutyPayload::decode(&stored).unwrap(), payload);
        for cut in 0..stored.len() {
            assert!(DutyPayload::decode(&stored[..cut]).is_err());
        }
        assert_matches!(DutyPayload::decode(&[stored, vec![0]].concat()), Err(PayloadError::NotCanonical));
    }
}

#[test]
fn an_empty_oversized_or_wrong_version_duty_payload_is_rejected() {
    let mut stored = checkpoint(0).encode();
    stored[0] = 1;
    assert_matches!(DutyPayload::decode(&stored), Err(PayloadError::Version { found: 1 }));
    assert_matches!(DutyPayload::decode(&[]), Err(PayloadError::Empty));
    assert_matches!(DutyPayload::decode(&vec![PAYLOAD_VERSION; MAX_PAYLOAD_BYTES + 1]), Err(PayloadError::TooLong { .. }));
}

#[test]
fn a_fee_asset_price_modifier_beyond_one_percent_is_rejected() {
    for modifier in [-101, 101, i64::MIN, i64::MAX] {
        assert_matches!(DutyPayload::decode(&checkpoint(modifier).encode()), Err(PayloadError::Modifier(found)) if found == modifier);
    }
}

#[test]
fn a_duty_payload_with_an_overlong_varint_is_rejected() {
    // The last four bytes start with the number of transaction hashes, which is 0. The test re-encodes that number as an overlong
    // varint.
    let stored = DutyPayload::Block(block(Vec::new())).encode();
    let tail = stored.len() - 4;
    assert_eq!(stored[tail..], [0, 0, 3, 0], "count, is_last, checkpoint, no start");
    let longer = [&stored[..tail], &[0x80, 0x00, 0, 3, 0]].concat();
    assert_matches!(DutyPayload::decode(&longer), Err(PayloadError::NotCanonical));
}

#[test]
fn a_payload_whose_block_number_block_index_or_slot_exceeds_32_bits_is_rejected() {
    let mut wide = block(Vec::new());
    wide.header.global_variables.block_number = BlockNumber::new(1 << 32);
    assert_matches!(DutyPayload::Block(wide).check(), Err(PayloadError::Header(_)));
    let mut far = block(Vec::new());
    far.index = BlockIndex::new(1 << 32);
    assert_matches!(DutyPayload::Block(far).check(), Err(PayloadError::TooLarge { what: "block index", .. }));
    let mut late = bundle();
    late.propose.header.slot = Slot::new(1 << 32);
    assert_matches!(DutyPayload::Bundle(late).check(), Err(PayloadError::TooLarge { what: "slot", .. }));
}

#[test]
fn a_first_block_payload_without_its_checkpoint_start_is_rejected() {
    let mut first = block(Vec::new());
    first.index = BlockIndex::new(0);
    assert_matches!(DutyPayload::Block(first).check(), Err(PayloadError::StartMissing));
}

#[test]
fn a_bundle_with_truncated_blob_input_or_too_many_signers_or_members_is_rejected() {
    let mut cut = bundle();
    cut.blob_input.pop();
    assert_matches!(DutyPayload::decode(&DutyPayload::Bundle(cut).encode()), Err(PayloadError::BlobInput(_)));
    let mut crowd = bundle();
    crowd.signers = vec![Address::ZERO; MAX_SIGNERS + 1];
    assert_matches!(
        DutyPayload::decode(&DutyPayload::Bundle(crowd).encode()),
        Err(PayloadError::TooMany { what: "signers", .. })
    );
    let mut crowd = bundle();
    crowd.invalidation.as_mut().unwrap().committee = vec![Address::ZERO; MAX_SIGNERS + 1];
    assert_matches!(DutyPayload::Bundle(crowd).check(), Err(PayloadError::TooMany { what: "members of a committee", .. }));
}

#[test]
fn a_block_payload_with_too_many_tx_hashes_is_rejected() {
    let full = DutyPayload::Block(block(vec![Fr::ZERO; MAX_TX_HASHES]));
    assert!(full.encode().len() < MAX_PAYLOAD_BYTES && full.check().is_ok());
    assert!(DutyPayload::Block(block(vec![Fr::ZERO; MAX_TX_HASHES + 1])).check().is_err());
}

proptest! {
    #[test]
    fn a_mutated_duty_payload_is_rejected_or_reencodes_to_the_same_bytes(which in 0usize..4, at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut stored = samples()[which].encode();
        let place = at.index(stored.len());
        stored[place] = byte;
        if let Ok(payload) = DutyPayload::decode(&stored) {
            prop_assert_eq!(payload.encode(), stored);
        }
    }

    #[test]
    fn decoding_random_bytes_as_a_duty_payload_never_panics(noise in prop::collection::vec(any::<u8>(), 0..600)) {
        let _ = DutyPayload::decode(&[vec![PAYLOAD_VERSION], noise].concat());
    }
}
