//! An L1 endpoint that replays the recorded logs and answers of the real staking registry and rollup.

use std::future::ready;
use std::sync::LazyLock;

use alloy_primitives::{Address, Bytes, U64, address};
use alloy_sol_types::{SolCall, sol};
use ollin_test_servers::json_rpc;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::host::address;

const FIRST_BLOCK: u64 = 23_786_836;
/// The number of replayed blocks for each recorded block, so that a scan needs several requests.
const STRETCH: u64 = 2_000;
const MAX_BLOCKS_PER_REQUEST: u64 = 50_000;

pub(super) static RECORDED: LazyLock<Value> = LazyLock::new(|| serde_json::from_str(include_str!("delegations.json")).unwrap());

sol! {
    struct Call { address target; bool allowFailure; bytes input; }
    struct Returned { bool success; bytes output; }
    function aggregate3(Call[] calls) returns (Returned[]);
}

#[derive(Clone)]
pub(super) struct Replay {
    pub(super) chain_id: u64,
    pub(super) registry: Address,
    pub(super) staking_registry: Address,
    pub(super) canonical_rollup: Address,
    pub(super) head: u64,
    /// The first block whose logs the endpoint has.
    pub(super) oldest: u64,
    /// True if a request for pruned logs gets an error in place of an empty list.
    pub(super) reports_pruning: bool,
    pub(super) logs: Vec<Value>,
    pub(super) views: Value,
}

/// Returns the replayed block of a recorded log.
pub(super) fn block_of(log: &Value) -> u64 {
    FIRST_BLOCK + STRETCH * number(&log["blockNumber"])
}

fn number(value: &Value) -> u64 {
    U64::deserialize(value).unwrap().to()
}

impl Replay {
    pub(super) fn mainnet() -> Self {
        let logs = RECORDED["logs"].as_array().unwrap().clone();
        Self {
            chain_id: 1,
            registry: address!("35b22e09ee0390539439e24f06da43d83f90e298"),
            staking_registry: address!("042df8f42790d6943f41c25c2132400fd727f452"),
            canonical_rollup: address(&RECORDED["rollup"]),
            head: block_of(logs.last().unwrap()) + 64,
            oldest: 0,
            reports_pruning: false,
            logs,
            views: RECORDED["views"].clone(),
        }
    }

    /// Starts the endpoint, and returns its URL.
    pub(super) async fn serve(self) -> String {
        let url = json_rpc::serve(move |request| {
            let response = match self.answer(request["method"].as_str().unwrap(), &request["params"][0]) {
                Ok(result) => json!({ "result": result }),
                Err(message) => json!({ "error": { "code": -32000, "message": message } }),
            };
            ready((200, response))
        });
        url.await.to_string()
    }

    pub(super) async fn serve_twice(self) -> String {
        format!("{},{}", self.clone().serve().await, self.serve().await)
    }

    fn answer(&self, method: &str, parameter: &Value) -> Result<Value, &'static str> {
        match method {
            "eth_chainId" => Ok(json!(U64::from(self.chain_id))),
            "eth_getBlockByNumber" => Ok(json!({ "number": U64::from(self.head), "timestamp": "0x1" })),
            "eth_getLogs" => self.find_logs(parameter),
            "eth_call" if address(&parameter["to"]) == self.staking_registry => Ok(json!(self.registry.into_word())),
            "eth_call" if address(&parameter["to"]) == self.registry => Ok(json!(self.canonical_rollup.into_word())),
            "eth_call" => self.multicall(&parameter["input"]).ok_or("execution reverted"),
            _ => Err("the method does not exist"),
        }
    }

    fn multicall(&self, input: &Value) -> Option<Value> {
        let calls = aggregate3Call::abi_decode(&Bytes::deserialize(input).ok()?).ok()?.calls;
        let answer = |call: &Call| {
            let output = Bytes::deserialize(&self.views[call.input.to_string()]).ok()?;
            (call.target == address(&RECORDED["rollup"])).then_some(Returned { success: true, output })
        };
        let returned = calls.iter().map(answer).collect::<Option<Vec<_>>>()?;
        Some(json!(Bytes::from(aggregate3Call::abi_encode_returns(&returned))))
    }

    fn find_logs(&self, filter: &Value) -> Result<Value, &'static str> {
        let [from, to] = ["fromBlock", "toBlock"].map(|name| number(&filter[name]));
        if to - from >= MAX_BLOCKS_PER_REQUEST {
            return Err("the block range is too large");
        }
        if from < self.oldest && self.reports_pruning {
            return Err("the history is pruned");
        }
        let blocks = from.max(self.oldest)..=to;
        if filter["address"].is_null() {
            let unrelated =
                |block| json!({ "address": Address::ZERO, "blockNumber": U64::from(block), "topics": [], "data": "0x" });
            return Ok(blocks.map(unrelated).collect());
        }
        let replayed = self.logs.iter().filter(|log| blocks.contains(&block_of(log))).map(|log| {
            let contract = if log["address"] == RECORDED["rollup"] { address(&log["address"]) } else { self.staking_registry };
            json!({ "address": contract, "blockNumber": U64::from(block_of(log)), "topics": log["topics"], "data": log["data"] })
        });
        let lists = |wanted: &Value, value: &Value| wanted.to_string().contains(&value.to_string());
        Ok(replayed
            .filter(|log| lists(&filter["address"], &log["address"]) && lists(&filter["topics"][0], &log["topics"][0]))
            .collect())
    }
}
