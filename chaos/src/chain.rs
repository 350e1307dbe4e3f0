//! The cluster's checkpoints as read from L1.

use std::fs;
use std::path::Path;

use alloy_primitives::{Address, B256, eip191_hash_message};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::EvidenceReadError;

/// A checkpoint that one of our attesters proposed, taken from its `CheckpointProposed` log and the `propose` call on L1.
///
/// The digests are message hashes, not signing roots. The oracle adds the EIP-191 prefix itself, so that it detects a bug in the
/// cluster's own prefixing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainFact {
    /// L1 chain id.
    pub chain_id: u64,
    /// The rollup contract.
    pub rollup: Address,
    /// Slot of the checkpoint's header.
    pub slot: Slot,
    /// The checkpoint's height.
    pub checkpoint: CheckpointNumber,
    /// The archive root in the `CheckpointProposed` log.
    pub archive: B256,
    /// The payload digest in the `CheckpointProposed` log. It is the message hash that the attestations sign.
    pub payload_digest: B256,
    /// The digest of the attestations and signers in the `propose` call. It is the message hash of the proposer's signature over
    /// them.
    pub bundle_digest: B256,
    /// Hash of the L1 transaction.
    pub transaction: B256,
    /// The number of the L1 block that contains the transaction.
    pub l1_block: L1BlockNumber,
}

impl ChainFact {
    /// Reads a JSON array of facts.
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
    fn roots_are_the_prefixed_message_hashes() {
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
