//! A distant provider of L1 and of blobs. It delays and counts every request, and can behave as if old blobs had expired.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use alloy::primitives::B256;
use anyhow::{Context, Result};
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Json, Response};
use axum::serve::ListenerExt;
use ollin_dev_l1::DevL1Info;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::replica::ReplicaProcess;

/// A proxy for the development L1's JSON-RPC port and its blob store. It runs until it is dropped.
#[derive(Debug)]
pub struct HistoryProxy {
    url: String,
    state: Arc<ProxyState>,
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct ProxyState {
    l1: DevL1Info,
    client: reqwest::Client,
    delay: Duration,
    /// The responses of the beacon API's `blobs` route for blobs that the development L1 never received, by versioned hash.
    beacon_responses: BTreeMap<B256, Bytes>,
    expired: watch::Sender<BTreeSet<B256>>,
    /// The number of requests so far, by JSON-RPC method. Requests for blobs count as `blob`.
    requests: watch::Sender<BTreeMap<String, u64>>,
}

impl HistoryProxy {
    /// Starts a proxy that delays each request by `delay`. It also serves `extra_blobs`, given by versioned hash, as a beacon
    /// node.
    ///
    /// # Errors
    /// When no port can be bound.
    pub async fn start(l1: &DevL1Info, delay: Duration, extra_blobs: BTreeMap<B256, Vec<u8>>) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.context("a port for the proxy")?;
        let url = format!("http://{}", listener.local_addr()?);
        let response = |blob| Bytes::from(format!(r#"{{"data":["{}"]}}"#, alloy::hex::encode_prefixed(blob)));
        let state = Arc::new(ProxyState {
            l1: l1.clone(),
            client: reqwest::Client::builder().no_proxy().build()?,
            delay,
            beacon_responses: extra_blobs.into_iter().map(|(hash, blob)| (hash, response(blob))).collect(),
            expired: watch::Sender::default(),
            requests: watch::Sender::default(),
        });
        let (router, mut task) = (Router::new().fallback(handle_request).with_state(Arc::clone(&state)), JoinSet::new());
        task.spawn(async move {
            if let Err(fault) = axum::serve(listener.tap_io(|stream| drop(stream.set_nodelay(true))), router).await {
                tracing::warn!(%fault, "the proxy ended");
            }
        });
        Ok(Self { url, state, _task: task })
    }

    /// Makes `replica` use only this proxy from its next start on.
    pub fn connect(&self, replica: &mut ReplicaProcess) {
        replica.set_env("ETHEREUM_HOSTS", &self.url);
        replica.unset_env("BLOB_FILE_STORE_URLS");
        let source = if self.state.beacon_responses.is_empty() { "BLOB_FILE_STORE_URLS" } else { "L1_CONSENSUS_HOST_URLS" };
        replica.set_env(source, &self.url);
    }

    /// Stops serving the blobs with these versioned hashes.
    pub fn expire(&self, hashes: impl IntoIterator<Item = B256>) {
        self.state.expired.send_modify(|expired| expired.extend(hashes));
    }

    /// Returns the number of requests so far, by JSON-RPC method. Requests for blobs count as `blob`.
    pub fn requests(&self) -> BTreeMap<String, u64> {
        self.state.requests.borrow().clone()
    }
}

async fn handle_request(State(state): State<Arc<ProxyState>>, method: Method, uri: Uri, body: Bytes) -> Response {
    tokio::time::sleep(state.delay).await;
    let answered = if method == Method::POST { state.call(body).await } else { state.blob(&uri.to_string()).await };
    answered.unwrap_or_else(|_| StatusCode::BAD_GATEWAY.into_response())
}

impl ProxyState {
    async fn call(&self, body: Bytes) -> Result<Response> {
        let call: Value = serde_json::from_slice(&body)?;
        let method = call["method"].as_str().unwrap_or_default();
        self.count(method);
        if method == "anvil_getBlobByHash" && self.is_expired(last_hash(call["params"][0].as_str().unwrap_or_default())) {
            return Ok(Json(json!({"jsonrpc": "2.0", "id": call["id"], "result": null})).into_response());
        }
        forward(self.client.post(self.l1.rpc_url.as_str()).header(CONTENT_TYPE, "application/json").body(body)).await
    }

    async fn blob(&self, path: &str) -> Result<Response> {
        self.count("blob");
        let hash = last_hash(path);
        if self.is_expired(hash) {
            return Ok(StatusCode::NOT_FOUND.into_response());
        }
        match hash.and_then(|hash| self.beacon_responses.get(&hash)) {
            Some(response) => Ok(response.clone().into_response()),
            None => forward(self.client.get(self.l1.blob_url.join(path)?)).await,
        }
    }

    fn is_expired(&self, hash: Option<B256>) -> bool {
        hash.is_some_and(|hash| self.expired.borrow().contains(&hash))
    }

    fn count(&self, kind: &str) {
        self.requests.send_modify(|requests| *requests.entry(kind.to_owned()).or_default() += 1);
    }
}

async fn forward(request: reqwest::RequestBuilder) -> Result<Response> {
    let response = request.send().await?;
    Ok((response.status(), response.bytes().await?).into_response())
}

/// Returns the last 32-byte hash in `text`, which is a blob's versioned hash in every kind of request for a blob.
fn last_hash(text: &str) -> Option<B256> {
    text.rsplit_once("0x")?.1.get(..64)?.parse().ok()
}
