//! The checksummed encoding of every stored value that the log's hash chain does not protect. The layout is `version (1 byte) ‖
//! SHA-256 of version and body (32 bytes) ‖ body`.

use ollin_planted::{Fault, planted};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};

const VERSION: u8 = 5;
const HEADER_BYTES: usize = 33;

/// An error from verifying or decoding a stored value that has a version byte and a checksum.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChecksummedError {
    /// The data is too short to hold the version and the checksum.
    #[error("{bytes} bytes are too few")]
    Truncated { bytes: usize },
    #[error("it was written as version {found}, and this program reads version {VERSION}: use the program that wrote it")]
    Version { found: u8 },
    /// The checksum does not match, so the data is damaged.
    #[error("the checksum does not match")]
    Checksum,
    /// The bytes after the checksum are not a valid postcard encoding of the expected type.
    #[error("the body cannot be decoded")]
    Body(#[from] postcard::DeserializerError<postcard::UnexpectedEnd, !>),
    /// Extra bytes follow the encoded value.
    #[error("{bytes} bytes follow the body")]
    Trailing { bytes: usize },
}

/// Encodes a value with postcard, without a checksum. This cannot fail, because postcard refuses only sequences of unknown length
/// and our types have none.
pub(crate) fn to_bytes(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("every sequence has a known length, and a vector grows")
}

/// Decodes a postcard value that has no checksum, and refuses trailing bytes.
pub(crate) fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ChecksummedError> {
    let (value, rest) = postcard::take_from_bytes(bytes)?;
    if !rest.is_empty() {
        return Err(ChecksummedError::Trailing { bytes: rest.len() });
    }
    Ok(value)
}

/// Encodes a value with postcard and prefixes it with the version and checksum.
pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let body = to_bytes(value);
    let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len());
    bytes.push(VERSION);
    bytes.extend_from_slice(&checksum(VERSION, &body));
    bytes.extend_from_slice(&body);
    bytes
}

/// Verifies and decodes the output of [`encode`]. Refuses any other input.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ChecksummedError> {
    from_bytes(body(bytes)?)
}

/// Verifies the output of [`encode`] and decodes only its first field. The remaining fields may be in a format that this build
/// does not know.
pub(crate) fn decode_first_field<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ChecksummedError> {
    Ok(postcard::take_from_bytes(body(bytes)?)?.0)
}

fn body(bytes: &[u8]) -> Result<&[u8], ChecksummedError> {
    let Some((header, body)) = bytes.split_at_checked(HEADER_BYTES) else {
        return Err(ChecksummedError::Truncated { bytes: bytes.len() });
    };
    let (version, found) = (header[0], &header[1..]);
    if version != VERSION {
        return Err(ChecksummedError::Version { found: version });
    }
    if found != checksum(version, body) && !planted(Fault::SealUnchecked) {
        return Err(ChecksummedError::Checksum);
    }
    Ok(body)
}

fn checksum(version: u8, body: &[u8]) -> [u8; 32] {
    Sha256::new().chain_update([version]).chain_update(body).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_corrupted_truncated_or_extended_checksummed_value_is_refused() {
        let value = (7u64, "text".to_owned());
        let bytes = encode(&value);
        assert_eq!(decode::<(u64, String)>(&bytes), Ok(value));
        for position in 0..bytes.len() {
            assert!(decode::<(u64, String)>(&bytes[..position]).is_err(), "cut at {position}");
            let mut changed = bytes.clone();
            changed[position] ^= 1;
            assert!(decode::<(u64, String)>(&changed).is_err(), "changed at {position}");
        }
        let mut longer = bytes.clone();
        longer.push(0);
        assert_eq!(decode::<(u64, String)>(&longer), Err(ChecksummedError::Checksum));
        assert_eq!(from_bytes::<u8>(&[1, 2]), Err(ChecksummedError::Trailing { bytes: 1 }));
    }
}
