//! A peer of the Aztec p2p network. It uses libp2p for gossip and requests, and discv5 to find other peers.
//!
//! This crate decodes gossip only to remove padding, and depends on neither L1 nor the pool. [`P2pNetwork::open`] returns the
//! task to run, a [`NetworkHandle`] for publishing and sending requests, and the [`Inbound`] queues.
//!
//! A gossip message goes through these steps:
//!
//! 1. The message is dropped if its sender has no quota left, or no room in the queue for its kind. This happens before gossipsub
//!    sees the message, so another peer's copy still counts as new.
//! 2. Gossipsub decompresses the message and discards duplicates. A padded message is replaced by its plain form, which is
//!    checked for duplicates too. A new message goes, as a [`ReceivedGossip`], into its [`Inbound`] queue. Each kind has its own
//!    bounded queue, which serves the peers in turn, so a flood displaces no other kind or peer. A transaction
//!    waits for queued proposals and attestations.
//! 3. The consumer validates the message and gives a [`GossipVerdict`] to its [`Ticket`].
//! 4. The message is forwarded to other peers only if the verdict is [`GossipVerdict::Accept`]. A rejection lowers the sender's
//!    score. Each peer has a send queue that is limited in bytes, in which transactions come last.
//!
//! The event loop itself responds to status handshakes, pings and goodbyes. The `peers` module decides scores, bans and dialling,
//! without IO.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod behaviour;
mod codec;
mod config;
mod connection_limiter;
mod discovery;
mod gossip;
mod gossip_quota;
mod handle;
mod identity;
mod inbound;
mod inbound_limiter;
mod limited_gossip;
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
pub use inbound::{GossipReceiver, GossipVerdict, Inbound, PeerRequest, ReceivedGossip, Ticket};
pub use libp2p::PeerId;
pub use network::{NetworkError, P2pNetwork};
pub use peers::Penalty;
