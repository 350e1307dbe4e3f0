//! Tests against recorded answers of reth 2.1.0, from a chain on which a cluster has published checkpoints.

#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy::primitives::{Address, B256, U64};
use ollin_l1::{L1, L1ClientConfig, L1Error, LogCheck, MarketFees, SendError, SimulationError, SimulationMethod};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use ollin_test_servers::json_rpc::serve;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

static RECORDED: LazyLock<Value> = LazyLock::new(|| serde_json::from_str(include_str!("../fixtures/answers-reth.json")).unwrap());

fn recorded<T: DeserializeOwned>(name: &str) -> T {
    serde_json::from_value(RECORDED[name].clone()).unwrap()
}

/// Returns the L1 block and the hash of the recorded checkpoint's transaction.
fn checkpoint() -> (L1BlockNumber, B256) {
    (L1BlockNumber::new(recorded::<U64>("block").to()), recorded("transaction"))
}

fn usual_answer(request: &Value) -> Value {
    let is_match = |answer: &&Value| {
        answer["method"] == request["method"] && answer.get("params").is_none_or(|params| *params == request["params"])
    };
    let answer =
        RECORDED["answers"].as_array().unwrap().iter().find(is_match).unwrap_or_else(|| panic!("not recorded: {request}"));
    let mut result = answer["result"].clone();
    // An old head would count as that of an endpoint which is still syncing.
    if request["params"][0] == "latest" {
        result["timestamp"] = json!(U64::from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()));
    }
    json!({ "result": result })
}

async fn connect() -> L1 {
    connect_with("", "", 0).await
}

/// Connects to an endpoint that, once connected, answers the next `times` requests for `method` as it did in the recorded `case`.
async fn connect_with(method: &'static str, case: &'static str, times: usize) -> L1 {
    let left = Arc::new(AtomicUsize::new(0));
    let to_give = Arc::clone(&left);
    let answer = move |request: Value| {
        let count_down = |left: usize| left.checked_sub(1);
        let is_case = request["method"] == method && to_give.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down).is_ok();
        std::future::ready((200, if is_case { RECORDED["cases"].get(case).unwrap().clone() } else { usual_answer(&request) }))
    };
    let config = L1ClientConfig {
        rpc_urls: vec![serve(answer).await],
        trace_urls: Vec::new(),
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        registry: recorded("registry"),
        rollup_version: None,
        expected_chain_id: Some(1337),
        ethereum_slot_duration: 1,
        request_timeout: Duration::from_secs(60),
    };
    let l1 = L1::connect(config).await.unwrap();
    left.store(times, Ordering::Relaxed);
    l1
}

#[tokio::test]
async fn the_fork_the_fees_and_the_finalized_block_are_read() {
    let l1 = connect().await;
    assert!(l1.has_osaka().await);
    assert_eq!(l1.market_fees().await.unwrap(), MarketFees { base_fee_wei: 7, blob_base_fee_wei: 1, priority_fee_wei: 0 });
    assert!(l1.finalized().await.unwrap().number > L1BlockNumber::new(0));
}

#[tokio::test]
async fn the_log_and_the_receipt_of_a_blob_transaction_show_the_same_checkpoint() {
    let l1 = connect().await;
    let (block, transaction) = checkpoint();
    let receipt = l1.receipt(transaction).await.unwrap().unwrap();
    assert!(receipt.succeeded && receipt.checkpoint_proposed && receipt.block == block, "{receipt:?}");
    assert_eq!(l1.checkpoints_proposed(block, block, LogCheck::Trust).await.unwrap().events, receipt.proposed);
}

async fn simulate(l1: &L1) -> Result<(u64, SimulationMethod), SimulationError> {
    let (block, transaction) = checkpoint();
    let calldata = l1.logged_transaction(block, transaction).await.unwrap().input;
    l1.simulate_bundle(Address::ZERO, &calldata, 0).await.map(|simulated| (simulated.gas, simulated.method))
}

#[tokio::test]
async fn a_simulation_that_a_new_block_has_overtaken_is_repeated_once() {
    let overtaken = |times| connect_with("eth_simulateV1", "a simulation at the time of the head", times);
    for times in [0, 1] {
        assert_eq!(simulate(&overtaken(times).await).await.unwrap(), (0x68ed2, SimulationMethod::Simulate));
    }
    assert_matches!(simulate(&overtaken(2).await).await, Err(SimulationError::L1(L1Error::Rpc { code: -38021, .. })));
}

#[tokio::test]
async fn a_block_that_the_client_lacks_is_neither_a_revert_nor_a_block_without_logs() {
    let (block, _) = checkpoint();
    let l1 = connect_with("eth_getLogs", "logs beyond the head", usize::MAX).await;
    assert!(l1.checkpoints_proposed(block, block, LogCheck::Trust).await.is_err());
    for (case, is_revert) in [("a call at a missing block", false), ("a call of a missing function", true)] {
        let l1 = connect_with("eth_call", case, usize::MAX).await;
        let error = l1.archive_at(B256::ZERO, CheckpointNumber::new(1)).await.unwrap_err();
        assert_eq!(error.is_revert_or_missing_contract(), is_revert, "{case}: {error}");
    }
}

#[tokio::test]
async fn each_answer_of_the_pool_has_its_class() {
    let cases = [
        ("an attempt whose fees are doubled", "taken"),
        ("the same attempt again", "known"),
        ("an attempt whose fees are less than doubled", "underpriced"),
        ("the replaced attempt", "underpriced"),
        ("a plain transaction that pays too little to replace one", "underpriced"),
        ("a fee cap below the lowest base fee", "underpriced"),
        ("a blob transaction at the nonce of a plain one", "other kind"),
        ("a blob transaction below the nonce of a plain one", "other kind"),
        ("a plain transaction beside a blob transaction", "other kind"),
        ("an attempt at a spent nonce", "spent"),
        ("a publisher without ether", "funds"),
        ("a blob transaction behind a gap", "rejected"),
        ("the older form of proofs", "rejected"),
        ("a gas limit above that of one transaction", "rejected"),
        ("another chain id", "rejected"),
    ];
    for (case, expected) in cases {
        let class = match connect_with("eth_sendRawTransaction", case, 1).await.send_raw(&[3]).await {
            Ok(_) => "taken",
            Err(SendError::AlreadyKnown) => "known",
            Err(SendError::Underpriced(_)) => "underpriced",
            Err(SendError::OtherKindPending(_)) => "other kind",
            Err(SendError::NonceTooLow(_)) => "spent",
            Err(SendError::InsufficientFunds(_)) => "funds",
            Err(SendError::Rejected(_)) => "rejected",
            Err(SendError::Unreachable(_)) => "unreachable",
        };
        assert_eq!(class, expected, "{case}");
    }
}
