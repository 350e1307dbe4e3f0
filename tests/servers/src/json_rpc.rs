//! A JSON-RPC server whose answers a test supplies. Each server runs until the test's runtime ends.

use std::net::Ipv4Addr;
use std::sync::LazyLock;

use axum::http::StatusCode;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use url::Url;

/// The client that forwards requests. It keeps no connection, because each test has a runtime of its own.
static CLIENT: LazyLock<reqwest::Client> = LazyLock::new(|| {
    // Another test of this process may have installed the provider already.
    #[expect(deprecated, reason = "the replicas use this provider too")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().expect("the settings are valid")
});

/// Starts a server for which `result` maps each request to its result, and returns its URL.
pub async fn serve_results(result: impl Fn(&Value) -> Value + Clone + Send + Sync + 'static) -> Url {
    serve(move |request| std::future::ready((200, json!({"result": result(&request)})))).await
}

/// Starts a server for which `answer` maps each request to an HTTP status and to an object with a `result` or an `error`. Returns
/// its URL.
pub async fn serve<Answer>(answer: impl Fn(Value) -> Answer + Clone + Send + Sync + 'static) -> Url
where
    Answer: Future<Output = (u16, Value)> + Send + 'static,
{
    let handler = async move |Json(request): Json<Value>| {
        let id = request["id"].clone();
        let (status, mut response) = answer(request).await;
        (response["jsonrpc"], response["id"]) = ("2.0".into(), id);
        (StatusCode::from_u16(status).expect("the test names an HTTP status"), Json(response))
    };
    serve_router(Router::new().fallback(handler)).await
}

/// Starts an HTTP server with any routes, and returns its URL.
pub async fn serve_router(router: Router) -> Url {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("loopback has a free port");
    let url = format!("http://{}", listener.local_addr().expect("the listener is bound"));
    tokio::spawn(axum::serve(listener, router).into_future());
    url.parse().expect("an address and a port make a URL")
}

/// Sends `request` to another server, and returns its response. A failure is returned as a JSON-RPC error.
pub async fn forward(server: &Url, request: &Value) -> Value {
    let exchange = async { CLIENT.post(server.clone()).json(request).send().await?.json().await };
    exchange.await.unwrap_or_else(|fault: reqwest::Error| json!({"error": {"code": -32603, "message": fault.to_string()}}))
}
