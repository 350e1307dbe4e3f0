//! Defines the calldata of a transaction's public calls.

use super::TxError;
use super::wire::{TxEncoding, read_fields};
use crate::bytes::ByteReader;
use crate::field::{FIELD_BYTES, Fr};
use crate::hash::poseidon2_hash_with_separator;

/// The hash domain separator for public calldata. Source: npm @aztec/constants 4.1.2, `PUBLIC_CALLDATA`.
const PUBLIC_CALLDATA: u32 = 2_760_353_947;

/// The calldata of a public call, with the hash by which the call refers to it.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/hashed_values.ts`, `src/hash/hash.ts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calldata {
    /// The function selector, followed by the arguments.
    pub values: Vec<Fr>,
    /// The hash of `values` as declared by the sender. Decoding does not verify it.
    pub hash: Fr,
}

impl Calldata {
    pub fn new(values: Vec<Fr>) -> Self {
        let hash = Self::hash_of(&values);
        Self { values, hash }
    }

    pub fn hash_of(values: &[Fr]) -> Fr {
        poseidon2_hash_with_separator(values, PUBLIC_CALLDATA)
    }

    pub(super) fn size(&self) -> usize {
        size_of::<u32>() + (self.values.len() + 1) * FIELD_BYTES
    }

    pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        let count = usize::try_from(reader.u32()?).unwrap_or(usize::MAX);
        Ok(Self { values: read_fields(reader, count)?, hash: reader.field()? })
    }

    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(u32::try_from(self.values.len()).unwrap_or(u32::MAX).to_be_bytes());
        self.values.iter().for_each(|value| value.write(bytes));
        self.hash.write(bytes);
    }
}
