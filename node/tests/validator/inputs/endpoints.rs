//! Tests how the commands reach HTTP servers, and what they report of the answers.

use std::sync::{Arc, Mutex};

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, rustls};

use super::replica_shell;
use crate::host::{OperatorShell, RECIPIENT};

/// The command that makes a cluster's files, up to the URL of its L1 endpoint.
const INIT: &str = "cluster init --use signing --hosts one,two,three --l1-rpc-urls";

/// A server that notes the target of each request.
struct MockServer {
    url: String,
    /// The mutex lets the server's task and the test share the list.
    targets: Arc<Mutex<Vec<String>>>,
}

impl MockServer {
    /// Starts a server that responds with the status and the body that `answer` returns for the request's body.
    async fn start(answer: impl Fn(&str) -> (u16, &'static str) + Clone + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { url: format!("http://{}", listener.local_addr().unwrap()), targets: Arc::default() };
        let targets = Arc::clone(&server.targets);
        let handler = move |target: Uri, body: String| {
            targets.lock().unwrap().push(target.to_string());
            let (status, text) = answer(&body);
            std::future::ready((StatusCode::from_u16(status).unwrap(), text))
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handler)).into_future());
        server
    }

    fn take_targets(&self) -> Vec<String> {
        std::mem::take(&mut self.targets.lock().unwrap())
    }
}

#[tokio::test]
async fn commands_keep_the_path_prefix_and_query_of_a_replica_url() {
    let (host, server) = (OperatorShell::new(), MockServer::start(|_| (502, "")).await);
    for (command, path, target) in [
        ("cluster drain --admin-url", "/three/", "/three/cluster/leadership"),
        ("cluster drain --admin-url", "", "/cluster/leadership"),
        ("cluster heal 2 --admin-url", "/a/three", "/a/three/cluster/status"),
        ("duties list --admin-url", "/?replica=3", "/duties?replica=3"),
        ("status --url", "/three", "/three/cluster/status"),
        ("status --url", "/three/cluster/status", "/three/cluster/status"),
    ] {
        host.run(&format!("{command} {}{path}", server.url)).await.assert_exit(1);
        assert_eq!(server.take_targets(), [target], "{command}");
    }
    host.run("cluster drain --admin-url localhost:1").await.assert_exit(2).assert_contains("http://");
}

#[tokio::test]
async fn an_l1_http_error_quotes_the_servers_message_without_the_api_key() {
    for (status, body, words) in [
        (403, "invalid host specified\n", "invalid host specified"),
        (404, "no project SwordFish", "no project ..."),
        (200, "this is the metrics port", "this is the metrics port"),
        (401, r#"{"error": "the key has expired"}"#, "the key has expired"),
        (502, "<html><head><title>502 Bad Gateway</title></head><body>nginx</body></html>", "HTTP 502: 502 Bad Gateway"),
    ] {
        let server = MockServer::start(move |_| (status, body)).await;
        let host = OperatorShell::new().with("ETHEREUM_HOSTS", format!("{}/SwordFish", server.url));
        host.run("sequencer status").await.assert_exit(1).assert_contains(words).assert_omits("SwordFish");
        host.refused(&format!("{INIT} {}/SwordFish", server.url), "init").await.assert_contains(words).assert_omits("SwordFish");
    }
}

#[tokio::test]
async fn requests_to_loopback_addresses_bypass_the_http_proxy() {
    let (proxy, l1) = (MockServer::start(|_| (502, "")).await, MockServer::start(|_| (403, "L1 itself")).await);
    for (variable, name) in [("http_proxy", "127.0.0.1"), ("HTTP_PROXY", "localhost"), ("all_proxy", "[::ffff:127.0.0.1]")] {
        let host = OperatorShell::new().with(variable, &proxy.url).with("ETHEREUM_HOSTS", l1.url.replace("127.0.0.1", name));
        host.run("sequencer status").await.assert_omits("proxy");
        assert!(proxy.take_targets().is_empty(), "{variable}");
    }
    assert!(!l1.take_targets().is_empty());
}

#[tokio::test]
async fn a_failure_behind_a_proxy_names_the_proxy_without_its_password() {
    let proxy = MockServer::start(|_| (502, "")).await;
    let with_login = proxy.url.replace("//", "//user:SwordFish@");
    // Only the proxy is contacted, so the endpoint's name is never looked up.
    for (variable, value, endpoint) in [
        ("http_proxy", with_login.as_str(), "http://l1.invalid"),
        ("HTTPS_PROXY", &proxy.url, "https://l1.invalid"),
        ("ALL_PROXY", "127.0.0.1:1", "http://l1.invalid"),
    ] {
        let host = OperatorShell::new().with(variable, value).with("ETHEREUM_HOSTS", endpoint);
        for ran in [host.run("sequencer status").await.assert_exit(1), host.refused(&format!("{INIT} {endpoint}"), "init").await]
        {
            ran.assert_contains("the proxy http://127.0.0.1:").assert_contains(variable).assert_omits("SwordFish");
        }
    }
    assert_eq!(proxy.take_targets()[0], "http://l1.invalid/");
}

#[tokio::test]
async fn a_failure_to_load_the_network_config_reports_its_cause() {
    let server = MockServer::start(|_| (403, "no access to SwordFish")).await;
    for (location, cause) in [
        (format!("{}/SwordFish", server.url).as_str(), "HTTP 403: no access to ..."),
        // Only the proxy is contacted, so this name is never looked up.
        ("http://networks.invalid/SwordFish", "asked through the proxy http://127.0.0.1:"),
        ("networks.json", "sought in the working directory"),
    ] {
        let host = replica_shell().with("http_proxy", &server.url).with("NETWORK_CONFIG_LOCATION", location);
        let ran = host.run("start --node --sequencer --network testnet --print-config").await;
        ran.assert_contains(cause).assert_omits("SwordFish");
    }
}

#[tokio::test]
async fn the_doctor_command_reports_the_error_message_of_a_remote_signer_that_refuses() {
    const FORBIDDEN: (u16, &str) = (403, r#"{"message": "Host not authorized."}"#);
    const NO_TOKEN: (u16, &str) = (200, r#"{"error": {"code": -32000, "message": "no token"}}"#);
    const BAD_PARAMETERS: (u16, &str) = (400, r#"{"error": {"code": -32602, "message": "Invalid params"}}"#);
    let long_page: (u16, &str) = (403, format!("<title>Access denied</title>{}", "<br>".repeat(1 << 19)).leak());
    for (to_list, to_sign, words) in [
        (long_page, long_page, Some("HTTP 403 without a JSON-RPC answer: Access denied")),
        (FORBIDDEN, FORBIDDEN, Some("HTTP 403 without a JSON-RPC answer: Host not authorized.")),
        ((401, "log in"), (401, "log in first"), Some("log in first")),
        ((404, "Resource not found"), (404, "Resource not found"), Some("Resource not found")),
        (NO_TOKEN, NO_TOKEN, Some("no token")),
        // A proxy that passes on only the requests to sign.
        (FORBIDDEN, BAD_PARAMETERS, None),
    ] {
        let signer = MockServer::start(move |body| if body.contains("eth_sign") { to_sign } else { to_list }).await;
        let attester = json!({"address": format!("0x{:040}", 1), "remoteSignerUrl": signer.url});
        let validator = json!({"attester": attester, "publisher": format!("0x{:064}", 1), "feeRecipient": RECIPIENT});
        let host = replica_shell();
        host.write("keys/keystore.json", json!({"schemaVersion": 1, "validators": [validator]}));
        let ran = host.run("doctor --json").await;
        match words {
            Some(words) => ran.assert_contains("signer_silent").assert_contains(words),
            None => ran.assert_contains("1 attester").assert_omits("signer_silent"),
        };
    }
}

/// Starts a remote signer that lists the account 1 over TLS. Returns its URL, and its certificate, which is its own authority.
async fn self_signed_signer(name: &str) -> (String, String) {
    let signer = MockServer::start(|_| (200, r#"{"result": ["0x0000000000000000000000000000000000000001"]}"#)).await;
    let key = rcgen::KeyPair::generate().unwrap();
    let mut parameters = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let certificate = parameters.self_signed(&key).unwrap();
    let tls = rustls::ServerConfig::builder_with_provider(Arc::new(ollin_http::crypto_provider()));
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tls.with_single_cert(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap()).unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(tls));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let accepted = acceptor.accept(stream);
            let mut behind = TcpStream::connect(signer.url.replace("http://", "")).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut accepted.await?, &mut behind).await });
        }
    });
    (url, certificate.pem())
}

fn remote_account(number: u8, url: &str) -> Value {
    json!({"address": format!("0x{number:040}"), "remoteSignerUrl": url})
}

#[tokio::test]
async fn a_replica_trusts_a_self_signed_remote_signer_only_by_its_file_and_for_its_name() {
    for (name, file, fault) in [
        ("127.0.0.1", "signer.pem", None),
        ("127.0.0.1", "missing.pem", Some("neither in the file")),
        ("signer.test", "signer.pem", Some("for another name")),
    ] {
        let (url, certificate) = self_signed_signer(name).await;
        let validator =
            json!({"attester": remote_account(1, &url), "publisher": format!("0x{:064}", 1), "feeRecipient": RECIPIENT});
        let host = replica_shell().with("NODE_EXTRA_CA_CERTS", file);
        host.write("signer.pem", certificate);
        host.write("keys/keystore.json", json!({"schemaVersion": 1, "validators": [validator]}));
        let ran = host.run("doctor --json").await;
        match fault {
            Some(fault) => ran.assert_contains(fault).assert_contains("name the file in NODE_EXTRA_CA_CERTS"),
            None => ran.assert_contains("1 attester").assert_omits("signer_silent"),
        };
    }
}

#[tokio::test]
async fn cluster_init_copies_the_file_by_which_the_replicas_trust_a_remote_signer() {
    let l1 = MockServer::start(|_| (200, r#"{"jsonrpc": "2.0", "id": 0, "result": "0x7a69"}"#)).await;
    let shell = OperatorShell::new();
    shell.write("signer.pem", "certificate");
    let flags = format!("--registry-contract-address 0x{:040} --set NODE_EXTRA_CA_CERTS=signer.pem", 1);
    shell.run(&format!("{INIT} {} {flags}", l1.url)).await.assert_exit(0);
    assert_eq!(shell.read("host-2/cluster/node-extra-ca-certs"), "certificate");
    assert!(shell.read("host-2/.env").contains("NODE_EXTRA_CA_CERTS=/var/lib/cluster/node-extra-ca-certs\n"));
}

#[tokio::test]
async fn the_probe_makes_a_nodes_own_check_at_each_remote_signer_of_its_keystore() {
    let (url, certificate) = self_signed_signer("127.0.0.1").await;
    let refusing = MockServer::start(|_| (403, "Host not authorized.")).await.url;
    let companion = MockServer::start(|_| (500, "")).await.url;
    let probe = async |variable: (&'static str, &str), mut keystore: Value| {
        keystore["schemaVersion"] = json!(2);
        keystore["validators"] = json!([{"attester": remote_account(9, &companion), "feeRecipient": RECIPIENT}]);
        let node = OperatorShell::new().with("KEY_STORE_DIRECTORY", "keys").with(variable.0, variable.1);
        node.write("signer.pem", &certificate);
        node.write("keys/keystore.json", keystore);
        node.run_with_input("node probe", &json!({"remote_signers": {"signer_url": companion}}).to_string()).await
    };
    let trusting = ("NODE_EXTRA_CA_CERTS", "signer.pem");
    for variable in [trusting, ("NODE_TLS_REJECT_UNAUTHORIZED", "0")] {
        let reply = probe(variable, json!({"publisher": remote_account(1, &url)})).await.json();
        assert_eq!(reply, json!({"seen": [{"origin": url, "fault": null}]}));
    }
    for (variable, keystore, fault) in [
        (("NODE_EXTRA_CA_CERTS", ""), json!({"publisher": remote_account(1, &url)}), "not trusted"),
        (trusting, json!({"publisher": remote_account(2, &url)}), "does not list"),
        (trusting, json!({"publisher": remote_account(1, &url.replace("//", "//a:SwordFish@"))}), "a password"),
        (trusting, json!({"slasher": remote_account(1, &format!("{refusing}/SwordFish"))}), "Host not authorized"),
        (trusting, json!({"prover": {"id": format!("0x{:040}", 3), "publisher": remote_account(1, &refusing)}}), "HTTP 403"),
    ] {
        probe(variable, keystore).await.assert_contains(fault).assert_omits("SwordFish");
    }
}

#[tokio::test]
async fn a_staking_command_explains_endpoints_that_are_written_as_a_json_list() {
    let host = replica_shell().with("ETHEREUM_HOSTS", r#"["http://127.0.0.1:1/SwordFish"]"#);
    host.refused("sequencer status", "setting").await.assert_contains("a JSON list").assert_omits("SwordFish");
}
