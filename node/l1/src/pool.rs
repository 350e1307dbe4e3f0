//! Several HTTP endpoints in order, as one transport.
//!
//! alloy's own fallback layer asks several endpoints at once and takes the first packet, also when that is an error, and with one
//! active endpoint it never moves on. Here a request goes to one endpoint at a time, in the configured order, those that are down
//! or behind last; it moves on when an endpoint cannot be reached, times out, is overloaded or talks nonsense. A contract's refusal is an
//! answer and ends the walk; any other JSON-RPC error (no such method, no such state) is told only if no other endpoint does better.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use alloy::rpc::json_rpc::{RequestPacket, Response, ResponsePacket, ResponsePayload};
use alloy::transports::{TransportError, TransportErrorKind, TransportFut};
use reqwest::StatusCode;
use tokio::time::Instant;
use tower::Service;
use url::Url;

use crate::endpoint::{Endpoint, EndpointHead, EndpointStatus, lag};
use crate::http::{HttpError, back_off, read_body, refusal, within};
use crate::redaction::clean;

/// Largest JSON-RPC answer that is read.
const ANSWER_LIMIT: usize = 64 << 20;
/// JSON-RPC code of a contract's refusal.
const REVERTED: i64 = 3;
/// Rank of an endpoint that serves another chain.
const FOREIGN: u8 = 3;
/// "Limit exceeded" (EIP-1474): mostly that of requests.
const LIMIT_EXCEEDED: i64 = -32005;
/// What is always tried, also at an endpoint that rests: it decides a slot.
const SEND: &str = "eth_sendRawTransaction";
/// The methods for which Infura and Besu mean another limit: of blocks, of results, of gas.
const WITH_OWN_LIMITS: [&str; 2] = ["eth_getLogs", SEND];

/// One endpoint's failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointFailure {
    /// Scheme, host and port.
    pub url_redacted: String,
    /// What happened.
    pub reason: String,
}

/// Every endpoint failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("no L1 endpoint answered: {}", list(.failures))]
pub struct PoolExhausted {
    /// In the order in which they were asked.
    pub failures: Vec<EndpointFailure>,
}

fn list(failures: &[EndpointFailure]) -> String {
    let parts: Vec<String> = failures.iter().map(|failure| format!("{} ({})", failure.url_redacted, failure.reason)).collect();
    parts.join(", ")
}

impl PoolExhausted {
    /// Takes the error back out of alloy's wrapping.
    pub(crate) fn of(kind: &TransportErrorKind) -> Option<Self> {
        kind.as_custom().and_then(|error| error.downcast_ref::<Self>()).cloned()
    }
}

/// The endpoints. Cheap to clone; all clones share what is known of their health.
#[derive(Clone, Debug)]
pub struct Pool {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    endpoints: Vec<Arc<Endpoint>>,
    client: reqwest::Client,
    request_timeout: Duration,
    /// The chain that every endpoint must serve, if that is known.
    chain_id: Option<u64>,
    /// The rollup's slot in seconds, for the judgement of lag; 0 until the rollup is known.
    slot_duration: AtomicU64,
}

impl Pool {
    /// A pool over `urls`, in order of preference; each may take `request_timeout` for a request, and is asked for nothing else if it
    /// serves another chain than `chain_id`.
    pub fn new(urls: Vec<Url>, client: reqwest::Client, request_timeout: Duration, chain_id: Option<u64>) -> Self {
        let endpoints = urls.into_iter().map(|url| Arc::new(Endpoint::new(url))).collect();
        Self { inner: Arc::new(Inner { endpoints, client, request_timeout, chain_id, slot_duration: AtomicU64::new(0) }) }
    }

    /// A pool of one of the endpoints: nothing else answers in its place. What is known of its health is shared.
    pub(crate) fn only(&self, endpoint: &Arc<Endpoint>) -> Self {
        let Inner { client, request_timeout, chain_id, .. } = self.inner.as_ref();
        let (client, slot_duration) = (client.clone(), AtomicU64::new(0));
        let endpoints = vec![Arc::clone(endpoint)];
        let inner = Inner { endpoints, client, request_timeout: *request_timeout, chain_id: *chain_id, slot_duration };
        Self { inner: Arc::new(inner) }
    }

    /// Status of each endpoint, in the configured order.
    pub fn status(&self) -> Vec<EndpointStatus> {
        let best = self.best_head();
        let slot_duration = self.slot_duration();
        self.endpoints().iter().map(|endpoint| endpoint.status(best, slot_duration)).collect()
    }

    pub(crate) fn endpoints(&self) -> &[Arc<Endpoint>] {
        &self.inner.endpoints
    }

    pub(crate) fn chain_id(&self) -> Option<u64> {
        self.inner.chain_id
    }

    pub(crate) fn set_slot_duration(&self, seconds: u64) {
        self.inner.slot_duration.store(seconds, Ordering::Relaxed);
    }

    fn slot_duration(&self) -> Option<u64> {
        Some(self.inner.slot_duration.load(Ordering::Relaxed)).filter(|seconds| *seconds > 0)
    }

    /// The best head among endpoints that are up.
    pub(crate) fn best_head(&self) -> Option<EndpointHead> {
        let heads = self.endpoints().iter().filter_map(|endpoint| {
            let health = endpoint.health.lock();
            health.head().filter(|_| !health.is_down() && !health.is_foreign())
        });
        heads.max_by_key(|head| head.number)
    }

    /// Endpoints in the order in which to ask them: those in step, those behind, those that are down. None of these is left out: when
    /// all are down, an attempt is better than an error. One of another chain is asked only where there is no other: its answers tell what is
    /// wrong.
    pub(crate) fn order(&self) -> Vec<&Arc<Endpoint>> {
        let best = self.best_head();
        let slot_duration = self.slot_duration();
        let mut ordered: Vec<(u8, &Arc<Endpoint>)> = self
            .endpoints()
            .iter()
            .map(|endpoint| {
                let health = endpoint.health.lock();
                let behind = health.head().zip(best).is_some_and(|(head, best)| lag(head, best, slot_duration).is_some());
                let rank = if health.is_down() { 2 } else { u8::from(behind) };
                (if health.is_foreign() { FOREIGN } else { rank }, endpoint)
            })
            .collect();
        ordered.sort_by_key(|(rank, _)| *rank);
        if ordered.first().is_some_and(|(rank, _)| *rank < FOREIGN) {
            ordered.retain(|(rank, _)| *rank < FOREIGN);
        }
        ordered.into_iter().map(|(_, endpoint)| endpoint).collect()
    }

    /// How many of them are up and not behind.
    pub(crate) fn in_step(&self) -> usize {
        self.status().iter().filter(|status| status.healthy).count()
    }

    async fn walk(self, packet: RequestPacket) -> Result<ResponsePacket, TransportError> {
        let (mut failures, mut error) = (Vec::new(), None);
        for endpoint in self.order() {
            // Who is down is not waited for where there is an answer.
            if error.is_some() && endpoint.health.lock().is_down() {
                break;
            }
            match self.ask(endpoint, &packet).await {
                Ok(answer) if is_final(&answer) => return Ok(answer),
                Ok(answer) => {
                    error.get_or_insert(answer);
                }
                Err(error) => {
                    failures.push(EndpointFailure { url_redacted: endpoint.redacted.clone(), reason: error.to_string() });
                }
            }
        }
        error.ok_or_else(|| TransportErrorKind::custom(PoolExhausted { failures }))
    }

    /// Asks one endpoint and notes its health.
    pub(crate) async fn ask(&self, endpoint: &Endpoint, packet: &RequestPacket) -> Result<ResponsePacket, HttpError> {
        let resting = endpoint.health.lock().resting(Instant::now());
        if let Some(said) = resting.filter(|_| packet.method_names().all(|method| method != SEND)) {
            return Err(HttpError::Resting { said });
        }
        let answer = within(self.inner.request_timeout, self.exchange(endpoint, packet)).await;
        match &answer {
            Ok(_) => {
                if endpoint.health.lock().answered() {
                    tracing::info!(endpoint = %endpoint.redacted, "L1 endpoint answers again");
                }
            }
            Err(error) => {
                metrics::counter!("ollin_l1_endpoint_failures_total", "endpoint" => endpoint.redacted.clone()).increment(1);
                if endpoint.health.lock().failed(error.to_string(), Instant::now()) {
                    tracing::warn!(endpoint = %endpoint.redacted, %error, "L1 endpoint is passed over");
                }
                if let HttpError::Status { rest: Some(rest), .. } | HttpError::RateLimited { rest: Some(rest), .. } = error {
                    endpoint.health.lock().rest(*rest, Instant::now());
                }
            }
        }
        answer
    }

    async fn exchange(&self, endpoint: &Endpoint, packet: &RequestPacket) -> Result<ResponsePacket, HttpError> {
        let request = self.inner.client.post(endpoint.url.clone()).json(packet).headers(packet.headers());
        let response = request.send().await?;
        let status = response.status();
        if is_endpoint_failure(status) {
            return Err(refusal(response, &endpoint.url, &packet.headers()).await);
        }
        let body = read_body(response, ANSWER_LIMIT).await?;
        // A JSON-RPC error may come under HTTP 400: what counts is that the body is a JSON-RPC answer.
        let mut answer: ResponsePacket =
            serde_json::from_slice(&body).map_err(|_| HttpError::NoJsonRpc { status: status.as_u16() })?;
        if let ResponsePacket::Single(Response { payload: ResponsePayload::Failure(error), .. }) = &mut answer {
            error.message = clean(&error.message, &endpoint.url, []).into();
            let rest = error.data.as_ref().and_then(|data| back_off(&serde_json::from_str(data.get()).ok()?));
            let has_own_limits = packet.method_names().any(|method| WITH_OWN_LIMITS.contains(&method));
            if error.code == 429 || rest.is_some() || (error.code == LIMIT_EXCEEDED && !has_own_limits) {
                return Err(HttpError::RateLimited { code: error.code, said: error.message.to_string(), rest });
            }
        }
        Ok(answer)
    }
}

/// Whether no other endpoint would answer anything else: a result, or a contract's refusal.
fn is_final(answer: &ResponsePacket) -> bool {
    answer.as_error().is_none_or(|error| error.code == REVERTED || error.as_revert_data().is_some())
}

/// Statuses that speak about the endpoint or our account there, not about the request.
fn is_endpoint_failure(status: StatusCode) -> bool {
    let ours = [
        StatusCode::UNAUTHORIZED,
        StatusCode::PAYMENT_REQUIRED,
        StatusCode::FORBIDDEN,
        StatusCode::PROXY_AUTHENTICATION_REQUIRED,
        StatusCode::REQUEST_TIMEOUT,
        StatusCode::TOO_MANY_REQUESTS,
    ];
    status.is_server_error() || status.is_redirection() || ours.contains(&status)
}

impl Service<RequestPacket> for Pool {
    type Response = ResponsePacket;
    type Error = TransportError;
    type Future = TransportFut<'static>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, packet: RequestPacket) -> Self::Future {
        Box::pin(self.clone().walk(packet))
    }
}

#[cfg(test)]
mod tests;
