//! Runs Ollin's HTTP servers on loopback, and compares their responses with those observed on the official 4.1.2 server (npm
//! @aztec/foundation 4.1.2, `src/json-rpc/server/safe_json_rpc_server.ts`, run with a custom handler).

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

mod routes;

use std::net::SocketAddr;
use std::sync::Arc;

use alloy_primitives::{Address, B256};
use ollin_judgement::sample::well;
use ollin_protocol::units::{BlockNumber, CheckpointNumber, ReplicaId, Slot};
use ollin_rpc::{
    AdminKey, AdminKeySource, AdminViews, KeyHash, Limits, NodeDescription, ReaderKeys, Views, serve_admin, serve_public,
};
use ollin_schema::view::{
    AdminConfig, AttesterChanged, BlockRef, CheckpointRef, CheckpointTip, ClusterStatus, L1ContractAddresses, L1Endpoint, L2Tips,
    MemberStatus, NodeInfo, StatusWarning, VersionHeaders, WarningCode,
};
use ollin_schema::{AdminCommand, ClusterCreated, CommandRefused, CreateRequest, DutiesRequest, DutiesResponse, RefusalCode};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const JSON: &str = "content-type: application/json\r\n";
const FORM: &str = "content-type: application/x-www-form-urlencoded\r\n";
const CURL_REMEDY: &str = "with curl, add -H 'Content-Type: application/json'";

struct RawHttpResponse {
    status: u16,
    headers: Vec<(String, String)>,
    body: String,
}

impl RawHttpResponse {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }
}

struct RpcTestServer {
    address: SocketAddr,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
    senders: (watch::Sender<L2Tips>, watch::Sender<ClusterStatus>, watch::Sender<bool>),
}

impl RpcTestServer {
    async fn public() -> Self {
        Self::public_with(Limits::default()).await
    }

    async fn public_with(limits: Limits) -> Self {
        Self::showing(views(limits)).await
    }

    async fn showing(views: (Views, Senders)) -> Self {
        Self::with_keys(views, ReaderKeys::default()).await
    }

    async fn with_keys((views, senders): (Views, Senders), keys: ReaderKeys) -> Self {
        let (listener, address) = bind().await;
        let shutdown = CancellationToken::new();
        let task = tokio::spawn(serve_public(listener, views, keys, shutdown.clone()));
        Self { address, shutdown, task, senders }
    }

    async fn admin(source: AdminKeySource) -> (Self, mpsc::Receiver<AdminCommand>) {
        let (listener, address) = bind().await;
        let (views, senders) = views(Limits::default());
        let (commands, received) = mpsc::channel(1);
        let key = AdminKey::resolve(source).unwrap();
        let config = Arc::new(|| AdminConfig { min_txs_per_block: 1, build_checkpoint_if_empty: true, ..AdminConfig::default() });
        let shutdown = CancellationToken::new();
        let views = AdminViews { views, config, key, commands };
        let task = tokio::spawn(serve_admin(listener, views, shutdown.clone()));
        (Self { address, shutdown, task, senders }, received)
    }

    async fn send(&self, head: &str, headers: &str, body: &[u8]) -> RawHttpResponse {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        let length = if body.is_empty() { String::new() } else { format!("content-length: {}\r\n", body.len()) };
        let request = format!("{head} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{headers}{length}\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.write_all(body).await.unwrap();
        let mut raw = Vec::new();
        stream.read_to_end(&mut raw).await.unwrap();
        let text = String::from_utf8(raw).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        let mut lines = head.lines();
        let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
        let headers = lines.filter_map(|line| line.split_once(": ")).map(|(key, value)| (key.to_lowercase(), value.to_owned()));
        RawHttpResponse { status, headers: headers.collect(), body: body.to_owned() }
    }

    async fn post(&self, body: &str) -> RawHttpResponse {
        self.send("POST /", JSON, body.as_bytes()).await
    }

    async fn stop(self) {
        self.shutdown.cancel();
        self.task.await.unwrap();
    }
}

async fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

type Senders = (watch::Sender<L2Tips>, watch::Sender<ClusterStatus>, watch::Sender<bool>);

fn views(limits: Limits) -> (Views, Senders) {
    let tip = |number: u64| CheckpointTip {
        block: BlockRef { number: BlockNumber::new(number), hash: B256::with_last_byte(1) },
        checkpoint: CheckpointRef { number: CheckpointNumber::new(number), hash: B256::with_last_byte(2) },
    };
    let tips = L2Tips { proposed: tip(9).block, checkpointed: tip(8), proven: tip(4), finalized: tip(3) };
    let mut cluster = ClusterStatus { cluster_id: Some("ab".repeat(16)), l2_tips: tips, ..ClusterStatus::default() };
    cluster.members.push(MemberStatus {
        id: ReplicaId::new(1),
        raft_id: 1,
        address: Some("replica-one:7000".into()),
        voter: true,
        reachable: Some(true),
        lag: Some(0),
        ..MemberStatus::default()
    });
    cluster.l1.endpoints.push(L1Endpoint {
        url: Some("https://endpoint.example".into()),
        healthy: false,
        head: None,
        error: Some("refused at 10.0.0.7".into()),
    });
    let (tips_in, l2_tips) = watch::channel(tips);
    let (cluster_in, cluster) = watch::channel(cluster);
    let (ready_in, ready) = watch::channel(true);
    let node_info = NodeInfo {
        node_version: "4.1.2".into(),
        l1_chain_id: 31337,
        rollup_version: 9,
        enr: None,
        l1_contract_addresses: L1ContractAddresses::default(),
        protocol_contract_addresses: Default::default(),
        real_proofs: false,
    };
    let version = VersionHeaders {
        package_version: "4.1.2".into(),
        l1_chain_id: 31337,
        l1_rollup_address: Address::with_last_byte(0xab),
        rollup_version: 9,
        l2_protocol_contracts_hash: B256::with_last_byte(5),
        l2_circuits_vk_tree_root: B256::with_last_byte(6),
    };
    let metrics = Arc::new(|| "# TYPE ollin_test counter\nollin_test 1\n".to_owned());
    let node = Some(NodeDescription { info: Arc::new(node_info), version });
    let views = Views {
        l2_tips,
        cluster,
        node,
        chain: None,
        p2p: None,
        ready,
        unready_because: Arc::new(Vec::new),
        metrics,
        attester_metrics: Arc::new(String::new),
        attester_list: Arc::new(Default::default),
        limits,
    };
    (views, (tips_in, cluster_in, ready_in))
}

fn error(id: Value, code: i32, message: &str) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "error": {"code": code, "message": message}})
}

#[tokio::test]
async fn valid_and_invalid_json_rpc_requests_get_the_official_servers_responses() {
    let server = RpcTestServer::public().await;
    let invalid = json!({"jsonrpc": "2.0", "error": {"code": -32600, "message": "Invalid request"}});
    let scalar = error(Value::Null, -32700, "Parse error: invalid JSON, only supports object and array");
    let one = |method: &str| json!({"jsonrpc": "2.0", "id": 1, "method": method}).to_string();
    let params = |params: Value| json!({"jsonrpc": "2.0", "id": 1, "method": "node_getVersion", "params": params}).to_string();
    let many = |count: usize| Value::from(vec![json!({"id": 1, "method": "node_nope"}); count]).to_string();

    let cases: Vec<(String, u16, Value)> = vec![
        (params(json!([])), 200, json!({"jsonrpc": "2.0", "id": 1, "result": 9})),
        (params(json!([1, 2])), 200, json!({"jsonrpc": "2.0", "id": 1, "result": 9})),
        (r#"{"id":"x","method":"node_getVersion"}"#.into(), 200, json!({"jsonrpc": "2.0", "id": "x", "result": 9})),
        (r#"{"method":"node_getVersion"}"#.into(), 200, json!({"jsonrpc": "2.0", "result": 9})),
        (r#"{"id":1,"method":"node_getVersion_x"}"#.into(), 200, json!({"jsonrpc": "2.0", "id": 1, "result": 9})),
        (
            r#"{"jsonrpc":5,"id":{"a":1},"method":"node_getVersion"}"#.into(),
            200,
            json!({"jsonrpc": 5, "id": {"a": 1}, "result": 9}),
        ),
        (
            r#"{"jsonrpc":null,"id":null,"method":"node_getVersion"}"#.into(),
            200,
            json!({"jsonrpc": null, "id": null, "result": 9}),
        ),
        (r#"   {"id":1,"method":"node_getVersion"}"#.into(), 200, json!({"jsonrpc": "2.0", "id": 1, "result": 9})),
        (one("node_getEncodedEnr"), 200, json!({"jsonrpc": "2.0", "id": 1})),
        (one("node_fooBar"), 400, error(json!(1), -32601, "Method not found: node_fooBar")),
        (one("foo_getVersion"), 400, error(json!(1), -32601, "Method not found: foo_getVersion")),
        (one("getVersion"), 400, error(json!(1), -32601, "Method not found: getVersion")),
        (one("constructor"), 400, error(json!(1), -32601, "Method not found: constructor")),
        (one("__proto___x"), 400, error(json!(1), -32601, "Method not found: __proto___x")),
        (one("nodeAdmin_getConfig"), 400, error(json!(1), -32601, "Method not found: nodeAdmin_getConfig")),
        (
            r#"{"jsonrpc":"1.0","id":1,"method":"node_fooBar"}"#.into(),
            400,
            json!({"jsonrpc": "1.0", "id": 1, "error": {"code": -32601, "message": "Method not found: node_fooBar"}}),
        ),
        (params(json!({"a": 1})), 400, error(json!(1), -32702, "Params to getVersion is not an array: [object Object]")),
        (params(Value::Null), 400, error(json!(1), -32702, "Params to getVersion is not an array: null")),
        (params(json!("abc")), 400, error(json!(1), -32702, "Params to getVersion is not an array: abc")),
        (params(json!(5)), 400, error(json!(1), -32702, "Params to getVersion is not an array: 5")),
        (r#"{"jsonrpc":"2.0","id":1}"#.into(), 400, error(json!(1), -32600, "Invalid request")),
        (r#"{"jsonrpc":"1.0","id":1,"method":4}"#.into(), 400, error(json!(1), -32600, "Invalid request")),
        (r#"{"jsonrpc":"2.0","id":1,"method":""}"#.into(), 400, error(json!(1), -32600, "Invalid request")),
        ("{}".into(), 400, invalid.clone()),
        (String::new(), 400, invalid.clone()),
        ("[]".into(), 400, error(Value::Null, -32600, "Invalid Request")),
        (many(101), 400, error(Value::Null, -32600, "Batch request exceeds maximum allowed size of 100")),
        (many(100), 200, Value::from(vec![error(json!(1), -32601, "Method not found: node_nope"); 100])),
        (
            r#"[{"id":1,"method":"node_getVersion"},5,null,{"id":2,"method":"node_zip"},[],{"method":"node_getEncodedEnr"}]"#
                .into(),
            200,
            json!([
                {"jsonrpc": "2.0", "id": 1, "result": 9},
                error(Value::Null, -32600, "Invalid Request"),
                error(Value::Null, -32600, "Invalid Request"),
                error(json!(2), -32601, "Method not found: node_zip"),
                invalid,
                {"jsonrpc": "2.0"},
            ]),
        ),
        ("5".into(), 400, scalar.clone()),
        ("\"x\"".into(), 400, scalar.clone()),
        ("null".into(), 400, scalar),
    ];
    for (body, status, expected) in cases {
        let answer = server.post(&body).await;
        assert_eq!((answer.status, answer.json()), (status, expected), "{body}");
        assert_eq!(answer.header("content-type"), Some("application/json; charset=utf-8"), "{body}");
        assert_eq!(answer.header("x-aztec-packageversion"), Some("4.1.2"), "{body}");
    }
    server.stop().await;
}

#[tokio::test]
async fn malformed_json_is_a_parse_error_and_carries_no_cors_header() {
    let server = RpcTestServer::public().await;
    for body in [&b"{\"a\":"[..], b"{a}", b"{\xff}", "[".repeat(3000).as_bytes()] {
        let answer = server.send("POST /", JSON, body).await;
        assert_eq!(answer.status, 400);
        let document = answer.json();
        assert_eq!((&document["id"], &document["error"]["code"]), (&Value::Null, &json!(-32700)));
        assert!(document["error"]["message"].as_str().unwrap().starts_with("Parse error: "));
        assert_eq!(answer.header("access-control-allow-origin"), None);
        assert_eq!(answer.header("x-aztec-packageversion"), Some("4.1.2"));
    }
    server.stop().await;
}

#[tokio::test]
async fn a_request_body_needs_a_json_content_type_a_known_encoding_and_at_most_1_mib() {
    let server = RpcTestServer::public().await;
    let body = br#"{"id":1,"method":"node_getVersion"}"#;
    for content_type in ["", "content-type: text/plain\r\n", "content-type: application/x-www-form-urlencoded\r\n"] {
        let answer = server.send("POST /", content_type, body).await;
        assert_eq!(answer.status, 400, "{content_type}");
        let message = format!("Invalid request: the request's content type is not JSON: {CURL_REMEDY}");
        assert_eq!(answer.json(), json!({"jsonrpc": "2.0", "error": {"code": -32600, "message": message}}));
    }
    for content_type in ["application/json; charset=utf-8", "APPLICATION/JSON", "application/json-patch+json"] {
        assert_eq!(server.send("POST /", &format!("content-type: {content_type}\r\n"), body).await.status, 200, "{content_type}");
    }

    let padded = |length: usize| {
        let mut bytes = body.to_vec();
        bytes.resize(length, b' ');
        bytes
    };
    assert_eq!(server.send("POST /", JSON, &padded(1024 * 1024)).await.status, 200, "exactly 1mb");
    let answer = server.send("POST /", JSON, &padded(1024 * 1024 + 1)).await;
    assert_eq!((answer.status, answer.json()), (500, error(Value::Null, -32600, "request entity too large")));

    let answer = server.send("POST /", &format!("{JSON}content-encoding: zork\r\n"), b"xx").await;
    assert_eq!((answer.status, answer.json()), (500, error(Value::Null, -32600, "Unsupported Content-Encoding: zork")));
    server.stop().await;
}

#[tokio::test]
async fn a_compressed_request_is_accepted_only_if_it_decompresses_within_the_body_limit() {
    use std::io::Read;

    use flate2::Compression;
    use flate2::read::{GzEncoder, ZlibEncoder};

    fn all(mut encoder: impl Read) -> Vec<u8> {
        let mut bytes = Vec::new();
        encoder.read_to_end(&mut bytes).unwrap();
        bytes
    }
    let server = RpcTestServer::public_with(Limits { body_bytes: 4096, ..Limits::default() }).await;
    let call = r#"{"jsonrpc":"2.0","id":1,"method":"node_getBlockNumber"}"#;
    let gzip = |text: &str| all(GzEncoder::new(text.as_bytes(), Compression::fast()));
    let send =
        async |encoding: &str, body: &[u8]| server.send("POST /", &format!("{JSON}content-encoding: {encoding}\r\n"), body).await;
    let plain = server.post(call).await.json();
    for (encoding, body) in [
        ("gzip", gzip(&format!("{call:<4096}"))),
        ("GZIP", [gzip(&call[..9]), gzip(&call[9..])].concat()),
        ("x-gzip", gzip(call)),
        ("deflate", all(ZlibEncoder::new(call.as_bytes(), Compression::fast()))),
    ] {
        let answer = send(encoding, &body).await;
        assert_eq!((answer.status, &answer.json()), (200, &plain), "{encoding}");
    }
    let too_large = send("gzip", &gzip(&format!("{call:<4097}"))).await;
    assert_eq!(too_large.json(), error(Value::Null, -32600, "request entity too large"));
    for corrupt in [call.as_bytes(), &gzip(call)[..20]] {
        assert_eq!(send("gzip", corrupt).await.status, 400);
    }
    server.stop().await;
}

#[tokio::test]
async fn http_paths_and_methods_get_the_same_responses_as_on_the_official_server() {
    let server = RpcTestServer::public().await;
    let cases = [
        ("PUT /", 405, "Method Not Allowed", Some("HEAD, GET, POST")),
        ("PROPFIND /", 501, "Not Implemented", Some("HEAD, GET, POST")),
        ("OPTIONS /", 200, "", Some("HEAD, GET, POST")),
        ("GET /zip", 404, "Not Found", None),
        ("POST /zip", 404, "Not Found", None),
        ("GET /status", 200, "OK", None),
        ("GET /status/", 200, "OK", None),
        ("POST /status", 405, "Method Not Allowed", Some("HEAD, GET")),
        ("POST /cluster/create", 404, "Not Found", None),
        ("POST /duties", 404, "Not Found", None),
    ];
    for (head, status, body, allow) in cases {
        let answer = server.send(head, "", b"").await;
        assert_eq!((answer.status, answer.body.as_str(), answer.header("allow")), (status, body, allow), "{head}");
        assert_eq!(answer.header("content-type"), Some("text/plain; charset=utf-8"), "{head}");
        assert_eq!(answer.header("x-aztec-rollupversion"), Some("9"), "{head}");
    }
    // The official server has no page, and refuses this request.
    assert_eq!(server.send("GET /", "", b"").await.header("location"), Some("cluster"));
    let head = server.send("HEAD /status", "", b"").await;
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    assert_eq!(server.send("POST /?a=1", JSON, br#"{"id":1,"method":"node_isReady"}"#).await.status, 200);

    let asked = "origin: http://x\r\naccess-control-request-method: POST\r\naccess-control-request-headers: content-type\r\n";
    let preflight = server.send("OPTIONS /", asked, b"").await;
    assert_eq!((preflight.status, preflight.body.as_str()), (204, ""));
    assert_eq!(preflight.header("access-control-allow-origin"), Some("*"));
    assert_eq!(preflight.header("access-control-allow-methods"), Some("GET,HEAD,PUT,POST,DELETE,PATCH"));
    assert_eq!(preflight.header("access-control-allow-headers"), Some("content-type"));
    server.stop().await;
}

#[tokio::test]
async fn responses_carry_the_version_headers_that_official_clients_expect() {
    let server = RpcTestServer::public().await;
    let answer = server.post(r#"{"id":1,"method":"node_getChainId"}"#).await;
    let expected = [
        ("x-aztec-packageversion", "4.1.2"),
        ("x-aztec-l1chainid", "31337"),
        ("x-aztec-l1rollupaddress", "0x00000000000000000000000000000000000000ab"),
        ("x-aztec-rollupversion", "9"),
        ("x-aztec-l2protocolcontractshash", "0x0000000000000000000000000000000000000000000000000000000000000005"),
        ("x-aztec-l2circuitsvktreeroot", "0x0000000000000000000000000000000000000000000000000000000000000006"),
        ("access-control-allow-origin", "*"),
    ];
    for (name, value) in expected {
        assert_eq!(answer.header(name), Some(value));
    }
    server.stop().await;
}

#[tokio::test]
async fn chain_tips_and_node_info_have_the_json_shape_that_official_clients_expect() {
    let server = RpcTestServer::public().await;
    let tips = server.post(r#"{"jsonrpc":"2.0","method":"node_getL2Tips","params":[],"id":67}"#).await.json()["result"].clone();
    assert_eq!(tips["proven"]["number"], json!(4), "the guide's jq path");
    assert_eq!(tips["proven"]["block"]["number"], json!(4));
    assert_eq!(tips["proven"]["checkpoint"]["number"], json!(4));
    assert_eq!(tips["proposed"], json!({"number": 9, "hash": B256::with_last_byte(1)}));
    for (method, expected) in [
        ("node_getBlockNumber", json!(9)),
        ("node_getProvenBlockNumber", json!(4)),
        ("node_getCheckpointedBlockNumber", json!(8)),
        ("node_getCheckpointNumber", json!(8)),
        ("node_getChainId", json!(31337)),
        ("node_getNodeVersion", json!("4.1.2")),
        ("node_isReady", json!(true)),
    ] {
        assert_eq!(server.post(&json!({"id": 1, "method": method}).to_string()).await.json()["result"], expected, "{method}");
    }
    let description = server.post(r#"{"id":1,"method":"node_getNodeInfo"}"#).await.json()["result"].clone();
    assert_eq!(description["protocolContractAddresses"]["classRegistry"], json!(B256::with_last_byte(3)));
    assert!(description.get("enr").is_none() && description["l1ContractAddresses"].get("gseAddress").is_none());
    server.stop().await;
}

#[tokio::test]
async fn cluster_status_shows_host_addresses_only_on_the_admin_port() {
    let server = RpcTestServer::public().await;
    let page = server.send("GET /cluster", "", b"").await;
    assert_eq!((page.status, page.header("content-type")), (200, Some("text/html; charset=utf-8")));
    assert!(page.body.contains("cluster/status") && !page.body.contains("http://"), "the page reads its own port only");
    let summary = server.send("GET /cluster/status", "", b"").await;
    for hidden in ["replica-one", "endpoint.example", "10.0.0.7"] {
        assert!(!summary.body.contains(hidden), "{hidden} on the public port");
    }
    let read: ClusterStatus = serde_json::from_str(&summary.body).unwrap();
    assert_eq!((read.members.len(), read.l2_tips.proven.block.number), (1, BlockNumber::new(4)));
    server.stop().await;

    let (admin, _commands) = RpcTestServer::admin(AdminKeySource::Given(KeyHash::of("k"))).await;
    assert_eq!(admin.send("GET /cluster/status", "", b"").await.status, 401);
    let whole = admin.send("GET /cluster/status", "x-api-key: k\r\n", b"").await;
    assert!(whole.body.contains("replica-one:7000") && whole.body.contains("endpoint.example"));
    admin.stop().await;
}

#[tokio::test]
async fn cluster_health_fails_unless_the_cluster_is_healthy_and_hides_details_without_the_admin_key() {
    let public = RpcTestServer::public().await;
    let (admin, _commands) = RpcTestServer::admin(AdminKeySource::Given(KeyHash::of("k"))).await;
    let warnings = vec![StatusWarning { code: WarningCode::Signer, message: "signer.example refuses".to_owned() }];
    for (status, code, verdict) in [
        (well(), 200, "healthy"),
        (ClusterStatus { warnings: warnings.clone(), ..well() }, 503, "degraded"),
        (ClusterStatus { warnings, leader: None, ..well() }, 503, "no_quorum"),
    ] {
        for (server, has_details) in [(&public, false), (&admin, code != 200)] {
            server.senders.1.send_replace(ollin_judgement::sample::judged(status.clone()));
            let answer = server.send("GET /cluster/health", "x-api-key: k\r\n", b"").await;
            assert_eq!((answer.status, &answer.json()["verdict"]), (code, &json!(verdict)));
            assert_eq!(answer.body.contains("signer.example"), has_details, "{}", answer.body);
            assert_eq!(answer.json(), server.send("GET /cluster/status", "x-api-key: k\r\n", b"").await.json()["health"]);
        }
    }
    assert_eq!(admin.send("GET /cluster/health", "", b"").await.status, 401);
    public.stop().await;
    admin.stop().await;
}

#[tokio::test]
async fn a_check_by_options_gets_the_code_of_get_and_a_preflight_still_passes() {
    for (status, unready, code) in [(well(), None, 200), (ClusterStatus { leader: None, ..well() }, Some("no_quorum"), 503)] {
        let (views, senders) = views(Limits::default());
        senders.1.send_replace(ollin_judgement::sample::judged(status));
        let unready_because = Arc::new(move || Vec::from_iter(unready.map(str::to_owned)));
        let server = RpcTestServer::showing((Views { unready_because, ..views }, senders)).await;
        for path in ["/ready", "/cluster/health"] {
            for method in ["GET", "HEAD", "OPTIONS"] {
                assert_eq!(server.send(&format!("{method} {path}"), "", b"").await.status, code, "{method} {path}");
            }
            let asked = "origin: http://x\r\naccess-control-request-method: GET\r\n";
            let preflight = server.send(&format!("OPTIONS {path}"), asked, b"").await;
            assert_eq!((preflight.status, preflight.header("access-control-allow-origin")), (204, Some("*")), "{path}");
        }
        server.stop().await;
    }
}

#[tokio::test]
async fn the_admin_port_refuses_a_body_of_another_content_type_with_the_remedy() {
    let (server, _) = RpcTestServer::admin(AdminKeySource::Given(KeyHash::of("k"))).await;
    for path in ["/", "/cluster/create", "/cluster/leadership", "/cluster/members", "/nodes/drain", "/duties"] {
        for content_type in ["", FORM, "content-type: text/plain\r\n", "content-type: json\r\n"] {
            let answer = server.send(&format!("POST {path}"), &format!("x-api-key: k\r\n{content_type}"), br#"{"a":1}"#).await;
            assert!(answer.status == 400 && answer.body.contains(CURL_REMEDY), "{path} {content_type}: {}", answer.body);
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn a_request_to_create_a_cluster_without_options_needs_no_content_type() {
    let (server, mut commands) = RpcTestServer::admin(AdminKeySource::Given(KeyHash::of("k"))).await;
    commands.close();
    for body in ["", "{}", "{ }\n"] {
        let answer = server.send("POST /cluster/create", &format!("x-api-key: k\r\n{FORM}"), body.as_bytes()).await;
        assert_eq!(answer.json()["code"], "stopping", "the command reaches the closed channel");
    }
    server.stop().await;
}

#[tokio::test]
async fn the_admin_port_requires_the_api_key_on_every_path_except_status() {
    let (server, _commands) = RpcTestServer::admin(AdminKeySource::Given(KeyHash::of("k"))).await;
    let body = br#"{"id":1,"method":"nodeAdmin_getConfig"}"#;
    let refused = error(Value::Null, -32000, "Unauthorized: invalid or missing API key");
    for (head, key) in [
        ("POST /", ""),
        ("POST /", "x-api-key: z\r\n"),
        ("POST /", "x-api-key: \r\n"),
        ("POST /", "authorization: Bearer z\r\n"),
        ("POST /cluster/create", ""),
        ("POST /duties", ""),
        ("GET /metrics", ""),
        ("GET /x", ""),
        ("OPTIONS /", "origin: http://x\r\naccess-control-request-method: POST\r\n"),
    ] {
        let answer = server.send(head, &format!("{JSON}{key}"), body).await;
        assert_eq!((answer.status, answer.json()), (401, refused.clone()), "{head} {key}");
        assert_eq!(answer.header("x-aztec-packageversion"), None, "the official server checks the key first");
    }
    for key in ["x-api-key: k\r\n", "authorization: Bearer k\r\n", "authorization: bearer  k\r\n", "authorization: k\r\n"] {
        let answer = server.send("POST /", &format!("{JSON}{key}"), body).await;
        assert_eq!((answer.status, &answer.json()["result"]["minTxsPerBlock"]), (200, &json!(1)), "{key}");
    }
    let unknown = server.send("POST /", &format!("{JSON}x-api-key: k\r\n"), br#"{"id":1,"method":"node_getVersion"}"#).await;
    assert_eq!(unknown.json(), error(json!(1), -32601, "Method not found: node_getVersion"));
    assert_eq!(server.send("GET /status", "", b"").await.body, "OK");
    server.stop().await;
}

#[tokio::test]
async fn a_witness_without_l1_serves_cluster_status_but_no_node_rpc_methods() {
    let (views, senders) = views(Limits::default());
    let server = RpcTestServer::showing((Views { node: None, ..views }, senders)).await;
    let answer = server.post(r#"{"jsonrpc":"2.0","id":1,"method":"node_getL2Tips"}"#).await;
    assert_eq!(answer.json(), error(json!(1), -32601, "Method not found: node_getL2Tips"));
    assert_eq!(answer.header("x-aztec-packageversion"), None, "it is no node");
    let status = server.send("GET /cluster/status", "", b"").await;
    assert_eq!((status.status, server.send("GET /status", "", b"").await.status), (200, 200));
    server.stop().await;
}

#[tokio::test]
async fn the_create_cluster_endpoint_maps_each_outcome_to_its_http_status() {
    let (server, mut commands) = RpcTestServer::admin(AdminKeySource::Disabled).await;
    let created = ClusterCreated {
        cluster_id: "ab".into(),
        floor: Slot::new(12),
        attesters: vec![Address::ZERO],
        ..ClusterCreated::default()
    };
    let refused = CommandRefused::new(RefusalCode::Exists, "this cluster exists since slot 12");

    let answers = [Some(Ok(created.clone())), Some(Err(refused.clone())), None];
    let node = tokio::spawn(async move {
        let mut seen = Vec::new();
        for answer in answers {
            let Some(AdminCommand::CreateCluster { order, reply }) = commands.recv().await else { panic!("no command") };
            seen.push(order);
            if let Some(answer) = answer {
                reply.send(answer).unwrap();
            }
        }
        seen
    });
    let unknown = server.send("POST /cluster/create", JSON, br#"{"quietly": true}"#).await;
    assert_eq!(
        (unknown.status, &unknown.json()["code"]),
        (400, &json!("malformed")),
        "an order that is not understood is not given"
    );
    let first = server.send("POST /cluster/create", "", b"").await;
    assert_eq!((first.status, serde_json::from_str(&first.body).unwrap()), (200, created));
    let second = server.send("POST /cluster/create", JSON, br#"{"listen_slots": 9, "accept": ["at_work"]}"#).await;
    assert_eq!((second.status, serde_json::from_str(&second.body).unwrap()), (409, refused));
    let third = server.send("POST /cluster/create", "", b"").await;
    assert_eq!((third.status, &third.json()["code"]), (504, &json!("unknown")));
    let listens =
        CreateRequest { listen_slots: Some(9), accept: vec![ollin_schema::AcceptedRisk::AtWork], ..CreateRequest::default() };
    assert_eq!(node.await.unwrap(), [CreateRequest::default(), listens, CreateRequest::default()]);
    let fourth = server.send("POST /cluster/create", "", b"").await;
    assert_eq!((fourth.status, &fourth.json()["code"]), (503, &json!("stopping")));
    server.stop().await;
}

#[tokio::test]
async fn the_duties_endpoint_maps_each_outcome_to_its_http_status() {
    let (server, mut commands) = RpcTestServer::admin(AdminKeySource::Disabled).await;
    let moved = AttesterChanged { attester: Address::ZERO, slot: Slot::new(12), over_at: None };
    let refused = CommandRefused::new(RefusalCode::NotLeader, "replica 2 leads");
    let answers = [Some(Ok(DutiesResponse::Released(moved))), Some(Err(refused.clone())), None];
    let node = tokio::spawn(async move {
        for answer in answers {
            let Some(AdminCommand::Duties { request, reply }) = commands.recv().await else { panic!("no question") };
            assert_eq!(request, DutiesRequest::ReleaseAttester { attester: Address::ZERO, last_slot: Some(Slot::new(12)) });
            if let Some(answer) = answer {
                reply.send(answer).unwrap();
            }
        }
    });
    for (body, word) in
        [("{}", "do"), (r#"{"do":"forget"}"#, "forget"), (r#"{"do":"missed","x":1}"#, "x"), ("{", "EOF"), ("", "JSON")]
    {
        let answer = server.send("POST /duties", JSON, body.as_bytes()).await;
        assert_eq!((answer.status, &answer.json()["code"]), (400, &json!("malformed")), "{body}");
        assert!(answer.body.contains(word), "{body}: {}", answer.body);
    }
    assert_eq!(server.send("GET /duties", "", b"").await.status, 405);
    let body = format!(r#"{{"do":"release_attester","attester":"{}","last_slot":12}}"#, Address::ZERO);
    let first = server.send("POST /duties", JSON, body.as_bytes()).await;
    assert_eq!((first.status, serde_json::from_str(&first.body).unwrap()), (200, DutiesResponse::Released(moved)));
    let second = server.send("POST /duties", JSON, body.as_bytes()).await;
    assert_eq!((second.status, serde_json::from_str(&second.body).unwrap()), (409, refused));
    let third = server.send("POST /duties", JSON, body.as_bytes()).await;
    assert_eq!((third.status, &third.json()["code"]), (504, &json!("unknown")));
    node.await.unwrap();
    let fourth = server.send("POST /duties", JSON, body.as_bytes()).await;
    assert_eq!((fourth.status, &fourth.json()["code"]), (503, &json!("stopping")));
    server.stop().await;
}

#[tokio::test]
async fn metrics_are_prometheus_text() {
    let server = RpcTestServer::public().await;
    let answer = server.send("GET /metrics", "", b"").await;
    assert_eq!(answer.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    assert!(answer.body.contains("ollin_test 1"));
    server.stop().await;
}

#[tokio::test]
async fn idle_connections_and_slow_request_bodies_time_out() {
    let limits = Limits {
        idle_timeout: std::time::Duration::from_millis(200),
        body_timeout: std::time::Duration::from_millis(100),
        ..Limits::default()
    };
    let server = RpcTestServer::public_with(limits).await;
    let mut silent = TcpStream::connect(server.address).await.unwrap();
    let mut rest = Vec::new();
    let ended = tokio::time::timeout(std::time::Duration::from_secs(10), silent.read_to_end(&mut rest)).await;
    assert!(ended.is_ok(), "the server keeps a silent connection");

    let mut slow = TcpStream::connect(server.address).await.unwrap();
    let request = format!("POST / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{JSON}content-length: 9\r\n\r\n{{");
    slow.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    slow.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 500") && answer.contains("request body timed out"), "{answer}");
    server.stop().await;
}

#[tokio::test]
async fn idle_connections_at_the_connection_limit_do_not_block_a_health_check() {
    let server = RpcTestServer::public_with(Limits { connections: 4, ..Limits::default() }).await;
    let body_missing = format!("POST / HTTP/1.1\r\nhost: x\r\n{JSON}content-length: 9\r\n\r\n{{");
    for sent in ["", "GET /sta", "GET /status HTTP/1.1\r\nhost: x\r\n\r\n", &body_missing] {
        let mut idle = Vec::new();
        for _ in 0..8 {
            let mut stream = TcpStream::connect(server.address).await.unwrap();
            stream.write_all(sent.as_bytes()).await.unwrap();
            idle.push(stream);
        }
        let (mut probe, mut answer) = (TcpStream::connect(server.address).await.unwrap(), String::new());
        probe.write_all(b"GET /status HTTP/1.0\r\n\r\n").await.unwrap();
        let read = tokio::time::timeout(std::time::Duration::from_secs(10), probe.read_to_string(&mut answer)).await;
        assert!(read.is_ok() && answer.contains("200 OK"), "beside connections that have sent {sent:?}: {answer}");
    }
    server.stop().await;
}

#[tokio::test]
async fn sending_headers_byte_by_byte_does_not_extend_the_header_timeout() {
    let idle_timeout = std::time::Duration::from_millis(500);
    let server = RpcTestServer::public_with(Limits { idle_timeout, ..Limits::default() }).await;
    let (mut slow, mut pace) = (TcpStream::connect(server.address).await.unwrap(), tokio::time::interval(idle_timeout / 50));
    slow.write_all(b"GET /status HTTP/1.1\r\nlong: ").await.unwrap();
    let deadline = tokio::time::Instant::now() + idle_timeout * 40;
    while slow.write_all(b"a").await.is_ok() {
        assert!(pace.tick().await < deadline, "the server still waits for the head");
    }
    server.stop().await;
}

/// Checks that HTTP/2 is rejected. Each of an HTTP/2 connection's many streams could keep a response in the server's memory.
#[tokio::test]
async fn http_2_is_not_served() {
    let server = RpcTestServer::public().await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    let mut answer = Vec::new();
    let ended = tokio::time::timeout(std::time::Duration::from_secs(10), stream.read_to_end(&mut answer)).await;
    assert!(ended.is_ok() && answer.is_empty(), "{ended:?}: {answer:?}");
    server.stop().await;
}
