//! Leaves of the indexed trees: nullifiers and public data.

use crate::field::Fr;
use crate::hash::{poseidon2_hash, poseidon2_hashes};

/// Leaves that both indexed trees hold before the first block.
pub const GENESIS_LEAVES: usize = 128;

/// A key of an indexed tree, what is stored under it, and the next greater key. The leaves form a list in the order of their keys.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/trees/nullifier_leaf.ts`, `src/trees/public_data_leaf.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexedLeaf {
    /// The nullifier or the public data slot.
    pub key: Fr,
    /// The slot's value; a nullifier has none.
    pub value: Option<Fr>,
    /// The next greater key, zero behind the greatest one.
    pub next_key: Fr,
    /// Where the next greater key is, zero behind the greatest one.
    pub next_index: u32,
}

impl IndexedLeaf {
    /// The tree's node for this leaf.
    pub fn hash(&self) -> Fr {
        let next_index = Fr::from_u64(u64::from(self.next_index));
        match self.value {
            Some(value) => poseidon2_hash(&[self.key, value, self.next_key, next_index]),
            None => poseidon2_hash(&[self.key, self.next_key, next_index]),
        }
    }

    /// Returns the [`Self::hash`] of each leaf, computed together.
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

    /// Leaves that hold `entries` from index 0 on, each linked to the one behind it.
    pub(crate) fn list(entries: &[(Fr, Option<Fr>)]) -> Vec<Self> {
        let behind = entries.iter().skip(1).map(|(key, _)| *key).zip(1..).chain([(Fr::ZERO, 0)]);
        entries
            .iter()
            .zip(behind)
            .map(|((key, value), (next_key, next_index))| Self { key: *key, value: *value, next_key, next_index })
            .collect()
    }
}
