//! Made-up rows, with which a benchmark gives the state the size of a long chain's.

use ollin_protocol::field::Fr;

use crate::leaf::{Leaf, LeafAt};
use crate::row::{Row, with_checksum};
use crate::tree::Tree;

/// The column family that holds the rows.
pub const FAMILY: &str = crate::store::PRESENT;

/// Returns key and value of a nullifier's leaf. Reads accept it if `next` is the next greater nullifier, or zero, and if the tree has
/// more than `index` leaves. The tree's nodes do not cover it.
pub fn nullifier_row(nullifier: Fr, next: Fr, index: u32) -> (Vec<u8>, Vec<u8>) {
    let at = LeafAt { tree: Tree::Nullifier, key: nullifier };
    let key = Leaf::key(&at);
    let value = with_checksum(&key, Leaf { index, next_index: index, next_key: next, value: Fr::ZERO }.write(&at));
    (key, value)
}
