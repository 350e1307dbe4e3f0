//! Implements Aztec's Merkle trees. The append-only Poseidon2 trees keep only the nodes on their right edge, which suffice to
//! append leaves and compute the root. The smaller trees over lists of messages and block hashes are computed from all their
//! leaves.

mod frontier;
mod indexed;
mod message;

pub use frontier::{Frontier, TreeError, empty_root};
pub use indexed::{GENESIS_LEAVES, IndexedLeaf};
pub use message::{
    EMPTY_EPOCH_OUT_HASH, EMPTY_IN_HASH, MAX_CHECKPOINTS_PER_EPOCH, MESSAGES_PER_CHECKPOINT, TooManyLeaves, block_out_hash,
    blocks_root, checkpoint_out_hash, epoch_out_hash, in_hash, tx_out_hash,
};

pub const NOTE_HASH_TREE_HEIGHT: u8 = 42;

pub const NULLIFIER_TREE_HEIGHT: u8 = 42;

pub const PUBLIC_DATA_TREE_HEIGHT: u8 = 40;

/// The height of the archive tree, which has one leaf per block, including genesis.
pub const ARCHIVE_HEIGHT: u8 = 30;

pub const MESSAGE_TREE_HEIGHT: u8 = 36;

/// The height of the subtree that each checkpoint appends to the L1-to-L2 message tree.
pub const MESSAGE_SUBTREE_HEIGHT: u8 = 10;
