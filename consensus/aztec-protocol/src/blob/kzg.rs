//! KZG commitments under Ethereum's trusted setup.

use std::fmt;

use alloy_primitives::{B256, hex};
use c_kzg::{KzgSettings, ethereum_kzg_settings};
use sha2::{Digest, Sha256};

use super::{BLOB_BYTES, Blob, BlobCodecError, COMMITMENT_BYTES};

/// The precomputation level of the KZG library, where 0 turns it off. Precomputed tables would take 100 MB, and speed up only the
/// proofs for data availability sampling (cell proofs).
const PRECOMPUTE: u64 = 0;

/// Version byte of a versioned hash. Source: EIP-4844.
const VERSIONED_HASH_VERSION_KZG: u8 = 0x01;

/// A KZG commitment to a blob, as a compressed BLS12-381 point.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct BlobCommitment([u8; COMMITMENT_BYTES]);

impl BlobCommitment {
    /// The commitment to an all-zero blob, which is the compressed point at infinity. Every KZG proof for such a blob also
    /// consists of these bytes.
    pub const ZERO_BLOB: Self = {
        let mut point = [0; COMMITMENT_BYTES];
        point[0] = 0xc0;
        Self(point)
    };

    pub const fn new(bytes: [u8; COMMITMENT_BYTES]) -> Self {
        Self(bytes)
    }

    pub const fn as_bytes(&self) -> &[u8; COMMITMENT_BYTES] {
        &self.0
    }

    /// Returns the EIP-4844 versioned hash that identifies the blob on L1. It is the SHA-256 of the commitment, with the first
    /// byte replaced by the version.
    pub fn versioned_hash(&self) -> B256 {
        let mut digest: [u8; 32] = Sha256::digest(self.0).into();
        digest[0] = VERSIONED_HASH_VERSION_KZG;
        B256::new(digest)
    }
}

impl fmt::Debug for BlobCommitment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode_prefixed(self.0))
    }
}

impl Blob {
    /// Computes the blob's KZG commitment. The first call in a process is slow unless [`warm_up`] has already loaded the trusted
    /// setup.
    ///
    /// # Errors
    /// [`BlobCodecError::Kzg`] for an element that is not below the BLS12-381 scalar modulus.
    pub fn commitment(&self) -> Result<BlobCommitment, BlobCodecError> {
        let blob = c_kzg::Blob::new(*self.as_bytes());
        let commitment = kzg_settings().blob_to_kzg_commitment(&blob).map_err(|_| BlobCodecError::Kzg)?;
        Ok(BlobCommitment(commitment.to_bytes().into_inner()))
    }

    /// Computes the EIP-4844 versioned hash that identifies the blob on L1.
    ///
    /// # Errors
    /// [`BlobCodecError::Kzg`] for an element that is not below the BLS12-381 scalar modulus.
    pub fn versioned_hash(&self) -> Result<B256, BlobCodecError> {
        Ok(self.commitment()?.versioned_hash())
    }
}

/// Loads the KZG trusted setup. Loading takes seconds, so call this at process start, outside any time-critical path.
pub fn warm_up() {
    kzg_settings();
}

/// Returns the KZG trusted setup, which is loaded once per process. Pass it to all code that makes proofs, so that no second copy
/// is loaded.
pub fn kzg_settings() -> &'static KzgSettings {
    const { assert!(c_kzg::BYTES_PER_BLOB == BLOB_BYTES) };
    ethereum_kzg_settings(PRECOMPUTE)
}
