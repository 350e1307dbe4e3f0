//! Tests of the forwarding of signer calls to mock replicas.

use std::net::Ipv4Addr;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use ollin_test_servers::TcpProxy;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::{SECRET, accept_as_replica, done, endpoint};
use crate::companion::forwarder::Forwarder;
use crate::companion::replica::{ReplicaClient, ReplicaEndpoint};
use crate::companion::signer_connection::SignerConnection;
use crate::companion::signer_port::with_empty_blobs;
use crate::secrets::Login;
use crate::signer::{JSON, response};

const SIGNED: &str = r#"{"result":"0x02"}"#;
const MISSING: &str = r#"{"error":{"code":-32000,"message":"no such sender","data":"account_missing"}}"#;

/// Forwards a call to replicas whose signer ports respond with these `bodies`, and returns the body that the node gets.
async fn forward(bodies: [&'static str; 3]) -> Bytes {
    let mut tasks = JoinSet::new();
    let mut ports = Vec::new();
    for body in bodies {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        ports.push(listener.local_addr().unwrap().port());
        tasks.spawn(serve_as_signer(listener, body));
    }
    forward_to(&ports, Bytes::new()).await
}

async fn forward_to(signer_ports: &[u16], call: Bytes) -> Bytes {
    let (mut tasks, mut replicas, (sender, mut probes)) = (JoinSet::new(), Vec::new(), mpsc::channel(8));
    for (replica, signer_port) in signer_ports.iter().enumerate() {
        let database = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let database_port = database.local_addr().unwrap().port();
        replicas.push(ReplicaClient::new(ReplicaEndpoint { signer_port: Some(*signer_port), ..endpoint(database_port) }));
        tasks.spawn(accept_as_replica(database, replica, sender.clone()));
    }
    tasks.spawn(async move {
        while let Some(probe) = probes.recv().await {
            drop(probe.answer.send(done("SELECT 1")));
        }
    });
    Forwarder::new(replicas).forward::<SignerConnection>(&Login::new("node-1", SECRET), call).await.unwrap().body
}

async fn serve_as_signer(listener: TcpListener, body: &'static str) {
    while let Ok((stream, _)) = listener.accept().await {
        let service = service_fn(|request: Request<Incoming>| async move {
            request.into_body().collect().await.map(|_| response(StatusCode::OK, JSON, body))
        });
        drop(Builder::new().serve_connection(TokioIo::new(stream), service).await);
    }
}

#[tokio::test]
async fn a_transaction_is_signed_if_any_replica_has_its_account_and_is_refused_unchanged_otherwise() {
    assert_eq!(forward([MISSING, MISSING, SIGNED]).await, SIGNED);
    assert_eq!(forward([MISSING; 3]).await, MISSING);
}

#[tokio::test]
async fn a_transaction_with_six_blobs_and_the_longest_calldata_crosses_a_slow_link_once() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let link = TcpProxy::start(0, listener.local_addr().unwrap()).unwrap();
    // The calldata takes 2 s. With the blobs, the call would be copied before it has arrived.
    link.limit_speed(250_000);
    let mut tasks = JoinSet::new();
    tasks.spawn(serve_as_signer(listener, SIGNED));
    let fields = json!({"data": "00".repeat(256 << 10), "blobs": vec!["00".repeat(128 << 10); 6]});
    let call = with_empty_blobs(json!({"method": "eth_signTransaction", "params": [fields]}).to_string().as_bytes()).unwrap();
    assert_eq!(forward_to(&[link.address().port(); 3], call).await, SIGNED);
    assert_eq!(link.accepted(), 1);
}

#[tokio::test]
async fn the_node_gets_every_account_that_any_replica_lists() {
    let (old, new) = (r#"{"result":["0x01","0x02"]}"#, r#"{"result":["0x01","0x03"]}"#);
    let mut response: serde_json::Value = serde_json::from_slice(forward([old, new, MISSING]).await.as_ref()).unwrap();
    let mut accounts: Vec<String> = serde_json::from_value(response["result"].take()).unwrap();
    // The order depends on which replica responds first.
    accounts.sort();
    assert_eq!(accounts, ["0x01", "0x02", "0x03"]);
}
