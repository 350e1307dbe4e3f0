//! Asks the node's public port for its rollup, its sync and its peers, and reports them and the node's fee ceilings to the replicas.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/interfaces/{aztec-node,p2p}.ts`. Version 5 adds the namespace `aztec_` and the method
//! `getSyncedL1Timestamp`.

mod state_lag;

use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_keystore::FeeCeilings;
use reqwest::{Client, Response, StatusCode, Url};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::CompanionState;
use super::database_connection::DatabaseConnection;
use super::path_check::simple_query;
use crate::node_report::{NodeReport, NodeSync};
use state_lag::{BlockNumbers, StateLag};

const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The pause before a fault is checked once more. One failure may be a lost packet or a busy moment.
const RECHECK_DELAY: Duration = Duration::from_secs(2);
/// The number of polls between two warnings about a node that has never answered, which is five minutes.
const POLLS_PER_WARNING: u64 = 30;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
const METHOD_NOT_FOUND: i64 = -32_601;
/// The chain ids of Ethereum's mainnet and of Sepolia.
const PUBLIC_CHAINS: [u64; 2] = [1, 11_155_111];

struct NodeWatch {
    client: Client,
    url: Url,
    has_answered: bool,
    needs_peers: bool,
    state_lag: StateLag,
    /// The newest block that the world state has last reported.
    state_block: Option<u64>,
}

enum NodeCallError {
    UnknownMethod,
    /// The port limits the rate of requests, which says nothing about the node.
    RateLimited,
    Failed,
}

pub(super) async fn watch_forever(url: Option<Url>, shared: &CompanionState) -> ! {
    let Some(mut watch) = url.and_then(NodeWatch::new) else { std::future::pending().await };
    let mut silent_polls = 1_u64..;
    loop {
        if let Some(report) = watch.poll().await {
            send(&report.to_statement(), shared).await;
        } else if silent_polls.next().is_some_and(|count| count % POLLS_PER_WARNING == 0) {
            tracing::warn!(
                url = ollin_http::redact(&watch.url),
                "the node has not answered yet: if it runs, correct OLLIN_NODE_URL, and give a node of 7 AZTEC_HOST=0.0.0.0"
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn state_ceilings_forever(ceilings: Option<FeeCeilings>, shared: &CompanionState) -> ! {
    let Some(statement) = ceilings.map(crate::l1_prices::to_statement) else { std::future::pending().await };
    loop {
        sleep(POLL_INTERVAL).await;
        send(&statement, shared).await;
    }
}

/// Sends a statement to every replica that serves. A failure needs no handling, because the next one follows soon.
async fn send(statement: &str, shared: &CompanionState) {
    let query = simple_query(statement);
    let replicas = shared.forwarder.replicas();
    let never_cancelled = CancellationToken::new();
    for login in shared.secrets().logins() {
        let serving = replicas.iter().filter(|replica| replica.rating.lock().serves() == Some(true));
        let sends = serving.map(|replica| {
            let wait = replica.rating.lock().pace().response_timeout();
            timeout(wait, replica.exchange::<DatabaseConnection>(&login, query.clone(), &never_cancelled))
        });
        drop(join_all(sends).await);
    }
}

impl NodeWatch {
    fn new(url: Url) -> Option<Self> {
        let client = ollin_http::direct_client().timeout(REQUEST_TIMEOUT).build();
        let client = client.inspect_err(|error| tracing::warn!(%error, "the node cannot be asked whether it can work")).ok()?;
        Some(Self { client, url, has_answered: false, needs_peers: false, state_lag: StateLag::default(), state_block: None })
    }

    /// Returns the node's state, or `None` if it has never answered.
    async fn poll(&mut self) -> Option<NodeReport> {
        let mut report = self.ask().await;
        if self.has_answered && report.problem(&[], 0, None).is_some() {
            sleep(RECHECK_DELAY).await;
            report = self.ask().await;
        }
        self.has_answered.then_some(report)
    }

    async fn ask(&mut self) -> NodeReport {
        let info = match self.call("node", "getNodeInfo").await {
            Ok(info) => info,
            Err(NodeCallError::UnknownMethod | NodeCallError::RateLimited) => return NodeReport::default(),
            Err(NodeCallError::Failed) => return NodeReport { has_stopped_answering: true, ..NodeReport::default() },
        };
        let rollup = info["l1ContractAddresses"]["rollupAddress"].as_str().and_then(|address| address.parse().ok());
        let mut report = NodeReport { rollup, ..NodeReport::default() };
        let (synced, peers, blocks) =
            tokio::join!(self.call("node", "getSyncedL1Timestamp"), self.call("p2p", "getPeers"), self.block_numbers());
        // `getCurrentMinFees` would show a lost L1 sooner. But one failed read makes it, and `sendTx`, fail until a node of 4.1.2 restarts.
        report.checkpoint = self.call("node", "getCheckpointNumber").await.ok().as_ref().and_then(number);
        report.sync = synced.ok().as_ref().and_then(number).map(NodeSync::L1Time);
        if let Some(blocks) = blocks {
            self.state_block = Some(blocks.state);
            self.state_lag.record(Instant::now(), blocks);
            if self.state_lag.is_stuck() {
                report.sync = Some(NodeSync::StuckState);
            }
        }
        let is_public = number(&info["l1ChainId"]).is_some_and(|id| PUBLIC_CHAINS.contains(&id));
        // A node without an ENR has p2p switched off, which only a private network allows.
        report.peers =
            peers.ok().filter(|_| is_public || info["enr"].is_string()).and_then(|peers| peers.as_array()?.len().try_into().ok());
        self.has_answered = true;
        self.needs_peers |= report.peers > Some(0) || is_public;
        NodeReport { needs_peers: self.needs_peers, ..report }
    }

    async fn block_numbers(&self) -> Option<BlockNumbers> {
        let (archive, state) = tokio::join!(self.call("node", "getBlockNumber"), self.call("node", "getWorldStateSyncStatus"));
        let state = match state {
            Ok(status) => number(&status["latestBlockNumber"]),
            // A world state that hangs cannot tell its status either.
            Err(NodeCallError::Failed) => self.state_block,
            Err(NodeCallError::UnknownMethod | NodeCallError::RateLimited) => None,
        };
        Some(BlockNumbers { archive: number(&archive.ok()?)?, state: state? })
    }

    /// Calls a method in its `namespace` of version 4, and then in the one that replaces it.
    async fn call(&self, namespace: &str, method: &str) -> Result<Value, NodeCallError> {
        for namespace in [namespace, "aztec"] {
            let response = self.post(&format!("{namespace}_{method}")).await?;
            match response.get("error").filter(|error| !error.is_null()) {
                None => return Ok(response["result"].clone()),
                Some(error) if error["code"] == METHOD_NOT_FOUND => {}
                Some(_) => return Err(NodeCallError::Failed),
            }
        }
        Err(NodeCallError::UnknownMethod)
    }

    async fn post(&self, method: &str) -> Result<Value, NodeCallError> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": [] });
        let response = self.client.post(self.url.clone()).json(&request).send().await.map_err(|_| NodeCallError::Failed)?;
        if response.status() == StatusCode::TOO_MANY_REQUESTS {
            return Err(NodeCallError::RateLimited);
        }
        read_json(response).await.ok_or(NodeCallError::Failed)
    }
}

async fn read_json(mut response: Response) -> Option<Value> {
    let mut body = Vec::new();
    while body.len() <= MAX_RESPONSE_BYTES
        && let Some(chunk) = response.chunk().await.ok()?
    {
        body.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&body).ok()
}

/// Reads a number, which the node writes as a string if it is a `bigint`.
fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::Address;
    use ollin_test_servers::json_rpc::serve;

    use super::*;

    async fn node_with(methods: Value) -> NodeWatch {
        let url = serve(move |request| {
            let result = methods.get(request["method"].as_str().unwrap());
            std::future::ready(
                result
                    .map_or((400, json!({ "error": { "code": METHOD_NOT_FOUND } })), |result| (200, json!({ "result": result }))),
            )
        });
        NodeWatch::new(url.await).unwrap()
    }

    #[tokio::test]
    async fn a_node_with_only_the_namespace_of_version_5_is_understood() {
        let info = json!({ "l1ChainId": 1, "l1ContractAddresses": { "rollupAddress": Address::ZERO } });
        let mut node =
            node_with(json!({ "aztec_getNodeInfo": info, "aztec_getSyncedL1Timestamp": "17", "aztec_getPeers": [] })).await;
        let expected = NodeReport {
            rollup: Some(Address::ZERO),
            sync: Some(NodeSync::L1Time(17)),
            peers: Some(0),
            needs_peers: true,
            ..NodeReport::default()
        };
        assert_eq!(node.ask().await, expected);
    }

    #[tokio::test]
    async fn a_stuck_world_state_is_reported_in_both_namespaces_although_the_l1_time_advances() {
        for namespace in ["node", "aztec"] {
            let methods = [
                ("getNodeInfo", json!({})),
                ("getSyncedL1Timestamp", json!("17")),
                ("getBlockNumber", json!(9)),
                ("getWorldStateSyncStatus", json!({ "latestBlockNumber": 5 })),
            ];
            let mut node =
                node_with(Value::from_iter(methods.map(|(name, result)| (format!("{namespace}_{name}"), result)))).await;
            node.state_lag.record(Instant::now() - state_lag::MAX_STATE_LAG, BlockNumbers { archive: 6, state: 5 });
            assert_eq!(node.ask().await.sync, Some(NodeSync::StuckState));
        }
    }

    #[tokio::test]
    async fn a_port_that_limits_the_rate_of_requests_has_not_stopped_answering() {
        for (status, has_stopped) in [(429, false), (502, true)] {
            let url = serve(move |_| std::future::ready((status, json!({ "error": "refused" })))).await;
            assert_eq!(NodeWatch::new(url).unwrap().ask().await.has_stopped_answering, has_stopped, "{status}");
        }
    }

    #[tokio::test]
    async fn a_world_state_that_has_stopped_answering_stays_at_its_last_block() {
        let failing = serve(|request| {
            let fails = request["method"] == "node_getWorldStateSyncStatus";
            std::future::ready((200, if fails { json!({ "error": { "code": -32_000 } }) } else { json!({ "result": 9 }) }))
        });
        let status = json!({ "latestBlockNumber": 5 });
        let mut node =
            node_with(json!({ "node_getNodeInfo": {}, "node_getBlockNumber": 5, "node_getWorldStateSyncStatus": status })).await;
        node.ask().await;
        node.url = failing.await;
        assert_matches!(node.block_numbers().await, Some(BlockNumbers { archive: 9, state: 5 }));
        assert!(NodeWatch::new(node.url).unwrap().block_numbers().await.is_none(), "a proxy may block the method");
    }

    #[tokio::test]
    async fn a_wrong_url_an_unknown_method_and_an_odd_answer_make_no_node_unable() {
        assert_eq!(NodeWatch::new("http://127.0.0.1:1".parse().unwrap()).unwrap().poll().await, None);
        assert_eq!(node_with(json!({})).await.poll().await, None);
        let mut odd = node_with(json!({ "node_getNodeInfo": 7, "p2p_getPeers": "none" })).await;
        assert_eq!(odd.poll().await, Some(NodeReport::default()));
    }
}
