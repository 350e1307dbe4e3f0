//! The names under which messages travel: the network's version string, its topics and the ids of messages.

use std::fmt;

use alloy_primitives::{Address, hex};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::WireError;
use crate::bytes::{Reader, wire_count};
use crate::tx::{MAX_TX_BYTES, PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};

/// The string that names one network. Peers compare it in the status handshake, in topics and in node records.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/versioning/versioning.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolVersion(String);

/// A gossip topic. The position of a variant is part of the messages between replicas: append, never reorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Topic {
    /// Transactions.
    Tx,
    /// Blocks that travel without their checkpoint.
    BlockProposal,
    /// Checkpoints, each with or without its last block.
    CheckpointProposal,
    /// Attestations to checkpoints.
    CheckpointAttestation,
}

impl ProtocolVersion {
    /// Returns the version string of a rollup of 4.1.2.
    pub fn new(chain_id: u64, rollup: Address, rollup_version: u64) -> Self {
        let [rollup, contracts, keys] =
            [rollup.as_slice(), PROTOCOL_CONTRACTS_HASH.as_slice(), VK_TREE_ROOT.as_slice()].map(|id| hex::encode(&id[..4]));
        Self(format!("00-{chain_id}-{rollup}-{rollup_version}-{contracts}-{keys}"))
    }

    /// Returns the string as peers send it.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the full name of `topic` on this network.
    pub fn topic(&self, topic: Topic) -> String {
        format!("/aztec/{}/{self}", topic.name())
    }
}

impl fmt::Display for ProtocolVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Topic {
    /// All four topics.
    pub const ALL: [Self; 4] = [Self::Tx, Self::BlockProposal, Self::CheckpointProposal, Self::CheckpointAttestation];

    /// Returns the official short name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Tx => "tx",
            Self::BlockProposal => "block_proposal",
            Self::CheckpointProposal => "checkpoint_proposal",
            Self::CheckpointAttestation => "checkpoint_attestation",
        }
    }

    /// Returns the largest size of a decompressed message, in bytes.
    ///
    /// Source: npm @aztec/p2p 4.1.2, `src/services/encoding.ts`.
    pub const fn max_bytes(self) -> usize {
        match self {
            Self::Tx => MAX_TX_BYTES,
            Self::BlockProposal | Self::CheckpointProposal => 10 << 20,
            Self::CheckpointAttestation => 5 << 10,
        }
    }
}

/// Puts the length in front of a message's bytes, as gossip carries them before compression.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/p2p/gossipable.ts`.
pub fn wrap_message(message: &[u8]) -> Vec<u8> {
    [&wire_count(message.len())[..], message].concat()
}

/// Returns the message inside what [`wrap_message`] wrote. Bytes behind it are ignored.
///
/// # Errors
/// [`WireError`] if fewer bytes follow than the length says.
pub fn unwrap_message(wrapped: &[u8]) -> Result<&[u8], WireError> {
    let mut reader = Reader::new(wrapped);
    let length = reader.count(usize::MAX)?;
    Ok(reader.take(length)?)
}

/// Returns the id of a message: the first 20 bytes of SHA-256 over the topic's full name and the wrapped, uncompressed message.
///
/// Source: npm @aztec/p2p 4.1.2, `src/services/encoding.ts`.
pub fn message_id(topic: &str, wrapped: &[u8]) -> [u8; 20] {
    let digest = Sha256::new().chain_update(topic).chain_update(wrapped).finalize();
    std::array::from_fn(|index| digest[index])
}
