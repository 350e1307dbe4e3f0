//! Proxies and mock HTTP servers that simulate faulty endpoints by changing some responses.

use axum::http::Uri;
use axum::{Json, Router};
use ollin_dev_l1::DevL1;
use serde_json::{Value, json};

/// Starts a proxy for `l1` and returns its URL. `change` receives each request with its result, and returns the result to send,
/// or `None` to refuse the request.
pub(crate) async fn endpoint(
    l1: &DevL1,
    change: impl Fn(&Value, Value) -> Option<Value> + Clone + Send + Sync + 'static,
) -> String {
    let (url, client) = (l1.info().rpc_url.clone(), reqwest::Client::new());
    let answer = async move |Json(request): Json<Value>| {
        let mut answer: Value = client.post(url).json(&request).send().await.unwrap().json().await.unwrap();
        if let Some(result) = answer.get_mut("result") {
            match change(&request, result.take()) {
                Some(changed) => *result = changed,
                None => answer = json!({"jsonrpc": "2.0", "id": request["id"], "error": {"code": -32601, "message": "not here"}}),
            }
        }
        Json(answer)
    };
    format!("http://127.0.0.1:{}", serve(Router::new().fallback(answer)).await)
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
    serve(Router::new().fallback(async move |uri: Uri| Json(by_path[uri.path()].clone()))).await
}

async fn serve(router: Router) -> u16 {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(axum::serve(listener, router).into_future());
    port
}

/// Sends a JSON-RPC request directly to the development L1, and returns the result.
pub(crate) async fn ask(l1: &DevL1, method: &str, params: Value) -> Value {
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let answer: Value =
        reqwest::Client::new().post(l1.info().rpc_url.clone()).json(&request).send().await.unwrap().json().await.unwrap();
    answer.get("result").unwrap_or_else(|| panic!("{method}: {answer}")).clone()
}
