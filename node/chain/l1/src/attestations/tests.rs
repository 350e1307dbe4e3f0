//! Tests of `find_attestations`, with a recorded call from release 5.1.0 and with encodings that no official node produces.

use alloy::primitives::{Address, Bytes, U256};
use alloy::sol_types::{SolCall, SolValue};
use ollin_protocol::units::SigningRoot;
use serde::Deserialize;

use super::*;
use crate::contract::{Call3, IMulticall3};

/// A recorded `propose` call that a rollup of Aztec release 5.1.0 accepted.
#[derive(Deserialize)]
pub(crate) struct Recorded {
    pub(crate) input: Bytes,
    pub(crate) attestations_hash: B256,
    payload_digest: B256,
    committee: Vec<Address>,
}

pub(crate) fn recorded() -> Recorded {
    serde_json::from_str(include_str!("../../fixtures/checkpoint-v5.json")).unwrap()
}

/// Returns attestations of 48 members who all signed, with `fill` in place of the signatures.
fn full_committee(fill: u8) -> CommitteeAttestations {
    CommitteeAttestations { signature_indices: vec![0xff; 6], signatures_or_addresses: vec![fill; 48 * ENTRY_BYTES_MAX] }
}

fn encoded(attestations: &CommitteeAttestations) -> Vec<u8> {
    let fields = [&attestations.signature_indices, &attestations.signatures_or_addresses];
    let [bitmap, entries] = fields.map(|field| Bytes::copy_from_slice(field));
    (bitmap, entries).abi_encode()
}

fn word(number: usize) -> Vec<u8> {
    U256::from(number).abi_encode()
}

#[test]
fn attestations_in_aztec_5_calldata_are_found_and_verify_against_the_event_digest() {
    let Recorded { input, attestations_hash, payload_digest, committee } = recorded();
    let found = find_attestations(&input, committee.len(), attestations_hash).unwrap();
    assert_eq!(found.validate(&committee, &SigningRoot::new(payload_digest)), Ok(1));
    assert_eq!(find_attestations(&input, committee.len(), B256::ZERO), None);
}

#[test]
fn attestations_in_a_forwarded_call_are_found_at_any_byte_alignment() {
    let Recorded { input, attestations_hash, .. } = recorded();
    let bundle = |data: Bytes| {
        let calls = vec![Call3 { target: Address::ZERO, allowFailure: true, callData: data }];
        IMulticall3::aggregate3Call { calls }.abi_encode()
    };
    let packed = (0..WORD_BYTES).map(|shift| [&vec![0xab; shift], &input[..], &[0xcd; 7]].concat());
    for calldata in packed.chain([bundle(input.clone()), bundle(bundle(input.clone()).into())]) {
        assert!(find_attestations(&calldata, 1, attestations_hash).is_some());
    }
}

#[test]
fn the_attestations_that_match_the_event_hash_are_selected_among_several() {
    let calldata = [1, 2, 3].map(|fill| encoded(&full_committee(fill))).concat();
    assert_eq!(find_attestations(&calldata, 48, full_committee(2).attestations_hash()), Some(full_committee(2)));
}

#[test]
fn attestations_with_a_non_canonical_abi_encoding_are_found() {
    let wanted = full_committee(7);
    let entries = [word(wanted.signatures_or_addresses.len()), wanted.signatures_or_addresses.clone()].concat();
    let calldata =
        [word(67 + entries.len()), word(67), vec![0xee; 3], entries, word(6), wanted.signature_indices.clone()].concat();
    assert_eq!(find_attestations(&calldata, 48, wanted.attestations_hash()), Some(wanted));
}

#[test]
fn truncated_calldata_and_huge_offsets_yield_no_attestations() {
    let wanted = full_committee(7);
    let (calldata, hash) = (encoded(&wanted), wanted.attestations_hash());
    for end in (0..calldata.len() - WORD_BYTES).step_by(61) {
        assert_eq!(find_attestations(&calldata[..end], 48, hash), None, "truncated at {end}");
    }
    // These are the positions of the two offsets and the two lengths.
    for position in [32, 64, 96, 160] {
        for huge in [word(usize::MAX), vec![0xff; WORD_BYTES]] {
            let changed = [&calldata[..position], &huge, &calldata[position + WORD_BYTES..]].concat();
            assert_eq!(find_attestations(&changed, 48, hash), None, "changed at {position}");
        }
    }
    assert_eq!(find_attestations(&calldata, usize::MAX, hash), None);
}

#[test]
fn the_attestation_search_gives_up_at_its_limit_of_hashed_bytes() {
    let wanted = full_committee(7);
    // Each decoy has two offsets and two lengths. Its entries overlap whatever follows.
    let decoy = [word(64), word(96), word(6), word(48 * ENTRY_BYTES_MAX)].concat();
    let after = |decoys| find_attestations(&[decoy.repeat(decoys), encoded(&wanted)].concat(), 48, wanted.attestations_hash());
    assert!(after((128 << 10) / decoy.len()).is_some());
    assert!(after(6000).is_none());
}

#[test]
fn only_attestations_that_are_too_short_for_a_signature_count_as_none() {
    for (bitmap_bytes, entry_bytes, is_none) in [(0, 0, true), (6, 0, true), (0, 64, true), (1, 65, false)] {
        let attestations =
            CommitteeAttestations { signature_indices: vec![0x80; bitmap_bytes], signatures_or_addresses: vec![1; entry_bytes] };
        let tuple =
            (Bytes::from(attestations.signature_indices.clone()), Bytes::from(attestations.signatures_or_addresses.clone()));
        assert_eq!(has_no_attestations(&tuple.abi_encode(), attestations.attestations_hash()), is_none);
        assert!(!has_no_attestations(&tuple.abi_encode(), B256::ZERO), "the log names other attestations");
    }
}
