//! Computes the Merkle roots over a checkpoint's block hashes, its messages from L1 (the in-hash) and its messages to L1 (the out
//! hash).

use crate::field::Fr;
use crate::hash::{poseidon2_hash, sha256_pair};

/// The maximum number of L1-to-L2 messages in a checkpoint. Their Merkle tree is always padded to this many leaves.
pub const MESSAGES_PER_CHECKPOINT: usize = 1024;

/// The maximum number of checkpoints in an epoch. The epoch's tree of L2-to-L1 message roots has this many leaves.
pub const MAX_CHECKPOINTS_PER_EPOCH: usize = 32;

/// The `inHash` (the Merkle root over the L1-to-L2 messages) of a checkpoint that has no such messages.
pub const EMPTY_IN_HASH: &str = "0x00de7b349d2306334734e4f58b1302a6ed5a6c796a706f6597a5641b6d468223";

/// The Merkle root over an epoch's L2-to-L1 messages (`epoch_out_hash` in a checkpoint header) while no checkpoint of the epoch
/// has sent such a message.
pub const EMPTY_EPOCH_OUT_HASH: &str = "0x00c95e0ceb41951039e1592745ec2faea9866f6eaf01bf189a4463b4143af093";

/// An error from building a fixed-size Merkle tree with more leaves than it can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{count} leaves exceed the tree's limit of {limit}")]
pub struct TooManyLeaves {
    pub count: usize,
    pub limit: usize,
}

/// Computes a checkpoint's `blockHeadersHash`, which is the root of an unbalanced Poseidon2 tree over its block hashes. For a
/// single block, the root is the block's hash.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/checkpoint`; npm @aztec/foundation 4.1.2, `src/trees`.
pub fn blocks_root(block_hashes: &[Fr]) -> Fr {
    unbalanced_root(block_hashes, &|left, right| poseidon2_hash(&[left, right]))
}

/// Computes a checkpoint's `inHash`, which is the Merkle root over its L1-to-L2 messages, padded with zeros to 1024 leaves. The
/// inbox contract on L1 computes the same root.
///
/// # Errors
/// [`TooManyLeaves`] above 1024 messages.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/messaging/in_hash.ts`.
pub fn in_hash(messages: &[Fr]) -> Result<Fr, TooManyLeaves> {
    balanced_root(messages, MESSAGES_PER_CHECKPOINT)
}

/// Computes a transaction's out hash, which is the root of an unbalanced SHA-256 tree over its L2-to-L1 messages. The root is
/// zero for no messages, and the message's hash for a single message.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/messaging/out_hash.ts`.
pub fn tx_out_hash(messages: &[Fr]) -> Fr {
    unbalanced_root(messages, &sha256_pair)
}

/// Computes a block's out hash (the Merkle root over its messages to L1) from the out hashes of its transactions. A zero node is
/// skipped, and its sibling moves up a level without being hashed.
pub fn block_out_hash(tx_out_hashes: &[Fr]) -> Fr {
    unbalanced_root(tx_out_hashes, &compress)
}

/// Computes a checkpoint's out hash (the Merkle root over its messages to L1) from the out hashes of its blocks. A zero node is
/// skipped, and its sibling moves up a level without being hashed.
pub fn checkpoint_out_hash(block_out_hashes: &[Fr]) -> Fr {
    unbalanced_root(block_out_hashes, &compress)
}

/// Computes the root that commits to an epoch's L2-to-L1 messages in a checkpoint header. It is a balanced SHA-256 tree over the
/// out hashes of the epoch's checkpoints so far, including the current checkpoint, padded with zeros to 32 leaves. A checkpoint
/// without messages still occupies a leaf, which is zero.
///
/// # Errors
/// [`TooManyLeaves`] above 32 checkpoints.
pub fn epoch_out_hash(checkpoint_out_hashes: &[Fr]) -> Result<Fr, TooManyLeaves> {
    balanced_root(checkpoint_out_hashes, MAX_CHECKPOINTS_PER_EPOCH)
}

fn compress(left: Fr, right: Fr) -> Fr {
    match (left.is_zero(), right.is_zero()) {
        (true, _) => right,
        (_, true) => left,
        (false, false) => sha256_pair(left, right),
    }
}

/// Computes the root of an unbalanced Merkle tree. The left subtree takes the largest power of two that is less than the number
/// of leaves, and the right subtree takes the rest.
fn unbalanced_root(leaves: &[Fr], node: &dyn Fn(Fr, Fr) -> Fr) -> Fr {
    match leaves {
        [] => Fr::ZERO,
        [leaf] => *leaf,
        _ => {
            let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
            node(unbalanced_root(left, node), unbalanced_root(right, node))
        }
    }
}

/// Computes the root of a SHA-256 Merkle tree, with `leaves` padded by zeros to `width`. `width` must be a power of two.
fn balanced_root(leaves: &[Fr], width: usize) -> Result<Fr, TooManyLeaves> {
    if leaves.len() > width {
        return Err(TooManyLeaves { count: leaves.len(), limit: width });
    }
    let mut nodes = leaves.to_vec();
    let mut empty = Fr::ZERO;
    let mut level = width;
    while level > 1 {
        nodes = nodes
            .chunks(2)
            .map(|pair| sha256_pair(pair.first().copied().unwrap_or(empty), pair.get(1).copied().unwrap_or(empty)))
            .collect();
        empty = sha256_pair(empty, empty);
        level /= 2;
    }
    Ok(nodes.first().copied().unwrap_or(empty))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_in_hash_and_epoch_out_hash_of_no_messages_match_the_known_constants() {
        assert_eq!(in_hash(&[]).unwrap().to_string(), EMPTY_IN_HASH);
        assert_eq!(epoch_out_hash(&[]).unwrap().to_string(), EMPTY_EPOCH_OUT_HASH);
        assert_eq!(epoch_out_hash(&[Fr::ZERO; 32]).unwrap().to_string(), EMPTY_EPOCH_OUT_HASH);
    }

    #[test]
    fn the_in_hash_and_epoch_out_hash_reject_too_many_leaves() {
        assert_eq!(in_hash(&[Fr::ZERO; 1025]), Err(TooManyLeaves { count: 1025, limit: 1024 }));
        assert_eq!(epoch_out_hash(&[Fr::ZERO; 33]), Err(TooManyLeaves { count: 33, limit: 32 }));
    }
}
