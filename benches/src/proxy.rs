//! A TCP proxy that simulates network latency by delaying each chunk of data. It sleeps in threads, because the async runtime's
//! timers round up to whole milliseconds.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// Maximum number of chunks that are queued in one direction of one connection.
const MAX_QUEUED_CHUNKS: usize = 4096;

/// A proxy that forwards connections from a loopback port to one target. It runs until the process exits.
#[derive(Debug)]
pub(crate) struct DelayProxy {
    address: SocketAddr,
}

impl DelayProxy {
    /// Starts a proxy on `port`, or on any free port if that is 0. Data is delayed by `delay` in each direction.
    pub(crate) fn start(port: u16, target: SocketAddr, delay: Duration) -> Result<Self> {
        Self::start_at((Ipv4Addr::LOCALHOST, port).into(), target, delay)
    }

    /// Starts a proxy like [`Self::start`], on any loopback address.
    pub(crate) fn start_at(address: SocketAddr, target: SocketAddr, delay: Duration) -> Result<Self> {
        let listener = TcpListener::bind(address).context("a port for a proxy")?;
        let address = listener.local_addr()?;
        thread::spawn(move || {
            for near in listener.incoming() {
                let Ok(near) = near else { continue };
                // If the target refuses the connection, the client's connection is closed too, as it would be without the
                // proxy.
                let Ok(far) = TcpStream::connect(target) else { continue };
                if forward(&near, &far, delay).is_err() {
                    drop(near.shutdown(Shutdown::Both));
                }
            }
        });
        Ok(Self { address })
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }
}

fn forward(near: &TcpStream, far: &TcpStream, delay: Duration) -> Result<()> {
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    for (from, to) in [(near, far), (far, near)] {
        let (from, to) = (from.try_clone()?, to.try_clone()?);
        thread::spawn(move || pipe(from, to, delay));
    }
    Ok(())
}

/// Copies data from `from` to `to`, delaying each chunk by `delay`. The order of the chunks and the gaps between them are
/// preserved.
fn pipe(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let (send, due) = mpsc::sync_channel::<(Instant, Vec<u8>)>(MAX_QUEUED_CHUNKS);
    let Ok(from_end) = from.try_clone() else { return };
    let writing = thread::spawn(move || {
        while let Ok((at, piece)) = due.recv() {
            thread::sleep(at.saturating_duration_since(Instant::now()));
            if to.write_all(&piece).is_err() {
                break;
            }
        }
        drop(to.shutdown(Shutdown::Both));
        drop(from_end.shutdown(Shutdown::Both));
    });
    let mut buffer = vec![0; 64 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if send.send((Instant::now() + delay, buffer[..count].to_vec())).is_err() {
            break;
        }
    }
    drop(send);
    drop(writing.join());
}
