//! Represents elements of the BN254 scalar field as 32 canonical big-endian bytes.

use std::fmt;
use std::str::FromStr;

use alloy_primitives::{Address, B256, U256};
use ark_ff::{BigInt, PrimeField};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The size of a field element in bytes. It is the same in serialized buffers, blobs and ABI words.
pub const FIELD_BYTES: usize = 32;

/// The modulus of the BN254 scalar field, as big-endian bytes.
const MODULUS: [u8; FIELD_BYTES] = [
    0x30, 0x64, 0x4e, 0x72, 0xe1, 0x31, 0xa0, 0x29, 0xb8, 0x50, 0x45, 0xb6, 0x81, 0x81, 0x58, 0x5d, 0x28, 0x33, 0xe8, 0x48, 0x79,
    0xb9, 0x70, 0x91, 0x43, 0xe1, 0xf5, 0x93, 0xf0, 0x00, 0x00, 0x01,
];

/// An element of the BN254 scalar field, always below the modulus.
///
/// Elements are ordered by their integer values. Serde writes them as `0x` and 64 hex digits in human-readable formats, and as 32
/// raw bytes otherwise.
///
/// Source: npm @aztec/foundation 4.1.2, `src/curves/bn254/field.ts` (a value that is not below the modulus is an error, never
/// reduced).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fr([u8; FIELD_BYTES]);

/// An error from parsing a field element from bytes or text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The integer is not below the field modulus.
    #[error("0x{} is not below the field modulus", alloy_primitives::hex::encode(.0))]
    NotCanonical([u8; FIELD_BYTES]),
    /// The input is not 32 bytes long.
    #[error("a field element has 32 bytes, got {0}")]
    Length(usize),
    /// The text is not valid hexadecimal.
    #[error("field element is not hexadecimal: {0}")]
    Hex(#[from] alloy_primitives::hex::FromHexError),
}

impl Fr {
    pub const ZERO: Self = Self([0; FIELD_BYTES]);

    /// Parses a field element from 32 big-endian bytes.
    ///
    /// # Errors
    /// [`FieldError::NotCanonical`] if the value is not below the field modulus.
    pub fn from_be_bytes(bytes: &[u8; FIELD_BYTES]) -> Result<Self, FieldError> {
        if *bytes < MODULUS { Ok(Self(*bytes)) } else { Err(FieldError::NotCanonical(*bytes)) }
    }

    /// Parses a field element from a slice of exactly 32 big-endian bytes.
    ///
    /// # Errors
    /// [`FieldError::Length`] for another length, [`FieldError::NotCanonical`] if the value is not below the field modulus.
    pub fn try_from_slice(bytes: &[u8]) -> Result<Self, FieldError> {
        let array: &[u8; FIELD_BYTES] = bytes.try_into().map_err(|_| FieldError::Length(bytes.len()))?;
        Self::from_be_bytes(array)
    }

    pub const fn from_u64(number: u64) -> Self {
        let tail = number.to_be_bytes();
        let mut bytes = [0; FIELD_BYTES];
        let mut index = 0;
        while index < tail.len() {
            bytes[FIELD_BYTES - tail.len() + index] = tail[index];
            index += 1;
        }
        Self(bytes)
    }

    pub fn from_u128(number: u128) -> Self {
        let mut bytes = [0; FIELD_BYTES];
        bytes[16..].copy_from_slice(&number.to_be_bytes());
        Self(bytes)
    }

    /// Converts an L1 address to a field element, by reading its 20 bytes as a big-endian integer.
    pub fn from_address(address: Address) -> Self {
        let mut bytes = [0; FIELD_BYTES];
        bytes[12..].copy_from_slice(address.as_slice());
        Self(bytes)
    }

    pub const fn to_be_bytes(&self) -> [u8; FIELD_BYTES] {
        self.0
    }

    pub fn is_zero(&self) -> bool {
        *self == Self::ZERO
    }

    /// Returns the value as a `u64`, or `None` if it does not fit.
    pub fn to_u64(&self) -> Option<u64> {
        u64::try_from(self.to_u256()).ok()
    }

    pub fn to_u256(&self) -> U256 {
        U256::from_be_bytes(self.0)
    }

    /// Returns the value as a 32-byte Solidity ABI word.
    pub const fn to_word(&self) -> B256 {
        B256::new(self.0)
    }

    /// Converts a 256-bit integer to a field element.
    ///
    /// # Errors
    /// [`FieldError::NotCanonical`] if the value is not below the field modulus.
    pub fn from_u256(number: U256) -> Result<Self, FieldError> {
        Self::from_be_bytes(&number.to_be_bytes())
    }

    /// Converts 31 big-endian bytes to a field element. This cannot fail, because every such number is below the modulus.
    pub(crate) fn from_31_bytes(tail: &[u8; 31]) -> Self {
        let mut bytes = [0; FIELD_BYTES];
        bytes[1..].copy_from_slice(tail);
        Self(bytes)
    }

    /// Converts the element to the `ark_bn254` type, which is used for arithmetic.
    pub(crate) fn to_ark(self) -> ark_bn254::Fr {
        let mut limbs = [0u64; 4];
        for (limb, chunk) in limbs.iter_mut().rev().zip(self.0.as_chunks().0) {
            *limb = u64::from_be_bytes(*chunk);
        }
        ark_bn254::Fr::from_bigint(BigInt::new(limbs)).expect("an Fr is below the modulus")
    }

    pub(crate) fn from_ark(element: ark_bn254::Fr) -> Self {
        let mut bytes = [0; FIELD_BYTES];
        for (chunk, limb) in bytes.as_chunks_mut().0.iter_mut().zip(element.into_bigint().0.iter().rev()) {
            *chunk = limb.to_be_bytes();
        }
        Self(bytes)
    }
}

/// Concatenates the big-endian bytes of the field elements.
pub fn fields_to_bytes(fields: &[Fr]) -> Vec<u8> {
    fields.iter().flat_map(Fr::to_be_bytes).collect()
}

/// Parses concatenated field elements, as written by [`fields_to_bytes`].
///
/// # Errors
/// [`FieldError`] for an element that is cut off or not below the modulus.
pub fn fields_from_bytes(bytes: &[u8]) -> Result<Vec<Fr>, FieldError> {
    bytes.chunks(FIELD_BYTES).map(Fr::try_from_slice).collect()
}

impl std::iter::Sum for Fr {
    /// Adds the elements modulo the field modulus.
    fn sum<I: Iterator<Item = Self>>(elements: I) -> Self {
        Self::from_ark(elements.map(Self::to_ark).sum())
    }
}

impl TryFrom<B256> for Fr {
    type Error = FieldError;

    fn try_from(word: B256) -> Result<Self, FieldError> {
        Self::from_be_bytes(&word.0)
    }
}

impl From<Fr> for B256 {
    fn from(element: Fr) -> Self {
        element.to_word()
    }
}

impl fmt::Display for Fr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&alloy_primitives::hex::encode_prefixed(self.0))
    }
}

impl fmt::Debug for Fr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Fr {
    type Err = FieldError;

    /// Reads 64 hex digits, with or without `0x`.
    fn from_str(text: &str) -> Result<Self, FieldError> {
        Self::try_from_slice(&alloy_primitives::hex::decode(text)?)
    }
}

impl Serialize for Fr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { self.0.serialize(serializer) }
    }
}

impl<'de> Deserialize<'de> for Fr {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
        } else {
            Self::from_be_bytes(&<[u8; FIELD_BYTES]>::deserialize(deserializer)?).map_err(de::Error::custom)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_largest_accepted_field_element_is_the_modulus_minus_one() {
        assert_eq!(Fr::from_be_bytes(&MODULUS), Err(FieldError::NotCanonical(MODULUS)));
        let mut last = MODULUS;
        last[31] -= 1;
        assert_eq!(Fr::from_be_bytes(&last).unwrap().to_be_bytes(), last);
        assert!(Fr::from_be_bytes(&[0xff; 32]).is_err());
    }

    #[test]
    fn a_field_element_that_is_not_32_bytes_long_is_rejected() {
        assert_eq!(Fr::try_from_slice(&[0; 31]), Err(FieldError::Length(31)));
        assert_eq!(Fr::try_from_slice(&[0; 33]), Err(FieldError::Length(33)));
        assert!("0x12".parse::<Fr>().is_err());
    }

    #[test]
    fn integers_and_addresses_occupy_the_low_bytes_of_a_field_element() {
        assert_eq!(Fr::from_u64(0x0102).to_u256(), U256::from(0x0102));
        assert_eq!(Fr::from_u128(u128::MAX).to_u256(), U256::from(u128::MAX));
        assert_eq!(Fr::from_u64(u64::MAX).to_u64(), Some(u64::MAX));
        assert_eq!(Fr::from_u128(u128::from(u64::MAX) + 1).to_u64(), None);
        assert_eq!(Fr::from_address(Address::repeat_byte(0xab)).to_be_bytes()[12..], [0xab; 20]);
    }

    #[test]
    fn a_sum_of_field_elements_wraps_at_the_modulus() {
        let mut last = MODULUS;
        last[31] -= 1;
        let last = Fr::from_be_bytes(&last).unwrap();
        assert_eq!([last, Fr::from_u64(3)].into_iter().sum::<Fr>(), Fr::from_u64(2));
        assert_eq!([].into_iter().sum::<Fr>(), Fr::ZERO);
    }

    proptest! {
        #[test]
        fn field_elements_round_trip_in_every_encoding_and_non_canonical_bytes_are_rejected(bytes in any::<[u8; 32]>()) {
            match Fr::from_be_bytes(&bytes) {
                Ok(element) => {
                    prop_assert_eq!(Fr::from_ark(element.to_ark()), element);
                    prop_assert_eq!(element.to_string().parse::<Fr>().unwrap(), element);
                    let stored = postcard::to_vec(&element).unwrap();
                    prop_assert_eq!(&stored, &bytes.to_vec());
                    prop_assert_eq!(postcard::from_bytes::<Fr>(&stored).unwrap(), element);
                    let text = serde_json::to_string(&element).unwrap();
                    prop_assert_eq!(serde_json::from_str::<Fr>(&text).unwrap(), element);
                }
                Err(_) => {
                    prop_assert!(bytes >= MODULUS);
                    prop_assert!(postcard::from_bytes::<Fr>(&bytes).is_err());
                }
            }
        }
    }
}
