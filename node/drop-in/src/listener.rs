//! A listening socket that can be closed and reopened, with limits on its authenticated and unauthenticated connections.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_rustls::TlsAcceptor;

use crate::activity::Activity;
use crate::secrets::Secrets;

/// The maximum number of authenticated connections per port.
pub(crate) const CONNECTIONS: usize = 256;
/// The maximum number of unauthenticated connections per port. At the limit, the oldest is dropped.
///
/// They are counted separately from authenticated connections, so that unknown clients cannot lock the nodes out.
const GUESTS: usize = 256;
const LOGIN: Duration = Duration::from_secs(5);
/// The TCP keep-alive settings. Idle connections are never closed otherwise, so keep-alive is what frees the connections of a
/// host that has vanished.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new().with_time(Duration::from_secs(30)).with_interval(Duration::from_secs(10));
/// The delay after a failed `accept`, which indicates a lack of file descriptors or memory.
const PAUSE: Duration = Duration::from_millis(50);
/// The interval at which the secrets file is reloaded.
const REFRESH: Duration = Duration::from_secs(1);

/// The listening socket of one port, with its connection limits.
pub(crate) struct Listener {
    /// The address on which [`Self::open`] listens. `None` if the port is disabled or is never reopened.
    address: Option<SocketAddr>,
    socket: Option<TcpListener>,
    places: Arc<Semaphore>,
    /// One sender per unauthenticated connection, oldest first. Dropping a sender aborts that connection's login.
    guests: VecDeque<oneshot::Sender<()>>,
}

/// The TLS configuration and the secrets that control access to the ports.
pub(crate) struct Access {
    pub(crate) tls: Option<TlsAcceptor>,
    pub(crate) secrets: Option<Secrets>,
}

/// A newly accepted connection that has not authenticated yet.
pub(crate) struct Arrival {
    pub(crate) stream: TcpStream,
    pub(crate) peer: SocketAddr,
    pub(crate) guest: Guest,
}

/// A permit for an unauthenticated connection. It expires at the login timeout, or earlier if newer connections displace it.
pub(crate) struct Guest {
    sent_away: oneshot::Receiver<()>,
    deadline: Instant,
    places: Arc<Semaphore>,
}

/// A connection, with TLS or without.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Listener {
    pub(crate) fn new(address: Option<SocketAddr>) -> Self {
        Self { address, socket: None, places: Arc::new(Semaphore::new(CONNECTIONS)), guests: VecDeque::new() }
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

    /// Closes the listening socket, so that new connections are refused. A refused connection is the only failure after which
    /// Node.js tries a host name's next address.
    pub(crate) fn close(&mut self) {
        self.socket = None;
    }

    /// Waits for the next connection. The future never completes while the port is closed.
    pub(crate) async fn accept(&mut self) -> Arrival {
        let Some(socket) = &self.socket else { return std::future::pending().await };
        loop {
            match socket.accept().await.and_then(|(stream, peer)| Ok((tune(stream)?, peer))) {
                Ok((stream, peer)) => return Arrival { stream, peer, guest: self.guest() },
                Err(error) => tracing::warn!(%error, "cannot accept a connection of an official node"),
            }
            sleep(PAUSE).await;
        }
    }

    fn guest(&mut self) -> Guest {
        self.guests.retain(|guest| !guest.is_closed());
        if self.guests.len() == GUESTS {
            self.guests.pop_front();
        }
        let (stay, sent_away) = oneshot::channel();
        self.guests.push_back(stay);
        Guest { sent_away, deadline: Instant::now() + LOGIN, places: Arc::clone(&self.places) }
    }
}

impl Access {
    /// Reloads the secrets file every second, so that a secret can be rotated without a restart.
    pub(crate) async fn refresh_forever(self: &Arc<Self>, activity: &Activity) -> Infallible {
        loop {
            sleep(REFRESH).await;
            let access = Arc::clone(self);
            if let Ok(Some(Err(error))) = spawn_blocking(move || access.secrets.as_ref().map(Secrets::refresh)).await {
                let what = format!("the changed OLLIN_PORTS_SECRET_FILE, so the previous secrets stay in effect: {error}");
                activity.refused("secret_file", &what);
            }
        }
    }
}

impl Guest {
    /// Runs one step of the login. Returns `None` if the login times out, or newer connections displace this one first.
    pub(crate) async fn during<T>(&mut self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = timeout_at(self.deadline, step) => done.ok(),
            _ = &mut self.sent_away => None,
        }
    }

    /// Exchanges this permit for that of an authenticated connection. Returns `None` if the port is at its connection limit.
    pub(crate) fn seat(self) -> Option<OwnedSemaphorePermit> {
        self.places.try_acquire_owned().ok()
    }
}

/// Turns Nagle's algorithm off and keep-alive probes on.
pub(crate) fn tune(stream: TcpStream) -> io::Result<TcpStream> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE)?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn strangers_crowd_out_the_oldest_stranger_and_take_no_place_of_a_node() {
        let mut listener = Listener::new(None);
        let mut guests: Vec<_> = (0..=GUESTS).map(|_| listener.guest()).collect();
        let mut must_go = |number: usize| guests[number].during(std::future::pending::<()>()).now_or_never().is_some();
        assert!(must_go(0) && !must_go(1));
        let seated: Vec<_> = (0..=CONNECTIONS).filter_map(|_| listener.guest().seat()).collect();
        assert_eq!(seated.len(), CONNECTIONS);
    }
}
