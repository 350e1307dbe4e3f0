//! A proxy that decides when the replicas' transactions reach the client, and notes the client's answers.
//!
//! No standard method pauses mining, so only a proxy can bring two attempts into the pool between the same two blocks.

use std::collections::BTreeSet;
use std::sync::Arc;

use alloy::primitives::B256;
use anyhow::Result;
use ollin_dev_l1::DevL1Info;
use ollin_test_servers::json_rpc::{forward, serve};
use parking_lot::Mutex;
use reqwest::Url;
use serde_json::{Value, json};

use crate::chain::L1RollupReader;
use crate::clock::SlotClock;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The gate's treatment of a transaction. All other requests pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GateMode {
    Open,
    /// The transaction is acknowledged, and never reaches the client.
    Drop,
    /// The transaction is acknowledged and held. When a different one arrives, both go to the client right after a new block, and
    /// the gate opens.
    HoldUntilReplaced,
}

/// A transaction that has reached the client.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    /// The transaction as it was sent, in hex.
    pub(super) raw: Value,
    /// The transaction's hash if the client has taken it, and otherwise the client's message.
    pub(super) answer: Result<B256, String>,
}

#[derive(Debug)]
pub(super) struct SendGate {
    url: Url,
    shared: Arc<SharedGate>,
}

#[derive(Debug)]
struct SharedGate {
    l1: Url,
    chain: L1RollupReader,
    /// The state that the test and all connections share.
    state: Mutex<GateState>,
}

#[derive(Debug)]
struct GateState {
    mode: GateMode,
    held: Option<Value>,
    deliveries: Vec<Delivery>,
}

impl SendGate {
    pub(super) async fn start(l1: &DevL1Info) -> Result<Self> {
        let state = Mutex::new(GateState { mode: GateMode::Open, held: None, deliveries: Vec::new() });
        let shared = Arc::new(SharedGate { l1: l1.rpc_url.clone(), chain: L1RollupReader::new(l1, SlotClock::of(l1))?, state });
        let gate = Arc::clone(&shared);
        let url = serve(move |request| Arc::clone(&gate).answer(request)).await;
        Ok(Self { url, shared })
    }

    pub(super) fn url(&self) -> &str {
        self.url.as_str()
    }

    pub(super) fn set(&self, mode: GateMode) {
        let mut state = self.shared.state.lock();
        state.mode = mode;
        state.held = None;
    }

    /// Returns the transactions that have reached the client, in the order of its answers.
    pub(super) fn deliveries(&self) -> Vec<Delivery> {
        self.shared.state.lock().deliveries.clone()
    }

    /// Returns each message with which the client has refused a transaction.
    pub(super) fn refusals(&self) -> Vec<String> {
        self.deliveries().into_iter().filter_map(|delivery| delivery.answer.err()).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

impl SharedGate {
    async fn answer(self: Arc<Self>, request: Value) -> (u16, Value) {
        if request["method"] != "eth_sendRawTransaction" {
            return (200, forward(&self.l1, &request).await);
        }
        let acknowledgement = (200, json!({"result": B256::ZERO}));
        let replaced = {
            let mut state = self.state.lock();
            match state.mode {
                GateMode::Open => None,
                GateMode::Drop => return acknowledgement,
                GateMode::HoldUntilReplaced => {
                    if state.held.get_or_insert_with(|| request.clone())["params"] == request["params"] {
                        return acknowledgement;
                    }
                    state.mode = GateMode::Open;
                    state.held.take()
                }
            }
        };
        if let Some(replaced) = replaced {
            self.wait_for_block().await;
            self.deliver(&replaced).await;
        }
        (200, self.deliver(&request).await)
    }

    async fn deliver(&self, request: &Value) -> Value {
        let response = forward(&self.l1, request).await;
        let message = || response["error"]["message"].as_str().unwrap_or_default().to_owned();
        let answer = serde_json::from_value(response["result"].clone()).map_err(|_| message());
        self.state.lock().deliveries.push(Delivery { raw: request["params"][0].clone(), answer });
        response
    }

    async fn wait_for_block(&self) {
        let before = self.chain.head_number().await.ok();
        let is_new = || async { self.chain.head_number().await.ok().filter(|head| Some(*head) > before) };
        // If no block comes, the deliveries fail the scenario's checks.
        let _ = until("a new block", STEP_TIMEOUT, is_new).await;
    }
}
