//! Free TCP ports on the loopback address.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail};

/// Ports lie below those that the kernel gives to connections (from 32768), one of which could take a port before its server listens.
/// They lie above 10080, the highest port to which `fetch` in Node.js and in browsers refuses to connect.
const FIRST: u16 = 10_112;
const BLOCKS: u16 = 128;
const PORTS_IN_BLOCK: u16 = 128;

static PORTS: Mutex<Ports> = Mutex::new(Ports::new());

/// `count` distinct ports that nothing listens on now, and that no harness on this machine gives out again while this one runs: the
/// port of a killed server is still its own.
///
/// # Errors
/// When the system has none to give.
pub fn free(count: usize) -> Result<Vec<u16>> {
    PORTS.lock().unwrap_or_else(PoisonError::into_inner).take(count)
}

/// The blocks of ports that one harness holds.
struct Ports {
    /// An abstract socket for each: its name, like a port, is taken once in a network namespace, and is free however the process ends.
    holds: Vec<UnixDatagram>,
    unused: Range<u16>,
}

impl Ports {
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
        for first in (0..BLOCKS).map(|block| FIRST + block * PORTS_IN_BLOCK) {
            match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("ollin-tests-ports-{first}"))?) {
                Err(fault) if fault.kind() == ErrorKind::AddrInUse => {}
                hold => {
                    self.holds.push(hold.with_context(|| format!("holding the ports from {first} on"))?);
                    self.unused = first..first + PORTS_IN_BLOCK;
                    return Ok(());
                }
            }
        }
        bail!("no free TCP port on the loopback address from {FIRST} on")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn two_harnesses_never_give_out_the_same_port() {
        let (mut one, mut other) = (Ports::new(), Ports::new());
        let ports = [one.take(100), other.take(200), one.take(100)].into_iter().flat_map(Result::unwrap);
        assert_eq!(ports.collect::<BTreeSet<_>>().len(), 400);
    }

    #[test]
    fn a_port_that_something_listens_on_is_passed_over() {
        let mut ports = Ports::new();
        let first = ports.take(1).unwrap()[0];
        let _server = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).unwrap();
        ports.unused.start = first;
        assert!(ports.take(1).unwrap()[0] > first);
    }
}
