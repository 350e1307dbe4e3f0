//! Computes siloed hashes, which mix in a contract's address so that the tree leaves of different contracts cannot collide.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/hash`; the separators are those of npm @aztec/constants 4.1.2.

use ollin_protocol::field::Fr;
use ollin_protocol::hash::poseidon2_hash_with_separator as hash;

use crate::protocol_contract::INSTANCE_REGISTRY;

const SILOED_NULLIFIER: u32 = 57_496_191;
const SILOED_NOTE_HASH: u32 = 3_361_878_420;
const NOTE_HASH_NONCE: u32 = 1_721_808_740;
const UNIQUE_NOTE_HASH: u32 = 226_850_429;
const PUBLIC_STORAGE_MAP_SLOT: u32 = 4_015_149_901;

/// Returns the nullifier that is emitted when the contract instance at `address` is published. Public code treats a contract as
/// existing if and only if this nullifier exists.
pub fn deployment_nullifier(address: Fr) -> Fr {
    nullifier(INSTANCE_REGISTRY, address)
}

pub(crate) fn nullifier(contract: Fr, inner: Fr) -> Fr {
    hash(&[contract, inner], SILOED_NULLIFIER)
}

pub(crate) fn note_hash(contract: Fr, inner: Fr) -> Fr {
    hash(&[contract, inner], SILOED_NOTE_HASH)
}

/// Returns the note hash tree's leaf for a siloed note hash. The leaf is made unique by hashing in the transaction's first
/// nullifier and the note hash's `index` in the transaction.
pub(crate) fn unique_note_hash(first_nullifier: Fr, index: usize, siloed: Fr) -> Fr {
    hash(&[hash(&[first_nullifier, Fr::from_u64(index as u64)], NOTE_HASH_NONCE), siloed], UNIQUE_NOTE_HASH)
}

/// Returns the first storage slot of the entry for `key` in a contract's storage map.
pub(crate) fn map_slot(map: Fr, key: Fr) -> Fr {
    hash(&[map, key], PUBLIC_STORAGE_MAP_SLOT)
}
