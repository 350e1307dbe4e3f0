//! Connects a replica to the gossip of an Aztec network. This crate validates proposals, attestations and transactions from
//! peers, decides which to forward, and publishes the cluster's own signed messages.
//!
//! A proposal or attestation from a peer goes through these steps:
//!
//! 1. [`ollin_p2p`] delivers the message as bytes.
//! 2. The *gate* decodes it, checks its time, signer and position, and returns a verdict on whether to forward it.
//! 3. An accepted message is stored on the [`Board`], from which the validator and the sequencer read.
//! 4. The *mirror* copies the board to the other full replicas, so that every replica has the messages that any replica received.
//!
//! A signature by one of the cluster's attesters takes another path:
//!
//! 1. The signer passes it to the *outlet* as a [`Release`].
//! 2. The outlet takes the payload from this replica's signing log and publishes the message. It publishes nothing that the log
//!    does not bind (safety rule R4).
//! 3. Followers receive the leader's signatures through the mirror and do the same, so every replica sends the same bytes to its
//!    own peers.
//!
//! The `transactions` module gossips transactions, `fetch` requests the transactions missing for a block, and `serve` answers
//! such requests from peers.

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
pub use committees::SlotCommittee;
pub use gossip::{Gossip, GossipParts, GossipTasks};
pub use outlet::Release;
