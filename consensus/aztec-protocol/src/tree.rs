//! Implements Aztec's Merkle trees. These are the append-only Poseidon2 trees, stored as their right edge only, and the trees
//! over lists of messages and block hashes.

mod frontier;
mod indexed;
mod message;

pub use frontier::{Frontier, TreeError, empty_root};
pub use indexed::{GENESIS_LEAVES, IndexedLeaf};
pub use message::{
    EMPTY_EPOCH_OUT_HASH, EMPTY_IN_HASH, MAX_CHECKPOINTS_PER_EPOCH, MESSAGES_PER_CHECKPOINT, TooManyLeaves, block_out_hash,
    blocks_root, checkpoint_out_hash, epoch_out_hash, in_hash, tx_out_hash,
};

/// Height of the tree of note hashes.
pub const NOTE_HASH_TREE_HEIGHT: u8 = 42;

/// Height of the tree of nullifiers.
pub const NULLIFIER_TREE_HEIGHT: u8 = 42;

/// Height of the tree of public data.
pub const PUBLIC_DATA_TREE_HEIGHT: u8 = 40;

/// The height of the archive tree, which has one leaf per block, including genesis.
pub const ARCHIVE_HEIGHT: u8 = 30;

/// Height of the tree of L1-to-L2 messages.
pub const MESSAGE_TREE_HEIGHT: u8 = 36;

/// Height of the subtree of messages that each checkpoint appends.
pub const MESSAGE_SUBTREE_HEIGHT: u8 = 10;
