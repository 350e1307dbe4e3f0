//! The cluster's checkpoints as read from L1.

use std::fs;
use std::path::Path;

use alloy_primitives::{Address, B256, eip191_hash_message};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::EvidenceReadError;

/// A checkpoint that one of our attesters proposed, taken from its `CheckpointProposed` log and the `propose` call on L1.
///
/// Its two digests lack the EIP-191 prefix, so they are not yet signing roots. The oracle adds the prefix itself, so that it
/// detects a bug in the cluster's own prefixing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainFact {
    pub chain_id: u64,
    pub rollup: Address,
    pub slot: Slot,
    pub checkpoint: CheckpointNumber,
    /// The archive root in the `CheckpointProposed` log.
    pub archive: B256,
    /// The payload digest in the `CheckpointProposed` log. The committee's attestations sign this hash, after adding the EIP-191
    /// prefix.
    pub payload_digest: B256,
    /// The hash of the attestations and signers in the `propose` call. The proposer signs this hash, after adding the EIP-191
    /// prefix.
    pub bundle_digest: B256,
    /// The hash of the L1 transaction that published the checkpoint.
    pub transaction: B256,
    /// The number of the L1 block in which the checkpoint was published.
    pub l1_block: L1BlockNumber,
}

impl ChainFact {
    /// Reads the cluster's published checkpoints from the file at `path`, which holds a JSON array.
    ///
    /// # Errors
    /// [`EvidenceReadError::Io`] or [`EvidenceReadError::ChainFacts`].
    pub fn read_all(path: &Path) -> Result<Vec<Self>, EvidenceReadError> {
        let bytes = fs::read(path).map_err(|source| EvidenceReadError::Io { path: path.to_path_buf(), source })?;
        serde_json::from_slice(&bytes).map_err(|source| EvidenceReadError::ChainFacts { path: path.to_path_buf(), source })
    }

    /// Returns the signing root of the checkpoint's attestations.
    pub fn attestation_root(&self) -> SigningRoot {
        SigningRoot::new(eip191_hash_message(self.payload_digest))
    }

    /// Returns the signing root of the proposer's signature over the attestations and signers.
    pub fn bundle_root(&self) -> SigningRoot {
        SigningRoot::new(eip191_hash_message(self.bundle_digest))
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::keccak256;

    use super::*;

    #[test]
    fn the_attestation_root_is_the_eip191_hash_of_the_payload_digest() {
        let digest = B256::repeat_byte(5);
        let zero = B256::ZERO;
        let fact = ChainFact {
            chain_id: 1,
            rollup: Address::ZERO,
            slot: Slot::new(1),
            checkpoint: CheckpointNumber::new(1),
            archive: zero,
            payload_digest: digest,
            bundle_digest: zero,
            transaction: zero,
            l1_block: L1BlockNumber::new(1),
        };
        let prefixed = [b"\x19Ethereum Signed Message:\n32", digest.as_slice()].concat();
        assert_eq!(*fact.attestation_root().get(), keccak256(prefixed));
        assert_ne!(fact.bundle_root(), fact.attestation_root());
    }
}
