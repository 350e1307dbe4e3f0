//! The snapshot format of the guard's state. It is one version byte, a postcard body, and a little-endian CRC-32 of both.
//!
//! The checksum detects corruption but not forgery. The code that transfers snapshots must authenticate the sender.

use crate::guard::GuardState;

/// The only snapshot version that this build reads and writes.
const VERSION: u8 = 4;

const CHECKSUM_BYTES: usize = 4;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The snapshot is too short to hold a version byte and a checksum.
    #[error("snapshot of {bytes} bytes is truncated")]
    Truncated { bytes: usize },
    /// The snapshot has a format version that this build does not support.
    #[error("snapshot version {found}, expected {VERSION}")]
    Version { found: u8 },
    /// The checksum does not match, so the snapshot is corrupt.
    #[error("snapshot checksum {found:08x}, computed {computed:08x}")]
    Checksum {
        /// The checksum stored at the end of the snapshot.
        found: u32,
        /// The checksum computed from the version byte and the body.
        computed: u32,
    },
    /// The body cannot be deserialized as a guard state.
    #[error("snapshot body cannot be decoded")]
    Body(#[from] postcard::DeserializerError<postcard::UnexpectedEnd, !>),
    /// The body has trailing bytes, or is encoded differently from how a guard would encode the same state.
    #[error("snapshot is not in canonical form")]
    NotCanonical,
    /// The state breaks an invariant, so no sequence of commands can have produced it.
    #[error("snapshot breaks a rule of the state: {rule}")]
    Inconsistent { rule: &'static str },
}

pub(crate) fn encode(state: &GuardState) -> Vec<u8> {
    let mut bytes =
        postcard::serialize_with_flavor(state, vec![VERSION]).expect("every field has a known length, and a vector grows");
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

pub(crate) fn decode(bytes: &[u8]) -> Result<GuardState, SnapshotError> {
    let truncated = SnapshotError::Truncated { bytes: bytes.len() };
    let Some((covered, checksum)) = bytes.split_last_chunk::<CHECKSUM_BYTES>() else {
        return Err(truncated);
    };
    let Some((version, body)) = covered.split_first() else {
        return Err(truncated);
    };
    if *version != VERSION {
        return Err(SnapshotError::Version { found: *version });
    }
    let (found, computed) = (u32::from_le_bytes(*checksum), crc32fast::hash(covered));
    if found != computed {
        return Err(SnapshotError::Checksum { found, computed });
    }
    let state: GuardState = postcard::from_bytes(body)?;
    state.check()?;
    // Encode again and compare, because postcard accepts duplicate map keys and trailing bytes. Equal states must have equal
    // bytes on every replica.
    if encode(&state) != bytes {
        return Err(SnapshotError::NotCanonical);
    }
    Ok(state)
}
