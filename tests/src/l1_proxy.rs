//! The proxy between replicas and the development L1. It has a provider's limits ([`ProviderTerms`]), simulates one fault at a time
//! ([`L1ProxyMode`]), counts requests, and serves blobs.

mod blobs;
mod mode;
mod provider;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy::primitives::B256;
use anyhow::{Context, Result};
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Json, Response};
use axum::serve::ListenerExt;
use ollin_dev_l1::DevL1Info;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::chain::parse_quantity;
use crate::clock::now_ms;
use crate::replica::ReplicaProcess;
use blobs::BlobOverrides;
pub use mode::L1ProxyMode;
use provider::Provider;
pub use provider::ProviderTerms;

const FORWARD_TIMEOUT: Duration = Duration::from_secs(60);

/// A running proxy, which stops when it is dropped.
#[derive(Debug)]
pub struct L1Proxy {
    url: String,
    shared: Arc<SharedProxy>,
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct SharedProxy {
    l1: DevL1Info,
    client: reqwest::Client,
    /// The settings and counts, which the test and all connections share.
    state: Mutex<ProxyState>,
}

#[derive(Debug)]
struct ProxyState {
    mode: L1ProxyMode,
    provider: Provider,
    blobs: BlobOverrides,
    requests: BTreeMap<String, u64>,
    /// The number of L1's newest block when a client last asked for it. The provider counts its history from there.
    head: u64,
}

impl L1Proxy {
    /// Starts a proxy on loopback, without limits and without a fault.
    ///
    /// # Errors
    /// When no port can be bound.
    pub async fn start(l1: &DevL1Info) -> Result<Self> {
        Self::start_at(Ipv4Addr::LOCALHOST, l1, ProviderTerms::default()).await
    }

    /// Starts a proxy at the address `host`, with a provider's terms.
    ///
    /// # Errors
    /// When no port can be bound.
    pub async fn start_at(host: Ipv4Addr, l1: &DevL1Info, terms: ProviderTerms) -> Result<Self> {
        let listener = TcpListener::bind((host, 0)).await.context("a port for an L1 endpoint")?;
        let url = format!("http://{}", listener.local_addr()?);
        let (mode, provider) = (L1ProxyMode::default(), Provider::new(terms));
        let state =
            Mutex::new(ProxyState { mode, provider, blobs: BlobOverrides::default(), requests: BTreeMap::new(), head: 0 });
        let client = reqwest::Client::builder().timeout(FORWARD_TIMEOUT).no_proxy().build()?;
        let shared = Arc::new(SharedProxy { l1: l1.clone(), client, state });
        let (router, mut task) = (Router::new().fallback(handle_request).with_state(Arc::clone(&shared)), JoinSet::new());
        task.spawn(async move {
            if let Err(fault) = axum::serve(listener.tap_io(|stream| drop(stream.set_nodelay(true))), router).await {
                tracing::warn!(%fault, "an L1 endpoint ended");
            }
        });
        Ok(Self { url, shared, _task: task })
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Makes `replica` get L1 and blobs only from this proxy, from its next start on.
    pub fn connect(&self, replica: &mut ReplicaProcess) {
        replica.set_env("ETHEREUM_HOSTS", &self.url);
        replica.unset_env("BLOB_FILE_STORE_URLS");
        let source =
            if self.shared.state.lock().blobs.is_beacon_node() { "L1_CONSENSUS_HOST_URLS" } else { "BLOB_FILE_STORE_URLS" };
        replica.set_env(source, &self.url);
    }

    /// Switches the proxy to `mode` for all later requests.
    pub fn set(&self, mode: L1ProxyMode) {
        self.shared.state.lock().mode = mode;
    }

    /// Serves these blobs, given by versioned hash, as a beacon node.
    pub fn add_blobs(&self, blobs: BTreeMap<B256, Vec<u8>>) {
        blobs.into_iter().for_each(|(hash, blob)| self.shared.state.lock().blobs.add(hash, &blob));
    }

    /// Stops serving the blobs with these versioned hashes.
    pub fn expire(&self, hashes: impl IntoIterator<Item = B256>) {
        self.shared.state.lock().blobs.expired.extend(hashes);
    }

    /// Returns the number of requests so far, by JSON-RPC method. Each request in a batch counts, and those for blobs count as `blob`.
    pub fn requests(&self) -> BTreeMap<String, u64> {
        self.shared.state.lock().requests.clone()
    }
}

async fn handle_request(State(proxy): State<Arc<SharedProxy>>, method: Method, uri: Uri, body: Bytes) -> Response {
    let delay = proxy.state.lock().provider.terms.delay;
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    if proxy.state.lock().mode == L1ProxyMode::Down {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let answered = if method == Method::POST { proxy.call(&body).await } else { proxy.blob(&uri.to_string()).await };
    answered.unwrap_or_else(|_| StatusCode::BAD_GATEWAY.into_response())
}

impl SharedProxy {
    async fn call(&self, body: &[u8]) -> Result<Response> {
        let request: Value = serde_json::from_slice(body)?;
        let calls = request.as_array().map_or(std::slice::from_ref(&request), Vec::as_slice);
        let mut answers = Vec::new();
        for call in calls {
            match self.admit(call) {
                Ok(mode) => answers.push(self.answer(mode, call.clone()).await?),
                Err(refusal) => return Ok(refusal.into_response()),
            }
        }
        Ok(Json(if request.is_array() { Value::Array(answers) } else { answers.remove(0) }).into_response())
    }

    /// Counts a request, and returns the mode in which to answer it or the provider's refusal.
    fn admit(&self, request: &Value) -> Result<L1ProxyMode, provider::Refusal> {
        let ProxyState { mode, provider, requests, head, .. } = &mut *self.state.lock();
        *requests.entry(method_of(request).to_owned()).or_default() += 1;
        provider.refusal(request, *head, Instant::now()).map_or(Ok(mode.of_member(requests.values().sum())), Err)
    }

    async fn answer(&self, mode: L1ProxyMode, mut request: Value) -> Result<Value> {
        let (method, asks_for_head) = (method_of(&request).to_owned(), request["params"][0] == "latest");
        let is_expired = method == "anvil_getBlobByHash" && self.state.lock().blobs.is_expired(&request["params"].to_string());
        if let Some(mut instead) = is_expired.then(|| json!({"result": null})).or_else(|| mode.fake_response(&request)) {
            (instead["jsonrpc"], instead["id"]) = (json!("2.0"), request["id"].take());
            return Ok(instead);
        }
        let (mode, head) = if let L1ProxyMode::LateBlocks(delay) = mode {
            let (number, age) = self.head().await?;
            (L1ProxyMode::Lag(u64::from(age < delay)), number)
        } else if matches!(mode, L1ProxyMode::Lag(_) | L1ProxyMode::LogsLag(_)) {
            (mode, self.head().await?.0)
        } else {
            (mode, 0)
        };
        mode.rewrite_request(&mut request, head);
        let mut answer = self.ask(&request).await?;
        if asks_for_head && let Ok(number) = parse_quantity(&answer["result"]["number"]) {
            self.state.lock().head = number;
        }
        mode.rewrite_response(&method, head, &mut answer);
        Ok(answer)
    }

    async fn blob(&self, path: &str) -> Result<Response> {
        let own_response = {
            let mut state = self.state.lock();
            *state.requests.entry("blob".to_owned()).or_default() += 1;
            if state.blobs.is_expired(path) {
                return Ok(StatusCode::NOT_FOUND.into_response());
            }
            state.blobs.beacon_response(path)
        };
        if let Some(response) = own_response {
            return Ok(response.into_response());
        }
        let response = self.client.get(self.l1.blob_url.join(path)?).send().await?;
        Ok((response.status(), response.bytes().await?).into_response())
    }

    /// Returns the number and the age of L1's newest block.
    async fn head(&self) -> Result<(u64, Duration)> {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["latest", false]});
        let block = &self.ask(&request).await?["result"];
        let age = Duration::from_millis(now_ms()).saturating_sub(Duration::from_secs(parse_quantity(&block["timestamp"])?));
        Ok((parse_quantity(&block["number"])?, age))
    }

    async fn ask(&self, request: &Value) -> Result<Value> {
        Ok(self.client.post(self.l1.rpc_url.as_str()).json(request).send().await?.json().await?)
    }
}

fn method_of(request: &Value) -> &str {
    request["method"].as_str().unwrap_or_default()
}
