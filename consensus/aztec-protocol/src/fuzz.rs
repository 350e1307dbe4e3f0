//! Fuzzes the decoders of this crate with arbitrary bytes. An accepted input must decode to the same value after it is encoded
//! again. Formats that are hashed, signed or compared must also encode to exactly the input bytes.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

use alloy_primitives::{B256, hex};
use ollin_fuzz::Fuzz;
use serde_json::Value;

use crate::attestations::CommitteeAttestations;
use crate::blob::{
    Blob, TxEffect, blobs_from_fields, checkpoint_fields, decode_blob_input, decode_checkpoint, decode_transaction,
    encode_blob_input, fields_from_blobs,
};
use crate::chain::ChainState;
use crate::field::{FIELD_BYTES, Fr};
use crate::header::{BlockHeader, CheckpointHeader};
use crate::multicall::{AGGREGATE3_SELECTOR, BundledCall, MULTICALL3, decode_aggregate3, encode_aggregate3};
use crate::payload::DutyPayload;
use crate::propose::{PROPOSE_SELECTOR, ProposeCall};
use crate::signature::{Signature, recover};
use crate::units::SigningRoot;
use crate::vote::{decode_signal_call, decode_vote_call, pack_votes, unpack_votes};

/// Loads the golden test vectors from a file in the fixtures.
fn vectors(file: &str) -> Value {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(file);
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn bytes(value: &Value) -> Vec<u8> {
    hex::decode(value.as_str().unwrap()).unwrap()
}

/// Decodes a JSON array of hex strings, and concatenates the bytes.
fn words(value: &Value) -> Vec<u8> {
    value.as_array().unwrap().iter().flat_map(bytes).collect()
}

fn each(file: &str, section: &str, read: impl Fn(&Value) -> Vec<u8>) -> Vec<Vec<u8>> {
    let section = section.split('/').fold(&vectors(file), |value, key| &value[key]).clone();
    section.as_array().unwrap().iter().map(read).collect()
}

/// Converts arbitrary bytes to field elements. A value above the modulus has its top bits cleared instead of being rejected, so
/// that most fuzz inputs reach the decoder under test.
fn fields(bytes: &[u8]) -> Vec<Fr> {
    let read = |word: &[u8; FIELD_BYTES]| {
        let mut word = *word;
        Fr::from_be_bytes(&word).unwrap_or_else(|_| {
            word[0] &= 0x1f;
            Fr::from_be_bytes(&word).unwrap()
        })
    };
    bytes.as_chunks::<FIELD_BYTES>().0.iter().map(read).collect()
}

#[test]
fn any_decoded_block_header_is_valid_and_reencodes_to_the_same_bytes() {
    Fuzz::new("block-header").seeds(each("state.json", "blockHeaders", |vector| bytes(&vector["bytes"]))).run(|bytes| {
        let Ok(header) = BlockHeader::from_bytes(bytes) else { return };
        assert_eq!(header.to_bytes().as_slice(), bytes);
        header.check().unwrap();
    });
}

#[test]
fn any_decoded_checkpoint_header_reencodes_to_the_same_bytes_and_hash() {
    Fuzz::new("checkpoint-header").seeds(each("state.json", "checkpointHeaders", |vector| bytes(&vector["bytes"]))).run(
        |bytes| {
            let Ok(header) = CheckpointHeader::from_bytes(bytes) else { return };
            assert_eq!(header.to_bytes().as_slice(), bytes);
            assert_eq!(CheckpointHeader::from_bytes(&header.to_bytes()).unwrap().hash(), header.hash());
        },
    );
}

#[test]
fn any_decoded_duty_payload_reencodes_to_the_same_bytes_and_has_a_stable_signing_root() {
    Fuzz::new("duty-payload").seeds(crate::payload::samples().iter().map(DutyPayload::encode)).run(|bytes| {
        let Ok(payload) = DutyPayload::decode(bytes) else { return };
        assert_eq!(payload.encode(), bytes);
        let (root, _) = (payload.signing_root(), (payload.kind(), payload.slot()));
        assert_eq!(DutyPayload::decode(bytes).unwrap().signing_root(), root);
    });
}

#[test]
fn any_decoded_propose_call_survives_encoding_and_decoding() {
    let l1 = vectors("l1.json");
    let seeds = ["propose1", "propose2"].map(|name| bytes(&l1[name]["proposeCalldata"]));
    // The call has four dynamically sized arguments, and crafted calldata can make all of them point at the same bytes.
    Fuzz::new("propose").seeds(seeds).run(|bytes| {
        let with_selector = [&PROPOSE_SELECTOR[..], bytes.get(4..).unwrap_or_default()].concat();
        for calldata in [bytes, &with_selector] {
            let Ok(call) = ProposeCall::decode(calldata) else { continue };
            assert_eq!(crate::propose::RawProposeCall::decode(calldata).unwrap().payload_digest, call.args.payload_digest());
            assert_eq!(ProposeCall::decode(&call.encode()).unwrap(), call);
            let _ = (call.args.payload_digest(), call.attestations.attestations_hash(), decode_blob_input(&call.blob_input));
        }
    });
}

#[test]
fn any_decoded_aggregate3_call_survives_encoding_and_decoding() {
    let call = |bytes| BundledCall { target: MULTICALL3, allow_failure: true, calldata: vec![7; bytes] };
    let seeds = [vec![], vec![call(0)], vec![call(33), call(64), call(5)]].map(|calls| encode_aggregate3(&calls));
    Fuzz::new("aggregate3").seeds(seeds).run(|bytes| {
        let with_selector = [&AGGREGATE3_SELECTOR[..], bytes.get(4..).unwrap_or_default()].concat();
        for calldata in [bytes, &with_selector] {
            let Ok(calls) = decode_aggregate3(calldata) else { continue };
            assert_eq!(decode_aggregate3(&encode_aggregate3(&calls)).unwrap(), calls);
        }
    });
}

/// Fuzzes the unpacking of attestations. The first input byte is the committee size, and the second is the length of the bitmap.
#[test]
fn any_unpacked_attestations_repack_to_the_same_signatures_and_addresses() {
    let seed = |vector: &Value| {
        let (bitmap, entries) = (bytes(&vector["signatureIndices"]), bytes(&vector["signaturesOrAddresses"]));
        let members = u8::try_from(vector["committee"].as_array().unwrap().len()).unwrap_or(u8::MAX);
        [vec![members, u8::try_from(bitmap.len()).unwrap()], bitmap, entries].concat()
    };
    Fuzz::new("attestations").seeds(each("l1.json", "packedAttestations", seed)).run(|bytes| {
        let [members, bitmap, rest @ ..] = bytes else { return };
        let Some((bitmap, entries)) = rest.split_at_checked(usize::from(*bitmap)) else { return };
        let packed = CommitteeAttestations { signature_indices: bitmap.to_vec(), signatures_or_addresses: entries.to_vec() };
        let members = usize::from(*members);
        let _ = packed.attestations_hash();
        let Ok(unpacked) = packed.unpack(members) else { return };
        assert_eq!(unpacked.len(), members);
        // The bitmaps are not compared, because repacking drops the unused bits after the last committee member.
        let again = CommitteeAttestations::pack(&unpacked);
        assert_eq!(again.signatures_or_addresses, packed.signatures_or_addresses);
        assert_eq!(again.unpack(members).unwrap(), unpacked);
    });
}

#[test]
fn any_decoded_checkpoint_reencodes_to_the_same_blob_fields() {
    let seeds = each("state.json", "blobDecoding/cases", |case| words(&case["fields"]));
    Fuzz::new("checkpoint-fields").seeds(seeds).run(|bytes| {
        let fields = fields(bytes);
        let Ok(checkpoint) = decode_checkpoint(&fields) else { return };
        let written = checkpoint.blocks.iter().flat_map(|block| block.to_fields().unwrap()).collect();
        assert_eq!(checkpoint_fields(written).unwrap(), fields[..usize::try_from(checkpoint.num_fields).unwrap()]);
        for transaction in checkpoint.blocks.into_iter().flat_map(|block| block.transactions) {
            assert_effect_round_trip(transaction);
        }
    });
}

#[test]
fn any_decoded_transaction_reencodes_to_the_same_blob_fields() {
    let seeds = each("state.json", "txEffects", |vector| words(&vector["blobFields"]));
    Fuzz::new("transaction-fields").seeds(seeds).max_input_bytes(48 << 10).run(|bytes| {
        let fields = fields(bytes);
        let Ok(transaction) = decode_transaction(&fields) else { return };
        assert_eq!(transaction.to_fields(), fields);
        assert_effect_round_trip(transaction);
    });
}

/// Asserts that a transaction, if it is a valid effect, survives a round trip through blob fields and through bytes.
fn assert_effect_round_trip(transaction: crate::blob::TxFields) {
    let Ok(effect) = TxEffect::try_from(transaction) else { return };
    let written = effect.to_fields().unwrap();
    assert_eq!(TxEffect::try_from(written).unwrap(), effect);
    assert_eq!(TxEffect::from_bytes(&effect.to_bytes()).unwrap(), effect);
}

#[test]
fn any_decoded_tx_effect_reencodes_to_the_same_bytes() {
    let seeds = each("state.json", "txEffects", |vector| bytes(&vector["bytes"]));
    Fuzz::new("transaction-effect").seeds(seeds).max_input_bytes(200 << 10).run(|bytes| {
        let Ok(effect) = TxEffect::from_bytes(bytes) else { return };
        assert_eq!(effect.to_bytes(), bytes);
        effect.to_fields().unwrap();
    });
}

/// Fuzzes the round trip between blobs and fields. The input is the start of a blob, and the rest is filled with zeros.
#[test]
fn fields_decoded_from_any_blob_reencode_to_the_same_blob() {
    let seeds = each("state.json", "blobDecoding/cases", |case| words(&case["fields"]));
    Fuzz::new("blob").seeds(seeds).bytes_per_byte(1024).max_input_bytes(4096).run(|bytes| {
        assert!(Blob::from_bytes(bytes).is_err(), "{} bytes", bytes.len());
        let mut whole = vec![0; crate::blob::BLOB_BYTES];
        whole[..bytes.len()].copy_from_slice(bytes);
        let blob = Blob::from_bytes(&whole).unwrap();
        let Ok(fields) = fields_from_blobs(&[blob]) else { return };
        assert_eq!(blobs_from_fields(&fields).unwrap()[0].as_bytes().as_slice(), whole);
    });
}

#[test]
fn any_decoded_blob_commitments_reencode_to_the_same_bytes() {
    let l1 = vectors("l1.json");
    let seeds = [bytes(&l1["realBlob"]["blobInput"]), [vec![2], vec![9; 96]].concat()];
    Fuzz::new("blob-input").seeds(seeds).run(|bytes| {
        let Ok(commitments) = decode_blob_input(bytes) else { return };
        assert_eq!(encode_blob_input(&commitments).unwrap(), bytes);
    });
}

#[test]
fn any_decoded_signature_round_trips_in_every_encoding() {
    let signature = |vector: &Value| bytes(&vector["signature"]["hex65"]);
    let seeds = [each("p2p.json", "checkpointProposals", signature), each("p2p.json", "blockProposals", signature)].concat();
    let root = SigningRoot::new(B256::repeat_byte(7));
    Fuzz::new("signature").seeds(seeds).max_input_bytes(256).run(|bytes| {
        if let Ok(signature) = Signature::from_rsv65(bytes) {
            assert_eq!(signature.to_rsv65().as_slice(), bytes);
            assert_eq!(signature.to_string().parse::<Signature>().unwrap(), signature);
            assert_eq!(Signature::from_wire68(&signature.to_wire68()).unwrap(), signature);
            assert_eq!(Signature::from_packed65(&signature.to_packed65()).unwrap(), signature);
            let _ = recover(&root, &signature);
        }
        if let Ok(signature) = Signature::from_wire68(bytes) {
            assert_eq!(signature.to_wire68().as_slice(), bytes);
        }
        if let Ok(signature) = Signature::from_packed65(bytes) {
            assert_eq!(signature.to_packed65().as_slice(), bytes);
        }
        if let Ok(signature) = String::from_utf8_lossy(bytes).parse::<Signature>() {
            assert_eq!(signature.to_string().parse::<Signature>().unwrap(), signature);
        }
    });
}

#[test]
fn any_decoded_field_element_round_trips_as_bytes_and_as_text() {
    Fuzz::new("field").seeds([vec![1; 32], b"0x0000000000000000000000000000000000000000000000000000000000000001".to_vec()]).run(
        |bytes| {
            if let Ok(field) = Fr::try_from_slice(bytes) {
                assert_eq!(field.to_be_bytes().as_slice(), bytes);
            }
            if let Ok(field) = String::from_utf8_lossy(bytes).parse::<Fr>() {
                assert_eq!(field.to_string().parse::<Fr>().unwrap(), field);
            }
        },
    );
}

#[test]
fn any_unpacked_slashing_votes_repack_to_the_same_bytes() {
    let seeds = each("p2p.json", "slashingVotes", |vector| bytes(&vector["votes"]));
    Fuzz::new("votes").seeds(seeds).run(|bytes| assert_eq!(pack_votes(&unpack_votes(bytes)), bytes));
}

#[test]
fn decoding_fuzzed_governance_and_slashing_vote_calls_never_panics() {
    let calls = |section| each("l1.json", section, |vector| bytes(&vector["calldata"]));
    let seeds = [calls("governanceSignal"), calls("slashVotes")].concat();
    Fuzz::new("vote-call").seeds(seeds).max_input_bytes(1024).run(|bytes| {
        let _ = decode_signal_call(bytes);
        if let Ok((votes, _)) = decode_vote_call(bytes) {
            assert!(votes.len() <= bytes.len());
        }
    });
}

/// Fuzzes the deserialization of a stored `ChainState`. Any input must either be rejected or give trees whose roots can be
/// computed.
#[test]
fn any_decoded_chain_state_round_trips_and_has_one_archive_leaf_per_block() {
    Fuzz::new("chain-state").seeds([postcard::to_vec(&ChainState::genesis()).unwrap()]).max_input_bytes(2048).run(|bytes| {
        let Ok(state) = postcard::from_bytes::<ChainState>(bytes) else { return };
        let written = postcard::to_vec(&state).unwrap();
        let again: ChainState = postcard::from_bytes(&written).unwrap();
        assert_eq!(again, state);
        let (size, _) = (state.archive().next_available_leaf_index, state.messages());
        assert_eq!(u64::from(size), state.next_block().get());
    });
}
