//! Asks single endpoints for their heads. This detects endpoints that have recovered and endpoints that lag.

use std::time::Duration;

use alloy::primitives::{U64, U256};
use alloy::rpc::json_rpc::{Id, Request, RequestPacket, ResponsePacket, ResponsePayload, RpcSend};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, MissedTickBehavior};

use crate::endpoint::{EndpointHead, PoolEndpoint};
use crate::endpoint_health::{EndpointState, INITIAL_BACKOFF};
use crate::pool::EndpointPool;

/// Records the head of every endpoint once a block, forever. All are recorded at the same moments, so that they can be compared,
/// and none waits for another. An endpoint that has failed gets one more probe between two blocks once its backoff has ended, so
/// that one failed request does not count against it for a whole block.
pub(crate) async fn probe_each_block(pool: EndpointPool, block_time: Duration) {
    futures::future::join_all(pool.endpoints().iter().map(|endpoint| keep_probing(&pool, endpoint, block_time))).await;
}

async fn keep_probing(pool: &EndpointPool, endpoint: &PoolEndpoint, block_time: Duration) {
    let mut tick = tokio::time::interval(block_time);
    tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut has_probed_early = false;
    loop {
        let is_new_block = tokio::select! {
            biased;
            _ = tick.tick() => true,
            () = tokio::time::sleep(INITIAL_BACKOFF), if !has_probed_early => false,
        };
        let is_preferred = pool.order().first().is_some_and(|first| std::ptr::eq(first.as_ref(), endpoint));
        let needs_probe = {
            let now = Instant::now();
            let mut health = endpoint.health.lock();
            let is_checked = !health.needs_chain_check(now) || pool.chain_id().is_none();
            if is_new_block {
                // The follower of the head asks the preferred endpoint anyway.
                !(is_preferred && is_checked && health.use_last_answer()) && health.is_due(now)
            } else {
                health.state() != EndpointState::Up && health.is_due(now)
            }
        };
        has_probed_early = needs_probe && !is_new_block;
        if needs_probe {
            probe(pool, endpoint).await;
        }
    }
}

/// Probes all endpoints that are not in backoff, concurrently.
pub(crate) async fn probe_due(pool: &EndpointPool) {
    let now = Instant::now();
    let due = pool.endpoints().iter().filter(|endpoint| endpoint.health.lock().is_due(now));
    futures::future::join_all(due.map(|endpoint| probe(pool, endpoint))).await;
}

pub(crate) async fn probe(pool: &EndpointPool, endpoint: &PoolEndpoint) {
    let needs_chain_check = endpoint.health.lock().needs_chain_check(Instant::now());
    if needs_chain_check && pool.check_chain(endpoint).await.is_err() {
        return;
    }
    let Some(packet) = request("eth_getBlockByNumber", ("latest", false)) else { return };
    let Ok(answer) = pool.request_from(endpoint, &packet).await else {
        return;
    };
    let mut health = endpoint.health.lock();
    if head_of(&answer).is_some() {
        health.use_last_answer();
    } else {
        health.record_failure("its response has no latest block".to_owned(), Instant::now());
    }
}

pub(crate) fn request(method: &'static str, parameters: impl RpcSend) -> Option<RequestPacket> {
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

pub(crate) fn chain_id_of(answer: &ResponsePacket) -> Option<u64> {
    result::<U64>(answer).map(|found| found.to())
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
