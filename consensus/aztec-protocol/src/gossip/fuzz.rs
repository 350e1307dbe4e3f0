//! Fuzzes the decoders of gossip messages and peer requests with arbitrary bytes.

use alloy_primitives::{B256, I256};
use ollin_fuzz::Fuzz;

use super::*;
use crate::field::Fr;
use crate::header::{BlockHeader, CheckpointHeader};
use crate::request::{AuthRequest, BitVector, BlockTxsRequest, BlockTxsResponse, StatusMessage, decode_tx_request};
use crate::signature::Signature;
use crate::units::BlockIndex;

fn samples() -> [ConsensusMessage; 3] {
    let signature = Signature::new(B256::repeat_byte(1), B256::repeat_byte(2), 27).unwrap();
    let terms =
        CheckpointSignedFields { header: CheckpointHeader::default(), archive: Fr::ZERO, fee_asset_price_modifier: I256::MIN };
    let (header, index, tx_hashes) = (BlockHeader::default(), BlockIndex::new(1), vec![Fr::from_u64(7); 2]);
    let block = BlockProposal { header, index, in_hash: Fr::ZERO, archive: Fr::ZERO, tx_hashes, signature };
    [
        ConsensusMessage::Block(block.clone()),
        ConsensusMessage::Checkpoint(CheckpointProposal { terms, signature, last_block: Some(block) }),
        ConsensusMessage::Attestation(Attestation { terms, signature, proposer_signature: signature }),
    ]
}

#[test]
fn any_decoded_gossip_message_survives_encoding_and_decoding() {
    Fuzz::new("gossip-message").seeds(samples().iter().map(ConsensusMessage::encode)).run(|bytes| {
        let _ = unwrap_message(bytes);
        for topic in GossipTopic::ALL {
            if let Ok((message, _)) = ConsensusMessage::decode(topic, bytes) {
                assert_eq!(ConsensusMessage::decode(topic, &message.encode()), Ok((message, None)));
            }
        }
    });
}

#[test]
fn fuzzed_peer_messages_never_panic_and_decoded_block_txs_requests_round_trip() {
    let status = StatusMessage { version: "00-1".to_owned(), ..StatusMessage::default() };
    let wanted: BitVector = [true, false, true].into_iter().collect();
    let request = BlockTxsRequest { archive: Fr::ZERO, tx_hashes: vec![Fr::from_u64(1)], wanted: wanted.clone() };
    let seeds = [status.encode(), request.encode(), BlockTxsResponse::encode(Fr::ZERO, &[], &wanted)];
    Fuzz::new("peer-request").seeds(seeds).run(|bytes| {
        if let Ok(request) = BlockTxsRequest::decode(bytes) {
            assert_eq!(BlockTxsRequest::decode(&request.encode()), Ok(request));
        }
        let _ =
            (StatusMessage::decode(bytes), AuthRequest::decode(bytes), BlockTxsResponse::decode(bytes), decode_tx_request(bytes));
    });
}

#[test]
fn gossip_decoding_accepts_trailing_bytes_and_an_out_of_range_fee_price_modifier() {
    for message in samples() {
        let longer = [message.encode(), vec![0xff; 9]].concat();
        assert_eq!(ConsensusMessage::decode(message.topic(), &longer), Ok((message, None)));
    }
}
