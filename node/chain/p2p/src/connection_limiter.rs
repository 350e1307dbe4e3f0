//! Limits the number of connections, in total and for each peer.
//!
//! libp2p's `connection_limits` is not used, because it keeps an entry for every peer id that has ever connected, and new ids cost
//! nothing.

use std::collections::{HashMap, HashSet};
use std::task::{Context, Poll};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, ToSwarm, dummy};
use libp2p::{Multiaddr, PeerId};

/// The number of connections allowed above the peer limit, so that surplus peers can be sent a goodbye before they are
/// disconnected.
pub(crate) const SPARE_CONNECTIONS: usize = 20;
/// The maximum number of concurrent inbound handshakes. One public IP address is limited to eight connections, so it cannot block
/// other peers by stalling its handshakes.
const MAX_INBOUND_HANDSHAKES: usize = 128;

/// A libp2p behaviour that refuses a second connection with any peer, and connections with unlisted peers above the limits.
///
/// Gossipsub would spread its messages over all connections to a peer, but an official node reads only the newest.
#[derive(Debug)]
pub(crate) struct ConnectionLimiter {
    max_peers: usize,
    listed: HashSet<PeerId>,
    inbound_handshakes: HashSet<ConnectionId>,
    /// The connected peers, each with this node's role in opening the connection.
    connected: HashMap<PeerId, Endpoint>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum ExceededLimit {
    #[error("the peer is already connected")]
    PerPeer,
    #[error("there are too many inbound handshakes")]
    Handshakes,
    #[error("there are too many inbound connections")]
    Inbound,
    #[error("there are too many connections")]
    Total,
}

impl ConnectionLimiter {
    pub(crate) fn new(max_peers: usize, listed: HashSet<PeerId>) -> Self {
        Self { max_peers, listed, inbound_handshakes: HashSet::new(), connected: HashMap::new() }
    }

    /// Checks whether a new connection is within the limits. A tenth of the peer limit is reserved for outbound connections, so
    /// that inbound peers cannot take all of it.
    fn check(&self, peer: PeerId, role: Endpoint) -> Result<(), ExceededLimit> {
        let inbound = self.connected.values().filter(|role| role.is_listener()).count();
        if self.connected.contains_key(&peer) {
            Err(ExceededLimit::PerPeer)
        } else if self.listed.contains(&peer) {
            Ok(())
        } else if role.is_listener() && inbound >= self.max_peers - self.max_peers / 10 {
            Err(ExceededLimit::Inbound)
        } else if self.connected.len() >= self.max_peers.saturating_add(SPARE_CONNECTIONS) {
            Err(ExceededLimit::Total)
        } else {
            Ok(())
        }
    }
}

impl NetworkBehaviour for ConnectionLimiter {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = !;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        if self.inbound_handshakes.len() >= MAX_INBOUND_HANDSHAKES {
            return Err(ConnectionDenied::new(ExceededLimit::Handshakes));
        }
        self.inbound_handshakes.insert(id);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Self::ConnectionHandler, ConnectionDenied> {
        self.check(peer, Endpoint::Listener).map_err(ConnectionDenied::new)?;
        Ok(dummy::ConnectionHandler)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Self::ConnectionHandler, ConnectionDenied> {
        self.check(peer, Endpoint::Dialer).map_err(ConnectionDenied::new)?;
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ConnectionEstablished(opened) = event {
            self.inbound_handshakes.remove(&opened.connection_id);
            self.connected.insert(opened.peer_id, opened.endpoint.to_endpoint());
        } else if let FromSwarm::ListenFailure(failed) = event {
            self.inbound_handshakes.remove(&failed.connection_id);
        } else if let FromSwarm::ConnectionClosed(closed) = event {
            self.connected.remove(&closed.peer_id);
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
    use libp2p::core::ConnectedPoint;
    use libp2p::swarm::ListenError;
    use libp2p::swarm::behaviour::{ConnectionClosed, ConnectionEstablished, ListenFailure};

    use super::*;

    fn starts_handshake(limiter: &mut ConnectionLimiter, id: usize) -> bool {
        limiter
            .handle_pending_inbound_connection(ConnectionId::new_unchecked(id), &Multiaddr::empty(), &Multiaddr::empty())
            .is_ok()
    }

    #[test]
    fn a_listed_peer_is_exempt_from_the_totals_but_gets_only_one_connection() {
        let listed = PeerId::random();
        let mut limiter = ConnectionLimiter::new(10, [listed].into());
        let mut connect = |peer, role| limiter.check(peer, role).map(|()| limiter.connected.extend([(peer, role)]));
        let roles = [Endpoint::Listener, Endpoint::Dialer];
        assert_eq!(roles.map(|role| (0..50).filter(|_| connect(PeerId::random(), role).is_ok()).count()), [9, 21]);
        assert_eq!(connect(listed, Endpoint::Listener), Ok(()));
        assert_eq!(roles.map(|role| connect(listed, role)), [Err(ExceededLimit::PerPeer); 2]);
    }

    #[test]
    fn inbound_handshakes_are_limited_to_128_and_a_failed_one_frees_its_place() {
        let (mut limiter, address) = (ConnectionLimiter::new(10, HashSet::new()), &Multiaddr::empty());
        assert_eq!((0..200).filter(|id| starts_handshake(&mut limiter, *id)).count(), 128);
        let (connection_id, error) = (ConnectionId::new_unchecked(0), &ListenError::Aborted);
        let failure = ListenFailure { local_addr: address, send_back_addr: address, error, connection_id, peer_id: None };
        limiter.on_swarm_event(FromSwarm::ListenFailure(failure));
        assert!(starts_handshake(&mut limiter, 200));
    }

    #[test]
    fn nothing_is_remembered_about_a_peer_that_has_disconnected() {
        let mut limiter = ConnectionLimiter::new(10, HashSet::new());
        let (peer_id, connection_id) = (PeerId::random(), ConnectionId::new_unchecked(0));
        let endpoint = &ConnectedPoint::Listener { local_addr: Multiaddr::empty(), send_back_addr: Multiaddr::empty() };
        assert!(starts_handshake(&mut limiter, 0));
        let opened = ConnectionEstablished { peer_id, connection_id, endpoint, failed_addresses: &[], other_established: 0 };
        limiter.on_swarm_event(FromSwarm::ConnectionEstablished(opened));
        let closed = ConnectionClosed { peer_id, connection_id, endpoint, cause: None, remaining_established: 0 };
        limiter.on_swarm_event(FromSwarm::ConnectionClosed(closed));
        assert!(limiter.connected.is_empty() && limiter.inbound_handshakes.is_empty());
    }
}
