//! Encodes the parts of a transaction in two forms: bytes for the network, and field elements for circuits and hashes.

use crate::bytes::{ByteReadError, ByteReader};
use crate::field::{FIELD_BYTES, Fr};
use crate::header::{BLOCK_HEADER_BYTES, BlockHeader, GasFees};

use super::TxError;

/// A part of a transaction that has a fixed-size encoding, both as bytes and as field elements.
pub(super) trait TxEncoding: Sized {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError>;
    fn write(&self, bytes: &mut Vec<u8>);
    fn push_fields(&self, fields: &mut Vec<Fr>);
}

impl TxEncoding for Fr {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(reader.field()?)
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.to_be_bytes());
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.push(*self);
    }
}

/// Encodes a boolean as one byte that is 0 or 1. Official decoders read any non-zero byte as true, which gives one transaction
/// several encodings. Such bytes are accepted here only if the reader was created with `ByteReader::tolerant`.
impl TxEncoding for bool {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        match reader.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            _ if reader.is_tolerant => Ok(true),
            other => Err(TxError::Flag(other)),
        }
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.push(u8::from(*self));
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.push(Fr::from_u64(u64::from(*self)));
    }
}

impl TxEncoding for u32 {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(reader.u32()?)
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.to_be_bytes());
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.push(Fr::from_u64(u64::from(*self)));
    }
}

impl TxEncoding for GasFees {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self { fee_per_da_gas: reader.u128()?, fee_per_l2_gas: reader.u128()? })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.fee_per_da_gas.to_be_bytes());
        bytes.extend(self.fee_per_l2_gas.to_be_bytes());
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.extend([self.fee_per_da_gas, self.fee_per_l2_gas].map(Fr::from_u128));
    }
}

impl TxEncoding for BlockHeader {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self::from_bytes(reader.take(BLOCK_HEADER_BYTES)?)?)
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.to_bytes());
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.extend(self.to_fields());
    }
}

/// Reads `count` field elements. The count is checked against the remaining input before any memory is allocated.
pub(super) fn read_fields(reader: &mut ByteReader<'_>, count: usize) -> Result<Vec<Fr>, TxError> {
    let (words, _) = reader.take(count.saturating_mul(FIELD_BYTES))?.as_chunks::<FIELD_BYTES>();
    Ok(words.iter().map(Fr::from_be_bytes).collect::<Result<_, _>>().map_err(ByteReadError::from)?)
}
