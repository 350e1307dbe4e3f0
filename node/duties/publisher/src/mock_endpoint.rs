//! Provides mock L1 endpoints for tests. Each is a small HTTP server on loopback with its own view of the publisher's account.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy::primitives::{Address, B256, U256, address};
use ollin_l1::{L1, L1ClientConfig};
use ollin_test_servers::json_rpc;
use serde_json::{Value, json};

pub(crate) const PUBLISHER: Address = Address::repeat_byte(1);
/// An account for which every mock endpoint reports a zero balance.
pub(crate) const EMPTY: Address = address!("0x70997970C51812dc3A010C7d01b50e0d17dc79C8");
pub(crate) const TRANSACTION: B256 = B256::repeat_byte(4);
/// The value that the mock L1 returns for every rollup constant. As the slot duration in seconds, it makes a slot last eleven
/// days.
const CONSTANT: u64 = 1_000_000;

/// The state of the publisher's account that a mock endpoint reports.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MockAccount {
    pub(crate) count: u64,
    pub(crate) has_receipt: bool,
    pub(crate) balance: u64,
}

pub(crate) async fn endpoint(view: MockAccount) -> String {
    json_rpc::serve_results(move |request| result(view, request)).await.origin().ascii_serialization()
}

/// Starts an endpoint that reports `view`, and answers every transaction with the error `message`.
pub(crate) async fn refusing_endpoint(view: MockAccount, message: &'static str) -> String {
    let answer = move |request: &Value| match request["method"].as_str() {
        Some("eth_sendRawTransaction") => json!({"error": {"code": -32000, "message": message}}),
        _ => json!({"result": result(view, request)}),
    };
    json_rpc::serve(move |request| std::future::ready((200, answer(&request)))).await.origin().ascii_serialization()
}

/// Starts an endpoint that reports `view`, and whose blocks have the transaction `mined`.
pub(crate) async fn endpoint_with_block(view: MockAccount, mined: Value) -> String {
    let answer = move |request: &Value| {
        if request["params"][1] == true { json!({"transactions": [mined]}) } else { result(view, request) }
    };
    json_rpc::serve_results(answer).await.origin().ascii_serialization()
}

/// Connects an L1 client to the mock endpoints at `urls`.
pub(crate) async fn l1(urls: &[&String]) -> L1 {
    let config = L1ClientConfig {
        rpc_urls: urls.iter().map(|url| url.parse().unwrap()).collect(),
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        trace_urls: Vec::new(),
        registry: Address::repeat_byte(2),
        rollup_version: None,
        expected_chain_id: None,
        ethereum_slot_duration: 12,
        request_timeout: Duration::from_secs(20),
    };
    L1::connect(config).await.unwrap()
}

fn result(view: MockAccount, request: &Value) -> Value {
    match request["method"].as_str().unwrap_or_default() {
        "eth_getTransactionCount" => json!(format!("{:#x}", view.count)),
        "eth_getTransactionReceipt" if view.has_receipt => json!({
            "type": "0x2", "status": "0x1", "cumulativeGasUsed": "0x1", "logsBloom": format!("0x{}", "00".repeat(256)), "logs": [],
            "transactionHash": TRANSACTION, "transactionIndex": "0x0", "blockHash": B256::ZERO, "blockNumber": "0x5", "gasUsed": "0x1",
            "effectiveGasPrice": "0x1", "from": PUBLISHER, "to": Address::ZERO, "contractAddress": null,
        }),
        "eth_getTransactionReceipt" => Value::Null,
        "eth_getBalance" if request["params"][0] == json!(EMPTY) => json!("0x0"),
        "eth_getBalance" => json!(format!("{:#x}", view.balance)),
        "eth_feeHistory" => {
            json!({"oldestBlock": "0x4", "baseFeePerGas": ["0x1", "0x1"], "gasUsedRatio": [0.5], "reward": [["0x1"]]})
        }
        "eth_maxPriorityFeePerGas" | "eth_blobBaseFee" | "eth_chainId" => json!("0x1"),
        "eth_getBlockByNumber" => {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
            json!({"number": "0x5", "hash": B256::ZERO, "timestamp": format!("{:#x}", now.as_secs())})
        }
        _ => json!(B256::from(U256::from(CONSTANT))),
    }
}
