//! A listening socket that comes and goes, and the bounds on its connections.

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

/// Connections of one port that have shown a secret.
pub(crate) const CONNECTIONS: usize = 256;
/// Those that have not yet. They have places of their own, and the oldest makes room: strangers must not keep the nodes out.
const GUESTS: usize = 256;
const LOGIN: Duration = Duration::from_secs(5);
/// Frees the places of a host that has vanished, since no idle connection is closed from here.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new().with_time(Duration::from_secs(30)).with_interval(Duration::from_secs(10));
/// Pause after a failed accept, which is a lack of descriptors or memory.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause between two readings of the file of secrets.
const REFRESH: Duration = Duration::from_secs(1);

/// One port.
pub(crate) struct Listener {
    /// The address at which [`Self::open`] listens; `None` if the port is off or is never opened again.
    address: Option<SocketAddr>,
    socket: Option<TcpListener>,
    places: Arc<Semaphore>,
    /// Dropping one sends its guest away.
    guests: VecDeque<oneshot::Sender<()>>,
}

/// What a client must show.
pub(crate) struct Access {
    pub(crate) tls: Option<TlsAcceptor>,
    pub(crate) secrets: Option<Secrets>,
}

/// A connection that was accepted.
pub(crate) struct Arrival {
    pub(crate) stream: TcpStream,
    pub(crate) peer: SocketAddr,
    pub(crate) guest: Guest,
}

/// The right to stay for a log-in.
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

    /// Listens at once, and stays open until [`Self::close`].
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

    /// Node.js goes on to a name's next address after a refused connection, and after nothing else.
    pub(crate) fn close(&mut self) {
        self.socket = None;
    }

    /// The next connection; never while the port is closed.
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
    /// Reads the file of secrets again every second, so that a secret can be replaced without a restart.
    pub(crate) async fn refresh_forever(self: &Arc<Self>, activity: &Activity) -> Infallible {
        loop {
            sleep(REFRESH).await;
            let access = Arc::clone(self);
            if let Ok(Some(Err(error))) = spawn_blocking(move || access.secrets.as_ref().map(Secrets::refresh)).await {
                let what = format!("the changed OLLIN_PORTS_SECRET_FILE, so that the secrets of before stay: {error}");
                activity.refused("secret_file", &what);
            }
        }
    }
}

impl Guest {
    /// Runs a step of the log-in; `None` if the guest must go first.
    pub(crate) async fn during<T>(&mut self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = timeout_at(self.deadline, step) => done.ok(),
            _ = &mut self.sent_away => None,
        }
    }

    /// A place among those that have shown a secret, if one is free.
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
