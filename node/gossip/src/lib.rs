//! A replica's part in the gossip of an Aztec network: what it believes, what it passes on and what it sends.
//!
//! A stranger's proposal comes from [`ollin_p2p`] as bytes. The *gate* checks its time, its signer and its position, and tells the
//! network whether to forward it. An accepted message goes onto the [`Board`], from which the validator and the sequencer read. The
//! *mirror* copies the board to the other replicas, so that each knows what any of them has heard.
//!
//! A signature of ours goes to the *outlet* as a [`Release`]. The outlet takes the payload from this replica's own signing log, and
//! publishes nothing that the log does not bind (safety rule R4). Followers get the leader's signatures through the mirror and do the same,
//! so every replica sends the same bytes to its own peers.
//!
//! Transactions are gossiped in `transactions`. A block's missing ones are fetched in `fetch`, and ours are handed out in `serve`.

mod board;
mod committees;
mod evidence;
mod fetch;
mod gate;
mod gossip;
mod mirror;
mod outlet;
#[cfg(test)]
mod sample;
mod serve;
mod transactions;

pub use board::{Board, Post};
pub use committees::Turn;
pub use gossip::{Gossip, GossipParts, GossipTasks};
pub use outlet::Release;
