//! A local secp256k1 key. The type is private to this crate, so that [`Key::sign`] is called only for roots that were granted.

use std::fmt;

use alloy_primitives::{Address, B256};
use k256::ecdsa::SigningKey;
use ollin_planted::{Fault, planted};
use ollin_protocol::signature::{Signature, SignatureError, recover};
use ollin_protocol::units::SigningRoot;

/// A private key and its address. `k256` zeroes the key when it is dropped.
#[derive(Clone)]
pub(crate) struct Key {
    address: Address,
    secret: SigningKey,
}

/// An error from signing with a local key, or from verifying the resulting signature.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocalKeyError {
    #[error("the signature is not in the form that L1 takes")]
    Form(#[from] SignatureError),
    #[error("the signature recovers to {recovered}, not to {expected}")]
    Signer { expected: Address, recovered: Address },
}

impl Key {
    /// Creates a key from 32 bytes, or returns `None` if they are zero or not below the curve order. The argument is an array
    /// because `k256` silently pads a shorter slice.
    pub(crate) fn from_bytes(bytes: &[u8; 32]) -> Option<Self> {
        SigningKey::from_slice(bytes).ok().map(Self::from_secret)
    }

    /// Returns the private key as a keystore file has it.
    pub(crate) fn to_hex(&self) -> zeroize::Zeroizing<String> {
        alloy_primitives::hex::encode_prefixed(self.secret.to_bytes()).into()
    }

    pub(crate) fn from_secret(secret: SigningKey) -> Self {
        let point = secret.verifying_key().to_sec1_point(false);
        // Skip the first byte, which only marks the point as uncompressed.
        let address = Address::from_raw_public_key(&point.as_bytes()[1..]);
        Self { address, secret }
    }

    pub(crate) fn address(&self) -> Address {
        self.address
    }

    /// Signs deterministically (RFC 6979), then checks that the signature recovers to this key's address (safety rule R18).
    pub(crate) fn sign(&self, root: &SigningRoot) -> Result<Signature, LocalKeyError> {
        let (signature, recovery) = self.secret.sign_prehash_recoverable(root.get().as_slice());
        let (r, s) = signature.split_bytes();
        // If the nonce point's x coordinate exceeds the curve order (probability 2^-127), `v` is 29 or 30, which `Signature::new`
        // rejects.
        let signature = Signature::new(B256::from_slice(&r), B256::from_slice(&s), recovery.to_byte().saturating_add(27))?;
        let (expected, recovered) = (self.address, recover(root, &signature)?);
        if recovered != expected && !planted(Fault::SignerUnchecked) {
            return Err(LocalKeyError::Signer { expected, recovered });
        }
        Ok(signature)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.address)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::{address, b256, hex};

    use super::*;

    /// The private key of the first account of anvil's well-known mnemonic.
    const SECRET: [u8; 32] = hex!("ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80");

    #[test]
    fn signatures_are_deterministic_and_recover_to_the_keys_address() {
        let key = Key::from_bytes(&SECRET).unwrap();
        assert_eq!(key.address(), address!("f39Fd6e51aad88F6F4ce6aB8827279cffFb92266"));
        for byte in 0..64 {
            let root = SigningRoot::new(B256::repeat_byte(byte));
            let signature = key.sign(&root).unwrap();
            assert_eq!(signature, key.sign(&root).unwrap());
            assert!(signature.v() == 27 || signature.v() == 28);
            assert_eq!(recover(&root, &signature).unwrap(), key.address());
        }
    }

    #[test]
    fn a_signature_that_recovers_to_another_address_is_not_used() {
        let key = Key { address: Address::repeat_byte(7), ..Key::from_bytes(&SECRET).unwrap() };
        let signed = key.sign(&SigningRoot::new(B256::repeat_byte(1)));
        assert_matches!(signed, Err(LocalKeyError::Signer { expected, .. }) if expected == key.address());
    }

    /// Compares with a signature made by viem, the npm library that the official node uses. See `fixtures/README.md`.
    #[test]
    fn a_signature_equals_the_one_that_viem_makes() {
        let root = SigningRoot::new(b256!("1111111111111111111111111111111111111111111111111111111111111111"));
        let signature = Key::from_bytes(&SECRET).unwrap().sign(&root).unwrap();
        assert_eq!(signature.to_string(), include_str!("../fixtures/signature.txt").trim());
    }

    #[test]
    fn out_of_range_private_keys_are_rejected_and_debug_shows_only_the_address() {
        assert!(Key::from_bytes(&[0; 32]).is_none() && Key::from_bytes(&[0xff; 32]).is_none());
        let shown = format!("{:?}", Key::from_bytes(&SECRET).unwrap());
        assert_eq!(shown, "Key(0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266)");
    }
}
