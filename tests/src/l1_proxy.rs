//! A JSON-RPC proxy between a replica and the development L1 that simulates a faulty L1 endpoint. It can be down, lag behind,
//! return false data or drop transactions.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use axum::routing::post;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::chain::parse_quantity;
use crate::clock::now_ms;
use crate::rpc::quantity;

/// The fault that the L1 proxy currently simulates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum L1ProxyMode {
    /// The proxy forwards all requests and responses unchanged.
    #[default]
    Honest,
    /// The proxy fails every request with an HTTP error.
    Down,
    /// The proxy shows L1 as it was this many blocks ago.
    Lag(u64),
    /// The proxy shows each block only this long after its timestamp, as an endpoint of a public network does.
    LateBlocks(Duration),
    /// The proxy returns an empty list for every log query.
    NoLogs,
    /// The proxy reports every transaction and receipt as unknown.
    NoTransactions,
    /// The proxy reports every account's nonce as one too high.
    NonceAhead,
    /// The proxy reports every account's nonce as one too low.
    NonceBehind,
    /// The proxy reports the newest block as finalized.
    AllFinal,
    /// The proxy reports block timestamps two minutes too late.
    FutureTimestamps,
    /// The proxy reports that the registry names another rollup as canonical.
    RollupReplaced,
    /// The proxy reports a slot length of 60 s for every rollup.
    OtherSlotDuration,
    /// The proxy acknowledges submitted transactions but does not forward them.
    DropSends,
    /// The proxy rejects every submitted transaction as an underpriced replacement.
    Underpriced,
    /// The proxy rejects every submitted transaction as "already known", without forwarding it.
    AlreadyKnown,
}

impl L1ProxyMode {
    /// The modes in which the proxy returns false data about the chain.
    pub const LIES: [Self; 6] =
        [Self::NoLogs, Self::NoTransactions, Self::NonceAhead, Self::NonceBehind, Self::AllFinal, Self::FutureTimestamps];

    /// Returns the fake result or error for a request that this mode does not forward to L1.
    fn fake_response(self, request: &Value) -> Option<Value> {
        let method = request.get("method").and_then(Value::as_str).unwrap_or_default();
        let raw = || request.pointer("/params/0").and_then(Value::as_str).unwrap_or_default().to_owned();
        let error = |message: &str| json!({"error": {"code": -32000, "message": message}});
        match (self, method) {
            (Self::NoLogs, "eth_getLogs") => Some(json!({"result": []})),
            (Self::NoTransactions, "eth_getTransactionReceipt" | "eth_getTransactionByHash") => Some(json!({"result": null})),
            (Self::RollupReplaced, "eth_call") if calls(request, "getCanonicalRollup()") => {
                Some(json!({"result": alloy::primitives::Address::repeat_byte(0x77).into_word()}))
            }
            (Self::OtherSlotDuration, "eth_call") if calls(request, "getSlotDuration()") => {
                Some(json!({"result": format!("{:#066x}", 60)}))
            }
            (Self::DropSends, "eth_sendRawTransaction") => Some(json!({"result": hash_of(&raw())})),
            (Self::Underpriced, "eth_sendRawTransaction") => Some(error("replacement transaction underpriced")),
            (Self::AlreadyKnown, "eth_sendRawTransaction") => Some(error("already known")),
            _ => None,
        }
    }

    /// Rewrites the block tags in a request. In the `Lag` mode, `latest` and `pending` become a block number below `head`, which
    /// is L1's newest block. In the `AllFinal` mode, `finalized` and `safe` become `latest`.
    fn rewrite_request(self, request: &mut Value, head: u64) {
        let (tags, shown) = if let Self::Lag(blocks) = self {
            (["latest", "pending"], quantity(head.saturating_sub(blocks)))
        } else if self == Self::AllFinal {
            (["finalized", "safe"], json!("latest"))
        } else {
            return;
        };
        let bend = |value: &mut Value| {
            if value.as_str().is_some_and(|text| tags.contains(&text)) {
                *value = shown.clone();
            }
        };
        let Some(Value::Array(params)) = request.get_mut("params") else { return };
        for param in params {
            bend(param);
            param.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()).for_each(bend);
        }
    }

    /// Falsifies L1's response according to this mode.
    fn rewrite_response(self, method: &str, head: u64, answer: &mut Value) {
        let Some(result) = answer.get_mut("result") else { return };
        let add = |value: &mut Value, by: u64| {
            if let Ok(number) = parse_quantity(value) {
                *value = quantity(number.saturating_add(by));
            }
        };
        match (self, method) {
            (Self::Lag(blocks), "eth_blockNumber") => *result = quantity(head.saturating_sub(blocks)),
            (Self::Lag(blocks), "eth_getTransactionReceipt") => {
                let mined = result.get("blockNumber").and_then(|number| parse_quantity(number).ok());
                if mined.is_some_and(|mined| mined > head.saturating_sub(blocks)) {
                    *result = Value::Null;
                }
            }
            (Self::NonceAhead, "eth_getTransactionCount") => add(result, 1),
            (Self::NonceBehind, "eth_getTransactionCount") => {
                if let Ok(number) = parse_quantity(result) {
                    *result = quantity(number.saturating_sub(1));
                }
            }
            (Self::FutureTimestamps, "eth_getBlockByNumber") => {
                if let Some(timestamp) = result.get_mut("timestamp") {
                    add(timestamp, 120);
                }
            }
            _ => {}
        }
    }
}

/// A proxy that simulates a faulty L1 endpoint. It runs until it is dropped.
#[derive(Debug)]
pub struct L1Proxy {
    address: SocketAddr,
    mode: watch::Sender<L1ProxyMode>,
    requests: watch::Receiver<BTreeMap<String, u64>>,
    _task: JoinSet<()>,
}

#[derive(Clone)]
struct L1ProxyState {
    target: String,
    client: reqwest::Client,
    mode: watch::Receiver<L1ProxyMode>,
    requests: watch::Sender<BTreeMap<String, u64>>,
}

impl L1Proxy {
    /// Starts a proxy to the L1 endpoint `target`, listening on all of the harness's addresses. It begins without any fault.
    ///
    /// # Errors
    /// When no port can be bound.
    pub async fn start(target: &str) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).await.context("a port for an L1 endpoint")?;
        let address = listener.local_addr()?;
        let (mode, seen) = watch::channel(L1ProxyMode::default());
        let client = reqwest::Client::builder().timeout(Duration::from_secs(10)).no_proxy().build()?;
        let (counts, requests) = watch::channel(BTreeMap::new());
        let shared = L1ProxyState { target: target.to_owned(), client, mode: seen, requests: counts };
        let router = Router::new().route("/", post(handle_request)).with_state(shared);
        let mut task = JoinSet::new();
        task.spawn(async move {
            if let Err(fault) = axum::serve(listener, router).await {
                tracing::warn!(%fault, "an L1 endpoint ended");
            }
        });
        Ok(Self { address, mode, requests, _task: task })
    }

    pub const fn port(&self) -> u16 {
        self.address.port()
    }

    /// Returns how many requests have arrived so far, by JSON-RPC method. Each request in a batch counts.
    pub fn requests(&self) -> BTreeMap<String, u64> {
        self.requests.borrow().clone()
    }

    /// Switches the proxy to `mode` for all later requests.
    pub fn set(&self, mode: L1ProxyMode) {
        self.mode.send_replace(mode);
    }
}

async fn handle_request(State(shared): State<L1ProxyState>, body: Bytes) -> Response {
    let mode = *shared.mode.borrow();
    if mode == L1ProxyMode::Down {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let Ok(request) = serde_json::from_slice::<Value>(&body) else { return StatusCode::BAD_REQUEST.into_response() };
    let answered = if let Value::Array(many) = request {
        shared.all(mode, many).await.map(Value::Array)
    } else {
        shared.one(mode, request).await
    };
    answered.map_or_else(|_| StatusCode::BAD_GATEWAY.into_response(), |answer| Json(answer).into_response())
}

impl L1ProxyState {
    async fn all(&self, mode: L1ProxyMode, requests: Vec<Value>) -> Result<Vec<Value>> {
        let mut answers = Vec::with_capacity(requests.len());
        for request in requests {
            answers.push(self.one(mode, request).await?);
        }
        Ok(answers)
    }

    async fn one(&self, mode: L1ProxyMode, mut request: Value) -> Result<Value> {
        let method = request.get("method").and_then(Value::as_str).unwrap_or_default().to_owned();
        self.requests.send_modify(|requests| *requests.entry(method.clone()).or_default() += 1);
        if let Some(mut instead) = mode.fake_response(&request) {
            instead["jsonrpc"] = json!("2.0");
            instead["id"] = request.get("id").cloned().unwrap_or_default();
            return Ok(instead);
        }
        let (mode, head) = if let L1ProxyMode::LateBlocks(delay) = mode {
            let (number, age) = self.head().await?;
            (L1ProxyMode::Lag(u64::from(age < delay)), number)
        } else if matches!(mode, L1ProxyMode::Lag(_)) {
            (mode, self.head().await?.0)
        } else {
            (mode, 0)
        };
        mode.rewrite_request(&mut request, head);
        let mut answer = self.ask(&request).await?;
        mode.rewrite_response(&method, head, &mut answer);
        Ok(answer)
    }

    /// Returns the number and the age of L1's newest block.
    async fn head(&self) -> Result<(u64, Duration)> {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["latest", false]});
        let block = &self.ask(&request).await?["result"];
        let age = Duration::from_millis(now_ms()).saturating_sub(Duration::from_secs(parse_quantity(&block["timestamp"])?));
        Ok((parse_quantity(&block["number"])?, age))
    }

    async fn ask(&self, request: &Value) -> Result<Value> {
        Ok(self.client.post(&self.target).json(request).send().await?.json().await?)
    }
}

/// Checks whether an `eth_call` request calls the function with this `signature`.
fn calls(request: &Value, signature: &str) -> bool {
    request["params"].to_string().contains(&alloy::hex::encode_prefixed(&alloy::primitives::keccak256(signature)[..4]))
}

/// Returns the transaction hash of a hex-encoded raw transaction.
fn hash_of(raw: &str) -> Value {
    let bytes = alloy::hex::decode(raw).unwrap_or_default();
    json!(alloy::primitives::keccak256(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(method: &str, params: Value) -> Value {
        json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params})
    }

    #[test]
    fn a_lagging_l1_proxy_rewrites_requests_and_responses_to_an_older_head() {
        let lag = L1ProxyMode::Lag(3);
        let mut request = call("eth_getLogs", json!([{"fromBlock": "0x1", "toBlock": "latest"}]));
        lag.rewrite_request(&mut request, 10);
        assert_eq!(request["params"], json!([{"fromBlock": "0x1", "toBlock": "0x7"}]));
        let mut request = call("eth_call", json!([{"to": "0xab"}, "latest"]));
        lag.rewrite_request(&mut request, 10);
        assert_eq!(request["params"], json!([{"to": "0xab"}, "0x7"]));
        let mut answer = json!({"result": "0xa"});
        lag.rewrite_response("eth_blockNumber", 10, &mut answer);
        assert_eq!(answer["result"], "0x7");
        let mut answer = json!({"result": {"blockNumber": "0x8"}});
        lag.rewrite_response("eth_getTransactionReceipt", 10, &mut answer);
        assert!(answer["result"].is_null(), "not yet mined");
    }

    #[test]
    fn each_faulty_l1_proxy_mode_falsifies_the_rpc_method_it_targets() {
        let asked = call("eth_getTransactionCount", json!(["0xab", "latest"]));
        for mode in L1ProxyMode::LIES {
            assert!(mode.fake_response(&asked).is_none(), "{mode:?}");
        }
        let mut answer = json!({"result": "0x5"});
        L1ProxyMode::NonceAhead.rewrite_response("eth_getTransactionCount", 0, &mut answer);
        assert_eq!(answer["result"], "0x6");
        L1ProxyMode::NonceBehind.rewrite_response("eth_getTransactionCount", 0, &mut answer);
        assert_eq!(answer["result"], "0x5");
        assert_eq!(L1ProxyMode::NoLogs.fake_response(&call("eth_getLogs", json!([]))).unwrap()["result"], json!([]));
        let mut final_block = call("eth_getBlockByNumber", json!(["finalized", false]));
        L1ProxyMode::AllFinal.rewrite_request(&mut final_block, 0);
        assert_eq!(final_block["params"], json!(["latest", false]));
        let mut block = json!({"result": {"timestamp": "0x10"}});
        L1ProxyMode::FutureTimestamps.rewrite_response("eth_getBlockByNumber", 0, &mut block);
        assert_eq!(block["result"]["timestamp"], "0x88");
    }

    #[test]
    fn the_l1_proxy_returns_a_hash_for_a_dropped_tx_and_an_error_for_an_underpriced_tx() {
        let send = call("eth_sendRawTransaction", json!(["0x02"]));
        let taken = L1ProxyMode::DropSends.fake_response(&send).unwrap();
        assert_eq!(taken["result"], json!(alloy::primitives::keccak256([2])));
        let refused = L1ProxyMode::Underpriced.fake_response(&send).unwrap();
        assert_eq!(refused["error"]["message"], "replacement transaction underpriced");
        assert!(L1ProxyMode::Honest.fake_response(&send).is_none());
    }
}
