//! Proxies and mock HTTP servers that simulate faulty endpoints by changing some responses.

use axum::http::Uri;
use axum::{Json, Router};
use ollin_dev_l1::DevL1;
use ollin_test_servers::json_rpc;
use serde_json::{Value, json};

/// Starts a proxy for `l1` and returns its URL. `change` receives each request with its result, and returns the result to send,
/// or `None` to refuse the request.
pub(crate) async fn endpoint(
    l1: &DevL1,
    change: impl Fn(&Value, Value) -> Option<Value> + Clone + Send + Sync + 'static,
) -> String {
    let url = l1.info().rpc_url.clone();
    let answer = move |request: Value| {
        let (url, change) = (url.clone(), change.clone());
        async move {
            let response = json_rpc::forward(&url, &request).await;
            let changed = response.get("result").map(|result| change(&request, result.clone()));
            let refusal = json!({"error": {"code": -32601, "message": "not here"}});
            (200, changed.map_or(response, |changed| changed.map_or(refusal, |result| json!({"result": result}))))
        }
    };
    json_rpc::serve(answer).await.origin().ascii_serialization()
}

/// Starts an L1 proxy that refuses every request containing `words`, and returns its URL.
pub(crate) async fn without(l1: &DevL1, words: &'static str) -> String {
    endpoint(l1, move |request, result| (!request.to_string().contains(words)).then_some(result)).await
}

/// Starts an L1 proxy that answers `method` with the result `own`, and returns its URL.
pub(crate) async fn answering(l1: &DevL1, method: &'static str, own: Value) -> String {
    endpoint(l1, move |request, result| Some(if request["method"] == method { own.clone() } else { result })).await
}

/// Starts an HTTP server that answers each path with the JSON document that `by_path` holds for it, and returns its port.
pub(crate) async fn documents(by_path: Value) -> u16 {
    json_rpc::serve_router(Router::new().fallback(async move |uri: Uri| Json(by_path[uri.path()].clone()))).await.port().unwrap()
}

/// Sends a JSON-RPC request directly to the development L1, and returns the result.
pub(crate) async fn ask(l1: &DevL1, method: &str, params: Value) -> Value {
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let answer = json_rpc::forward(&l1.info().rpc_url, &request).await;
    answer.get("result").unwrap_or_else(|| panic!("{method}: {answer}")).clone()
}
