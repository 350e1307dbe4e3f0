//! The messages that Aztec nodes gossip: their topics, their bytes and the roots that are signed over them.
//!
//! The decoders accept everything that official decoders accept, trailing bytes included. Official nodes forward the first spelling of
//! a message that they hear, so a stricter decoder would punish honest peers.

mod domain;
#[cfg(test)]
mod fuzz;
mod message;
mod topic;
mod wire;

pub use domain::{SigningDomain, challenge_hash};
pub(crate) use domain::{attestation_message, block_message, checkpoint_message};
pub use message::{Attestation, BlockProposal, CheckpointProposal, CheckpointTerms, ConsensusMessage, EmbeddedTxs};
pub use topic::{ProtocolVersion, Topic, message_id, unwrap_message, wrap_message};
pub use wire::WireError;
pub(crate) use wire::{read_hashes, read_signature, read_txs, write_hashes};
