//! Tests of the endpoint pool against small HTTP servers on loopback.

use std::assert_matches;

use alloy::primitives::Address;
use alloy::providers::{Provider, RootProvider};
use alloy::rpc::client::RpcClient;
use alloy::transports::RpcError;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::client::L1;
use crate::config::L1ClientConfig;
use crate::each_endpoint::query_each_with_retries;
use crate::error::L1Error;
use crate::probe::{probe_due, probe_each_block};
use crate::{RollupBasics, RollupId};

/// The behaviour of a mock endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServerBehavior {
    /// The server reports chain id 1, and responds to probes with `head` as its newest block number.
    Answers { head: u64 },
    /// The server responds with the JSON-RPC error for a contract revert.
    Reverts,
    /// The server responds with a JSON-RPC error that is not a revert.
    LacksState,
    /// The server responds with the JSON-RPC error for a rate limit.
    Limits,
    /// The server responds with this HTTP status and no JSON.
    Status(u16),
    /// The server responds with this HTTP status, these header lines, and this `data` in a JSON-RPC error.
    Refuses { status: u16, headers: &'static str, data: &'static str },
    /// The server gives this HTTP status and body to its first `times` requests, and answers the later ones.
    FailsAtFirst { times: u64, status: u16, body: &'static str },
    /// The server answers its first `after` requests at block 1,000, and then serves chain 5 with `head` as its newest block number.
    ChangesChain { after: u64, head: u64 },
    /// The server never responds.
    Hangs,
}

/// A mock endpoint that responds to every request in the same way, and counts the requests.
struct Server {
    url: Url,
    asked: Arc<AtomicU64>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Server {
    async fn start(manner: ServerBehavior) -> Self {
        let listener = TcpListener::bind(ollin_ports::free_address().unwrap()).await.unwrap();
        let url = Url::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let asked = Arc::new(AtomicU64::new(0));
        let count = asked.clone();
        let task = tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let request = read_request(&mut stream).await;
                let number = count.fetch_add(1, Ordering::Relaxed);
                let has_recovered = matches!(manner, ServerBehavior::FailsAtFirst { times, .. } if number >= times);
                let manner = if has_recovered { ServerBehavior::Answers { head: 1 } } else { manner };
                let is_unchanged = matches!(manner, ServerBehavior::ChangesChain { after, .. } if number < after);
                let manner = if is_unchanged { ServerBehavior::Answers { head: 1_000 } } else { manner };
                if manner == ServerBehavior::Hangs {
                    std::future::pending::<()>().await;
                }
                let (status, body) = respond(manner, &request);
                let headers = if let ServerBehavior::Refuses { headers, .. } = manner { headers } else { "" };
                let head = format!("HTTP/1.1 {status} X\r\n{headers}content-length: {}\r\nconnection: close\r\n\r\n", body.len());
                let _ = stream.write_all(format!("{head}{body}").as_bytes()).await;
            }
        });
        Self { url, asked, task }
    }

    fn asked(&self) -> u64 {
        self.asked.load(Ordering::Relaxed)
    }
}

async fn read_request(stream: &mut tokio::net::TcpStream) -> String {
    let mut text = String::new();
    let mut buffer = [0; 4096];
    while !text.contains("\"jsonrpc\"") {
        let read = stream.read(&mut buffer).await.unwrap_or(0);
        if read == 0 {
            break;
        }
        text.push_str(&String::from_utf8_lossy(&buffer[..read]));
    }
    text
}

fn respond(manner: ServerBehavior, request: &str) -> (u16, String) {
    let json = request.split("\r\n\r\n").nth(1).unwrap_or_default();
    let id = serde_json::from_str::<serde_json::Value>(json).map(|value| value["id"].clone()).unwrap_or_default();
    match manner {
        ServerBehavior::Answers { head } if request.contains("eth_getBlockByNumber") => {
            (200, format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{{"number":"0x{head:x}","timestamp":"0x{head:x}"}}}}"#))
        }
        ServerBehavior::Answers { .. } => (200, format!(r#"{{"jsonrpc":"2.0","id":{id},"result":"0x1"}}"#)),
        ServerBehavior::ChangesChain { head, .. } if request.contains("eth_getBlockByNumber") => {
            (200, format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{{"number":"0x{head:x}","timestamp":"0x3e9"}}}}"#))
        }
        ServerBehavior::ChangesChain { .. } => (200, format!(r#"{{"jsonrpc":"2.0","id":{id},"result":"0x5"}}"#)),
        ServerBehavior::Reverts => {
            let error = r#"{"code":3,"message":"execution reverted","data":"0x338736ad"}"#;
            (200, format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{error}}}"#))
        }
        ServerBehavior::LacksState => {
            let error = r#"{"code":-32000,"message":"missing trie node"}"#;
            (200, format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{error}}}"#))
        }
        ServerBehavior::Limits => {
            (200, format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{{"code":-32005,"message":"limit exceeded"}}}}"#))
        }
        ServerBehavior::Status(status) => (status, "<html>".to_owned()),
        ServerBehavior::Refuses { status, data, .. } => {
            (status, format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{{"code":-32000,"message":"slow down","data":{data}}}}}"#))
        }
        ServerBehavior::FailsAtFirst { status, body, .. } => (status, body.replace("ID", &id.to_string())),
        ServerBehavior::Hangs => (200, String::new()),
    }
}

fn dead_url() -> Url {
    Url::parse(&format!("http://user:secret@{}/key", ollin_ports::free_address().unwrap())).unwrap()
}

fn pool(urls: Vec<Url>) -> (EndpointPool, RootProvider) {
    pool_of(urls, None)
}

fn pool_of(urls: Vec<Url>, chain_id: Option<u64>) -> (EndpointPool, RootProvider) {
    // Only a hanging endpoint may reach this timeout, even on a busy machine.
    let pool = EndpointPool::new(urls, crate::http::http_client().unwrap(), Duration::from_secs(5), chain_id);
    let provider = RootProvider::new(RpcClient::new(pool.clone(), true));
    (pool, provider)
}

fn config_of(server: &Server) -> L1ClientConfig {
    L1ClientConfig {
        rpc_urls: vec![server.url.clone()],
        consensus_urls: Vec::new(),
        blob_file_store_urls: Vec::new(),
        trace_urls: Vec::new(),
        registry: Address::repeat_byte(9),
        rollup_version: None,
        expected_chain_id: Some(1),
        ethereum_slot_duration: 12,
        request_timeout: Duration::from_secs(5),
    }
}

#[tokio::test]
async fn no_rollup_is_selected_on_another_chain_than_the_settings_name() {
    let server = Server::start(ServerBehavior::Answers { head: 0 }).await;
    let address = Address::repeat_byte(1);
    let bound = RollupId { chain_id: 1, address };
    for (bound, named) in [(None, None), (None, Some(address)), (Some(bound), None), (Some(bound), Some(address))] {
        let config = L1ClientConfig { expected_chain_id: Some(11_155_111), ..config_of(&server) };
        let error = RollupBasics::connect_to(config, bound, named).await.unwrap_err();
        assert_matches!(error, L1Error::OtherChain { found: 1, expected: 11_155_111 });
    }
}

#[tokio::test]
async fn an_l1_node_at_block_zero_is_reported_as_still_syncing() {
    let server = Server::start(ServerBehavior::Answers { head: 0 }).await;
    let error = L1::connect(config_of(&server)).await.unwrap_err();
    assert_matches!(error, L1Error::StillSyncing { head: 0, .. });
}

#[tokio::test]
async fn every_call_succeeds_with_a_dead_first_endpoint_and_a_good_second() {
    let good = Server::start(ServerBehavior::Answers { head: 1 }).await;
    let (pool, provider) = pool(vec![dead_url(), good.url.clone()]);
    for _ in 0..4 {
        assert_eq!(provider.get_chain_id().await.unwrap(), 1);
    }
    let status = pool.status();
    assert!(!status[0].healthy && status[1].healthy, "{status:?}");
    assert!(status[0].last_error.is_some());
    assert!(!format!("{status:?}").contains("secret"));
}

#[tokio::test]
async fn a_failed_l1_endpoint_is_tried_once_and_then_skipped() {
    for manner in [
        ServerBehavior::Status(500),
        ServerBehavior::Status(429),
        ServerBehavior::Status(403),
        ServerBehavior::Status(200),
        ServerBehavior::Limits,
        ServerBehavior::Hangs,
    ] {
        let (bad, good) = (Server::start(manner).await, Server::start(ServerBehavior::Answers { head: 1 }).await);
        let (_, provider) = pool(vec![bad.url.clone(), good.url.clone()]);
        for _ in 0..3 {
            assert_eq!(provider.get_chain_id().await.unwrap(), 1, "{manner:?}");
        }
        assert_eq!((bad.asked(), good.asked()), (1, 3), "{manner:?}");
    }
}

#[tokio::test]
async fn a_rate_limited_endpoint_gets_its_requested_backoff_up_to_30_seconds() {
    for (status, headers, data, pause_s) in [
        (429, "", "null", 1),
        (429, "retry-after: 20\r\n", "null", 20),
        (429, "retry-after: 86400\r\n", "null", 30),
        (429, "", r#"{"backoff_seconds":20}"#, 20),
        (200, "", r#"{"rate":{"backoff_seconds":20}}"#, 20),
        (402, "", "null", 30),
    ] {
        let manner = ServerBehavior::Refuses { status, headers, data };
        let server = Server::start(manner).await;
        let (pool, _) = pool(vec![server.url.clone()]);
        let (before, pause) = (Instant::now(), Duration::from_secs(pause_s));
        probe_due(&pool).await;
        let is_due = |at| pool.endpoints()[0].health.lock().is_due(at);
        assert!(!is_due(before + pause - Duration::from_millis(1)) && is_due(Instant::now() + pause), "{manner:?}");
    }
}

#[tokio::test]
async fn a_request_waits_a_few_times_for_the_only_endpoint_if_that_limits_the_rate_briefly() {
    let refuses = |status, headers| ServerBehavior::Refuses { status, headers, data: "null" };
    let cases = [
        (refuses(429, ""), 4),
        (refuses(429, "retry-after: 1\r\n"), 4),
        (ServerBehavior::Limits, 4),
        (refuses(429, "retry-after: 20\r\n"), 1),
        (refuses(402, ""), 1),
    ];
    let client = crate::http::http_client().unwrap();
    let check = async |(manner, tries)| {
        let (server, started) = (Server::start(manner).await, Instant::now());
        let pool = EndpointPool::new(vec![server.url.clone()], client.clone(), Duration::from_secs(60), None);
        let provider: RootProvider = RootProvider::new(RpcClient::new(pool, true));
        provider.get_chain_id().await.unwrap_err();
        assert_eq!(server.asked(), tries, "{manner:?}");
        assert!(started.elapsed() >= Duration::from_secs(tries - 1), "{manner:?}");
    };
    futures::future::join_all(cases.map(check)).await;
}

#[tokio::test]
async fn a_contract_revert_is_returned_without_trying_another_endpoint() {
    let (first, second) =
        (Server::start(ServerBehavior::Reverts).await, Server::start(ServerBehavior::Answers { head: 1 }).await);
    let (pool, provider) = pool(vec![first.url.clone(), second.url.clone()]);
    let error = L1Error::from_transport("test", provider.get_chain_id().await.unwrap_err());
    assert_eq!(error.revert().map(ToString::to_string).as_deref(), Some("Rollup__InvalidCoinbase()"));
    assert_eq!((first.asked(), second.asked()), (1, 0));
    assert!(pool.status()[0].healthy);
}

#[tokio::test]
async fn a_non_revert_json_rpc_error_is_returned_only_if_no_endpoint_succeeds() {
    let (first, second) =
        (Server::start(ServerBehavior::LacksState).await, Server::start(ServerBehavior::Answers { head: 1 }).await);
    let (pool, provider) = pool(vec![first.url.clone(), second.url.clone(), dead_url()]);
    assert_eq!(provider.get_chain_id().await.unwrap(), 1);
    assert!(pool.status()[0].healthy, "it answers");
    drop(second);
    let error = L1Error::from_transport("test", provider.get_chain_id().await.unwrap_err());
    assert_matches!(&error, L1Error::Rpc { code: -32000, .. });
}

#[tokio::test]
async fn an_endpoint_with_the_wrong_chain_id_is_not_used_even_if_its_head_is_highest() {
    let (ours, other) =
        (Server::start(ServerBehavior::Answers { head: 10 }).await, Server::start(ServerBehavior::Answers { head: 99 }).await);
    // Every mock server reports chain 1, so the first endpoint is marked by hand as serving another chain.
    let (pool, provider) = pool_of(vec![other.url.clone(), ours.url.clone()], Some(1));
    pool.endpoints()[0].health.lock().record_chain(5, 1, Instant::now());
    probe_due(&pool).await;
    assert_eq!((other.asked(), ours.asked()), (0, 2), "its head does not matter");
    provider.get_chain_id().await.unwrap();
    assert_eq!((other.asked(), ours.asked()), (0, 3));
    let status = pool.status();
    assert_eq!(status[0].last_error.as_deref(), Some("serves chain 5, expected 1"));
    assert!(!status[0].healthy && status[1].healthy, "{status:?}");

    let (pool, _) = pool_of(vec![ours.url.clone()], Some(2));
    probe_due(&pool).await;
    assert_eq!(pool.endpoints()[0].health.lock().state(), EndpointState::OtherChain, "it was asked which one it serves");
}

#[tokio::test]
async fn the_only_endpoint_is_not_used_once_it_has_changed_to_a_longer_or_shorter_chain() {
    for head in [100_000, 10] {
        let server = Server::start(ServerBehavior::ChangesChain { after: 2, head }).await;
        let (pool, provider) = pool_of(vec![server.url.clone()], Some(1));
        probe_due(&pool).await;
        assert!(pool.status()[0].healthy);
        let newest = provider.raw_request::<_, serde_json::Value>("eth_getBlockByNumber".into(), ("latest", false)).await;
        let count = provider.get_transaction_count(Address::ZERO).await;
        for error in [newest.unwrap_err(), count.unwrap_err()] {
            assert!(error.to_string().contains("serves chain 5, expected 1"), "{error}");
        }
        assert_eq!((pool.status()[0].healthy, pool.status()[0].head), (false, None));
    }
}

#[tokio::test]
async fn a_spare_endpoint_that_has_failed_once_is_probed_again_before_the_next_block() {
    let main = Server::start(ServerBehavior::Answers { head: 1 }).await;
    let spare = Server::start(ServerBehavior::FailsAtFirst { times: 1, status: 503, body: "" }).await;
    let (pool, _) = pool(vec![main.url.clone(), spare.url.clone()]);
    let recovers = async {
        let mut polls = tokio::time::interval(Duration::from_millis(20));
        while pool.status()[1].head.is_none() {
            polls.tick().await;
        }
    };
    tokio::select! {
        () = probe_each_block(pool.clone(), Duration::from_secs(3600)) => panic!("the probes have ended"),
        waited = tokio::time::timeout(Duration::from_secs(60), recovers) => waited.expect("the probe waits for the next block"),
    }
    assert_eq!((pool.status()[1].healthy, spare.asked()), (true, 2));
}

#[tokio::test]
async fn the_error_for_unreachable_endpoints_lists_them_all_without_credentials() {
    let (_, provider) = pool(vec![dead_url(), dead_url()]);
    for _ in 0..2 {
        let error = provider.get_chain_id().await.unwrap_err();
        assert_matches!(error, RpcError::Transport(_));
        let L1Error::Unreachable(exhausted) = L1Error::from_transport("test", error) else { panic!("not unreachable") };
        assert_eq!(exhausted.failures.len(), 2);
        assert!(!exhausted.to_string().contains("secret") && !exhausted.to_string().contains("key"), "{exhausted}");
    }
}

#[tokio::test]
async fn a_lagging_l1_endpoint_is_used_only_as_a_last_resort() {
    let (behind, ahead) =
        (Server::start(ServerBehavior::Answers { head: 10 }).await, Server::start(ServerBehavior::Answers { head: 15 }).await);
    let (pool, provider) = pool(vec![behind.url.clone(), ahead.url.clone()]);
    probe_due(&pool).await;
    assert_eq!((behind.asked(), ahead.asked()), (1, 1));
    provider.get_chain_id().await.unwrap();
    assert_eq!((behind.asked(), ahead.asked()), (1, 2));
    let status = pool.status();
    assert_eq!(status[0].last_error.as_deref(), Some("5 blocks behind the best endpoint"));
    assert_eq!(status[0].head.map(|head| head.get()), Some(10));
    drop(ahead);
    assert_eq!(provider.get_chain_id().await.unwrap(), 1);
    assert_eq!(behind.asked(), 2);
    assert!(pool.status()[0].healthy, "the best of those that are up");
}

#[tokio::test]
async fn a_request_pinned_to_one_endpoint_does_not_fall_back_to_another() {
    let good = Server::start(ServerBehavior::Answers { head: 1 }).await;
    let (pool, _) = pool(vec![dead_url(), good.url.clone()]);
    let alone = |at: usize| RootProvider::<alloy::network::Ethereum>::new(RpcClient::new(pool.only(&pool.endpoints()[at]), true));
    assert!(alone(0).get_chain_id().await.is_err());
    assert_eq!(good.asked(), 0);
    assert_eq!(alone(1).get_chain_id().await.unwrap(), 1);
    assert!(!pool.status()[0].healthy, "its health is known to all");
}

#[tokio::test]
async fn the_only_endpoint_gets_a_request_again_after_a_random_failure_and_does_not_count_as_down() {
    let internal_error = r#"{"jsonrpc":"2.0","id":ID,"error":{"code":-32603,"message":"internal error"}}"#;
    for (status, body) in [(502, "Bad Gateway"), (503, ""), (200, internal_error)] {
        let server = Server::start(ServerBehavior::FailsAtFirst { times: 2, status, body }).await;
        let (pool, provider) = pool(vec![server.url.clone()]);
        assert_eq!(provider.get_chain_id().await.unwrap(), 1, "HTTP {status}");
        assert_eq!((server.asked(), pool.status()[0].last_error.clone()), (3, None), "HTTP {status}");
    }
}

fn record_ended_rate_limit(endpoint: &PoolEndpoint) {
    let mut health = endpoint.health.lock();
    health.record_failure("too many requests".to_owned(), Instant::now());
    health.record_pause(Duration::ZERO, Instant::now());
}

/// Records that the endpoint asked for a pause of a minute some seconds ago, so that only its backoff still runs.
fn record_long_pause(endpoint: &PoolEndpoint) {
    let (mut health, asked_at) = (endpoint.health.lock(), Instant::now() - Duration::from_secs(2));
    health.record_failure("service unavailable".to_owned(), asked_at);
    health.record_pause(Duration::from_secs(60), asked_at);
}

/// Returns a pool whose only endpoint has limited the rate of requests, and whose pause has ended.
fn pool_after_rate_limit(server: &Server) -> RootProvider {
    let (pool, provider) = pool(vec![server.url.clone()]);
    record_ended_rate_limit(&pool.endpoints()[0]);
    provider
}

#[tokio::test]
async fn an_endpoint_that_has_only_limited_the_rate_still_gets_retries_and_may_refuse_a_range() {
    let internal_error = r#"{"jsonrpc":"2.0","id":ID,"error":{"code":-32603,"message":"internal error"}}"#;
    for (status, body) in [(502, "Bad Gateway"), (200, internal_error)] {
        let server = Server::start(ServerBehavior::FailsAtFirst { times: 2, status, body }).await;
        assert_eq!(pool_after_rate_limit(&server).get_chain_id().await.unwrap(), 1, "HTTP {status}");
    }
    let server = Server::start(ServerBehavior::Status(413)).await;
    let range = alloy::rpc::types::Filter::new().from_block(1).to_block(20);
    assert!(pool_after_rate_limit(&server).get_logs(&range).await.unwrap_err().is_error_resp());
}

#[tokio::test]
async fn an_endpoint_that_has_only_limited_the_rate_is_asked_if_another_returns_an_error() {
    let answers = ServerBehavior::Answers { head: 1 };
    let (lacking, down, limited) =
        (Server::start(ServerBehavior::LacksState).await, Server::start(answers).await, Server::start(answers).await);
    let (pool, provider) = pool(vec![lacking.url.clone(), down.url.clone(), down.url.clone(), limited.url.clone()]);
    pool.endpoints()[1].health.lock().record_failure("connection refused".to_owned(), Instant::now());
    record_long_pause(&pool.endpoints()[2]);
    record_ended_rate_limit(&pool.endpoints()[3]);
    assert_eq!(provider.get_chain_id().await.unwrap(), 1);
    assert_eq!((down.asked(), limited.asked()), (0, 1));
}

#[tokio::test]
async fn a_query_of_each_endpoint_with_retries_skips_only_those_that_keep_failing_or_pause_for_long() {
    let answers = Server::start(ServerBehavior::Answers { head: 1 }).await;
    let fails = Server::start(ServerBehavior::FailsAtFirst { times: 2, status: 502, body: "Bad Gateway" }).await;
    let limits = Server::start(ServerBehavior::FailsAtFirst { times: 1, status: 429, body: "Too Many Requests" }).await;
    let (pool, _) =
        pool([&answers, &fails, &limits, &answers, &answers, &answers, &answers].map(|server| server.url.clone()).into());
    let [.., failed_once, was_limited, keeps_failing, pauses] = pool.endpoints() else { unreachable!() };
    for (endpoint, failures) in [(failed_once, 1), (was_limited, 6), (keeps_failing, 6)] {
        for _ in 0..failures {
            endpoint.health.lock().record_failure("Bad Gateway".to_owned(), Instant::now());
        }
    }
    record_ended_rate_limit(was_limited);
    record_long_pause(pauses);
    let chain_id = |alone| async move {
        let provider = RootProvider::<alloy::network::Ethereum>::new(RpcClient::new(alone, true));
        provider.get_chain_id().await.map_err(|error| L1Error::Malformed { call: "eth_chainId", reason: error.to_string() })
    };
    let answered = query_each_with_retries(&pool, chain_id).await.into_iter().map(|response| response.answer.is_some());
    assert_eq!(Vec::from_iter(answered), [true, true, true, true, true, false, false]);
}

#[tokio::test]
async fn a_request_is_not_repeated_at_an_endpoint_that_is_down() {
    let server = Server::start(ServerBehavior::Status(502)).await;
    let (_, provider) = pool(vec![server.url.clone()]);
    for asked in [4, 5] {
        provider.get_chain_id().await.unwrap_err();
        assert_eq!(server.asked(), asked);
    }
}

#[tokio::test]
async fn every_form_of_a_refused_range_of_logs_is_an_error_of_the_request_and_not_of_the_endpoint() {
    let error = r#"{"jsonrpc":"2.0","id":ID,"error":{"code":-32600,"message":"too wide"}}"#;
    let in_list = r#"[{"jsonrpc":"2.0","id":ID,"error":{"code":-32600,"message":"too wide"}}]"#;
    for (status, body) in [(403, error), (403, "too wide"), (413, "too wide"), (400, "too wide"), (400, error), (200, in_list)] {
        let server = Server::start(ServerBehavior::FailsAtFirst { times: 1, status, body }).await;
        let (pool, provider) = pool(vec![server.url.clone()]);
        let refused = provider.get_logs(&alloy::rpc::types::Filter::new().from_block(1).to_block(20)).await.unwrap_err();
        assert!(refused.as_error_resp().is_some_and(|error| error.message.contains("too wide")), "HTTP {status}: {refused}");
        assert_eq!(pool.status()[0].last_error, None, "HTTP {status}");
    }
}

#[tokio::test]
async fn a_null_result_makes_the_next_endpoint_answer_unless_it_means_that_nothing_was_found() {
    let body = r#"{"jsonrpc":"2.0","id":ID,"result": null }"#;
    let behind = Server::start(ServerBehavior::FailsAtFirst { times: u64::MAX, status: 200, body }).await;
    let good = Server::start(ServerBehavior::Answers { head: 1 }).await;
    let (_, provider) = pool(vec![behind.url.clone(), good.url.clone()]);
    for (method, parameter, is_null_valid) in [
        ("eth_call", "0x5", false),
        ("eth_getBalance", "0x5", false),
        ("eth_getCode", "0x5", false),
        ("eth_getStorageAt", "0x5", false),
        ("eth_getTransactionCount", "0x5", false),
        ("eth_getLogs", "0x5", false),
        ("eth_simulateV1", "0x5", false),
        ("eth_feeHistory", "0x5", false),
        ("eth_getBlockByNumber", "latest", false),
        ("eth_getBlockByNumber", "finalized", false),
        ("eth_getBlockByNumber", "0x5", true),
        ("eth_getBlockByHash", "0x5", true),
        ("eth_getTransactionByHash", "0x5", true),
        ("eth_getTransactionReceipt", "0x5", true),
        ("anvil_getBlobByHash", "0x5", true),
    ] {
        let result: serde_json::Value = provider.raw_request(method.into(), (parameter,)).await.unwrap();
        assert_eq!(result.is_null(), is_null_valid, "{method} {parameter}");
    }
    let (_, alone) = pool(vec![behind.url.clone()]);
    assert_matches!(alone.get_balance(Address::ZERO).await, Err(RpcError::ErrorResp(_)));
}
