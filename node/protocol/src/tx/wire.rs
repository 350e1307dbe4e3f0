//! How the parts of a transaction are written: as bytes on the wire, and as the fields that circuits and hashes take.

use crate::bytes::{ReadError, Reader};
use crate::field::{FIELD_BYTES, Fr};
use crate::header::{BLOCK_HEADER_BYTES, BlockHeader, GasFees};

use super::TxError;

/// A part with a fixed number of bytes and a fixed number of fields.
pub(super) trait Wire: Sized {
    fn read(reader: &mut Reader<'_>) -> Result<Self, TxError>;
    fn write(&self, bytes: &mut Vec<u8>);
    fn push_fields(&self, fields: &mut Vec<Fr>);
}

impl Wire for Fr {
    fn read(reader: &mut Reader<'_>) -> Result<Self, TxError> {
        Ok(reader.field()?)
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.to_be_bytes());
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.push(*self);
    }
}

/// A byte that is 0 or 1. Official readers take every other one for 1, and write 1: that would be a second spelling of a transaction.
impl Wire for bool {
    fn read(reader: &mut Reader<'_>) -> Result<Self, TxError> {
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

impl Wire for u32 {
    fn read(reader: &mut Reader<'_>) -> Result<Self, TxError> {
        Ok(reader.u32()?)
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.to_be_bytes());
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.push(Fr::from_u64(u64::from(*self)));
    }
}

impl Wire for GasFees {
    fn read(reader: &mut Reader<'_>) -> Result<Self, TxError> {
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

impl Wire for BlockHeader {
    fn read(reader: &mut Reader<'_>) -> Result<Self, TxError> {
        Ok(Self::from_bytes(reader.take(BLOCK_HEADER_BYTES)?)?)
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.to_bytes());
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.extend(self.to_fields());
    }
}

/// Reads so many elements. Nothing is allocated before their bytes are known to be there.
pub(super) fn read_fields(reader: &mut Reader<'_>, count: usize) -> Result<Vec<Fr>, TxError> {
    let (words, _) = reader.take(count.saturating_mul(FIELD_BYTES))?.as_chunks::<FIELD_BYTES>();
    Ok(words.iter().map(Fr::from_be_bytes).collect::<Result<_, _>>().map_err(ReadError::from)?)
}
