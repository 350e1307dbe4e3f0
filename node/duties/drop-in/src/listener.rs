//! A listening socket that can be closed and reopened, with limits on its authenticated and unauthenticated connections.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ollin_tcp::{WaitingConnection, WaitingConnections, open_files};
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_rustls::TlsAcceptor;

use crate::activity::PortActivity;
use crate::login_keys::{AllowedKeys, LoginKeys};
use crate::secrets::{Login, Secrets};

/// The maximum number of connections of one login per port. Several nodes may share a login, and all clients share the limit if
/// the ports need no login.
const MAX_CONNECTIONS: usize = 256;
/// The limit that replaces [`MAX_CONNECTIONS`] if there is a login keys file, whose logins may belong to strangers. A companion uses
/// up to 48 connections for its node's requests.
const MAX_CONNECTIONS_OF_SEPARATE_LOGIN: usize = 64;
/// The time after which a new connection is closed if its client has sent nothing.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for a whole login, which takes five round trips after the connection is accepted.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The TCP keep-alive settings. Idle connections are never closed otherwise, so keep-alive is what frees the connections of a
/// host that has vanished.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new().with_time(Duration::from_secs(30)).with_interval(Duration::from_secs(10));
/// The delay after a failed `accept`, which indicates a lack of file descriptors or memory.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
const SECRETS_RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The listening socket of one port, with its connection limits.
pub(crate) struct PortListener {
    /// The address on which [`Self::open`] listens. `None` if the port is disabled or is never reopened.
    address: Option<SocketAddr>,
    socket: Option<TcpListener>,
    connection_permits: Arc<ConnectionPermits>,
    /// The unauthenticated connections. They are counted separately, so that unknown clients cannot lock the nodes out.
    pending_logins: WaitingConnections,
    max_pending_logins: usize,
}

/// The TLS configuration, the secrets and the keys of each login, which control access to the ports.
pub(crate) struct AccessControl {
    pub(crate) tls: Option<TlsAcceptor>,
    pub(crate) secrets: Option<Secrets>,
    pub(crate) login_keys: Option<LoginKeys>,
}

/// A newly accepted connection that has not authenticated yet.
pub(crate) struct AcceptedConnection {
    pub(crate) stream: TcpStream,
    pub(crate) peer: SocketAddr,
    pub(crate) login_permit: LoginPermit,
}

/// A permit for an unauthenticated connection. It expires at the login timeout, or earlier if newer connections displace it.
pub(crate) struct LoginPermit {
    waiting: WaitingConnection,
    accepted: Instant,
    connection_permits: Arc<ConnectionPermits>,
}

/// The permits of one port's authenticated connections, by the login's name. Clients without a login share the
/// entry `None`. The lock is held for one lookup.
type ConnectionPermits = Mutex<BTreeMap<Option<String>, Arc<Semaphore>>>;

/// A client's or a replica's connection, either plain TCP or TLS.
pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

impl PortListener {
    pub(crate) fn new(address: Option<SocketAddr>) -> Self {
        Self {
            address,
            socket: None,
            connection_permits: Arc::default(),
            pending_logins: WaitingConnections::default(),
            max_pending_logins: open_files::connections_per_listener(),
        }
    }

    /// Creates a listener that is bound to `address` immediately, and stays open until [`Self::close`].
    pub(crate) async fn bound(address: SocketAddr) -> io::Result<Self> {
        TcpListener::bind(address).await.map(Self::of)
    }

    pub(crate) fn of(socket: TcpListener) -> Self {
        Self { socket: Some(socket), ..Self::new(None) }
    }

    pub(crate) async fn open(&mut self) -> io::Result<()> {
        if let (Some(address), None) = (self.address, &self.socket) {
            let named = |error: io::Error| io::Error::new(error.kind(), format!("cannot listen on {address}: {error}"));
            self.socket = Some(TcpListener::bind(address).await.map_err(named)?);
        }
        Ok(())
    }

    /// Closes the listening socket, so that new connections are refused. This sends an official node to another replica, because
    /// Node.js tries a host name's next address only after a refused connection.
    pub(crate) fn close(&mut self) {
        self.socket = None;
    }

    /// Waits for the next connection. The future never completes while the port is closed.
    pub(crate) async fn accept(&mut self) -> AcceptedConnection {
        let Some(socket) = &self.socket else { return std::future::pending().await };
        loop {
            match socket.accept().await.and_then(|(stream, peer)| Ok((set_socket_options(stream)?, peer))) {
                Ok((stream, peer)) => {
                    return AcceptedConnection { stream, peer, login_permit: self.issue_login_permit(peer.ip()) };
                }
                Err(error) => tracing::warn!(%error, "cannot accept a connection of an official node"),
            }
            sleep(ACCEPT_BACKOFF).await;
        }
    }

    fn issue_login_permit(&self, client: IpAddr) -> LoginPermit {
        LoginPermit {
            waiting: self.pending_logins.admit(client, self.max_pending_logins),
            accepted: Instant::now(),
            connection_permits: Arc::clone(&self.connection_permits),
        }
    }
}

impl AccessControl {
    /// Returns the keys that `login` may use now. Call it for each request, so that a change reaches open connections too.
    pub(crate) fn keys_of(&self, login: Option<&Login>) -> AllowedKeys {
        self.login_keys.as_ref().map_or(AllowedKeys::All, |keys| keys.of(login.map_or("", Login::name)))
    }

    /// Returns the number of connections that each login may keep to one port.
    pub(crate) const fn connections_per_login(&self) -> usize {
        if self.login_keys.is_some() { MAX_CONNECTIONS_OF_SEPARATE_LOGIN } else { MAX_CONNECTIONS }
    }

    /// Reloads the secrets file and the login keys file every second, so that they can change without a restart.
    pub(crate) async fn refresh_forever(self: &Arc<Self>, activity: &PortActivity) -> ! {
        loop {
            sleep(SECRETS_RELOAD_INTERVAL).await;
            let access = Arc::clone(self);
            if let Ok(Some(Err(error))) = spawn_blocking(move || access.secrets.as_ref().map(Secrets::refresh)).await {
                let what = format!("the changed OLLIN_PORTS_SECRET_FILE, so the previous secrets stay in effect: {error}");
                activity.record_refusal("secret_file", &what);
            }
            let access = Arc::clone(self);
            if let Ok(Some(reloaded)) = spawn_blocking(move || access.login_keys.as_ref().map(LoginKeys::refresh)).await {
                activity.set_login_keys_fault(reloaded.err().map(|error| error.to_string()));
            }
            activity.set_all_revoked(self.secrets.as_ref().is_some_and(Secrets::is_empty));
            activity.set_exposed_logins(self.secrets.iter().flat_map(Secrets::exposed).collect());
            activity.set_exposed_publisher(self.secrets.as_ref().is_some_and(Secrets::has_exposed_publisher));
        }
    }
}

impl LoginPermit {
    /// Waits until the client has sent something. Returns `None` if it stays silent, or newer connections displace this one first.
    pub(crate) async fn await_first_byte(&mut self, stream: &TcpStream) -> Option<()> {
        let mut byte = [0];
        let deadline = self.accepted + SILENCE_TIMEOUT;
        self.run_step(timeout_at(deadline, stream.peek(&mut byte))).await?.ok()?.ok().map(drop)
    }

    /// Runs one step of the login. Returns `None` if the login times out, or newer connections displace this one first.
    pub(crate) async fn run_step<T>(&mut self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = timeout_at(self.accepted + LOGIN_TIMEOUT, step) => done.ok(),
            () = self.waiting.evicted() => None,
        }
    }

    /// Exchanges this permit for that of an authenticated connection. Returns `None` if `login` has `limit` connections already.
    pub(crate) fn into_connection_permit(self, login: Option<&Login>, limit: usize) -> Option<OwnedSemaphorePermit> {
        let name = login.map(|login| login.name().to_owned());
        let mut by_login = self.connection_permits.lock();
        by_login.retain(|_, permits| Arc::strong_count(permits) > 1);
        Arc::clone(by_login.entry(name).or_insert_with(|| Arc::new(Semaphore::new(limit)))).try_acquire_owned().ok()
    }
}

/// Turns Nagle's algorithm off and keep-alive probes on.
pub(crate) fn set_socket_options(stream: TcpStream) -> io::Result<TcpStream> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE)?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn excess_pending_logins_evict_the_oldest_and_use_no_connection_permits() {
        let (listener, client) = (PortListener::new(None), IpAddr::from([192, 0, 2, 1]));
        let mut guests: Vec<_> = (0..=listener.max_pending_logins).map(|_| listener.issue_login_permit(client)).collect();
        let mut must_go = |number: usize| guests[number].run_step(std::future::pending::<()>()).now_or_never().is_some();
        assert!(must_go(0) && !must_go(1));
        let seated: Vec<_> = (0..=MAX_CONNECTIONS)
            .filter_map(|_| listener.issue_login_permit(client).into_connection_permit(None, MAX_CONNECTIONS))
            .collect();
        assert_eq!(seated.len(), MAX_CONNECTIONS);
    }

    #[tokio::test]
    async fn a_login_at_its_limit_does_not_lock_out_another_even_without_a_login_keys_file() {
        let listener = PortListener::new(None);
        let limit = AccessControl { tls: None, secrets: None, login_keys: None }.connections_per_login();
        let connect = |login| listener.issue_login_permit([192, 0, 2, 1].into()).into_connection_permit(Some(login), limit);
        let [busy, other] = ["node-1", "node-2"].map(|name| Login::new(name, name));
        let mut held: Vec<_> = (0..=limit).filter_map(|_| connect(&busy)).collect();
        assert_eq!(held.len(), limit);
        assert!(connect(&other).is_some());
        held.pop();
        assert!(connect(&busy).is_some());
    }
}
