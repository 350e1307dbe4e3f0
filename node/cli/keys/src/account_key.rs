//! The private key of an L1 account, as the commands derive it or read it from a file.

use alloy::primitives::{Address, B256, Signature};
use k256::ecdsa::SigningKey;

/// A secp256k1 private key, which is zeroed when it is dropped.
///
/// Alloy's signer is not used for this, because its arithmetic leaks timing: see `deny.toml`.
#[derive(Clone)]
pub struct AccountKey(SigningKey);

impl AccountKey {
    pub(crate) const fn new(secret: SigningKey) -> Self {
        Self(secret)
    }

    /// Returns `None` if the bytes are zero or not below the curve's order.
    pub(crate) fn from_bytes(bytes: &[u8; 32]) -> Option<Self> {
        SigningKey::from_slice(bytes).ok().map(Self)
    }

    pub(crate) fn to_bytes(&self) -> [u8; 32] {
        self.0.to_bytes().into()
    }

    pub fn address(&self) -> Address {
        // The first byte only marks the point as uncompressed.
        Address::from_raw_public_key(&self.0.verifying_key().to_sec1_point(false).as_bytes()[1..])
    }

    /// Signs the hash of a transaction deterministically (RFC 6979).
    pub fn sign(&self, hash: &B256) -> Signature {
        let (signature, recovery) = self.0.sign_prehash_recoverable(hash.as_slice());
        Signature::from_bytes_and_parity(&signature.to_bytes(), recovery.is_y_odd())
    }
}

#[cfg(test)]
mod tests {
    use alloy::primitives::keccak256;
    use alloy::signers::SignerSync;
    use alloy::signers::local::PrivateKeySigner;

    use super::*;

    #[test]
    fn addresses_and_signatures_equal_those_of_alloys_signer() {
        for byte in 0..16 {
            let secret = keccak256([byte]);
            let hash = keccak256(secret);
            let ours = AccountKey::from_bytes(&secret.0).unwrap();
            let theirs = PrivateKeySigner::from_bytes(&secret).unwrap();

            assert_eq!(ours.address(), theirs.address());
            assert_eq!(ours.sign(&hash), theirs.sign_hash_sync(&hash).unwrap());
        }
    }
}
