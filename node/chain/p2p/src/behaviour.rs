//! Builds the libp2p swarm with its transport, protocols and connection limits.

use std::time::Duration;

use libp2p::connection_limits::ConnectionLimits;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::upgrade::Version;
use libp2p::request_response::{self, ProtocolSupport};
use libp2p::swarm::NetworkBehaviour;
use libp2p::{Swarm, Transport, connection_limits, noise, swarm, tcp, yamux};

use crate::codec::{Codec, RequestProtocol};
use crate::config::NetworkConfig;
use crate::identity::PeerKey;
use crate::inbound_limiter::InboundLimiter;
use crate::limited_gossip::LimitedGossip;
use crate::stream_watch::WatchedMuxer;

/// The timeout for a connection's handshake, and for a peer's response to a request from this node.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// The time allowed for reading a peer's request and responding to it.
pub(crate) const INBOUND_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// An effectively infinite idle timeout. libp2p treats a connection as idle unless its peer is in the gossip mesh, but peers
/// outside the mesh must stay connected too.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10 * 365 * 86_400);
/// The number of connections allowed above the peer limit, so that surplus peers can be sent a goodbye before they are
/// disconnected.
const SPARE_CONNECTIONS: usize = 20;
/// The maximum number of concurrent inbound handshakes. One public IP address is limited to eight connections, so it cannot block
/// other peers by stalling its handshakes.
const MAX_HANDSHAKES_INBOUND: u32 = 128;
pub(crate) const MAX_DIALS: usize = 16;
/// The maximum number of streams on one connection. If a peer opens more, the whole connection is closed.
const MAX_STREAMS: usize = 64;
const MAX_REQUESTS_PER_CONNECTION: usize = 16;

pub(crate) type Requests = request_response::Behaviour<Codec>;

/// The combined libp2p behaviour for all protocols. Each outbound request protocol has its own behaviour, because a
/// request-response behaviour cannot choose a protocol per request.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    pub(crate) admission: InboundLimiter,
    limits: connection_limits::Behaviour,
    /// The limit of one connection for each peer. Gossipsub would spread its messages over all connections to a peer, but an
    /// official node reads only the newest. The limit is separate because listed peers bypass `limits`, and it precedes `gossip`
    /// so that gossipsub never sees a refused connection.
    single_connection: connection_limits::Behaviour,
    pub(crate) gossip: LimitedGossip,
    pub(crate) server: Requests,
    pub(crate) status: Requests,
    pub(crate) goodbye: Requests,
    pub(crate) block_txs: Requests,
}

/// Builds the swarm. It must be called on the Tokio runtime that will run the connections.
pub(crate) fn swarm(key: &PeerKey, config: &NetworkConfig, gossip: LimitedGossip) -> Result<Swarm<Behaviour>, noise::Error> {
    let mut muxer = yamux::Config::default();
    muxer.set_max_num_streams(MAX_STREAMS);
    let transport = tcp::tokio::Transport::new(tcp::Config::new().nodelay(true))
        .upgrade(Version::V1)
        .authenticate(noise::Config::new(&key.keypair())?)
        .multiplex(muxer)
        .timeout(PEER_TIMEOUT)
        .map(|(peer, muxer), _| (peer, WatchedMuxer::new(StreamMuxerBox::new(muxer))))
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)))
        .boxed();
    let client = |protocol| requests([(protocol, ProtocolSupport::Outbound)], PEER_TIMEOUT);
    let listed_ips = config.listed.iter().chain(&config.preferred).filter_map(|record| Some(*record.tcp_address()?.ip()));
    let behaviour = Behaviour {
        admission: InboundLimiter::new(listed_ips.collect()),
        limits: limits(config),
        single_connection: connection_limits::Behaviour::new(ConnectionLimits::default().with_max_established_per_peer(Some(1))),
        gossip,
        server: requests(RequestProtocol::ALL.map(|protocol| (protocol, ProtocolSupport::Inbound)), INBOUND_REQUEST_TIMEOUT),
        status: client(RequestProtocol::Status),
        goodbye: client(RequestProtocol::Goodbye),
        block_txs: client(RequestProtocol::BlockTxs),
    };
    let settings = swarm::Config::with_tokio_executor().with_idle_connection_timeout(IDLE_TIMEOUT);
    Ok(Swarm::new(transport, behaviour, key.peer_id(), settings))
}

/// Returns the number of connections that this node can have at once.
pub(crate) const fn max_connections(config: &NetworkConfig) -> usize {
    config.max_peers.saturating_add(SPARE_CONNECTIONS + config.listed.len() + config.preferred.len())
}

fn requests(protocols: impl IntoIterator<Item = (RequestProtocol, ProtocolSupport)>, timeout: Duration) -> Requests {
    let config = request_response::Config::default().with_request_timeout(timeout);
    Requests::new(protocols, config.with_max_concurrent_streams(MAX_REQUESTS_PER_CONNECTION))
}

/// Builds the connection limits. A tenth of the peer capacity is reserved for outbound connections, so that inbound peers cannot
/// take all of it.
fn limits(config: &NetworkConfig) -> connection_limits::Behaviour {
    let limit = |count: usize| Some(u32::try_from(count).unwrap_or(u32::MAX));
    let limits = ConnectionLimits::default()
        .with_max_established(limit(config.max_peers.saturating_add(SPARE_CONNECTIONS)))
        .with_max_established_incoming(limit(config.max_peers - config.max_peers / 10))
        .with_max_pending_incoming(Some(MAX_HANDSHAKES_INBOUND));
    let mut behaviour = connection_limits::Behaviour::new(limits);
    config.listed.iter().chain(&config.preferred).for_each(|record| behaviour.bypass_peer_id(&record.peer_id()));
    behaviour
}
