//! Fuzz tests for requests to the server, and for the responses that the command line parses.

use futures::FutureExt;
use ollin_fuzz::Fuzz;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::admin_key::KeyHash;
use crate::budget::MemoryBudget;
use crate::call::{MethodResult, Params, optional};
use crate::envelope::{Api, JsonRpcReply, answer};
use crate::log_filter::ContractLogFilter;
use crate::server::request;
use ollin_schema::LeadershipRequest;
use ollin_schema::MemberChange;
use ollin_schema::view::{ClusterStatus, L2Tips};
use ollin_schema::{DutiesRequest, DutiesResponse};

const BATCH: usize = 8;

/// A test API with two methods: `answers` returns a value, and `void` returns nothing.
struct TwoMethodApi;

impl Api for TwoMethodApi {
    type Method = bool;

    fn find(&self, namespace: &str, name: &str) -> Option<bool> {
        (namespace == "node" && matches!(name, "answers" | "void")).then_some(name == "answers")
    }

    async fn call(&self, answers: bool, _: Params) -> MethodResult {
        optional(answers.then(|| json!({"number": 1})))
    }
}

#[test]
fn fuzzed_json_rpc_requests_get_valid_json_responses_of_bounded_size() {
    let request = |method: &str| json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": []});
    let seeds = [request("node_answers"), json!([request("node_void"), request("node_none")]), json!({}), json!([])];
    let words = ["\"method\":\"node_answers\"", "\"id\":null", "[[[[[[", "\"params\":{}", "1e999", "\\ud800"];
    let seeds = seeds.map(|body| body.to_string().into_bytes());
    Fuzz::new("json-rpc").seeds(seeds).dictionary(&words).run(|bytes| {
        let Ok(body) = request::decode(&String::from_utf8_lossy(bytes)) else { return };
        let requests = body.as_ref().and_then(Value::as_array).map_or(1, Vec::len);
        let reply = answer(&TwoMethodApi, body, BATCH, &mut MemoryBudget::default().new_reservation()).now_or_never().unwrap();
        match &reply {
            JsonRpcReply::Single(_) => {}
            JsonRpcReply::Batch(answers) => assert!(answers.len() == requests && requests <= BATCH),
        }
        let encoded = reply.encode().unwrap();
        serde_json::from_slice::<Value>(&encoded).unwrap();
        // A response echoes the id, the version and the method name once each. JSON escaping can turn one byte into six.
        assert!(
            encoded.len() <= 6 * bytes.len() + 256 * (requests.min(BATCH) + 1),
            "{} bytes for {}",
            encoded.len(),
            bytes.len()
        );
    });
}

#[test]
fn fuzzed_rpc_parameters_never_yield_more_items_than_the_limit() {
    let filter = json!({"fromBlock": "2", "toBlock": 9, "afterLog": {"blockNumber": 3, "txIndex": 1, "logIndex": 0}});
    let seeds = [json!([1, 5]), json!([[1, 2, 3]]), json!([filter])].map(|params| params.to_string().into_bytes());
    Fuzz::new("parameters").seeds(seeds).dictionary(&["18446744073709551615", "null", "-1", "1,1,1,"]).run(|bytes| {
        let Ok(params) = serde_json::from_slice(bytes).map(Params) else { return };
        assert!(params.numbers(BATCH).map_or(0, Iterator::count) <= BATCH);
        assert!(params.items::<u64>(0, BATCH).unwrap_or_default().len() <= BATCH);
        if let Ok(filter) = params.get::<ContractLogFilter>(0) {
            assert!(!filter.covers(Default::default()) || filter.start() == Default::default());
        }
    });
}

#[test]
fn fuzzed_text_parses_as_a_key_hash_only_if_it_is_64_lower_case_hex_digits() {
    let hash = "0a".repeat(32);
    let seeds = [hash.clone(), hash.to_uppercase(), format!("0x{hash}")].map(String::into_bytes);
    Fuzz::new("admin-key").seeds(seeds).max_input_bytes(128).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let is_lower_hex = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        assert_eq!(KeyHash::from_hex(&text).is_some(), text.len() == 64 && text.bytes().all(is_lower_hex));
    });
}

fn check<T: Serialize + DeserializeOwned>(bytes: &[u8]) {
    let Ok(value) = serde_json::from_slice::<T>(bytes) else { return };
    let text = serde_json::to_vec(&value).unwrap();
    assert_eq!(serde_json::to_vec(&serde_json::from_slice::<T>(&text).unwrap()).unwrap(), text);
}

#[test]
fn fuzzed_admin_requests_and_responses_survive_encoding_and_decoding() {
    let seeds = [
        json!({"order": "transfer", "to": 2}),
        json!({"order": "drain", "replica": null, "undo": true}),
        json!({"do": "list", "attester": null, "slot": 7, "limit": 9}),
        json!({"do": "import", "file": "{}", "accept": ["unreleased"]}),
        json!({"order": "add", "replica": 4, "address": "127.0.0.1:4", "fingerprint": "00".repeat(32), "witness": true}),
        serde_json::to_value(ClusterStatus::default()).unwrap(),
        serde_json::to_value(L2Tips::default()).unwrap(),
    ];
    let seeds = seeds.map(|order| order.to_string().into_bytes());
    Fuzz::new("order").seeds(seeds).dictionary(&["\"order\":", "\"do\":", "\"slot\":", "null", "18446744073709551615"]).run(
        |bytes| {
            check::<LeadershipRequest>(bytes);
            check::<DutiesRequest>(bytes);
            check::<DutiesResponse>(bytes);
            check::<MemberChange>(bytes);
            check::<ClusterStatus>(bytes);
            check::<L2Tips>(bytes);
        },
    );
}
