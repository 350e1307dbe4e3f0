//! Limits inbound connections by address and by memory use, before any work is spent on their handshake.

#![allow(clippy::disallowed_methods, reason = "the kernel writes the files in /proc")]

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::task::{Context, Poll};
use std::time::Instant;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, ToSwarm, dummy};
use libp2p::{Multiaddr, PeerId};

use crate::peers::address::{CONNECTIONS_PER_ADDRESS, is_public, share_subnet};
use crate::quota::Quotas;

/// The maximum number of inbound connections from one public /24 subnet, including unfinished handshakes. A subnet therefore
/// cannot block other peers by stalling its handshakes.
const INBOUND_PER_SUBNET: usize = 32;
/// The maximum number of new connections per second from one public IP address.
const NEW_CONNECTIONS_PER_SECOND: u32 = 5;
/// The growth in process memory, in KiB, above which inbound connections are refused. The limit is needed because yamux lets each
/// hostile connection buffer 16 MiB.
const MAX_GROWTH_KIB: u64 = 512 << 10;

/// A libp2p behaviour that refuses inbound connections when an address exceeds its limits or the process's memory has grown too
/// much.
#[derive(Debug)]
pub(crate) struct InboundLimiter {
    connections: HashMap<ConnectionId, Ipv4Addr>,
    /// The addresses of the listed peers, which are exempt from the limit on their subnet.
    listed: Vec<Ipv4Addr>,
    rates: Quotas<Ipv4Addr>,
    /// The process's memory use in KiB when it last had no inbound connections. The limit on memory growth is measured from this
    /// value, because earlier growth was not caused by inbound peers.
    baseline_kib: Option<u64>,
    has_grown: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum ConnectionRefusal {
    #[error("address_connections")]
    Connections,
    #[error("subnet_connections")]
    Subnet,
    #[error("address_rate")]
    Rate,
    #[error("memory")]
    Memory,
}

impl InboundLimiter {
    pub(crate) fn new(listed: Vec<Ipv4Addr>) -> Self {
        Self { connections: HashMap::new(), listed, rates: Quotas::new(), baseline_kib: None, has_grown: false }
    }

    /// Records the process's current memory use, and removes the rate limit state of idle addresses.
    pub(crate) fn tick(&mut self, now: Instant, memory_kib: Option<u64>) {
        self.rates.prune(now);
        if self.connections.is_empty() {
            self.baseline_kib = memory_kib;
        }
        self.has_grown =
            memory_kib.zip(self.baseline_kib).is_some_and(|(now, before)| now.saturating_sub(before) > MAX_GROWTH_KIB);
    }

    fn admit(&mut self, connection: ConnectionId, address: Ipv4Addr, now: Instant) -> Result<(), ConnectionRefusal> {
        if self.has_grown {
            return Err(ConnectionRefusal::Memory);
        }
        if is_public(address) {
            if !self.rates.take(address, NEW_CONNECTIONS_PER_SECOND, now) {
                return Err(ConnectionRefusal::Rate);
            }
            if self.connections.values().filter(|known| **known == address).count() >= CONNECTIONS_PER_ADDRESS {
                return Err(ConnectionRefusal::Connections);
            }
            let in_subnet = self.connections.values().filter(|known| share_subnet(**known, address)).count();
            if in_subnet >= INBOUND_PER_SUBNET && !self.listed.contains(&address) {
                return Err(ConnectionRefusal::Subnet);
            }
        }
        self.connections.insert(connection, address);
        Ok(())
    }
}

/// Returns the process's resident anonymous memory, in KiB.
pub(crate) fn memory_kib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next()?.parse().ok())
}

impl NetworkBehaviour for InboundLimiter {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = !;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        let Some(Protocol::Ip4(address)) = remote.iter().next() else { return Ok(()) };
        self.admit(id, address, Instant::now()).map_err(|refusal| {
            metrics::counter!("ollin_p2p_refusals_total", "reason" => refusal.to_string()).increment(1);
            ConnectionDenied::new(refusal)
        })
    }

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Self::ConnectionHandler, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Self::ConnectionHandler, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ConnectionClosed(closed) = event {
            self.connections.remove(&closed.connection_id);
        } else if let FromSwarm::ListenFailure(failed) = event {
            self.connections.remove(&failed.connection_id);
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: !) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<!, !>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// An IP address that tests use as a peer's public address. It is in a range reserved for documentation, and nothing connects
    /// to it.
    const PUBLIC: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 7);

    #[test]
    fn a_public_ip_is_limited_to_five_connections_a_second_and_eight_in_total() {
        let (mut admission, start) = (InboundLimiter::new(Vec::new()), Instant::now());
        let mut admit =
            |id, address, s| admission.admit(ConnectionId::new_unchecked(id), address, start + Duration::from_secs(s));
        assert!((0..5).all(|id| admit(id, PUBLIC, 0).is_ok()));
        assert_eq!(admit(5, PUBLIC, 0), Err(ConnectionRefusal::Rate));
        assert!((5..8).all(|id| admit(id, PUBLIC, 1).is_ok()));
        assert_eq!(admit(8, PUBLIC, 2), Err(ConnectionRefusal::Connections));
        assert!((8..30).all(|id| admit(id, Ipv4Addr::LOCALHOST, 2).is_ok()));
    }

    #[test]
    fn a_public_subnet_is_limited_to_32_inbound_connections_apart_from_listed_addresses() {
        let (mut admission, now) = (InboundLimiter::new(vec![PUBLIC]), Instant::now());
        let mut admit =
            |host: u8| admission.admit(ConnectionId::new_unchecked(host.into()), Ipv4Addr::new(203, 0, 113, host), now);
        assert!((100..132).all(|host| admit(host).is_ok()));
        assert_eq!([admit(132), admit(7)], [Err(ConnectionRefusal::Subnet), Ok(())]);
    }

    #[test]
    fn inbound_connections_are_refused_while_memory_growth_exceeds_512_mib() {
        let (mut admission, now) = (InboundLimiter::new(Vec::new()), Instant::now());
        let mut admit_at = |id, memory_mib: u64| {
            admission.tick(now, Some(memory_mib << 10));
            admission.admit(ConnectionId::new_unchecked(id), Ipv4Addr::LOCALHOST, now)
        };
        assert_eq!([admit_at(1, 100), admit_at(2, 613), admit_at(3, 600)], [Ok(()), Err(ConnectionRefusal::Memory), Ok(())]);
        assert!(memory_kib().is_some_and(|kib| kib > 0));
    }
}
