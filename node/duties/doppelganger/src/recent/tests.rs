//! Tests of the search against mock L1 endpoints on loopback.

use std::net::Ipv4Addr;
use std::time::Duration;

use alloy_primitives::{B256, U256};
use axum::routing::post;
use axum::{Json, Router};
use ollin_l1::{L1ClientConfig, RollupId};
use ollin_protocol::schedule::Schedule;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::*;

fn reverted() -> Value {
    json!({"error": {"code": 3, "message": "execution reverted", "data": "0x"}})
}

fn answered() -> Value {
    json!({"result": B256::with_last_byte(1)})
}

fn respond(request: &Value, call_response: Value) -> Json<Value> {
    let mut response = match request["method"].as_str().unwrap() {
        "eth_call" => call_response,
        "eth_chainId" => json!({"result": "0x1"}),
        _ => json!({"result": {"number": "0x1", "timestamp": U256::from(ollin_clock::now().as_secs())}}),
    };
    response["jsonrpc"] = "2.0".into();
    response["id"] = request["id"].clone();
    Json(response)
}

/// Searches a rollup of a later release. Each of `endpoints` is one endpoint's response to every contract call.
async fn search(circuits: B256, endpoints: &[Value]) -> Result<Option<RecentUse>, L1Error> {
    let (mut servers, mut rpc_urls) = (JoinSet::new(), Vec::new());
    for response in endpoints.iter().cloned() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        rpc_urls.push(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap());
        let handler = move |Json(request): Json<Value>| async move { respond(&request, response) };
        servers.spawn(axum::serve(listener, Router::new().route("/", post(handler))).into_future());
    }
    let config = L1ClientConfig {
        rpc_urls,
        trace_urls: Vec::new(),
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        registry: Address::ZERO,
        rollup_version: None,
        expected_chain_id: None,
        ethereum_slot_duration: 12,
        request_timeout: Duration::from_secs(60),
    };
    let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
    let rollup = RollupBasics::of_known_rollup(config, RollupId { chain_id: 1, address: Address::ZERO }, schedule, [circuits; 2]);
    RecentUse::search(&rollup.unwrap(), &[Address::ZERO].into(), 0, RECENT_SLOTS).await
}

#[tokio::test]
async fn a_malformed_answer_fails_the_search_instead_of_skipping_it() {
    for result in [json!("0x"), json!("0x01"), json!("busy"), json!(7), json!(B256::from(U256::from(u128::MAX)))] {
        let found = search(B256::ZERO, &[json!({"result": result})]).await;
        assert!(matches!(found, Err(L1Error::Malformed { .. })), "{result}: {found:?}");
    }
}

#[tokio::test]
async fn a_revert_that_another_endpoint_contradicts_fails_the_search() {
    assert!(search(B256::ZERO, &[reverted(), answered()]).await.unwrap_err().is_revert_or_missing_contract());
}

#[tokio::test]
async fn a_revert_skips_the_search_only_if_most_endpoints_confirm_it() {
    let faulty = || json!({"result": "busy"});
    assert!(search(B256::ZERO, &[reverted(), faulty()]).await.is_err());
    assert!(search(B256::ZERO, &[reverted(), reverted(), faulty()]).await.unwrap().is_none());
}

#[tokio::test]
async fn a_release_that_lacks_the_functions_or_has_another_storage_layout_is_skipped() {
    assert!(search(B256::ZERO, &[reverted(), reverted()]).await.unwrap().is_none());
    assert!(search(B256::repeat_byte(0xff), &[answered()]).await.unwrap().is_none());
}
