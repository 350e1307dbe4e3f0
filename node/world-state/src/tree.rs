//! The five trees, and what each of them is after a block.

use ollin_protocol::header::{PartialState, Snapshot, StateReference};
use ollin_protocol::tree::{
    ARCHIVE_HEIGHT, MESSAGE_TREE_HEIGHT, NOTE_HASH_TREE_HEIGHT, NULLIFIER_TREE_HEIGHT, PUBLIC_DATA_TREE_HEIGHT, empty_root,
};

/// One of the trees. Nullifiers and public data are indexed: their leaves are linked in the order of their keys.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/trees/merkle_tree_id.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Tree {
    /// Nullifiers, 64 leaves a transaction.
    Nullifier,
    /// Note hashes, 64 leaves a transaction.
    NoteHash,
    /// Values by slot, a leaf per slot ever written.
    PublicData,
    /// Messages from L1, 1024 leaves a checkpoint.
    L1ToL2Message,
    /// Block hashes, genesis included.
    Archive,
}

impl Tree {
    /// All of them, by official number.
    pub const ALL: [Self; 5] = [Self::Nullifier, Self::NoteHash, Self::PublicData, Self::L1ToL2Message, Self::Archive];

    /// Levels above the leaves.
    pub const fn height(self) -> u8 {
        match self {
            Self::Nullifier => NULLIFIER_TREE_HEIGHT,
            Self::NoteHash => NOTE_HASH_TREE_HEIGHT,
            Self::PublicData => PUBLIC_DATA_TREE_HEIGHT,
            Self::L1ToL2Message => MESSAGE_TREE_HEIGHT,
            Self::Archive => ARCHIVE_HEIGHT,
        }
    }

    /// The official number, which keys on disk begin with.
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

/// Roots and sizes of the five trees after a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockState {
    /// The four trees of the block's header.
    pub state: StateReference,
    /// The archive with the block's own hash in it. Its size is the number of the following block.
    pub archive: Snapshot,
}

impl BlockState {
    /// Five trees without leaves.
    pub(crate) fn empty() -> Self {
        let empty = |tree: Tree| Snapshot { root: empty_root(tree.height()), next_available_leaf_index: 0 };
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

    /// Root and size of one tree.
    pub const fn of(&self, tree: Tree) -> &Snapshot {
        match tree {
            Tree::Nullifier => &self.state.partial.nullifier,
            Tree::NoteHash => &self.state.partial.note_hash,
            Tree::PublicData => &self.state.partial.public_data,
            Tree::L1ToL2Message => &self.state.l1_to_l2_message,
            Tree::Archive => &self.archive,
        }
    }

    pub(crate) const fn of_mut(&mut self, tree: Tree) -> &mut Snapshot {
        match tree {
            Tree::Nullifier => &mut self.state.partial.nullifier,
            Tree::NoteHash => &mut self.state.partial.note_hash,
            Tree::PublicData => &mut self.state.partial.public_data,
            Tree::L1ToL2Message => &mut self.state.l1_to_l2_message,
            Tree::Archive => &mut self.archive,
        }
    }
}
