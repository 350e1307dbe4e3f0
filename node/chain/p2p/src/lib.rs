//! A peer of the Aztec p2p network. It uses libp2p for gossip and requests, and discv5 to find other peers.
//!
//! This crate only transports bytes, and depends on neither L1 nor the pool. [`P2pNetwork::open`] returns the task to run, a
//! [`NetworkHandle`] for publishing and sending requests, and the [`Inbound`] queues.
//!
//! A gossip message goes through these steps:
//!
//! 1. The [`P2pNetwork`] event loop receives the decompressed message from gossipsub.
//! 2. The loop puts it, as a [`ReceivedGossip`], into the [`Inbound`] queue for its kind. Each kind has its own bounded queue, so
//!    a flood of one kind displaces no other. If the queue is full, the message is ignored and counted.
//! 3. The consumer validates the message and gives a [`GossipVerdict`] to its [`Ticket`].
//! 4. The message is forwarded to other peers only if the verdict is [`GossipVerdict::Accept`]. A rejection lowers the sender's
//!    score.
//!
//! The event loop itself responds to status handshakes, pings and goodbyes. The `peers` module decides scores, bans and dialling,
//! without IO.

mod behaviour;
mod codec;
mod config;
mod discovery;
mod gossip;
mod handle;
mod identity;
mod inbound;
mod inbound_limiter;
mod network;
mod peers;
mod quota;
mod stream_watch;
#[cfg(test)]
mod tests;
mod unread;

pub use codec::{PeerResponse, RequestProtocol};
pub use config::{DiscoveryConfig, MeshConfig, NetworkConfig};
pub use handle::{NetworkHandle, NetworkView, PeerView, PublishError, RequestError, Siblings};
pub use identity::{NodeRecord, PeerKey, PeerKeyError, RecordError};
pub use inbound::{GossipVerdict, Inbound, PeerRequest, ReceivedGossip, Ticket};
pub use libp2p::PeerId;
pub use network::{NetworkError, P2pNetwork};
pub use peers::Penalty;
