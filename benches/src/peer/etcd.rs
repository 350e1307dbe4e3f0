//! Runs three etcd nodes on the loopback interface. The equivalent of a claim in etcd is a transaction that writes a key only if
//! it is absent.

mod messages;

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use ollin_test_servers::TcpProxy;
use ollin_tests::port;
use ollin_tests::wait::until;
use prost::Message;
use tokio::net::TcpStream;
use tokio::time::interval;

use self::messages::{StatusResponse, TxnRequest, TxnResponse};
use super::ServerProcess;

const NODES: usize = 3;
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The time after which a write is also sent to the next node. A node drops a write that it has passed to a dead leader.
const COPY_DELAY: Duration = Duration::from_millis(250);

/// A running etcd cluster of three nodes, with a client connection to its leader.
pub(crate) struct Etcd {
    nodes: Vec<ServerProcess>,
    client_ports: Vec<u16>,
    /// The node that was the leader at the start.
    first_leader: usize,
    client: EtcdClient,
}

struct EtcdClient {
    send: SendRequest<Full<Bytes>>,
    authority: String,
}

impl Etcd {
    /// Starts the three nodes, and connects to their leader.
    pub(crate) async fn start(directory: &Path) -> Result<Self> {
        let peer_ports = port::free(NODES)?;
        Self::start_at(directory, &peer_ports, &peer_ports).await
    }

    /// Starts the nodes like [`Self::start`]. Also returns the proxy through which each node is reached by the others.
    pub(crate) async fn start_behind_proxies(directory: &Path) -> Result<(Self, Vec<TcpProxy>)> {
        let peer_ports = port::free(NODES)?;
        let listen_ports = port::free(NODES)?;
        let proxy = |(from, to): (&u16, &u16)| TcpProxy::start(*from, (Ipv4Addr::LOCALHOST, *to).into());
        let proxies = peer_ports.iter().zip(&listen_ports).map(proxy).collect::<Result<_>>()?;
        Ok((Self::start_at(directory, &peer_ports, &listen_ports).await?, proxies))
    }

    /// Starts nodes that know each other by `peer_ports`, and listen for each other on `listen_ports`.
    async fn start_at(directory: &Path, peer_ports: &[u16], listen_ports: &[u16]) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let client_ports = port::free(NODES)?;
        let peers: Vec<String> = peer_ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect();
        let cluster: Vec<String> = peers.iter().enumerate().map(|(at, peer)| format!("n{at}={peer}")).collect();
        let mut nodes = Vec::new();
        for (at, (client, peer)) in client_ports.iter().zip(&peers).enumerate() {
            let client = format!("http://127.0.0.1:{client}");
            let log = File::create(directory.join(format!("n{at}.log")))?;
            let mut command = Command::new("etcd");
            command
                .args(["--name", &format!("n{at}"), "--data-dir", &directory.join(format!("n{at}")).display().to_string()])
                .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
                .args([
                    "--listen-peer-urls",
                    &format!("http://127.0.0.1:{}", listen_ports[at]),
                    "--initial-advertise-peer-urls",
                    peer,
                ])
                .args(["--initial-cluster", &cluster.join(",")])
                .args(["--initial-cluster-state", "new", "--logger", "zap", "--log-level", "error"])
                .args(["--heartbeat-interval", "100", "--election-timeout", "1000"]);
            let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn();
            nodes.push(ServerProcess { child: child.context("etcd: install etcd-server")? });
        }
        let (first_leader, client) = until("a leader of etcd", ELECTION_TIMEOUT, || connect_to_leader(&client_ports)).await?;
        Ok(Self { nodes, client_ports, first_leader, client })
    }

    pub(crate) async fn leader(&self) -> Result<usize> {
        Ok(until("a leader of etcd", ELECTION_TIMEOUT, || connect_to_leader(&self.client_ports)).await?.0)
    }

    pub(crate) fn kill(&mut self, node: usize) -> Result<()> {
        Ok(self.nodes[node].child.kill()?)
    }

    /// Writes `key` at one node after another, as a companion would, until one of them has committed it.
    pub(crate) async fn put_at_any_node(&self, key: &str) {
        let request = TxnRequest::put_if_absent(key.as_bytes(), &[0; 32]);
        let put = async |port| EtcdClient::connect(port).await?.call::<TxnResponse>("/etcdserverpb.KV/Txn", &request).await;
        let mut ports = self.client_ports.iter().copied().cycle().skip(self.first_leader);
        let mut copies = FuturesUnordered::new();
        let mut ticks = interval(COPY_DELAY);
        loop {
            tokio::select! {
                _ = ticks.tick() => copies.extend(ports.next().map(&put)),
                Some(result) = copies.next() => if result.is_ok() {
                    return;
                },
            }
        }
    }

    /// Writes `key`, and fails if it exists. Concurrent calls share one connection, as they do in etcd's own client.
    pub(crate) async fn put_if_absent(&self, key: &str, value: &[u8]) -> Result<()> {
        let request = TxnRequest::put_if_absent(key.as_bytes(), value);
        let response: TxnResponse = self.client.call("/etcdserverpb.KV/Txn", &request).await?;
        ensure!(response.succeeded, "etcd did not put {key}");
        Ok(())
    }
}

/// Returns the number and a client of the node that is the leader, or `None` if no node is.
async fn connect_to_leader(ports: &[u16]) -> Option<(usize, EtcdClient)> {
    for (node, port) in ports.iter().enumerate() {
        let Ok(client) = EtcdClient::connect(*port).await else { continue };
        if client.leads().await.unwrap_or(false) {
            return Some((node, client));
        }
    }
    None
}

impl EtcdClient {
    async fn connect(port: u16) -> Result<Self> {
        let authority = format!("127.0.0.1:{port}");
        let stream = TcpStream::connect(&authority).await?;
        stream.set_nodelay(true)?;
        let (send, connection) = Builder::new(TokioExecutor::new()).handshake(TokioIo::new(stream)).await?;
        // The connection's task ends when the last request sender is dropped.
        tokio::spawn(async move { drop(connection.await) });
        Ok(Self { send, authority })
    }

    /// Checks whether the connected node is the leader, by comparing the leader id in its status with its own id.
    async fn leads(&self) -> Result<bool> {
        let status: StatusResponse = self.call("/etcdserverpb.Maintenance/Status", &()).await?;
        Ok(status.header.is_some_and(|header| header.member_id == status.leader))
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
