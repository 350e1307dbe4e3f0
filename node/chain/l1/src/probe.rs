//! The background task that polls every endpoint's head. It detects endpoints that have recovered and endpoints that lag.

use std::time::Duration;

use alloy::primitives::{U64, U256};
use alloy::rpc::json_rpc::{Id, Request, RequestPacket, ResponsePacket, ResponsePayload, RpcSend};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior};

use crate::endpoint::{ChainIdCheck, EndpointHead, PoolEndpoint};
use crate::pool::EndpointPool;

/// The owner of the probing task. Dropping it stops the task.
#[derive(Debug)]
pub(crate) struct Prober(JoinHandle<()>);

impl Prober {
    /// Starts probing the endpoints every `interval`. An endpoint that is down is probed only once its backoff has ended.
    pub(crate) fn start(pool: EndpointPool, interval: Duration) -> Self {
        Self(tokio::spawn(async move {
            let mut tick = tokio::time::interval(interval);
            tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tick.tick().await;
                probe_due(&pool).await;
            }
        }))
    }
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Probes all endpoints that are not in backoff, concurrently.
pub(crate) async fn probe_due(pool: &EndpointPool) {
    let now = Instant::now();
    let due = pool.endpoints().iter().filter(|endpoint| endpoint.health.lock().is_due(now));
    futures::future::join_all(due.map(|endpoint| probe(pool, endpoint))).await;
}

pub(crate) async fn probe(pool: &EndpointPool, endpoint: &PoolEndpoint) {
    if let Some(expected) = pool.chain_id() {
        let is_known = endpoint.health.lock().is_chain_known();
        if !is_known && let Some(packet) = request("eth_chainId", ()) {
            let Ok(answer) = pool.request_from(endpoint, &packet).await else { return };
            let Some(found) = result::<U64>(&answer).map(|found| found.to::<u64>()) else { return };
            endpoint.health.lock().record_chain(ChainIdCheck::of(found, expected));
            if found != expected {
                tracing::error!(endpoint = %endpoint.redacted, found, expected, "this L1 endpoint serves another chain and is not used");
            }
        }
        if endpoint.health.lock().is_wrong_chain() {
            return;
        }
    }
    let Some(packet) = request("eth_getBlockByNumber", ("latest", false)) else { return };
    let Ok(answer) = pool.request_from(endpoint, &packet).await else {
        return;
    };
    match head_of(&answer) {
        Some(head) => endpoint.health.lock().record_head(head),
        None => {
            endpoint.health.lock().record_failure("its response has no latest block".to_owned(), Instant::now());
        }
    }
}

fn request(method: &'static str, parameters: impl RpcSend) -> Option<RequestPacket> {
    Request::new(method, Id::Number(0), parameters).serialize().ok().map(RequestPacket::Single)
}

fn result<T: DeserializeOwned>(answer: &ResponsePacket) -> Option<T> {
    let ResponsePacket::Single(response) = answer else {
        return None;
    };
    let ResponsePayload::Success(body) = &response.payload else {
        return None;
    };
    serde_json::from_str(body.get()).ok()
}

/// The two fields of an L1 block that a probe reads.
#[derive(Deserialize)]
struct ProbedHead {
    number: U64,
    timestamp: U256,
}

pub(crate) fn head_of(answer: &ResponsePacket) -> Option<EndpointHead> {
    let head: ProbedHead = result(answer)?;
    Some(EndpointHead { number: head.number.to::<u64>(), timestamp: u64::try_from(head.timestamp).ok()? })
}
