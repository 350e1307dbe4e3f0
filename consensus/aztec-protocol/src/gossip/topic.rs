//! Defines the identifiers used in gossip: the network's version string, topic names and message ids.

use alloy_primitives::{Address, hex};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::PeerMessageError;
use crate::bytes::{ByteReader, wire_count};
use crate::tx::{MAX_TX_BYTES, PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};

/// The version string that identifies an Aztec network. Peers compare it in the status handshake, in topic names and in discovery
/// records.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/versioning/versioning.ts`.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub struct ProtocolVersion(String);

/// A gossip topic. The order of the variants is part of the message format between replicas. Append new variants, and never
/// reorder them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GossipTopic {
    Tx,
    /// The topic carries block proposals that are sent separately from their checkpoint.
    BlockProposal,
    /// The topic carries checkpoint proposals, each of which may embed its last block.
    CheckpointProposal,
    CheckpointAttestation,
}

impl ProtocolVersion {
    /// Builds the version string that official nodes of release 4.1.2 use for the given chain and rollup.
    pub fn new(chain_id: u64, rollup: Address, rollup_version: u64) -> Self {
        let [rollup, contracts, keys] =
            [rollup.as_slice(), PROTOCOL_CONTRACTS_HASH.as_slice(), VK_TREE_ROOT.as_slice()].map(|id| hex::encode(&id[..4]));
        Self(format!("00-{chain_id}-{rollup}-{rollup_version}-{contracts}-{keys}"))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the full gossip name of `topic`, which is `/aztec/NAME/VERSION` with this network's version string.
    pub fn topic(&self, topic: GossipTopic) -> String {
        format!("/aztec/{}/{self}", topic.name())
    }
}

impl GossipTopic {
    pub const ALL: [Self; 4] = [Self::Tx, Self::BlockProposal, Self::CheckpointProposal, Self::CheckpointAttestation];

    /// Returns the topic's short name, as the official node spells it.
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

/// Prefixes a message with its length, which gives the bytes that gossip compresses and sends.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/p2p/gossipable.ts`.
pub fn wrap_message(message: &[u8]) -> Vec<u8> {
    [&wire_count(message.len())[..], message].concat()
}

/// Removes the length prefix that [`wrap_message`] adds, and returns the message. Trailing bytes are ignored.
///
/// # Errors
/// [`PeerMessageError`] if the input is shorter than its length prefix declares.
pub fn unwrap_message(wrapped: &[u8]) -> Result<&[u8], PeerMessageError> {
    let mut reader = ByteReader::new(wrapped);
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
