//! Defines the leaves of the two indexed Merkle trees, which are the nullifier tree and the public data tree.

use crate::field::Fr;
use crate::hash::{poseidon2_hash, poseidon2_hashes};

/// The number of leaves that the nullifier tree and the public data tree each have at genesis.
pub const GENESIS_LEAVES: usize = 128;

/// A leaf of an indexed Merkle tree. It holds a key, an optional value and a link to the next greater key, so the leaves form a
/// sorted linked list.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/trees/nullifier_leaf.ts`, `src/trees/public_data_leaf.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexedLeaf {
    /// The nullifier or the public data slot.
    pub key: Fr,
    /// The value of the public data slot, or `None` for a nullifier.
    pub value: Option<Fr>,
    /// The next greater key in the tree, or zero if this leaf has the greatest key.
    pub next_key: Fr,
    /// The index of the leaf that holds `next_key`, or zero if this leaf has the greatest key.
    pub next_index: u32,
}

impl IndexedLeaf {
    /// Computes the hash under which this leaf is stored in the Merkle tree.
    pub fn hash(&self) -> Fr {
        let next_index = Fr::from_u64(u64::from(self.next_index));
        match self.value {
            Some(value) => poseidon2_hash(&[self.key, value, self.next_key, next_index]),
            None => poseidon2_hash(&[self.key, self.next_key, next_index]),
        }
    }

    /// Returns the [`Self::hash`] of each leaf. Hashing the leaves as a batch is faster on processors with vector instructions.
    pub fn hashes(leaves: &[Self]) -> Vec<Fr> {
        let (mut slots, mut nullifiers) = (Vec::new(), Vec::new());
        for leaf in leaves {
            let next_index = Fr::from_u64(u64::from(leaf.next_index));
            match leaf.value {
                Some(value) => slots.push([leaf.key, value, leaf.next_key, next_index]),
                None => nullifiers.push([leaf.key, leaf.next_key, next_index]),
            }
        }
        let (mut slots, mut nullifiers) = (poseidon2_hashes(&slots).into_iter(), poseidon2_hashes(&nullifiers).into_iter());
        leaves.iter().filter_map(|leaf| if leaf.value.is_some() { slots.next() } else { nullifiers.next() }).collect()
    }

    /// Builds leaves for the sorted `entries`, starting at index 0. Each leaf links to the following leaf.
    pub(crate) fn linked_list(entries: &[(Fr, Option<Fr>)]) -> Vec<Self> {
        let behind = entries.iter().skip(1).map(|(key, _)| *key).zip(1..).chain([(Fr::ZERO, 0)]);
        entries
            .iter()
            .zip(behind)
            .map(|((key, value), (next_key, next_index))| Self { key: *key, value: *value, next_key, next_index })
            .collect()
    }
}
