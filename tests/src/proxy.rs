//! A TCP proxy that can block or delay connections. Tests use it to cut a single replica off from a service, or to simulate a
//! distant replica.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// A TCP proxy that forwards connections from a loopback port to one target, until it is dropped.
#[derive(Debug)]
pub struct TcpProxy {
    address: SocketAddr,
    state: watch::Sender<TcpProxyState>,
    accepted: watch::Receiver<usize>,
    /// The forwarding task, which is aborted when the proxy is dropped.
    _task: JoinSet<()>,
}

#[derive(Clone, Copy, Debug, Default)]
struct TcpProxyState {
    cut: bool,
    /// The delay added to each chunk of data, in both directions.
    delay: Duration,
}

impl TcpProxy {
    /// Starts a proxy on a free port that forwards to `target`, given as `host:port`.
    ///
    /// # Errors
    /// When no port can be bound.
    pub async fn start(target: String) -> Result<Self> {
        Self::start_at(0, target).await
    }

    /// Starts a proxy on `port` that forwards to `target`.
    ///
    /// # Errors
    /// When the port is in use.
    pub async fn start_at(port: u16, target: String) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.context("a port for a proxy")?;
        let address = listener.local_addr()?;
        let (state, seen) = watch::channel(TcpProxyState::default());
        let (count, accepted) = watch::channel(0);
        let mut task = JoinSet::new();
        task.spawn(forward(listener, target, seen, count));
        Ok(Self { address, state, accepted, _task: task })
    }

    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of connections that the proxy has accepted so far.
    pub fn accepted(&self) -> usize {
        *self.accepted.borrow()
    }

    /// Closes all open connections, and closes new connections immediately until `restore` is called.
    pub fn cut(&self) {
        self.state.send_modify(|state| state.cut = true);
    }

    /// Lets connections through again after `cut`.
    pub fn restore(&self) {
        self.state.send_modify(|state| state.cut = false);
    }

    pub fn delay(&self, delay: Duration) {
        self.state.send_modify(|state| state.delay = delay);
    }
}

async fn forward(listener: TcpListener, target: String, state: watch::Receiver<TcpProxyState>, count: watch::Sender<usize>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => {
                let Ok((near, _)) = accepted else { continue };
                count.send_modify(|count| *count += 1);
                connections.spawn(forward_connection(near, target.clone(), state.clone()));
            }
        }
    }
}

async fn forward_connection(near: TcpStream, target: String, mut state: watch::Receiver<TcpProxyState>) {
    if state.borrow().cut {
        return;
    }
    let Ok(far) = TcpStream::connect(target).await else { return };
    // Nagle's algorithm would add a delay of its own.
    let Ok(()) = near.set_nodelay(true).and(far.set_nodelay(true)) else { return };
    let delays = state.clone();
    let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
    tokio::select! {
        // Whichever branch finishes first, dropping the streams closes both sides.
        () = pipe(near_in, far_out, delays.clone()) => {}
        () = pipe(far_in, near_out, delays) => {}
        _ = state.wait_for(|state| state.cut) => {}
    }
}

/// Copies data in one direction, sending each chunk the configured delay after it arrived. This preserves the order and spacing
/// of the chunks.
async fn pipe(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, state: watch::Receiver<TcpProxyState>) {
    let (send, mut due) = mpsc::channel::<(Instant, Vec<u8>)>(1024);
    let reading = async {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let at = Instant::now() + state.borrow().delay;
            if send.send((at, buffer[..count].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let writing = async {
        while let Some((at, piece)) = due.recv().await {
            tokio::time::sleep_until(at).await;
            if to.write_all(&piece).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = reading => {}
        () = writing => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_tcp_proxy_drops_connections_while_cut_and_delays_both_directions() {
        let echo = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = echo.local_addr().unwrap().to_string();
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            while let Ok((mut stream, _)) = echo.accept().await {
                let mut byte = [0];
                while stream.read_exact(&mut byte).await.is_ok() && stream.write_all(&byte).await.is_ok() {}
            }
        });
        let proxy = TcpProxy::start(target).await.unwrap();
        let ask = async |stream: &mut TcpStream| {
            stream.write_all(&[7]).await?;
            stream.read_u8().await
        };
        let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
        assert_eq!(ask(&mut stream).await.unwrap(), 7);
        proxy.cut();
        assert!(ask(&mut stream).await.is_err());
        assert!(ask(&mut TcpStream::connect(proxy.address()).await.unwrap()).await.is_err());
        proxy.restore();
        let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
        assert_eq!(ask(&mut stream).await.unwrap(), 7);
        proxy.delay(Duration::from_millis(40));
        let started = Instant::now();
        assert_eq!(ask(&mut stream).await.unwrap(), 7);
        assert!(started.elapsed() >= Duration::from_millis(80), "there and back");
    }
}
