//! Runs three etcd nodes on the loopback interface. The equivalent of a claim in etcd is a transaction that writes a key only if
//! it is absent.

mod messages;

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use self::messages::{StatusResponse, TxnRequest, TxnResponse};
use super::ServerProcess;
use crate::proxy::DelayProxy;
use crate::request::{CallLatencies, Load};

const NODES: usize = 3;
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// A running etcd cluster of three nodes, with a client connection to its leader.
pub(crate) struct Etcd {
    _nodes: Vec<ServerProcess>,
    _proxies: Vec<DelayProxy>,
    runtime: Runtime,
    client: EtcdClient,
}

#[derive(Clone)]
struct EtcdClient {
    send: SendRequest<Full<Bytes>>,
    authority: String,
    next: Arc<AtomicU64>,
    value: Bytes,
}

impl Etcd {
    /// Starts the three nodes, with `round_trip` added to every round trip between them. Each claim will write a value of
    /// `value_bytes` bytes.
    pub(crate) fn start(directory: &Path, round_trip: Duration, value_bytes: usize) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let ports = ollin_ports::free(NODES * 2)?;
        let (client_ports, peer_ports) = ports.split_at(NODES);
        let mut proxies = Vec::new();
        let mut peers = Vec::new();
        for port in peer_ports {
            let behind = SocketAddr::from((Ipv4Addr::LOCALHOST, *port));
            if round_trip.is_zero() {
                peers.push(format!("http://{behind}"));
            } else {
                let proxy = DelayProxy::start(0, behind, round_trip / 2)?;
                peers.push(format!("http://{}", proxy.address()));
                proxies.push(proxy);
            }
        }
        let cluster: Vec<String> = peers.iter().enumerate().map(|(at, peer)| format!("n{at}={peer}")).collect();
        let mut nodes = Vec::new();
        for (at, (client, peer)) in client_ports.iter().zip(peer_ports).enumerate() {
            let client = format!("http://127.0.0.1:{client}");
            let log = File::create(directory.join(format!("n{at}.log")))?;
            let mut command = Command::new("etcd");
            command
                .args(["--name", &format!("n{at}"), "--data-dir", &directory.join(format!("n{at}")).display().to_string()])
                .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
                .args(["--listen-peer-urls", &format!("http://127.0.0.1:{peer}")])
                .args(["--initial-advertise-peer-urls", &peers[at], "--initial-cluster", &cluster.join(",")])
                .args(["--initial-cluster-state", "new", "--logger", "zap", "--log-level", "error"])
                .args(["--heartbeat-interval", "100", "--election-timeout", "1000"]);
            let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn();
            nodes.push(ServerProcess { child: child.context("etcd: install etcd-server")? });
        }
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let client = runtime.block_on(connect_to_leader(client_ports, value_bytes))?;
        Ok(Self { _nodes: nodes, _proxies: proxies, runtime, client })
    }

    /// Runs a load test against etcd. All callers share one connection, as they do in etcd's own client.
    pub(crate) fn load(&self, load: Load) -> Result<CallLatencies> {
        self.runtime.block_on(async {
            let started = Instant::now();
            let until = started + Duration::from_millis(load.millis);
            let mut callers = JoinSet::new();
            for _ in 0..load.callers {
                let client = self.client.clone();
                callers.spawn(async move { client.claim_until(until).await });
            }
            let mut timed = CallLatencies::default();
            while let Some(caller) = callers.join_next().await {
                timed.claim_us.extend(caller??);
            }
            timed.elapsed_us = u64::try_from(started.elapsed().as_micros())?;
            timed.total_us.clone_from(&timed.claim_us);
            Ok(timed)
        })
    }
}

/// Polls the nodes until one of them is the leader, and returns a client connected to that node.
async fn connect_to_leader(ports: &[u16], value_bytes: usize) -> Result<EtcdClient> {
    let until = Instant::now() + ELECTION_TIMEOUT;
    while Instant::now() < until {
        for port in ports {
            let Ok(client) = EtcdClient::connect(*port, value_bytes).await else { continue };
            if client.leads().await.unwrap_or(false) {
                return Ok(client);
            }
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    bail!("etcd has no leader after {} s", ELECTION_TIMEOUT.as_secs())
}

impl EtcdClient {
    async fn connect(port: u16, value_bytes: usize) -> Result<Self> {
        let authority = format!("127.0.0.1:{port}");
        let stream = TcpStream::connect(&authority).await?;
        stream.set_nodelay(true)?;
        let (send, connection) = Builder::new(TokioExecutor::new()).handshake(TokioIo::new(stream)).await?;
        // The connection's task ends when the last request sender is dropped.
        tokio::spawn(async move { drop(connection.await) });
        Ok(Self { send, authority, next: Arc::default(), value: vec![7; value_bytes].into() })
    }

    /// Checks whether the connected node is the leader, by comparing the leader id in its status with its own id.
    async fn leads(&self) -> Result<bool> {
        let status: StatusResponse = self.call("/etcdserverpb.Maintenance/Status", &()).await?;
        Ok(status.header.is_some_and(|header| header.member_id == status.leader))
    }

    async fn claim_until(&self, until: Instant) -> Result<Vec<u32>> {
        let mut spent = Vec::new();
        while Instant::now() < until {
            let key = format!("duty/{:012}", self.next.fetch_add(1, Ordering::Relaxed));
            let started = Instant::now();
            let answer: TxnResponse =
                self.call("/etcdserverpb.KV/Txn", &TxnRequest::put_if_absent(key.as_bytes(), &self.value)).await?;
            ensure!(answer.succeeded, "etcd did not put {key}");
            spent.push(u32::try_from(started.elapsed().as_micros())?);
        }
        Ok(spent)
    }

    async fn call<R: Message + Default>(&self, path: &str, message: &impl Message) -> Result<R> {
        // A gRPC frame begins with a compression flag and the length of its message.
        let mut frame = vec![0];
        frame.extend(u32::try_from(message.encoded_len())?.to_be_bytes());
        message.encode(&mut frame)?;
        let request = hyper::Request::post(format!("http://{}{path}", self.authority))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Full::new(Bytes::from(frame)))?;
        let response = self.send.clone().send_request(request).await?;
        let body = response.into_body().collect().await?;
        let status = body.trailers().and_then(|trailers| trailers.get("grpc-status")).cloned();
        ensure!(status.as_ref().is_some_and(|status| status == "0"), "etcd answered {status:?} to {path}");
        let bytes = body.to_bytes();
        ensure!(bytes.len() >= 5, "etcd answered nothing to {path}");
        Ok(R::decode(bytes.slice(5..))?)
    }
}
