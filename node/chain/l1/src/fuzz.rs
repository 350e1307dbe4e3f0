//! Fuzz tests for the responses of L1 endpoints, beacon nodes and blob file stores, none of which is trusted.

use alloy::primitives::{Address, B256, Bytes, LogData, hex};
use alloy::rpc::json_rpc::ResponsePacket;
use alloy::rpc::types::Log;
use alloy::sol_types::{SolCall, SolValue};
use ollin_fuzz::Fuzz;
use ollin_protocol::blob::{BLOB_BYTES, Blob};
use ollin_protocol::units::Epoch;
use serde_json::{Value, json};

use crate::attestations::find_attestations;
use crate::attestations::tests::recorded;
use crate::blob_source::beacon::{parse_blobs, parse_genesis, parse_sidecars};
use crate::blob_source::file_store::parse_file;
use crate::blob_source::parse_blob;
use crate::contract::{CallResult, IInbox, IRollup, propose_position};
use crate::diagnostics::DepositEvent;
use crate::logged_transaction::L1Transaction;
use crate::logs::LogFields;
use crate::probe::head_of;
use crate::revert::RevertReason;
use crate::rollup::{CheckpointProposed, MessageSent};
use crate::simulation::{BlockResult, read_simulated_call, require_inner_success};
use crate::slashing::open_round::{OpenRound, Seat};
use crate::transaction::ReceiptFields;
use crate::vote::VoteCounted;

fn fixture(path: &str) -> Value {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn bytes(value: &Value) -> Vec<u8> {
    hex::decode(value.as_str().unwrap()).unwrap()
}

/// Returns a real `CheckpointProposed` log from the fixtures.
fn proposed() -> Value {
    fixture("../../../consensus/aztec-protocol/fixtures/l1.json")["propose1"]["logs"][0].clone()
}

/// Returns a fixture's log in the JSON form in which an endpoint returns it.
fn log_json(log: &Value) -> Value {
    json!({
        "address": log["address"], "topics": log["topics"], "data": log["data"], "blockNumber": "0x21",
        "blockHash": B256::repeat_byte(1), "transactionHash": B256::repeat_byte(2), "transactionIndex": "0x0", "logIndex": "0x0",
        "removed": false,
    })
}

#[test]
fn fuzzed_revert_data_gives_a_message_of_bounded_length() {
    let reverts = fixture("fixtures/reverts.json");
    let seeds = reverts["reverts"].as_array().unwrap().iter().map(|revert| bytes(&revert["data"])).collect::<Vec<_>>();
    let selectors = reverts["selectors"].as_array().unwrap().iter().map(|known| bytes(&known["selector"])).collect::<Vec<_>>();
    // Decode once beforehand, so that the table of known errors is built before the fuzz run.
    let _ = RevertReason::decode(&[0; 4]);
    let bare = selectors.iter().map(|selector| [selector.as_slice(), &[0; 128]].concat());
    Fuzz::new("revert").seeds(seeds.into_iter().chain(bare)).max_input_bytes(8192).base_memory_bytes(64 << 10).run(|bytes| {
        let revert = RevertReason::decode(bytes);
        assert!(revert.to_string().len() < 16_384, "{} bytes of text", revert.to_string().len());
    });
}

/// Fuzzes event decoding. Each input is split into three 32-byte topics, followed by the log's data.
#[test]
fn fuzzed_event_logs_decode_without_panic_and_in_bounded_memory() {
    let log = proposed();
    let topics: Vec<u8> = log["topics"].as_array().unwrap().iter().flat_map(bytes).collect();
    let message = [&topics[..], &[0; 64]].concat();
    let seeds = [[topics, bytes(&log["data"])].concat(), message];
    Fuzz::new("event").seeds(seeds).max_input_bytes(8192).base_memory_bytes(64 << 10).run(|bytes| {
        let (words, _) = bytes.as_chunks::<32>();
        let topics: Vec<B256> = words.iter().take(3).map(B256::from).collect();
        let data = bytes.get(32 * topics.len()..).unwrap_or_default();
        let data = LogData::new(topics, Bytes::copy_from_slice(data)).unwrap();
        let log = Log {
            inner: alloy::primitives::Log { address: Address::ZERO, data },
            block_hash: Some(B256::ZERO),
            block_number: Some(1),
            transaction_hash: Some(B256::ZERO),
            ..Log::default()
        };
        if let Ok(event) = CheckpointProposed::read(&log) {
            assert!(event.versioned_blob_hashes.len() <= bytes.len() / 32);
        }
        let _ = (MessageSent::read(&log), VoteCounted::read(&log));
    });
}

#[test]
fn fuzzed_calldata_neither_hides_real_attestations_nor_yields_false_ones() {
    let recorded = recorded();
    let (call, hash) = (recorded.input.to_vec(), recorded.attestations_hash);
    let expected = find_attestations(&call, 1, hash).unwrap();
    Fuzz::new("attestations-in-calldata").seeds([call.clone()]).max_input_bytes(4096).base_memory_bytes(64 << 10).run(|bytes| {
        assert!(find_attestations(bytes, 1, hash).is_none_or(|found| found == expected));
        assert_eq!(find_attestations(bytes, 48, hash), None);
        assert_eq!(find_attestations(&[bytes, &call].concat(), 1, hash).as_ref(), Some(&expected));
    });
}

/// Fuzzes the decoding of contract return values (numbers, addresses and committees). A decoded committee must not be larger than
/// its encoding.
#[test]
fn a_committee_decoded_from_fuzzed_return_data_is_no_larger_than_its_encoding() {
    let committee = |members: usize| vec![Address::repeat_byte(7); members].abi_encode();
    let seeds = [committee(0), committee(48), vec![0; 32], vec![0xff; 32]];
    Fuzz::new("returned").seeds(seeds).max_input_bytes(4096).run(|bytes| {
        if let Ok(members) = IRollup::getEpochCommitteeCall::abi_decode_returns_validate(bytes) {
            assert!(members.len() <= bytes.len() / 32);
        }
        let _ = IRollup::getInboxCall::abi_decode_returns_validate(bytes);
        let _ = IRollup::getTargetCommitteeSizeCall::abi_decode_returns_validate(bytes);
        let _ = IRollup::getTipsCall::abi_decode_returns_validate(bytes);
        let _ = IRollup::statusCall::abi_decode_returns_validate(bytes);
        let _ = IRollup::canProposeAtTimeCall::abi_decode_returns_validate(bytes);
        let _ = IInbox::getStateCall::abi_decode_returns_validate(bytes);
    });
}

#[test]
fn a_fuzzed_slashing_vote_is_refused_or_counts_at_most_once_for_each_seat() {
    Fuzz::new("slashing-vote").seeds([vec![0xe4; 4], vec![0xff; 128]]).max_input_bytes(256).run(|bytes| {
        let mut round = OpenRound::new(vec![Seat::new(Epoch::new(0), None); 16]);
        assert_eq!(round.count(0, bytes).is_ok(), bytes.len() == 4);
        assert!(round.seats.iter().all(|seat| seat.votes() <= u64::from(bytes.len() == 4)));
    });
}

/// Fuzzes the decoding of a Multicall3 result array, whose ABI offsets may point anywhere. Memory use must stay proportional to
/// the input.
#[test]
fn fuzzed_multicall3_results_decode_in_memory_proportional_to_the_input() {
    let result = |bytes| CallResult { success: false, returnData: vec![7; bytes].into() };
    let many = vec![result(0); 200].abi_encode();
    // This seed makes all 200 offsets point at the same large, last result.
    let mut shared = vec![result(0); 200];
    shared.push(result(4096));
    let mut shared = shared.abi_encode();
    let last: Vec<u8> = shared[64 + 200 * 32..64 + 201 * 32].to_vec();
    for entry in 0..200 {
        shared[64 + 32 * entry..96 + 32 * entry].copy_from_slice(&last);
    }
    let seeds = [vec![result(4)].abi_encode(), many, shared];
    // The first revert that is decoded builds the table of known errors, which must not count as the memory of an input.
    require_inner_success(&seeds[0], 0).unwrap_err();
    Fuzz::new("bundle-results").seeds(seeds).max_input_bytes(32 << 10).base_memory_bytes(64 << 10).bytes_per_byte(16).run(
        |bytes| {
            for position in [0, 1, 200] {
                if let Err(error) = require_inner_success(bytes, position) {
                    assert!(error.to_string().len() < 16_384);
                }
            }
            let _ = propose_position(bytes, Address::ZERO);
        },
    );
}

#[test]
fn fuzzed_l1_rpc_responses_cause_no_panic() {
    let call = json!({"returnData": "0x", "gasUsed": "0x10", "maxUsedGas": "0x20", "status": "0x1", "logs": []});
    let failed = json!({"returnData": "0x", "gasUsed": "0x10", "status": "0x0", "error": {"code": 3, "message": "no", "data": "0x338736ad"}});
    let head = json!({"jsonrpc": "2.0", "id": 0, "result": {"number": "0x5", "timestamp": "0x6"}});
    let error = json!({"jsonrpc": "2.0", "id": 0, "error": {"code": -32005, "message": "rate"}});
    let log = log_json(&proposed());
    let receipt = json!({
        "type": "0x2", "status": "0x1", "cumulativeGasUsed": "0x1", "logsBloom": format!("0x{}", "00".repeat(256)), "logs": [log],
        "transactionHash": B256::ZERO, "transactionIndex": "0x0", "blockHash": B256::ZERO, "blockNumber": "0x1", "gasUsed": "0x1",
        "effectiveGasPrice": "0x1", "from": Address::ZERO, "to": Address::ZERO, "contractAddress": null,
    });
    let transaction = json!({"type": "0x6", "from": Address::ZERO, "input": "0x01", "frames": [{"data": "0x0203"}]});
    let seeds = [transaction, json!([{"calls": [call]}]), json!([{"calls": [failed]}]), head, json!([error]), log, receipt];
    let words = ["\"status\":\"0x1\"", "\"removed\":true", "\"error\":{", "\"0x", "null", "\"data\":\"0x"];
    let seeds = seeds.map(|answer| answer.to_string().into_bytes());
    Fuzz::new("answer").seeds(seeds).dictionary(&words).max_input_bytes(8192).run(|bytes| {
        if let Ok(blocks) = serde_json::from_slice::<Vec<BlockResult>>(bytes) {
            for call in blocks.into_iter().flat_map(|block| block.calls) {
                if let Ok((returned, _)) = read_simulated_call(call) {
                    let _ = require_inner_success(&returned, 0);
                }
            }
        }
        if let Ok(packet) = serde_json::from_slice::<ResponsePacket>(bytes) {
            let _ = (packet.first_error_code(), head_of(&packet));
        }
        if let Ok((transaction, _)) = L1Transaction::parse(&String::from_utf8_lossy(bytes)) {
            assert!(transaction.input.len() <= bytes.len());
        }
        if let Ok(log) = serde_json::from_slice::<LogFields>(bytes).map(|fields| fields.to_log()) {
            let _ = (CheckpointProposed::read(&log), MessageSent::read(&log), DepositEvent::read(&log, log.address()));
        }
        if let Ok(receipt) = serde_json::from_slice::<ReceiptFields>(bytes) {
            for log in &receipt.logs {
                let _ = CheckpointProposed::read(&log.to_log());
            }
        }
    });
}

/// Fuzzes the parsers of blob files and beacon responses. Short hex strings in an input stand for whole blobs, and are expanded
/// to full size by repeating their digits.
#[test]
fn fuzzed_blob_files_and_beacon_responses_yield_only_complete_blobs() {
    let blob = |digits: &str| format!("0x{}", digits.repeat(BLOB_BYTES * 2 / digits.len()));
    let seeds = [
        json!({"blob": "0x00"}),
        json!({"data": ["0x00", "0x01"]}),
        json!({"data": [{"blob": "0x00", "kzg_commitment": "0x"}]}),
        json!({"data": {"genesis_time": "1606824023"}}),
    ];
    let seeds = seeds.map(|answer| answer.to_string().into_bytes());
    // The inputs are kept short. A full blob, its hex digits and the file around it each take up to a quarter of a megabyte.
    Fuzz::new("blob-file").seeds(seeds).dictionary(&["\"blob\":\"", "\"data\":["]).max_input_bytes(1024).run(|bytes| {
        assert!(parse_file(bytes).is_err(), "a file of {} bytes holds no blob", bytes.len());
        let _ = parse_genesis(bytes);
        for read in [parse_blobs, parse_sidecars] {
            assert!(read(bytes).iter().all(Vec::is_empty));
        }
        // Full-size blobs are slow to process, so only about one input in 16 is expanded.
        if !bytes.len().is_multiple_of(16) {
            return;
        }
        let text = String::from_utf8_lossy(bytes).replacen("0x00", &blob("00"), 1).replacen("0x01", &blob("a1"), 1);
        let compressed = snap::raw::Encoder::new().compress_vec(text.as_bytes()).unwrap();
        let whole = |blob: &Blob| parse_blob(&hex::encode(blob.as_bytes())).unwrap().as_bytes() == blob.as_bytes();
        assert!(parse_file(&compressed).iter().all(whole));
        for read in [parse_blobs, parse_sidecars] {
            assert!(read(text.as_bytes()).iter().flatten().all(whole));
        }
    });
}
