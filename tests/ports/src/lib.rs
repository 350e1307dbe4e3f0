//! Allocates free TCP ports on the loopback address.

use std::io::ErrorKind;
use std::net::{self, Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail};

/// The lowest port that tests use. It is above 10080, the highest port that `fetch` in Node.js and in browsers refuses to connect
/// to.
///
/// All test ports are below the kernel's ephemeral range, which starts at 32768. An outgoing connection could otherwise take a
/// port before its server listens.
const FIRST_PORT: u16 = 10_112;
const BLOCKS: u16 = 128;
const PORTS_IN_BLOCK: u16 = 128;

static PORTS: Mutex<PortAllocator> = Mutex::new(PortAllocator::new());

/// Returns `count` distinct ports that nothing is listening on. No harness on this machine hands them out again while this
/// process runs, so a killed server can restart on its port.
///
/// # Errors
/// When no free port is left.
pub fn free(count: usize) -> Result<Vec<u16>> {
    PORTS.lock().unwrap_or_else(PoisonError::into_inner).take(count)
}

/// Returns the loopback address with one port from [`free`].
///
/// Use it for an address at which nothing may answer, and for a server that a test stops. A port that was bound as port 0 and then
/// closed can go to any other test's server.
///
/// # Errors
/// When no free port is left.
pub fn free_address() -> Result<net::SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free(1)?[0]).into())
}

/// The state of this process's port allocation. It reserves ranges ("blocks") of ports, so that harnesses that run at the same
/// time never use the same port.
struct PortAllocator {
    /// The locks on the port ranges that this process has reserved. Each is an abstract Unix socket, because such a socket's name
    /// is unique within a network namespace, like a port, and is released however the process exits.
    holds: Vec<UnixDatagram>,
    unused: Range<u16>,
}

impl PortAllocator {
    const fn new() -> Self {
        Self { holds: Vec::new(), unused: 0..0 }
    }

    fn take(&mut self, count: usize) -> Result<Vec<u16>> {
        let mut ports = Vec::new();
        while ports.len() < count {
            match self.unused.next() {
                Some(port) => ports.extend(TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map(|_| port)),
                None => self.hold_block()?,
            }
        }
        Ok(ports)
    }

    fn hold_block(&mut self) -> Result<()> {
        for first in (0..BLOCKS).map(|block| FIRST_PORT + block * PORTS_IN_BLOCK) {
            match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("ollin-tests-ports-{first}"))?) {
                Err(fault) if fault.kind() == ErrorKind::AddrInUse => {}
                hold => {
                    self.holds.push(hold.with_context(|| format!("holding the ports from {first} on"))?);
                    self.unused = first..first + PORTS_IN_BLOCK;
                    return Ok(());
                }
            }
        }
        bail!("no free TCP port on the loopback address from {FIRST_PORT} on")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn two_port_allocators_never_return_the_same_port() {
        let (mut one, mut other) = (PortAllocator::new(), PortAllocator::new());
        let ports = [one.take(100), other.take(200), one.take(100)].into_iter().flat_map(Result::unwrap);
        assert_eq!(ports.collect::<BTreeSet<_>>().len(), 400);
    }

    #[test]
    fn the_port_allocator_skips_a_port_that_is_in_use() {
        let mut ports = PortAllocator::new();
        let first = ports.take(1).unwrap()[0];
        let _server = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).unwrap();
        ports.unused.start = first;
        assert!(ports.take(1).unwrap()[0] > first);
    }
}
