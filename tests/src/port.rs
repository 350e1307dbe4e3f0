//! Free TCP ports on the loopback address.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Result, ensure};

/// Ports lie below those that the kernel gives to connections (from 32768), one of which could take a port before its server listens.
const FIRST: u16 = 10_000;
const SPAN: u16 = 1 << 14;

/// Counts on, so that the port of a killed server is not given out again. Each harness begins elsewhere.
static NEXT: LazyLock<AtomicU16> = LazyLock::new(|| AtomicU16::new(rand::random()));

/// `count` distinct ports that nothing listens on now.
///
/// # Errors
/// When the system has none to give.
pub fn free(count: usize) -> Result<Vec<u16>> {
    let candidates = (0..SPAN).map(|_| FIRST + NEXT.fetch_add(1, Ordering::Relaxed) % SPAN);
    let ports: Vec<u16> = candidates.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()).take(count).collect();
    ensure!(ports.len() == count, "no {count} free TCP ports on the loopback address from {FIRST} on");
    Ok(ports)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn ports_are_distinct() {
        let ports = free(40).unwrap();
        assert_eq!(ports.iter().collect::<BTreeSet<_>>().len(), 40);
    }
}
