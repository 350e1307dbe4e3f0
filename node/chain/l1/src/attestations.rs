//! Finds a checkpoint's attestations in a transaction's calldata, for a rollup of any release.
//!
//! The selector of `propose` and the checkpoint's header differ between releases. The attestations are always an ABI-encoded
//! `(bytes, bytes)` tuple, whose hash the rollup logs. The search therefore tries every offset in the calldata as the start of
//! that tuple. It needs no knowledge of a contract that forwards the call, as long as the call appears unchanged in the calldata.

#[cfg(test)]
pub(crate) mod tests;

use alloy::primitives::B256;
use ollin_protocol::attestations::CommitteeAttestations;

const WORD_BYTES: usize = 32;
/// The size of the attestation entry of a committee member that did not sign. The entry is the member's address.
const ENTRY_BYTES_MIN: usize = 20;
/// The size of the attestation entry of a committee member that signed. The entry is the member's signature.
const ENTRY_BYTES_MAX: usize = 65;
/// The maximum number of bytes that one search for attestations in calldata may hash. For a committee of 48, this allows 4,800
/// candidate positions, more than fit into the 128 KiB that L1's transaction pools accept.
const HASHED_BYTES_MAX: usize = 16 << 20;
/// An upper bound on the bytes that ABI encoding adds to the two byte strings of the attestations (three offsets, two lengths and
/// two paddings).
const ENCODING_BYTES_MAX: usize = 7 * WORD_BYTES;

/// Finds the attestations of a committee of `members` whose hash is `attestations_hash`, the value in the `CheckpointProposed`
/// log. The signatures are not verified.
///
/// Returns `None` if the calldata does not hold them, or if 16 MiB of other candidates come before them. The search takes time
/// linear in the calldata's length, and holds one candidate at a time.
pub fn find_attestations(calldata: &[u8], members: usize, attestations_hash: B256) -> Option<CommitteeAttestations> {
    let possible = members.saturating_mul(ENTRY_BYTES_MIN)..=members.saturating_mul(ENTRY_BYTES_MAX);
    search(calldata, attestations_hash, |bitmap, entries| {
        bitmap.len() == members.div_ceil(8) && possible.contains(&entries.len())
    })
}

/// Checks whether the attestations with this hash are too short to hold a signature. The rollup accepts such attestations while
/// its escape hatch is open, and if it has no committees.
pub fn has_no_attestations(calldata: &[u8], attestations_hash: B256) -> bool {
    let is_short = |bitmap: &[u8], entries: &[u8]| (1..ENTRY_BYTES_MAX).contains(&bitmap.len().max(entries.len()));
    CommitteeAttestations::default().attestations_hash() == attestations_hash
        || search(calldata, attestations_hash, is_short).is_some()
}

/// Finds the tuple with this hash among those whose bitmap and entries pass `is_possible`.
fn search(calldata: &[u8], attestations_hash: B256, is_possible: impl Fn(&[u8], &[u8]) -> bool) -> Option<CommitteeAttestations> {
    let mut remaining_bytes = HASHED_BYTES_MAX;
    // A forwarding contract may pack its arguments, so the tuple need not be aligned to a word.
    let tuples = (0..calldata.len()).filter_map(|start| candidate(calldata.get(start..)?));
    for (bitmap, entries) in tuples.filter(|(bitmap, entries)| is_possible(bitmap, entries)) {
        remaining_bytes = remaining_bytes.checked_sub(ENCODING_BYTES_MAX + bitmap.len() + entries.len())?;
        let attestations =
            CommitteeAttestations { signature_indices: bitmap.to_vec(), signatures_or_addresses: entries.to_vec() };
        if attestations.attestations_hash() == attestations_hash {
            return Some(attestations);
        }
    }
    None
}

/// Reads a possible bitmap of signers and the members' entries from the start of `tuple`.
fn candidate(tuple: &[u8]) -> Option<(&[u8], &[u8])> {
    Some((byte_string(tuple, 0)?, byte_string(tuple, WORD_BYTES)?))
}

/// Reads the `bytes` field whose offset is stored at `position`. Like Solidity, it accepts any offset and ignores the padding.
fn byte_string(tuple: &[u8], position: usize) -> Option<&[u8]> {
    let field = tuple.get(number(tuple.get(position..)?)?..)?;
    field.get(WORD_BYTES..)?.get(..number(field)?)
}

/// Reads the first word of `bytes` as an offset or a length.
fn number(bytes: &[u8]) -> Option<usize> {
    let (high, low) = bytes.first_chunk::<WORD_BYTES>()?.split_last_chunk()?;
    if high != [0; WORD_BYTES - 8] {
        return None;
    }
    usize::try_from(u64::from_be_bytes(*low)).ok()
}
