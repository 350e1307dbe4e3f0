//! Builds the libp2p swarm with its transport, protocols and connection limits.

#![expect(unreachable_code, reason = "the derived behaviour passes on the events of parts that have none")]

use std::time::Duration;

use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::upgrade::Version;
use libp2p::request_response::{self, ProtocolSupport};
use libp2p::swarm::NetworkBehaviour;
use libp2p::{Swarm, Transport, noise, swarm, tcp, yamux};

use crate::codec::{Codec, RequestProtocol};
use crate::config::NetworkConfig;
use crate::connection_limiter::{ConnectionLimiter, SPARE_CONNECTIONS};
use crate::identity::{NodeRecord, PeerKey};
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
    /// The limits on connections. They precede `gossip`, so that gossipsub never sees a refused connection.
    limits: ConnectionLimiter,
    pub(crate) gossip: LimitedGossip,
    pub(crate) server: Requests,
    pub(crate) status: Requests,
    pub(crate) ping: Requests,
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
    let listed = || config.listed.iter().chain(&config.preferred);
    let listed_ips = listed().filter_map(|record| Some(*record.tcp_address()?.ip()));
    let behaviour = Behaviour {
        admission: InboundLimiter::new(listed_ips.collect()),
        limits: ConnectionLimiter::new(config.max_peers, listed().map(NodeRecord::peer_id).collect()),
        gossip,
        server: requests(RequestProtocol::ALL.map(|protocol| (protocol, ProtocolSupport::Inbound)), INBOUND_REQUEST_TIMEOUT),
        status: client(RequestProtocol::Status),
        ping: client(RequestProtocol::Ping),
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
