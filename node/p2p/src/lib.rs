//! A peer of the Aztec p2p network: libp2p for gossip and requests, and discv5 to find other peers.
//!
//! This crate passes bytes, and knows neither L1 nor the pool. [`Network::open`] returns the task to run, a [`Handle`] to publish and to
//! ask, and the [`Inbound`] queues.
//!
//! A gossip message arrives as [`Heard`] in the queue of its kind. It is forwarded to other peers only once its [`Ticket`] is given the
//! verdict [`Verdict::Accept`]. Each kind has a bounded queue of its own, so a flood of one kind displaces no other. A message that finds
//! no room is ignored and counted.
//!
//! The network's own loop answers the status handshake, pings and goodbyes. Scores, bans and dialling are decided without IO, in `peers`.

mod admission;
mod behaviour;
mod codec;
mod config;
mod discovery;
mod gossip;
mod handle;
mod identity;
mod inbound;
mod network;
mod peers;
mod quota;
mod stream_watch;
#[cfg(test)]
mod tests;
mod unread;

pub use codec::{Protocol, Response};
pub use config::{DiscoveryConfig, MeshConfig, NetworkConfig};
pub use handle::{Handle, NetworkView, PeerView, PublishError, RequestError, Siblings};
pub use identity::{KeyError, NodeRecord, PeerKey, RecordError};
pub use inbound::{Heard, Inbound, Request, Ticket, Verdict};
pub use libp2p::PeerId;
pub use network::{Network, NetworkError};
pub use peers::Penalty;
