//! Tests the encoding of gossip messages and peer requests against vectors from the official packages. See `fixtures/README.md`.

use alloy_primitives::Address;
use ollin_protocol::gossip::{
    ConsensusMessage, GossipTopic, ProtocolVersion, SigningDomain, challenge_hash, message_id, unwrap_message, wrap_message,
};
use ollin_protocol::request::{
    AuthRequest, AuthResponse, BitVector, BlockTxsRequest, BlockTxsResponse, StatusMessage, decode_tx_request,
};
use ollin_protocol::signature::{eip191, recover};
use ollin_protocol::tx::Tx;
use serde_json::Value;

use crate::compact::expand_hex;
use crate::fixture::*;

#[test]
fn gossip_messages_and_peer_requests_are_encoded_as_by_the_official_node() {
    let mut vectors = Fixture::open("gossip.json");
    vectors.each("versions", version);
    vectors.each("messages", message);
    vectors.each("statusMessages", |entry| {
        let status = StatusMessage::decode(&bytes(&entry["bytes"])).unwrap();
        assert_eq!(status.version, text(&entry["compressedComponentsVersion"]));
        assert_eq!(status.latest_block.get(), number(&entry["latestBlockNumber"]));
        assert_eq!(status.encode(), bytes(&entry["bytes"]));
    });
    vectors.each("authRequests", auth);
    vectors.each("txHashArrays", |entry| assert_eq!(decode_tx_request(&bytes(&entry["bytes"])), Ok(frs(&entry["txHashes"]))));
    vectors.each("blockTxsRequests", |entry| {
        let request = BlockTxsRequest::decode(&bytes(&entry["bytes"])).unwrap();
        assert_eq!(request.archive, fr(&entry["archive"]));
        assert_set_bits(&request.wanted, &entry["requestedIndices"]);
        assert_eq!(request.encode(), bytes(&entry["bytes"]));
    });
    vectors.each("blockTxsResponses", |entry| {
        let official = expand_hex(&entry["bytes"]);
        let BlockTxsResponse { archive, txs, available } = BlockTxsResponse::decode(&official).unwrap();
        assert_set_bits(&available, &entry["availableIndices"]);
        assert_eq!(BlockTxsResponse::encode(archive, &txs.iter().map(Tx::to_bytes).collect::<Vec<_>>(), &available), official);
        txs.iter().for_each(check_non_canonical_encodings);
    });
    vectors.finish(&[]);
}

fn version(entry: &Value) {
    let version =
        ProtocolVersion::new(number(&entry["l1ChainId"]), address(&entry["l1RollupAddress"]), number(&entry["rollupVersion"]));
    assert_eq!(version.as_str(), text(&entry["compressed"]));
    for topic in GossipTopic::ALL {
        assert_eq!(version.topic(topic), text(&entry["topics"][topic.name()]));
    }
}

fn message(entry: &Value) {
    let (name, official) = (text(&entry["topic"]), expand_hex(&entry["bytes"]));
    let topic = GossipTopic::ALL.into_iter().find(|topic| name.split('/').nth(2) == Some(topic.name())).unwrap();
    let wrapped = wrap_message(&official);
    assert_eq!(message_id(name, &wrapped).to_vec(), bytes(&entry["messageId"]));
    assert_eq!(unwrap_message(&wrapped), Ok(&official[..]));

    let (message, embedded) = ConsensusMessage::decode(topic, &official).unwrap();
    let (domain, signer) = (SigningDomain::v4(1, Address::ZERO), address(&entry["signer"]));
    let (root, signature) = match &message {
        ConsensusMessage::Block(block) => (domain.block_root(block), block.signature),
        ConsensusMessage::Checkpoint(checkpoint) => (domain.checkpoint_root(&checkpoint.terms), checkpoint.signature),
        ConsensusMessage::Attestation(attestation) => (domain.attestation_root(&attestation.terms), attestation.signature),
    };
    assert_eq!((*root.get(), recover(&root, &signature)), (word(&entry["ethDigest"]), Ok(signer)));
    if let Some(block) = message.block() {
        assert_eq!(recover(&domain.block_root(block), &block.signature), Ok(signer));
    }
    match embedded {
        Some(embedded) => assert_eq!(recover(&domain.embedded_txs_root(&embedded.txs), &embedded.signature), Ok(signer)),
        None => assert_eq!(message.encode(), official),
    }
}

fn auth(entry: &Value) {
    let request = AuthRequest::decode(&bytes(&entry["requestBytes"])).unwrap();
    assert_eq!((request.challenge, challenge_hash(request.challenge)), (fr(&entry["challenge"]), word(&entry["payloadHash"])));
    let response = AuthResponse::decode(&bytes(&entry["responseBytes"])).unwrap();
    assert_eq!(recover(&eip191(challenge_hash(request.challenge)), &response.signature), Ok(address(&entry["recovered"])));
    assert_eq!(response.encode(), bytes(&entry["responseBytes"]));
}

/// Checks that only the decoder for peers accepts a transaction with trailing bytes and a non-canonical first flag, which is the
/// byte after the hash.
fn check_non_canonical_encodings(tx: &Tx) {
    let mut spelling = [tx.to_bytes(), vec![1, 2, 3]].concat();
    spelling[32] *= 7;
    assert_eq!(Tx::from_peer_bytes(&spelling).as_ref(), Ok(tx));
    assert!(Tx::from_bytes(&spelling).is_err());
}

fn assert_set_bits(vector: &BitVector, indices: &Value) {
    let set: Vec<usize> = (0..vector.bits().len()).filter(|index| vector.bits()[*index]).collect();
    assert_eq!(set, list(indices).iter().map(count).collect::<Vec<_>>());
}
