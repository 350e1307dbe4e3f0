//! Reads the fixed-width, big-endian values from which the official serialization of headers and effects is built.

use alloy_primitives::Address;

use crate::field::{FieldError, Fr};

/// A cursor over untrusted bytes. Every read is bounds-checked.
pub(crate) struct ByteReader<'a> {
    rest: &'a [u8],
    /// True if a boolean may be encoded as any non-zero value, as the official decoders allow. Otherwise only 0 and 1 are
    /// accepted.
    pub(crate) is_tolerant: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ByteReadError {
    /// The buffer ended early.
    #[error("{wanted} more bytes expected, {left} left")]
    Truncated { wanted: usize, left: usize },
    /// The buffer has extra bytes after the last item.
    #[error("{0} unexpected bytes after the last item")]
    Trailing(usize),
    /// A field element is not below the field modulus.
    #[error(transparent)]
    Field(#[from] FieldError),
    /// A slot number does not fit the four bytes that a block header has for it.
    #[error("slot exceeds 32 bits")]
    SlotTooLarge,
    /// A list or a text is longer than the protocol allows.
    #[error("a length of {count} exceeds the limit of {limit}")]
    TooMany { count: usize, limit: usize },
}

impl<'a> ByteReader<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, is_tolerant: false }
    }

    /// Returns a reader for bytes from a peer. It accepts every non-canonical encoding that official nodes accept.
    pub(crate) const fn tolerant(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, is_tolerant: true }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads a four-byte length or count, and fails if it exceeds `limit`.
    pub(crate) fn count(&mut self, limit: usize) -> Result<usize, ByteReadError> {
        let count = usize::try_from(self.u32()?).unwrap_or(usize::MAX);
        if count > limit { Err(ByteReadError::TooMany { count, limit }) } else { Ok(count) }
    }

    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], ByteReadError> {
        let (head, rest) =
            self.rest.split_at_checked(count).ok_or(ByteReadError::Truncated { wanted: count, left: self.rest.len() })?;
        self.rest = rest;
        Ok(head)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], ByteReadError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    pub(crate) fn field(&mut self) -> Result<Fr, ByteReadError> {
        Ok(Fr::from_be_bytes(&self.array()?)?)
    }

    pub(crate) fn byte(&mut self) -> Result<u8, ByteReadError> {
        Ok(u8::from_be_bytes(self.array()?))
    }

    pub(crate) fn u32(&mut self) -> Result<u32, ByteReadError> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    pub(crate) fn u64(&mut self) -> Result<u64, ByteReadError> {
        Ok(u64::from_be_bytes(self.array()?))
    }

    pub(crate) fn u128(&mut self) -> Result<u128, ByteReadError> {
        Ok(u128::from_be_bytes(self.array()?))
    }

    pub(crate) fn address(&mut self) -> Result<Address, ByteReadError> {
        Ok(Address::new(self.array()?))
    }

    /// Finishes reading, and fails if any bytes remain.
    pub(crate) fn finish(self) -> Result<(), ByteReadError> {
        if self.rest.is_empty() { Ok(()) } else { Err(ByteReadError::Trailing(self.rest.len())) }
    }
}

/// Encodes a number that the official format stores in four bytes.
///
/// Values that this crate decodes or builds always fit (see [`crate::header::BlockHeader::check`] and
/// [`crate::payload::DutyPayload::check`]). A larger value constructed by hand is written as `u32::MAX`, so that encoding never
/// fails.
pub(crate) fn wire_u32(number: u64) -> [u8; 4] {
    u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes()
}

/// Encodes a length or count as four big-endian bytes.
pub(crate) fn wire_count(count: usize) -> [u8; 4] {
    u32::try_from(count).unwrap_or(u32::MAX).to_be_bytes()
}
