//! A mock of an L1 endpoint on loopback, with a rollup of a later release and the limits of real providers.

use std::sync::LazyLock;
use std::time::Duration;

use alloy_primitives::{Address, B256, Bloom, Bytes, U64, U256, hex, keccak256};
use ollin_l1::{L1ClientConfig, RollupBasics, RollupId};
use ollin_protocol::schedule::Schedule;
use ollin_test_servers::json_rpc;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::watch;

pub(crate) const SCHEDULE: Schedule =
    Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
pub(crate) const BLOCKS_PER_SLOT: u64 = 6;
pub(crate) const ROLLUP: Address = Address::repeat_byte(0x22);

/// A checkpoint that a rollup of version 5 has accepted. The mock's checkpoints all carry its attestation.
pub(crate) static RECORDED: LazyLock<RecordedProposal> = LazyLock::new(|| {
    let recording: Value = serde_json::from_str(include_str!("../../fixtures/checkpoints-v5.json")).unwrap();
    RecordedProposal::deserialize(&recording["checkpoints"][0]).unwrap()
});

#[derive(Deserialize)]
pub(crate) struct RecordedProposal {
    input: Bytes,
    payload_digest: B256,
    attestations_hash: B256,
    pub(crate) committee: [Address; 1],
}

/// The state of a chain whose block number N has the timestamp 12 N, and the limits of the endpoint that shows it.
#[derive(Clone, Debug, Default)]
pub(crate) struct MockChain {
    pub(crate) head: u64,
    /// The rollup's events, each with its block, in log order.
    pub(crate) events: Vec<(u64, MockEvent)>,
    /// The number of blocks by which the node that answers log queries is behind.
    pub(crate) log_lag_blocks: u64,
    /// The first block that the endpoint still has. It answers requests for earlier blocks with an error.
    pub(crate) first_block: u64,
    /// True if the endpoint has the state of every block, and not only of the last 16.
    pub(crate) has_old_state: bool,
    /// The number N such that every Nth request is answered with "too many requests", if any.
    pub(crate) limits_every: Option<u64>,
    pub(crate) requests: u64,
    /// The number of queries for the rollup's logs in one single block.
    pub(crate) single_block_queries: u64,
    /// The value that a fork has put in the place of the headers' bloom filter, if any.
    pub(crate) bloom: Option<Value>,
    /// True if the rollup's release has another signature for the event of a proposal.
    pub(crate) has_changed_event: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MockEvent {
    /// A proposal that the attester of [`RECORDED`] has signed.
    ProposedByKnownKey,
    ProposedByStranger,
    /// The invalidation of the last checkpoint.
    Invalidated,
}

/// Starts a server for each function that maps a JSON-RPC request to its result or error, and returns a client for all of them.
pub(crate) async fn serve<F>(endpoints: impl IntoIterator<Item = F>, circuits: B256) -> RollupBasics
where
    F: Fn(&Value) -> Value + Clone + Send + Sync + 'static,
{
    let mut rpc_urls = Vec::new();
    for answer in endpoints {
        rpc_urls.push(json_rpc::serve(move |request| std::future::ready((200, answer(&request)))).await);
    }
    let config = L1ClientConfig {
        rpc_urls,
        trace_urls: Vec::new(),
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        registry: Address::ZERO,
        rollup_version: None,
        expected_chain_id: None,
        ethereum_slot_duration: SCHEDULE.ethereum_slot_duration,
        request_timeout: Duration::from_secs(60),
    };
    let rollup = RollupBasics::of_known_rollup(config, RollupId { chain_id: 1, address: ROLLUP }, SCHEDULE, [circuits; 2]);
    rollup.unwrap()
}

/// Returns the function that answers requests from the current value of `chain`.
pub(crate) fn endpoint(chain: &watch::Sender<MockChain>) -> impl Fn(&Value) -> Value + Clone + Send + Sync + use<> {
    let chain = chain.clone();
    move |request| {
        let query = &request["params"][0];
        let is_single_block = query.get("address").is_some() && query["fromBlock"] == query["toBlock"];
        chain.send_modify(|chain| {
            chain.requests += 1;
            chain.single_block_queries += u64::from(is_single_block);
        });
        match chain.borrow().answer(request["method"].as_str().unwrap(), &request["params"]) {
            Ok(result) => json!({"result": result}),
            Err((code, message)) => json!({"error": {"code": code, "message": message}}),
        }
    }
}

fn word(number: u64) -> B256 {
    U256::from(number).into()
}

/// Reads a block number, or the number in the hash of a block or a transaction.
fn number(value: &Value) -> u64 {
    U256::deserialize(value.get("blockHash").unwrap_or(value)).unwrap().to()
}

impl MockChain {
    fn answer(&self, method: &str, params: &Value) -> Result<Value, (i64, &'static str)> {
        if self.limits_every.is_some_and(|every| self.requests.is_multiple_of(every)) {
            return Err((429, "too many requests"));
        }
        let block = |tag: &Value| if tag == "latest" { self.head } else { number(tag) };
        let kept = |block: u64| if block < self.first_block { Err((4444, "history is pruned")) } else { Ok(block) };
        match method {
            "eth_getBlockByNumber" => Ok(self.block(kept(block(&params[0]))?)),
            "eth_getLogs" => Ok(self.logs(kept(block(&params[0]["fromBlock"]))?, &params[0])),
            "eth_getTransactionByHash" => Ok(transaction(&params[0])),
            "eth_call" if block(&params[1]) + 16 < self.head && !self.has_old_state => Err((-32000, "missing trie node")),
            "eth_call" => Ok(json!(self.call(params[0]["input"].as_str().unwrap(), block(&params[1])))),
            _ => Err((-32601, "the method does not exist")),
        }
    }

    fn block(&self, block: u64) -> Value {
        let header = json!({
            "number": U64::from(block), "hash": word(block), "timestamp": U64::from(block * SCHEDULE.ethereum_slot_duration),
            "transactions": vec![B256::ZERO; 20],
            "logsBloom": self.bloom.clone().unwrap_or_else(|| json!(Bloom::repeat_byte(1))),
        });
        if block <= self.head { header } else { Value::Null }
    }

    /// Returns the blocks of the checkpoints that are in the pending chain after the first `events` events. A checkpoint's archive
    /// root is its block's number.
    fn pending_chain(&self, events: usize) -> Vec<u64> {
        let mut chain = Vec::new();
        for (block, event) in &self.events[..events] {
            if *event == MockEvent::Invalidated { chain.truncate(chain.len() - 1) } else { chain.push(*block) }
        }
        chain
    }

    fn call(&self, input: &str, block: u64) -> Bytes {
        let calls = |function: &str| input.starts_with(&hex::encode_prefixed(&keccak256(function)[..4]));
        let chain = self.pending_chain(self.events.partition_point(|(at, _)| *at <= block));
        let words = if calls("getTips()") {
            vec![word(chain.len() as u64), word(0)]
        } else if calls("archiveAt(uint256)") {
            vec![word(chain.last().copied().unwrap_or_default())]
        } else {
            vec![word(1)]
        };
        words.concat().into()
    }

    fn logs(&self, from: u64, query: &Value) -> Value {
        let blocks = from..=number(&query["toBlock"]).min(self.head - self.log_lag_blocks);
        let log = |block: u64, topics: &[B256], words: &[B256]| {
            json!({
                "address": ROLLUP, "topics": topics, "data": Bytes::from(words.concat()), "blockNumber": U64::from(block),
                "blockHash": word(block), "transactionHash": word(block), "blockTimestamp": "an unused field",
            })
        };
        if query["address"].is_null() {
            // Other contracts log something in every block.
            return blocks.map(|block| log(block, &[], &[])).collect();
        }
        let events = self.events.iter().enumerate().filter(|(_, (block, _))| blocks.contains(block));
        if self.has_changed_event {
            let unfiltered = events.filter(|_| query["topics"][0].is_null());
            return unfiltered.map(|(_, &(block, _))| log(block, &[keccak256("another event")], &[word(block)])).collect();
        }
        let of_event = |(position, &(block, event)): (usize, &(u64, MockEvent))| {
            let tip = self.pending_chain(position).len() as u64;
            if event == MockEvent::Invalidated {
                return log(block, &[keccak256("CheckpointInvalidated(uint256)"), word(tip)], &[]);
            }
            // With another digest, the same signature recovers to an unrelated address.
            let digest = if event == MockEvent::ProposedByKnownKey { RECORDED.payload_digest } else { word(block) };
            let topics = [keccak256("CheckpointProposed(uint256,bytes32,bytes32[],bytes32,bytes32)"), word(tip + 1), word(block)];
            log(block, &topics, &[word(96), digest, RECORDED.attestations_hash, word(0)])
        };
        events.map(of_event).collect()
    }
}

fn transaction(hash: &Value) -> Value {
    json!({
        "type": "0x0", "hash": hash, "from": Address::ZERO, "to": ROLLUP, "input": RECORDED.input, "nonce": "0x0", "gas": "0x1",
        "gasPrice": "0x1", "value": "0x0", "v": "0x1b", "r": "0x1", "s": "0x1",
    })
}
