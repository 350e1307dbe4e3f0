//! Sends requests to other replicas, keeping one connection open for each member and lane.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::StatusCode;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use ollin_protocol::units::ReplicaId;
use ollin_tcp::{NameCache, RememberedAddress, ResolvedName};
use parking_lot::Mutex as SyncMutex;
use rustls::pki_types::ServerName;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

use super::{HANDSHAKE_TIMEOUT, WINDOW_BYTES};
use crate::tls::{Fingerprint, TlsIdentity, server_name};
use crate::wire::{Lane, MAX_FRAME_BYTES, WireError, WireRequest, WireResponse, WireRoute};

/// The timeout for connecting to another replica. Connecting continues even if the request that started it times out. Otherwise a
/// heartbeat could never open a connection over a slow network.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which a name is looked up again while its address does not answer.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The silence after which a connection is pinged. The connection is closed if the ping is not answered within `PING_TIMEOUT`.
/// Raft's connections carry a greeting every two seconds, so they need no pings while they work.
const PING_INTERVAL: Duration = Duration::from_millis(2_250);
const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of times that a connection's handshake is added to `PING_TIMEOUT`. A connection that is closed because the link has
/// become slow is thus followed by one that outlasts the delay.
const HANDSHAKES_PER_PING: u32 = 3;
/// The most that is added, because a single pause during the handshake counts for the connection's whole life.
const MAX_PING_EXTENSION: Duration = Duration::from_secs(4);

/// The pool of outgoing connections to the other replicas.
#[derive(Clone)]
pub(super) struct Dialer {
    inner: Arc<Inner>,
}

struct Inner {
    tls: TlsIdentity,
    /// The connections by replica and lane. Each has its own lock inside the map's lock, so dialling one replica does not block
    /// requests to another.
    connections: SyncMutex<BTreeMap<(ReplicaId, Lane), ConnectionCell>>,
}

/// The place for one pooled connection to a replica, which is `None` until the connection is opened. Only the task that holds the
/// lock may open it.
type ConnectionCell = Arc<Mutex<Option<PooledConnection>>>;

#[derive(Clone)]
struct PooledConnection {
    /// The replica that was dialled. A new connection is needed if its address or fingerprint changes.
    target: DialTarget,
    remembered: Option<RememberedAddress>,
    send: SendRequest<Full<Bytes>>,
}

#[derive(Clone, PartialEq, Eq)]
struct DialTarget {
    name: ReplicaId,
    address: String,
    fingerprint: Fingerprint,
}

impl Dialer {
    pub(super) fn new(tls: TlsIdentity) -> Self {
        Self { inner: Arc::new(Inner { tls, connections: SyncMutex::default() }) }
    }

    pub(super) async fn carry(&self, outgoing: WireRequest) -> Result<WireResponse, WireError> {
        let WireRequest { name, address, fingerprint, lane, route, frame } = outgoing;
        let slot = match lane {
            Some(lane) => Arc::clone(self.inner.connections.lock().entry((name, lane)).or_default()),
            None => ConnectionCell::default(),
        };
        let path = match route {
            WireRoute::Frame => "/frame",
            WireRoute::Snapshot => "/snapshot",
            WireRoute::Admission => "/admission",
            WireRoute::Envelope => "/link",
        };
        let PooledConnection { mut send, remembered, .. } =
            self.connection(&slot, DialTarget { name, address, fingerprint }).await?;
        let broken = |reason: String| WireError::Broken { reason };
        let uri = format!("https://{}{path}", server_name(name));
        let request = hyper::Request::post(uri).body(Full::new(frame)).map_err(|error| broken(error.to_string()))?;
        let response = send.send_request(request).await.map_err(|error| broken(error.to_string()))?;
        if route == WireRoute::Envelope && response.status() == StatusCode::BAD_REQUEST {
            return Err(WireError::NotServed);
        }
        if !response.status().is_success() {
            return Err(broken(format!("status {}", response.status())));
        }
        let body = Limited::new(response.into_body(), MAX_FRAME_BYTES).collect().await;
        Ok(WireResponse { body: body.map_err(|error| broken(error.to_string()))?.to_bytes(), remembered })
    }

    async fn connection(&self, slot: &ConnectionCell, target: DialTarget) -> Result<PooledConnection, WireError> {
        let mut held = Arc::clone(slot).lock_owned().await;
        if let Some(connection) = held.as_ref()
            && connection.target == target
            && connection.remembered.as_ref().is_none_or(RememberedAddress::is_current)
            && !connection.send.is_closed()
        {
            return Ok(connection.clone());
        }
        *held = None;
        let dialer = self.clone();
        // The task ends at the timeouts of `dial` at the latest. It holds the lock, so no second attempt can start for the same
        // connection.
        let dialled = tokio::spawn(async move {
            let dialled = dialer.dial(target).await;
            *held = dialled.as_ref().ok().cloned();
            dialled
        });
        dialled.await.unwrap_or_else(|error| Err(unreachable(error)))
    }

    async fn dial(&self, target: DialTarget) -> Result<PooledConnection, WireError> {
        let replica = target.name;
        let config = self.inner.tls.client(target.fingerprint).map_err(unreachable)?;
        let name = ServerName::try_from(server_name(replica)).map_err(unreachable)?;
        let (host, port) = host_and_port(&target.address).ok_or_else(|| unreachable("the address is not HOST:PORT"))?;
        let connect = async {
            let resolved = NameCache::system().resolve(host, port).await.map_err(unreachable)?;
            let stream = tokio::select! {
                connected = ollin_tcp::connect(&resolved.addresses[..]) => connected.map_err(not_connected)?,
                () = until_moved(host, port, &resolved.addresses) => return Err(unreachable("its name has another address now")),
            };
            Ok((resolved, stream))
        };
        let late = |_| unreachable("no handshake in time");
        let (resolved, stream) = timeout(CONNECT_TIMEOUT, connect).await.map_err(late)??;
        let remembered = resolved.remembered(stream.peer_addr().map_err(unreachable)?.ip());
        stream.set_nodelay(true).map_err(unreachable)?;
        let (connected_at, handshake) = (Instant::now(), TlsConnector::from(Arc::new(config)).connect(name, stream));
        let tls = timeout(HANDSHAKE_TIMEOUT, handshake).await.map_err(late)?.map_err(unreachable)?;
        let ping_timeout = PING_TIMEOUT + MAX_PING_EXTENSION.min(connected_at.elapsed() * HANDSHAKES_PER_PING);
        let mut builder = Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).initial_stream_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        builder.keep_alive_interval(PING_INTERVAL).keep_alive_timeout(ping_timeout).keep_alive_while_idle(true);
        let (send, connection) = builder.handshake(TokioIo::new(tls)).await.map_err(unreachable)?;
        // The task ends when the connection closes, which happens once the last request sender is dropped.
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%replica, %error, "connection to a replica ended");
            }
        });
        Ok(PooledConnection { target, remembered, send })
    }
}

fn unreachable(reason: impl Display) -> WireError {
    WireError::Unreachable { reason: reason.to_string() }
}

fn not_connected(error: io::Error) -> WireError {
    if error.kind() == io::ErrorKind::ConnectionRefused {
        WireError::PortClosed { reason: error.to_string() }
    } else {
        unreachable(error)
    }
}

/// Puts the name in `address` into the cache. A failure is reported by the request that follows.
pub(super) async fn look_up(address: &str) {
    if let Some((host, port)) = host_and_port(address) {
        drop(NameCache::system().resolve(host, port).await);
    }
}

/// Waits until `host` has none of the `dialled` addresses any more. The old address of a restarted container drops all packets.
async fn until_moved(host: &str, port: u16, dialled: &[SocketAddr]) {
    let has_moved = |now: ResolvedName| now.addresses.iter().all(|address| !dialled.contains(address));
    loop {
        tokio::time::sleep(ADDRESS_CHECK_INTERVAL).await;
        if NameCache::system().resolve(host, port).await.is_ok_and(has_moved) {
            return;
        }
    }
}

fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_start_matches('[').trim_end_matches(']'), port.parse().ok()?))
}
