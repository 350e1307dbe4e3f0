//! Defines attesters' ECDSA signatures with their wire formats, and recovers the signer of a signature.

use std::fmt;
use std::str::FromStr;

use alloy_primitives::{Address, B256, hex, keccak256};
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};
use serde::{Deserialize, Serialize};

use crate::units::SigningRoot;

/// Half the order of the secp256k1 curve, which is the largest accepted `s` value of a signature.
const HALF_ORDER: B256 = B256::new([
    0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x5d, 0x57, 0x6e, 0x73, 0x57,
    0xa4, 0x50, 0x1d, 0xdf, 0xe9, 0x2f, 0x46, 0x68, 0x1b, 0x20, 0xa0,
]);

/// An ECDSA signature in the only form that L1 and official nodes accept, in which `v` is 27 or 28 and `s` is in the lower half
/// of the curve order.
///
/// Source: npm @aztec/foundation 4.1.2, `src/crypto/secp256k1-signer`, `src/eth-signature`; OpenZeppelin `ECDSA` on L1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "RawSignature", into = "RawSignature")]
pub struct Signature {
    r: B256,
    s: B256,
    v: u8,
}

/// An unvalidated ECDSA signature, as it appears in calldata. All zeros means that the signature is absent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RawSignature {
    /// The ECDSA recovery byte, which is 27 or 28 in a valid signature.
    pub v: u8,
    pub r: B256,
    pub s: B256,
}

/// An error from parsing a signature or recovering its signer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// The recovery byte is neither 27 nor 28.
    #[error("signature v is {0}, expected 27 or 28")]
    RecoveryByte(u32),
    /// The `s` value exceeds half the curve order. Accepting it would allow two valid signatures for the same signing root.
    #[error("signature s is in the upper half of the order")]
    HighS,
    /// The input has the wrong length for the signature format.
    #[error("a signature of this form has {expected} bytes, got {found}")]
    Length { expected: usize, found: usize },
    #[error("signature is not hexadecimal: {0}")]
    Hex(#[from] hex::FromHexError),
    /// No public key can be recovered from the signature.
    #[error("no signer can be recovered")]
    Unrecoverable(#[source] secp256k1::Error),
}

impl Signature {
    /// Creates a signature, after checking that `v` is 27 or 28 and that `s` is in the lower half of the curve order.
    ///
    /// # Errors
    /// [`SignatureError::RecoveryByte`], [`SignatureError::HighS`].
    pub fn new(r: B256, s: B256, v: u8) -> Result<Self, SignatureError> {
        if v != 27 && v != 28 {
            return Err(SignatureError::RecoveryByte(u32::from(v)));
        }
        if s > HALF_ORDER { Err(SignatureError::HighS) } else { Ok(Self { r, s, v }) }
    }

    pub const fn r(&self) -> B256 {
        self.r
    }

    /// Returns the `s` component, which is in the lower half of the curve order.
    pub const fn s(&self) -> B256 {
        self.s
    }

    /// Returns the recovery byte, which is 27 or 28.
    pub const fn v(&self) -> u8 {
        self.v
    }

    /// Encodes the signature in the 68-byte format of gossip messages, which is `r`, `s` and a four-byte `v`.
    pub fn to_wire68(&self) -> [u8; 68] {
        let mut bytes = [0; 68];
        bytes[..32].copy_from_slice(self.r.as_slice());
        bytes[32..64].copy_from_slice(self.s.as_slice());
        bytes[67] = self.v;
        bytes
    }

    /// Decodes the 68-byte format of gossip messages.
    ///
    /// # Errors
    /// [`SignatureError`] if the length is wrong, or [`Signature::new`] rejects the values.
    pub fn from_wire68(bytes: &[u8]) -> Result<Self, SignatureError> {
        let length = SignatureError::Length { expected: 68, found: bytes.len() };
        let (halves, v) = bytes.split_at_checked(64).ok_or_else(|| length.clone())?;
        let v = u32::from_be_bytes(v.try_into().map_err(|_| length)?);
        let byte = u8::try_from(v).map_err(|_| SignatureError::RecoveryByte(v))?;
        Self::new(B256::from_slice(&halves[..32]), B256::from_slice(&halves[32..]), byte)
    }

    /// Encodes the signature as 65 bytes in the order `v`, `r`, `s`, as used in packed committee attestations on L1.
    pub fn to_packed65(&self) -> [u8; 65] {
        RawSignature::from(*self).to_packed65()
    }

    /// Decodes 65 bytes in the order `v`, `r`, `s`, as used in packed committee attestations on L1.
    ///
    /// # Errors
    /// [`SignatureError`] if the length is wrong, or [`Signature::new`] rejects the values.
    pub fn from_packed65(bytes: &[u8]) -> Result<Self, SignatureError> {
        let array: &[u8; 65] = bytes.try_into().map_err(|_| SignatureError::Length { expected: 65, found: bytes.len() })?;
        RawSignature::from_packed65(array).parse()
    }

    /// Encodes the signature as 65 bytes in the order `r`, `s`, `v`, as used in text and logs.
    pub fn to_rsv65(&self) -> [u8; 65] {
        let mut bytes = [0; 65];
        bytes[..32].copy_from_slice(self.r.as_slice());
        bytes[32..64].copy_from_slice(self.s.as_slice());
        bytes[64] = self.v;
        bytes
    }

    /// Decodes 65 bytes in the order `r`, `s`, `v`, as used in text and logs.
    ///
    /// # Errors
    /// [`SignatureError`] if the length is wrong, or [`Signature::new`] rejects the values.
    pub fn from_rsv65(bytes: &[u8]) -> Result<Self, SignatureError> {
        let array: &[u8; 65] = bytes.try_into().map_err(|_| SignatureError::Length { expected: 65, found: bytes.len() })?;
        Self::new(B256::from_slice(&array[..32]), B256::from_slice(&array[32..64]), array[64])
    }
}

impl RawSignature {
    /// Checks that `v` is 27 or 28 and that `s` is in the lower half of the curve order, and returns the validated signature.
    ///
    /// # Errors
    /// `SignatureError::RecoveryByte` or `SignatureError::HighS`, as from [`Signature::new`].
    pub fn parse(&self) -> Result<Signature, SignatureError> {
        Signature::new(self.r, self.s, self.v)
    }

    /// Encodes the signature as 65 bytes in the order `v`, `r`, `s`.
    pub fn to_packed65(&self) -> [u8; 65] {
        let mut bytes = [0; 65];
        bytes[0] = self.v;
        bytes[1..33].copy_from_slice(self.r.as_slice());
        bytes[33..].copy_from_slice(self.s.as_slice());
        bytes
    }

    /// Decodes 65 bytes in the order `v`, `r`, `s`, without validating them.
    pub fn from_packed65(bytes: &[u8; 65]) -> Self {
        Self { v: bytes[0], r: B256::from_slice(&bytes[1..33]), s: B256::from_slice(&bytes[33..]) }
    }
}

impl From<Signature> for RawSignature {
    fn from(signature: Signature) -> Self {
        Self { v: signature.v, r: signature.r, s: signature.s }
    }
}

impl TryFrom<RawSignature> for Signature {
    type Error = SignatureError;

    fn try_from(raw: RawSignature) -> Result<Self, SignatureError> {
        raw.parse()
    }
}

impl fmt::Display for Signature {
    /// Formats the signature as `0x` followed by `r`, `s` and `v` in 130 hex digits.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode_prefixed(self.to_rsv65()))
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Signature {
    type Err = SignatureError;

    fn from_str(text: &str) -> Result<Self, SignatureError> {
        Self::from_rsv65(&hex::decode(text)?)
    }
}

/// Returns the EIP-191 signing root of a message hash, which is `keccak256("\x19Ethereum Signed Message:\n32" ‖ hash)`.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/p2p/signature_utils.ts`.
pub fn eip191(message_hash: B256) -> SigningRoot {
    let mut preimage = b"\x19Ethereum Signed Message:\n32".to_vec();
    preimage.extend(message_hash.as_slice());
    SigningRoot::new(keccak256(preimage))
}

/// Recovers the address whose key signed `root`.
///
/// # Errors
/// [`SignatureError::Unrecoverable`] if no public key can be recovered.
pub fn recover(root: &SigningRoot, signature: &Signature) -> Result<Address, SignatureError> {
    let identifier = if signature.v == 27 { RecoveryId::Zero } else { RecoveryId::One };
    let mut compact = [0; 64];
    compact[..32].copy_from_slice(signature.r.as_slice());
    compact[32..].copy_from_slice(signature.s.as_slice());
    let recoverable = RecoverableSignature::from_compact(&compact, identifier).map_err(SignatureError::Unrecoverable)?;
    let key = recoverable.recover_ecdsa(secp256k1::Message::from_digest(root.get().0)).map_err(SignatureError::Unrecoverable)?;
    Ok(Address::from_raw_public_key(&key.serialize_uncompressed()[1..]))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    fn sample() -> Signature {
        Signature::new(B256::repeat_byte(0x11), B256::repeat_byte(0x22), 28).unwrap()
    }

    #[test]
    fn every_signature_encoding_rejects_input_of_the_wrong_length() {
        for length in (0..68).chain([69, 200]) {
            assert!(Signature::from_wire68(&vec![0x1b; length]).is_err());
        }
        for length in (0..65).chain([66, 200]) {
            assert!(Signature::from_packed65(&vec![0x1b; length]).is_err());
            assert!(Signature::from_rsv65(&vec![0x1b; length]).is_err());
        }
    }

    #[test]
    fn a_signature_with_s_above_half_the_curve_order_is_rejected() {
        assert!(Signature::new(B256::ZERO, HALF_ORDER, 27).is_ok());
        let above = B256::from(alloy_primitives::U256::from_be_bytes(HALF_ORDER.0) + alloy_primitives::U256::from(1));
        assert_eq!(Signature::new(B256::ZERO, above, 27), Err(SignatureError::HighS));
    }

    #[test]
    fn a_signature_v_value_above_255_is_rejected_instead_of_truncated() {
        let mut wire = sample().to_wire68();
        wire[66] = 1;
        assert_eq!(Signature::from_wire68(&wire), Err(SignatureError::RecoveryByte(0x11c)));
    }

    #[test]
    fn signer_recovery_fails_for_an_all_zero_signature() {
        let zero = Signature::new(B256::ZERO, B256::ZERO, 27).unwrap();
        assert_matches!(recover(&SigningRoot::new(B256::ZERO), &zero), Err(SignatureError::Unrecoverable(_)));
    }

    #[test]
    fn a_stored_signature_with_a_high_s_is_refused() {
        let stored = postcard::to_vec(&RawSignature { v: 27, r: B256::ZERO, s: B256::repeat_byte(0xff) }).unwrap();
        assert!(postcard::from_bytes::<Signature>(&stored).is_err());
        assert_eq!(postcard::from_bytes::<Signature>(&postcard::to_vec(&sample()).unwrap()).unwrap(), sample());
    }

    proptest! {
        #[test]
        fn a_signature_round_trips_in_every_encoding(r in any::<[u8; 32]>(), mut s in any::<[u8; 32]>(), v in 27u8..=28) {
            s[0] &= 0x3f;
            let signature = Signature::new(r.into(), s.into(), v).unwrap();
            prop_assert_eq!(Signature::from_wire68(&signature.to_wire68()).unwrap(), signature);
            prop_assert_eq!(Signature::from_packed65(&signature.to_packed65()).unwrap(), signature);
            prop_assert_eq!(signature.to_string().parse::<Signature>().unwrap(), signature);
        }
    }
}
