//! A proxy in front of the development L1 that imitates a limit of a real provider or client.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ollin_test_servers::json_rpc;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use url::Url;

/// A fake API key. It is part of every mock L1 provider's URL, and the mocks repeat it in their error messages.
pub(crate) const KEY: &str = "0a1b2c3d4e5f";

#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    /// The endpoint lacks `eth_simulateV1`.
    NoSimulation,
    /// The endpoint serves logs for at most `blocks` blocks per request. It rejects wider ranges with this JSON-RPC error code
    /// and HTTP status.
    Range { blocks: u64, code: i64, status: u16 },
    /// The endpoint has pruned the logs before this block, and omits them without an error.
    LogsFrom(u64),
    /// The endpoint has no transaction index, so it cannot look up a transaction by hash.
    NoIndex,
    /// The endpoint has neither the debug API nor the trace API.
    NoTraces,
    /// The endpoint responds to one RPC method (the first field) with fixed JSON (the second field), to imitate a different
    /// Ethereum client.
    Answers(&'static str, &'static str),
}

#[derive(Default)]
pub(crate) struct ProviderControls {
    pub(crate) refused: AtomicUsize,
    /// The number of `eth_getLogs` requests until the mock provider responds with a rate limit error once. Each request counts it
    /// down, and 0 means that no request is limited.
    pub(crate) limited_at: AtomicUsize,
    /// True if every request is rejected, as Infura does when the daily credits are used up.
    pub(crate) is_spent: AtomicBool,
    /// True if the endpoint serves new blocks but returns no logs.
    pub(crate) hides_logs: AtomicBool,
}

/// Starts a proxy for `endpoint` that imposes `limit`. The proxy runs until the test's runtime ends.
pub(crate) async fn start_proxy(endpoint: &Url, limit: Limit) -> (Url, Arc<ProviderControls>) {
    let (endpoint, account) = (endpoint.clone(), Arc::<ProviderControls>::default());
    let kept = Arc::clone(&account);
    let url = json_rpc::serve(move |call| answer(call, endpoint.clone(), limit, Arc::clone(&kept))).await;
    (url.join(&format!("/v3/{KEY}")).unwrap(), account)
}

/// Starts a mock beacon node or blob file store. `answer` maps the request line and headers of each request to an HTTP status and
/// a body.
pub(crate) async fn start_http_mock(answer: impl Fn(&str) -> (u16, Vec<u8>) + Send + 'static) -> Url {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = Url::parse(&format!("http://{}/?key={KEY}", listener.local_addr().unwrap())).unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") && client.read_buf(&mut request).await.is_ok_and(|read| read > 0) {}
            let request = String::from_utf8_lossy(&request);
            let has_key = request.split([' ', '?', '&']).any(|word| word == format!("key={KEY}"));
            let (status, body) = if has_key { answer(&request) } else { (401, Vec::new()) };
            let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
            drop(client.write_all(&[head.into_bytes(), body].concat()).await);
        }
    });
    url
}

fn refusal(code: i64, message: &str) -> Value {
    json!({"error": {"code": code, "message": format!("{message} at /v3/{KEY}")}})
}

/// Applies `limit` to a JSON-RPC call. Returns the response if the proxy responds by itself. Returns `None` if the call, possibly
/// modified, should be forwarded to L1.
fn impose(limit: Limit, call: &mut Value) -> Option<(u16, Value)> {
    let block = |key: &str| u64::from_str_radix(&call["params"][0][key].as_str().unwrap()[2..], 16).unwrap();
    match (limit, call["method"].as_str()?) {
        (Limit::NoSimulation, "eth_simulateV1") => Some((200, refusal(-32601, "the method eth_simulateV1 does not exist"))),
        (Limit::NoTraces, "trace_transaction" | "debug_traceTransaction") => Some((200, refusal(-32601, "no such method"))),
        (Limit::NoIndex, "eth_getTransactionByHash") => Some((200, json!({"result": null}))),
        (Limit::Range { blocks, code, status }, "eth_getLogs") if block("toBlock") - block("fromBlock") >= blocks => {
            Some((status, refusal(code, "too many blocks")))
        }
        (Limit::LogsFrom(first), "eth_getLogs") if block("toBlock") < first => Some((200, json!({"result": []}))),
        (Limit::LogsFrom(first), "eth_getLogs") => {
            call["params"][0]["fromBlock"] = format!("{:#x}", block("fromBlock").max(first)).into();
            None
        }
        (Limit::Answers(only, answer), method) if method == only => Some((200, serde_json::from_str(answer).unwrap())),
        _ => None,
    }
}

async fn answer(mut call: Value, endpoint: Url, limit: Limit, account: Arc<ProviderControls>) -> (u16, Value) {
    let spent = account.is_spent.load(Ordering::Relaxed).then(|| (402, refusal(402, "Payment Required")));
    let is_limited = call["method"] == "eth_getLogs" && account.limited_at.fetch_sub(1, Ordering::Relaxed) == 1;
    let limited = is_limited.then(|| (429, refusal(429, "Too Many Requests")));
    let is_hidden = call["method"] == "eth_getLogs" && account.hides_logs.load(Ordering::Relaxed);
    let hidden = is_hidden.then(|| (200, json!({"result": []})));
    let Some(own) = spent.or(limited).or(hidden).or_else(|| impose(limit, &mut call)) else {
        return (200, json_rpc::forward(&endpoint, &call).await);
    };
    account.refused.fetch_add(1, Ordering::Relaxed);
    own
}
