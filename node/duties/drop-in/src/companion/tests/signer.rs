//! Tests of the forwarding of signer calls to mock replicas.

use std::convert::Infallible;
use std::net::Ipv4Addr;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::{SECRET, accept_as_replica, done, endpoint};
use crate::companion::forwarder::Forwarder;
use crate::companion::replica::{ReplicaClient, ReplicaEndpoint};
use crate::companion::signer_connection::SignerConnection;
use crate::secrets::Login;
use crate::signer::{JSON, response};

const SIGNED: &str = r#"{"result":"0x02"}"#;
const MISSING: &str = r#"{"error":{"code":-32000,"message":"no such sender","data":"account_missing"}}"#;

/// Forwards a call to replicas whose signer ports respond with these `bodies`, and returns the body that the node gets.
async fn forward(bodies: [&'static str; 3]) -> Bytes {
    let (mut tasks, mut replicas, (sender, mut probes)) = (JoinSet::new(), Vec::new(), mpsc::channel(8));
    for (replica, body) in bodies.into_iter().enumerate() {
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let (database, signer) = tokio::try_join!(bind(), bind()).unwrap();
        let [database_port, signer_port] = [&database, &signer].map(|listener| listener.local_addr().unwrap().port());
        replicas.push(ReplicaClient::new(ReplicaEndpoint { signer_port: Some(signer_port), ..endpoint(database_port) }));
        tasks.spawn(accept_as_replica(database, replica, sender.clone()));
        tasks.spawn(serve_as_signer(signer, body));
    }
    tasks.spawn(async move {
        while let Some(probe) = probes.recv().await {
            drop(probe.answer.send(done("SELECT 1")));
        }
    });
    Forwarder::new(replicas).forward::<SignerConnection>(&Login::new("node-1", SECRET), Bytes::new()).await.unwrap().body
}

async fn serve_as_signer(listener: TcpListener, body: &'static str) {
    while let Ok((stream, _)) = listener.accept().await {
        let service = service_fn(|_| std::future::ready(Ok::<_, Infallible>(response(StatusCode::OK, JSON, body))));
        drop(Builder::new().serve_connection(TokioIo::new(stream), service).await);
    }
}

#[tokio::test]
async fn a_transaction_is_signed_if_any_replica_has_its_account_and_is_refused_unchanged_otherwise() {
    assert_eq!(forward([MISSING, MISSING, SIGNED]).await, SIGNED);
    assert_eq!(forward([MISSING; 3]).await, MISSING);
}
