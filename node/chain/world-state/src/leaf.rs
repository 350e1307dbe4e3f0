//! The leaf rows, which map a value to its index in a tree. For indexed trees, a row also holds the link to the next higher key.

use ollin_protocol::field::{FIELD_BYTES, Fr};
use ollin_protocol::tree::IndexedLeaf;

use crate::row::TreeRow;
use crate::tree::Tree;

/// The lookup key of a leaf. `key` is the nullifier, public data slot, note hash, message or block hash that the leaf holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LeafKey {
    pub(crate) tree: Tree,
    pub(crate) key: Fr,
}

/// The data stored for a leaf. Append-only trees use only `index`, and only the public data tree uses `value`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeafRow {
    pub(crate) index: u32,
    pub(crate) next_index: u32,
    pub(crate) next_key: Fr,
    pub(crate) value: Fr,
}

impl LeafRow {
    /// Returns the leaf in the form that an indexed tree hashes. Returns `None` for an append-only tree, whose leaf values are
    /// used as nodes directly.
    pub(crate) fn indexed(&self, at: &LeafKey) -> Option<IndexedLeaf> {
        let value = match at.tree {
            Tree::Nullifier => None,
            Tree::PublicData => Some(self.value),
            Tree::NoteHash | Tree::L1ToL2Message | Tree::Archive => return None,
        };
        Some(IndexedLeaf { key: at.key, value, next_key: self.next_key, next_index: self.next_index })
    }

    /// Checks whether this leaf, stored at `at`, is the low leaf of `key`. That is the case if `key` is at least this leaf's own
    /// key, and is below the next key in the tree or there is no next key.
    pub(crate) fn precedes(&self, at: &LeafKey, key: Fr) -> bool {
        at.key <= key && (self.next_key.is_zero() || key < self.next_key)
    }
}

/// Returns the encoded size in bytes of a leaf of `tree`. Append-only trees store only the leaf's index. Indexed trees add the
/// index and key of the next leaf, and the public data tree also adds the value.
const fn width(tree: Tree) -> usize {
    match tree {
        Tree::NoteHash | Tree::L1ToL2Message | Tree::Archive => 4,
        Tree::Nullifier => 8 + FIELD_BYTES,
        Tree::PublicData => 8 + 2 * FIELD_BYTES,
    }
}

impl TreeRow for LeafRow {
    type At = LeafKey;

    fn key(at: &LeafKey) -> Vec<u8> {
        let mut key = vec![b'l', at.tree.id()];
        key.extend(at.key.to_be_bytes());
        key
    }

    fn write(&self, at: &LeafKey) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(width(Tree::PublicData));
        bytes.extend(self.index.to_be_bytes());
        bytes.extend(self.next_index.to_be_bytes());
        bytes.extend(self.next_key.to_be_bytes());
        bytes.extend(self.value.to_be_bytes());
        bytes.truncate(width(at.tree));
        bytes
    }

    fn read(at: &LeafKey, bytes: &[u8]) -> Option<Self> {
        if bytes.len() != width(at.tree) {
            return None;
        }
        let mut whole = [0; width(Tree::PublicData)];
        whole[..bytes.len()].copy_from_slice(bytes);
        let (index, rest) = whole.split_first_chunk::<4>()?;
        let (next_index, rest) = rest.split_first_chunk::<4>()?;
        let (next_key, value) = rest.split_first_chunk::<FIELD_BYTES>()?;
        Some(Self {
            index: u32::from_be_bytes(*index),
            next_index: u32::from_be_bytes(*next_index),
            next_key: Fr::from_be_bytes(next_key).ok()?,
            value: Fr::try_from_slice(value).ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaf_row_round_trips_in_its_trees_format_and_other_lengths_are_refused() {
        let whole = LeafRow { index: 1, next_index: 2, next_key: Fr::from_u64(3), value: Fr::from_u64(4) };
        for (tree, leaf) in [
            (Tree::PublicData, whole),
            (Tree::Nullifier, LeafRow { value: Fr::ZERO, ..whole }),
            (Tree::Archive, LeafRow { index: 1, ..LeafRow::default() }),
        ] {
            let at = LeafKey { tree, key: Fr::from_u64(5) };
            let bytes = whole.write(&at);
            assert_eq!(LeafRow::read(&at, &bytes), Some(leaf));
            for length in (0..=80).filter(|length| *length != bytes.len()) {
                assert_eq!(LeafRow::read(&at, &vec![0; length]), None);
            }
        }
    }
}
