//! Synthetic rows, with which a benchmark grows the state to the size of a long chain's state.

use ollin_protocol::field::Fr;

use crate::leaf::{LeafKey, LeafRow};
use crate::row::{TreeRow, with_checksum};
use crate::tree::Tree;

/// The column family into which the synthetic rows must be written.
pub const FAMILY: &str = crate::store::TIP_FAMILY;

/// Returns the key and value of a synthetic nullifier leaf. Reads accept the leaf if `next` is the next greater nullifier (or
/// zero for the last) and the tree has more than `index` leaves. The tree's hashes do not include the leaf.
pub fn nullifier_row(nullifier: Fr, next: Fr, index: u32) -> (Vec<u8>, Vec<u8>) {
    let at = LeafKey { tree: Tree::Nullifier, key: nullifier };
    let key = LeafRow::key(&at);
    let value = with_checksum(&key, LeafRow { index, next_index: index, next_key: next, value: Fr::ZERO }.write(&at));
    (key, value)
}
