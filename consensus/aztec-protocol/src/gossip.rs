//! Defines the messages that Aztec nodes gossip, with their topics, wire formats and signing roots.
//!
//! The decoders accept everything that the official decoders accept, including trailing bytes. Official nodes forward whichever
//! encoding of a message they receive first, so a stricter decoder would penalize honest peers.

mod domain;
#[cfg(test)]
mod fuzz;
mod message;
mod topic;
mod wire;

pub use domain::{SigningDomain, challenge_hash};
pub(crate) use domain::{attestation_message, block_message, checkpoint_message};
pub use message::{Attestation, BlockProposal, CheckpointProposal, CheckpointSignedFields, ConsensusMessage, EmbeddedTxs};
pub use topic::{GossipTopic, ProtocolVersion, message_id, unwrap_message, wrap_message};
pub use wire::PeerMessageError;
pub(crate) use wire::{read_hashes, read_signature, read_txs, write_hashes};
