//! The storage of tree nodes in pages of four levels. A node and its sibling always share a page, so reading a Merkle path takes
//! one page for every four levels.

use ollin_protocol::field::{FIELD_BYTES, Fr};
use ollin_protocol::tree::empty_root;

use crate::row::TreeRow;
use crate::tree::Tree;

/// The number of tree levels whose nodes are stored together in one database row, called a page.
pub(crate) const PAGE_LEVELS: u8 = 4;

/// The number of tree nodes in a page, which is one database row. A page spans four tree levels, with 16, 8, 4 and 2 nodes.
const PAGE_NODES: usize = 30;

/// The size in bytes of the bitmap that starts an encoded page of tree nodes. The bitmap has one bit per node, which is set if
/// the node's hash follows.
const BITMAP_BYTES: usize = 4;

/// The address of a node in a tree. Level 0 holds the leaves, and `position` counts from the left within a level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeAddress {
    pub(crate) tree: Tree,
    pub(crate) level: u8,
    pub(crate) position: u32,
}

/// The address of a page, which is a database row with four levels of tree nodes. `level` is the page's lowest tree level, a
/// multiple of four. `position` counts the pages of that level from the left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PageAddress {
    pub(crate) tree: Tree,
    pub(crate) level: u8,
    pub(crate) position: u32,
}

/// The hashes of the four levels of nodes below one tree node, stored as one database row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodePage([Fr; PAGE_NODES]);

impl NodeAddress {
    pub(crate) const fn leaf(tree: Tree, index: u32) -> Self {
        Self { tree, level: 0, position: index }
    }

    /// Checks whether this node is its tree's root. Unlike other nodes, a root is stored in the block's `BlockState` and not in a
    /// page.
    pub(crate) const fn is_root(self) -> bool {
        self.level == self.tree.height()
    }

    pub(crate) const fn parent(self) -> Self {
        Self { tree: self.tree, level: self.level + 1, position: self.position >> 1 }
    }

    pub(crate) const fn left_child(self) -> Self {
        Self { tree: self.tree, level: self.level - 1, position: self.position << 1 }
    }

    pub(crate) const fn sibling(self) -> Self {
        Self { tree: self.tree, level: self.level, position: self.position ^ 1 }
    }

    /// Returns the address of the page (the database row) that stores this node.
    pub(crate) const fn page(self) -> PageAddress {
        let depth = self.level % PAGE_LEVELS;
        PageAddress { tree: self.tree, level: self.level - depth, position: self.position >> (PAGE_LEVELS - depth) }
    }

    /// Returns the node's index in the array of its page. The array lists the page's four tree levels from the lowest to the
    /// highest.
    fn slot(self) -> usize {
        let (start, width) = match self.level % PAGE_LEVELS {
            0 => (0, 16),
            1 => (16, 8),
            2 => (24, 4),
            _ => (28, 2),
        };
        start + usize::try_from(self.position % width).expect("a page's level has at most 16 nodes")
    }
}

impl NodePage {
    /// Returns a page in which every node has the hash of an all-zero subtree. `level` is the page's lowest tree level.
    pub(crate) fn empty(level: u8) -> Self {
        let mut nodes = [Fr::ZERO; PAGE_NODES];
        for (range, above) in [(0..16, 0), (16..24, 1), (24..28, 2), (28..30, 3)] {
            nodes[range].fill(empty_root(level + above));
        }
        Self(nodes)
    }

    pub(crate) fn get(&self, node: NodeAddress) -> Fr {
        self.0[node.slot()]
    }

    pub(crate) fn set(&mut self, node: NodeAddress, hash: Fr) {
        self.0[node.slot()] = hash;
    }
}

impl TreeRow for NodePage {
    type At = PageAddress;

    fn key(at: &PageAddress) -> Vec<u8> {
        let mut key = vec![b'p', at.tree.id(), at.level];
        key.extend(at.position.to_be_bytes());
        key
    }

    /// Encodes the page as a bitmap followed by the nodes that it marks. Nodes that are the root of an empty subtree are left
    /// out.
    fn write(&self, at: &PageAddress) -> Vec<u8> {
        let empty = Self::empty(at.level);
        let mut map = 0u32;
        let mut bytes = vec![0; BITMAP_BYTES];
        for (bit, (node, _)) in self.0.iter().zip(&empty.0).enumerate().filter(|(_, (node, empty))| node != empty) {
            map |= 1 << bit;
            bytes.extend(node.to_be_bytes());
        }
        bytes[..BITMAP_BYTES].copy_from_slice(&map.to_be_bytes());
        bytes
    }

    fn read(at: &PageAddress, bytes: &[u8]) -> Option<Self> {
        let (map, nodes) = bytes.split_first_chunk::<BITMAP_BYTES>()?;
        let map = u32::from_be_bytes(*map);
        let (nodes, []) = nodes.as_chunks::<FIELD_BYTES>() else { return None };
        if map >> PAGE_NODES != 0 || u32::try_from(nodes.len()) != Ok(map.count_ones()) {
            return None;
        }
        let mut page = Self::empty(at.level);
        let present = page.0.iter_mut().enumerate().filter(|(bit, _)| map >> bit & 1 == 1);
        for ((_, place), node) in present.zip(nodes) {
            *place = Fr::from_be_bytes(node).ok()?;
        }
        Some(page)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn merkle_nodes_have_distinct_positions_in_a_page_and_siblings_share_a_page() {
        let nodes = (0..4).flat_map(|above: u8| {
            let first = 5u32 << (4 - above);
            (first..first + (1 << (4 - above))).map(move |position| NodeAddress {
                tree: Tree::Archive,
                level: 8 + above,
                position,
            })
        });
        let places: BTreeSet<_> = nodes
            .map(|node| {
                assert_eq!(node.page(), PageAddress { tree: Tree::Archive, level: 8, position: 5 });
                assert_eq!(node.sibling().page(), node.page());
                node.slot()
            })
            .collect();
        assert_eq!(places, (0..PAGE_NODES).collect());
    }

    #[test]
    fn a_merkle_node_page_round_trips_and_malformed_bytes_are_refused() {
        let at = PageAddress { tree: Tree::NoteHash, level: 4, position: 9 };
        let mut page = NodePage::empty(4);
        assert_eq!(page.write(&at).len(), BITMAP_BYTES, "an empty page holds no node");
        page.set(NodeAddress { tree: Tree::NoteHash, level: 7, position: 19 }, Fr::from_u64(7));
        page.set(NodeAddress { tree: Tree::NoteHash, level: 4, position: 9 << 4 }, Fr::ZERO);
        let bytes = page.write(&at);
        assert_eq!(NodePage::read(&at, &bytes), Some(page));
        for cut in 0..bytes.len() {
            assert_eq!(NodePage::read(&at, &bytes[..cut]), None);
        }
        assert_eq!(NodePage::read(&at, &[&bytes[..], &[0; 32]].concat()), None, "a node that the map does not know");
        assert_eq!(NodePage::read(&at, &[0xff; BITMAP_BYTES + 32 * FIELD_BYTES]), None, "more nodes than a page has");
        assert_eq!(NodePage::read(&at, &[&bytes[..BITMAP_BYTES], &[0xff; 64]].concat()), None, "no field elements");
    }
}
