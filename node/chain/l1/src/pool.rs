//! An alloy transport that fails over between several HTTP endpoints.
//!
//! A request goes to one endpoint at a time, in the configured order. Endpoints that are down or lagging come last. The pool
//! tries the next endpoint if the current endpoint is unreachable, times out, is overloaded or sends an invalid response. A
//! contract revert is a final response. Any other JSON-RPC error (such as an unknown method or missing state) is returned only if
//! no other endpoint succeeds. The result `null` counts as such an error, unless it means that a block or a transaction does not
//! exist. If no endpoint responds and one has only limited the rate of requests, the request waits a second and is tried again.
//! Providers also fail a few requests at random, so the last endpoint that is up gets several tries.
//!
//! Alloy's own fallback layer does not fit. It queries several endpoints at once and takes the first response even if that is an
//! error, and with one active endpoint it never fails over.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use alloy::rpc::json_rpc::{RequestPacket, ResponsePacket};
use alloy::transports::{TransportError, TransportErrorKind, TransportFut};
use tokio::time::Instant;
use tower::Service;
use url::Url;

use crate::endpoint::{EndpointHead, EndpointStatus, PoolEndpoint, lag};
use crate::endpoint_health::EndpointState;
use crate::exchange::{Exchange, is_final};
use crate::http::{HttpError, with_timeout};
use crate::probe::{chain_id_of, head_of, request};

/// The number of times that a request waits for an endpoint that has answered "too many requests".
const MAX_WAITS: u32 = 3;
/// The number of times that a request is repeated at the last endpoint that is up, if that fails it.
const MAX_RETRIES: u32 = 3;
/// The sort rank of an endpoint that serves another chain or whose blocks lie in the future. It comes after all other endpoints.
const UNUSABLE_RANK: u8 = 3;
/// The RPC method that sends a transaction. Unlike other methods, it is sent even to an endpoint that has requested a pause
/// (`Retry-After`), because a slot depends on it.
pub(crate) const SEND_METHOD: &str = "eth_sendRawTransaction";
const CHAIN_ID_METHOD: &str = "eth_chainId";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointFailure {
    /// The endpoint's scheme, host and port.
    pub url_redacted: String,
    pub reason: String,
}

/// An error for a request that failed on every endpoint.
#[derive(Clone, Debug, thiserror::Error)]
#[error("no L1 endpoint answered: {}", list(.failures))]
pub struct PoolExhausted {
    /// The failures, in the order in which the endpoints were tried.
    pub failures: Vec<EndpointFailure>,
}

fn list(failures: &[EndpointFailure]) -> String {
    let parts: Vec<String> = failures.iter().map(|failure| format!("{} ({})", failure.url_redacted, failure.reason)).collect();
    parts.join(", ")
}

impl PoolExhausted {
    /// Returns the `PoolExhausted` inside an alloy transport error, if there is one. Alloy erases the error's type, and callers
    /// need it to distinguish an unreachable L1 from other transport errors.
    pub(crate) fn of(kind: &TransportErrorKind) -> Option<Self> {
        kind.as_custom().and_then(|error| error.downcast_ref::<Self>()).cloned()
    }
}

/// The L1 endpoints, used as one transport with failover. The pool is cheap to clone, and all clones share the endpoints' health.
#[derive(Clone, Debug)]
pub struct EndpointPool {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    endpoints: Vec<Arc<PoolEndpoint>>,
    client: reqwest::Client,
    request_timeout: Duration,
    /// The id of the chain that every endpoint must serve, if it is known.
    chain_id: Option<u64>,
    /// The rollup's slot length in seconds, used to decide whether an endpoint lags. It is 0 until the rollup is known.
    slot_duration: AtomicU64,
    /// The number of times that a request may wait for the end of an endpoint's pause.
    max_waits: u32,
}

impl EndpointPool {
    /// Creates a pool of the endpoints `urls`, in order of preference. Each request to an endpoint times out after
    /// `request_timeout`. An endpoint that turns out to serve a chain other than `chain_id` is not used.
    pub fn new(urls: Vec<Url>, client: reqwest::Client, request_timeout: Duration, chain_id: Option<u64>) -> Self {
        let endpoints = urls.into_iter().map(|url| Arc::new(PoolEndpoint::new(url))).collect();
        let slot_duration = AtomicU64::new(0);
        Self { inner: Arc::new(Inner { endpoints, client, request_timeout, chain_id, slot_duration, max_waits: MAX_WAITS }) }
    }

    /// Returns a pool that contains only `endpoint`, and therefore never fails over. The endpoint's health is shared with this
    /// pool.
    pub(crate) fn only(&self, endpoint: &Arc<PoolEndpoint>) -> Self {
        // A caller that has another endpoint to ask should not wait for this one.
        self.with_one_endpoint(endpoint, if self.has_other_up(endpoint) { 0 } else { self.inner.max_waits })
    }

    /// Returns a pool like [`Self::only`] for a caller that needs this endpoint's own answer. The endpoint gets the retries and
    /// waits of a last resort, even if other endpoints are up.
    pub(crate) fn only_with_retries(&self, endpoint: &Arc<PoolEndpoint>) -> Self {
        self.with_one_endpoint(endpoint, self.inner.max_waits)
    }

    fn with_one_endpoint(&self, endpoint: &Arc<PoolEndpoint>, max_waits: u32) -> Self {
        let Inner { client, request_timeout, chain_id, .. } = self.inner.as_ref();
        let (client, slot_duration) = (client.clone(), AtomicU64::new(0));
        let endpoints = vec![Arc::clone(endpoint)];
        let inner = Inner { endpoints, client, request_timeout: *request_timeout, chain_id: *chain_id, slot_duration, max_waits };
        Self { inner: Arc::new(inner) }
    }

    fn has_other_up(&self, endpoint: &PoolEndpoint) -> bool {
        self.endpoints().iter().any(|other| !std::ptr::eq(other.as_ref(), endpoint) && other.health.lock().is_usable())
    }

    /// Returns the status of each endpoint, in the configured order.
    pub fn status(&self) -> Vec<EndpointStatus> {
        let best = self.best_head();
        let slot_duration = self.slot_duration();
        self.endpoints().iter().map(|endpoint| endpoint.status(best, slot_duration)).collect()
    }

    pub(crate) fn endpoints(&self) -> &[Arc<PoolEndpoint>] {
        &self.inner.endpoints
    }

    pub(crate) fn chain_id(&self) -> Option<u64> {
        self.inner.chain_id
    }

    pub(crate) fn request_timeout(&self) -> Duration {
        self.inner.request_timeout
    }

    pub(crate) fn set_slot_duration(&self, seconds: u64) {
        self.inner.slot_duration.store(seconds, Ordering::Relaxed);
    }

    fn slot_duration(&self) -> Option<u64> {
        Some(self.inner.slot_duration.load(Ordering::Relaxed)).filter(|seconds| *seconds > 0)
    }

    /// Returns the highest head among the endpoints that are up.
    pub(crate) fn best_head(&self) -> Option<EndpointHead> {
        let heads = self.endpoints().iter().filter_map(|endpoint| {
            let health = endpoint.health.lock();
            health.head().filter(|_| health.is_usable())
        });
        heads.max_by_key(|head| head.number)
    }

    /// Returns the endpoints in the order in which to try them: healthy, then lagging, then down. Endpoints that are down are
    /// included, because trying them is better than failing outright. Endpoints of another chain or time are included only if
    /// there are no others, so that the misconfiguration shows in their responses or errors.
    pub(crate) fn order(&self) -> Vec<&Arc<PoolEndpoint>> {
        let best = self.best_head();
        let slot_duration = self.slot_duration();
        let mut ordered: Vec<(u8, &Arc<PoolEndpoint>)> = self
            .endpoints()
            .iter()
            .map(|endpoint| {
                let health = endpoint.health.lock();
                let behind = health.head().zip(best).is_some_and(|(head, best)| lag(head, best, slot_duration).is_some());
                let rank = if health.state() == EndpointState::Up { u8::from(behind) } else { 2 };
                (if health.state() == EndpointState::OtherChain || health.is_ahead { UNUSABLE_RANK } else { rank }, endpoint)
            })
            .collect();
        ordered.sort_by_key(|(rank, _)| *rank);
        if ordered.first().is_some_and(|(rank, _)| *rank < UNUSABLE_RANK) {
            ordered.retain(|(rank, _)| *rank < UNUSABLE_RANK);
        }
        ordered.into_iter().map(|(_, endpoint)| endpoint).collect()
    }

    pub(crate) fn healthy_count(&self) -> usize {
        self.status().iter().filter(|status| status.healthy).count()
    }

    async fn request(self, packet: RequestPacket) -> Result<ResponsePacket, TransportError> {
        let mut waits = 0;
        loop {
            let exhausted = match self.request_with_failover(&packet).await {
                Ok(answer) => return Ok(answer),
                Err(exhausted) => exhausted,
            };
            let pauses = self.order().into_iter().filter_map(|endpoint| {
                let health = endpoint.health.lock();
                health.pause_end(Instant::now()).filter(|_| health.state() == EndpointState::BrieflyPaused)
            });
            let Some(end) = pauses.min().filter(|_| waits < self.inner.max_waits) else {
                return Err(TransportErrorKind::custom(exhausted));
            };
            waits += 1;
            tokio::time::sleep_until(end).await;
        }
    }

    async fn request_with_failover(&self, packet: &RequestPacket) -> Result<ResponsePacket, PoolExhausted> {
        let (mut failures, mut error) = (Vec::new(), None);
        for endpoint in self.order() {
            // Do not wait for an endpoint that is down if another endpoint has already returned a JSON-RPC error.
            if error.is_some() && endpoint.health.lock().state() > EndpointState::BrieflyPaused {
                continue;
            }
            match self.request_from(endpoint, packet).await {
                Ok(answer) if is_final(&answer) => return Ok(answer),
                Ok(answer) => {
                    error.get_or_insert(answer);
                }
                Err(error) => {
                    failures.push(EndpointFailure { url_redacted: endpoint.redacted.clone(), reason: error.to_string() });
                }
            }
        }
        error.ok_or(PoolExhausted { failures })
    }

    /// Sends a request to one endpoint and updates the endpoint's health.
    ///
    /// A newest block that does not continue the endpoint's chain is returned only after the chain id has been read again. A proxy
    /// can switch an endpoint to another chain at any time.
    pub(crate) async fn request_from(
        &self,
        endpoint: &PoolEndpoint,
        packet: &RequestPacket,
    ) -> Result<ResponsePacket, HttpError> {
        let answer = self.send_to(endpoint, packet).await?;
        let Some(head) = asks_for_head(packet).then_some(&answer).and_then(head_of) else { return Ok(answer) };
        if !endpoint.health.lock().continues_chain(head) {
            self.check_chain(endpoint).await?;
        }
        let mut health = endpoint.health.lock();
        if health.state() == EndpointState::OtherChain {
            return Err(HttpError::Skipped { said: health.last_error().unwrap_or_default() });
        }
        health.record_answer(head);
        Ok(answer)
    }

    /// Reads the endpoint's chain id, and records whether it is the expected one.
    pub(crate) async fn check_chain(&self, endpoint: &PoolEndpoint) -> Result<(), HttpError> {
        let Some((expected, packet)) = self.chain_id().zip(request(CHAIN_ID_METHOD, ())) else { return Ok(()) };
        let found = chain_id_of(&self.send_to(endpoint, &packet).await?);
        let found = found.ok_or_else(|| HttpError::Skipped { said: "it does not report its chain id".to_owned() })?;
        let mut health = endpoint.health.lock();
        match (health.state() == EndpointState::OtherChain, found == expected) {
            (false, false) => {
                tracing::error!(endpoint = %endpoint.redacted, found, expected, "this L1 endpoint serves another chain and is not used")
            }
            (true, true) => tracing::info!(endpoint = %endpoint.redacted, "this L1 endpoint serves the right chain again"),
            (false, true) | (true, false) => {}
        }
        health.record_chain(found, expected, Instant::now());
        Ok(())
    }

    async fn send_to(&self, endpoint: &PoolEndpoint, packet: &RequestPacket) -> Result<ResponsePacket, HttpError> {
        let is_working = {
            let health = endpoint.health.lock();
            let never_calls = |wanted| packet.method_names().all(|method| method != wanted);
            if (health.state() == EndpointState::OtherChain && never_calls(CHAIN_ID_METHOD))
                || (health.pause_end(Instant::now()).is_some() && never_calls(SEND_METHOD))
            {
                return Err(HttpError::Skipped { said: health.last_error().unwrap_or_default() });
            }
            health.state() <= EndpointState::Paused
        };
        // A pool of one endpoint does not wait if its caller has another endpoint to ask.
        let is_last_resort = self.inner.max_waits > 0 && !self.has_other_up(endpoint);
        let retries = if is_working && is_last_resort { MAX_RETRIES } else { 0 };
        let exchange = Exchange { client: &self.inner.client, url: &endpoint.url, packet, is_working };
        let answer = with_timeout(&endpoint.url, self.inner.request_timeout, exchange.with_retries(retries)).await;
        match &answer {
            Ok(_) => {
                if endpoint.health.lock().record_success() {
                    tracing::info!(endpoint = %endpoint.redacted, "L1 endpoint answers again");
                }
            }
            Err(error) => {
                metrics::counter!("ollin_l1_endpoint_failures_total", "endpoint" => endpoint.redacted.clone()).increment(1);
                if endpoint.health.lock().record_failure(error.to_string(), Instant::now()) {
                    tracing::warn!(endpoint = %endpoint.redacted, %error, "L1 endpoint failed and is tried last until it recovers");
                }
                if let Some(pause) = error.pause() {
                    endpoint.health.lock().record_pause(pause, Instant::now());
                }
            }
        }
        answer
    }
}

/// Checks whether the packet is a single request for the newest block.
fn asks_for_head(packet: &RequestPacket) -> bool {
    let RequestPacket::Single(request) = packet else { return false };
    request.method() == "eth_getBlockByNumber" && request.params().is_some_and(|params| params.get().starts_with(r#"["latest""#))
}

impl Service<RequestPacket> for EndpointPool {
    type Response = ResponsePacket;
    type Error = TransportError;
    type Future = TransportFut<'static>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, packet: RequestPacket) -> Self::Future {
        Box::pin(self.clone().request(packet))
    }
}

#[cfg(test)]
mod tests;
