//! The five trees of the world state, and their roots and sizes after a block.

use ollin_protocol::header::{PartialState, StateReference, TreeSnapshot};
use ollin_protocol::tree::{
    ARCHIVE_HEIGHT, MESSAGE_TREE_HEIGHT, NOTE_HASH_TREE_HEIGHT, NULLIFIER_TREE_HEIGHT, PUBLIC_DATA_TREE_HEIGHT, empty_root,
};

/// One of the five trees of the world state. The nullifier tree and the public data tree are indexed trees, whose leaves are
/// linked in key order. The other three are append-only.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/trees/merkle_tree_id.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
pub enum Tree {
    /// The nullifier tree has 64 leaves for each transaction.
    #[display("nullifier")]
    Nullifier,
    /// The note hash tree has 64 leaves for each transaction.
    #[display("note hash")]
    NoteHash,
    /// The public data tree has one leaf for each storage slot that was ever written.
    #[display("public data")]
    PublicData,
    /// The L1-to-L2 message tree has 1024 leaves for each checkpoint.
    #[display("L1-to-L2 message")]
    L1ToL2Message,
    /// The archive tree has the hash of each block, including the genesis block.
    #[display("archive")]
    Archive,
}

impl Tree {
    /// All five trees, ordered by their ids in the official node.
    pub const ALL: [Self; 5] = [Self::Nullifier, Self::NoteHash, Self::PublicData, Self::L1ToL2Message, Self::Archive];

    /// Returns the number of levels above the leaves.
    pub const fn height(self) -> u8 {
        match self {
            Self::Nullifier => NULLIFIER_TREE_HEIGHT,
            Self::NoteHash => NOTE_HASH_TREE_HEIGHT,
            Self::PublicData => PUBLIC_DATA_TREE_HEIGHT,
            Self::L1ToL2Message => MESSAGE_TREE_HEIGHT,
            Self::Archive => ARCHIVE_HEIGHT,
        }
    }

    /// Returns the tree's id in the official node. The id is also part of the database keys.
    pub(crate) const fn id(self) -> u8 {
        match self {
            Self::Nullifier => 0,
            Self::NoteHash => 1,
            Self::PublicData => 2,
            Self::L1ToL2Message => 3,
            Self::Archive => 4,
        }
    }
}

/// The roots and sizes of the five trees after a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockState {
    /// The roots and sizes of the four trees that appear in the block's header.
    pub state: StateReference,
    /// The archive tree, including this block's hash. Its size equals the number of the next block.
    pub archive: TreeSnapshot,
}

impl BlockState {
    /// Returns the state of five empty trees.
    pub(crate) fn empty() -> Self {
        let empty = |tree: Tree| TreeSnapshot { root: empty_root(tree.height()), next_available_leaf_index: 0 };
        Self {
            state: StateReference {
                l1_to_l2_message: empty(Tree::L1ToL2Message),
                partial: PartialState {
                    note_hash: empty(Tree::NoteHash),
                    nullifier: empty(Tree::Nullifier),
                    public_data: empty(Tree::PublicData),
                },
            },
            archive: empty(Tree::Archive),
        }
    }

    pub const fn of(&self, tree: Tree) -> &TreeSnapshot {
        match tree {
            Tree::Nullifier => &self.state.partial.nullifier,
            Tree::NoteHash => &self.state.partial.note_hash,
            Tree::PublicData => &self.state.partial.public_data,
            Tree::L1ToL2Message => &self.state.l1_to_l2_message,
            Tree::Archive => &self.archive,
        }
    }

    pub(crate) const fn of_mut(&mut self, tree: Tree) -> &mut TreeSnapshot {
        match tree {
            Tree::Nullifier => &mut self.state.partial.nullifier,
            Tree::NoteHash => &mut self.state.partial.note_hash,
            Tree::PublicData => &mut self.state.partial.public_data,
            Tree::L1ToL2Message => &mut self.state.l1_to_l2_message,
            Tree::Archive => &mut self.archive,
        }
    }
}
