//! A TCP proxy that can block, delay or slow down connections. It runs in threads, because an async runtime's timers round up to whole
//! milliseconds, and because benchmarks block their runtime while they measure.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Weak, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use parking_lot::Mutex;

/// Maximum number of chunks that are queued in one direction of one connection.
const MAX_QUEUED_CHUNKS: usize = 4096;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A proxy that forwards connections from a loopback port to one target, until it is dropped.
#[derive(Debug)]
pub struct TcpProxy {
    address: SocketAddr,
    /// The state that the proxy's owner shares with its threads.
    state: Arc<Mutex<ProxyState>>,
    acceptor: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct ProxyState {
    is_cut: bool,
    is_dropped: bool,
    /// The delay of each chunk of data, in both directions.
    delay: Duration,
    /// The time that the link needs for one byte. All connections and both directions share the link.
    time_per_byte: Duration,
    /// The time at which the link will have carried all data so far.
    busy_until: Option<Instant>,
    accepted: usize,
    connections: Vec<Weak<Connection>>,
}

/// The streams to the client and to the target.
type Connection = [TcpStream; 2];

impl TcpProxy {
    /// Starts a proxy for `target` on `port` of 127.0.0.1, or on any free port if that is 0.
    ///
    /// # Errors
    /// When the port is in use.
    pub fn start(port: u16, target: SocketAddr) -> Result<Self> {
        Self::start_at((Ipv4Addr::LOCALHOST, port).into(), target)
    }

    /// Starts a proxy for `target` on any loopback address.
    ///
    /// # Errors
    /// When the address is in use.
    pub fn start_at(address: SocketAddr, target: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind(address).context("a port for a proxy")?;
        let (address, state) = (listener.local_addr()?, Arc::default());
        let shared = Arc::clone(&state);
        Ok(Self { address, state, acceptor: Some(thread::spawn(move || accept(&listener, target, &shared))) })
    }

    /// Returns the address at which the proxy listens.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of connections that the proxy has accepted so far.
    pub fn accepted(&self) -> usize {
        self.state.lock().accepted
    }

    /// Closes all open connections, and closes new connections immediately until `restore` is called.
    pub fn cut(&self) {
        let mut state = self.state.lock();
        state.is_cut = true;
        state.connections.iter().filter_map(Weak::upgrade).for_each(|connection| close(&connection));
    }

    /// Lets connections through again after `cut`.
    pub fn restore(&self) {
        self.state.lock().is_cut = false;
    }

    /// Delays all later data by `delay` in each direction.
    pub fn delay(&self, delay: Duration) {
        self.state.lock().delay = delay;
    }

    /// Limits the speed of all connections together.
    pub fn limit_speed(&self, bytes_per_second: u32) {
        self.state.lock().time_per_byte = Duration::from_secs(1) / bytes_per_second;
    }
}

impl ProxyState {
    /// Puts a chunk on the link, and returns the time at which it arrives.
    fn carry(&mut self, bytes: usize) -> Instant {
        let start = self.busy_until.map_or_else(Instant::now, |until| until.max(Instant::now()));
        *self.busy_until.insert(start + self.time_per_byte * u32::try_from(bytes).unwrap_or(u32::MAX)) + self.delay
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.cut();
        self.state.lock().is_dropped = true;
        // The connection wakes the accepting thread. The port is free once that thread has ended.
        if TcpStream::connect(self.address).is_ok() {
            drop(self.acceptor.take().map(JoinHandle::join));
        }
    }
}

fn accept(listener: &TcpListener, target: SocketAddr, shared: &Arc<Mutex<ProxyState>>) {
    for client in listener.incoming().flatten() {
        let is_cut = {
            let mut state = shared.lock();
            if state.is_dropped {
                return;
            }
            state.accepted += 1;
            state.is_cut
        };
        let Some(Ok(target)) = (!is_cut).then(|| TcpStream::connect_timeout(&target, CONNECT_TIMEOUT)) else { continue };
        // Nagle's algorithm would add a delay of its own.
        let Ok(()) = client.set_nodelay(true).and(target.set_nodelay(true)) else { continue };
        let (connection, mut state) = (Arc::new([client, target]), shared.lock());
        if state.is_cut {
            continue;
        }
        state.connections.retain(|other| other.strong_count() > 0);
        state.connections.push(Arc::downgrade(&connection));
        for from in [0, 1] {
            let (connection, shared) = (Arc::clone(&connection), Arc::clone(shared));
            thread::spawn(move || pipe(&connection, from, &shared));
        }
    }
}

/// Copies data from the stream with the index `from` to the other one. The order of the chunks and the gaps between them are kept.
fn pipe(connection: &Connection, from: usize, state: &Mutex<ProxyState>) {
    let (mut source, mut sink) = (&connection[from], &connection[1 - from]);
    let (queue, due) = mpsc::sync_channel::<(Instant, Vec<u8>)>(MAX_QUEUED_CHUNKS);
    thread::scope(|scope| {
        scope.spawn(move || {
            for (at, chunk) in due {
                thread::sleep(at.saturating_duration_since(Instant::now()));
                if sink.write_all(&chunk).is_err() {
                    break;
                }
            }
            close(connection);
        });
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = source.read(&mut buffer) {
            let at = state.lock().carry(count);
            if queue.send((at, buffer[..count].to_vec())).is_err() {
                break;
            }
        }
        drop(queue);
    });
}

fn close(connection: &Connection) {
    // A stream that its peer has closed already returns an error.
    connection.iter().for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a byte through `proxy` to `server` and back, and returns both ends of that connection.
    fn connect(proxy: &TcpProxy, server: &TcpListener) -> [TcpStream; 2] {
        let mut client = TcpStream::connect(proxy.address()).unwrap();
        client.write_all(&[7]).unwrap();
        let (mut served, mut byte) = (server.accept().unwrap().0, [0]);
        served.read_exact(&mut byte).unwrap();
        served.write_all(&[byte[0] + 1]).unwrap();
        client.read_exact(&mut byte).unwrap();
        assert_eq!(byte, [8]);
        [client, served]
    }

    fn is_closed(mut stream: &TcpStream) -> bool {
        !matches!(stream.read(&mut [0]), Ok(1..))
    }

    #[test]
    fn a_proxy_delays_data_and_closes_connections_while_it_is_cut_or_once_it_is_dropped() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let proxy = TcpProxy::start(0, server.local_addr().unwrap()).unwrap();
        let (delay, started) = (Duration::from_millis(50), Instant::now());
        proxy.delay(delay);
        let before_cut = connect(&proxy, &server);
        assert!(started.elapsed() >= 2 * delay);

        proxy.cut();
        assert!(before_cut.iter().all(is_closed));
        assert!(is_closed(&TcpStream::connect(proxy.address()).unwrap()));

        proxy.restore();
        let restored = connect(&proxy, &server);
        assert_eq!(proxy.accepted(), 3);
        drop(proxy);
        assert!(restored.iter().all(is_closed));
    }
}
