//! Inserts leaves into the trees, and then hashes the changed nodes in a single pass.
//!
//! A tree's root depends only on its final leaves, and only the state at the end of a block is stored. Nothing is therefore
//! hashed while leaves are inserted. Afterwards each changed node is hashed once, level by level, for all trees together.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use ollin_protocol::field::Fr;
use ollin_protocol::hash::poseidon2_hashes;
use ollin_protocol::tree::IndexedLeaf;
use rayon::prelude::*;

use crate::change::{BlockChanges, RowChange};
use crate::error::{BlockSealError, StateReadError};
use crate::leaf::{LeafKey, LeafRow};
use crate::page::{NodeAddress, NodePage};
use crate::tree::{BlockState, Tree};
use crate::view::ViewReader;

/// The number of hashes in one parallel task. A smaller batch is not worth waking another core for.
const HASHES_PER_TASK: usize = 64;

/// A set of tree changes under construction, on top of a base state.
pub(crate) struct TreeEdit<'a> {
    /// The state before the changes, or `None` while the genesis state is being built.
    base: Option<&'a ViewReader<'a>>,
    state: BlockState,
    changes: BlockChanges,
    /// The leaves added to append-only trees, each with its address. These trees use a leaf's value directly as the bottom node,
    /// so the values need no hashing.
    nodes: Vec<(NodeAddress, Fr)>,
}

impl<'a> TreeEdit<'a> {
    pub(crate) fn new(base: Option<&'a ViewReader<'a>>, state: BlockState) -> Self {
        Self { base, state, changes: BlockChanges::default(), nodes: Vec::new() }
    }

    /// Appends leaves to an append-only tree. A zero leaf uses up an index but changes no node.
    pub(crate) fn append(&mut self, tree: Tree, leaves: &[Fr]) -> Result<(), BlockSealError> {
        let first = self.grow(tree, leaves.len())?;
        for (index, value) in (first..).zip(leaves).filter(|(_, value)| !value.is_zero()) {
            self.nodes.push((NodeAddress::leaf(tree, index), *value));
            let at = LeafKey { tree, key: *value };
            // If a value occurs more than once, lookups return its first index, so keep the existing entry.
            if self.leaf(&at)?.is_none() {
                self.changes.leaves.insert(at, RowChange { before: None, after: LeafRow { index, ..LeafRow::default() } });
            }
        }
        Ok(())
    }

    /// Appends nullifiers, none of which may be in the tree yet. A zero is padding, which uses up an index but is not linked into
    /// the tree's sorted list.
    pub(crate) fn insert_nullifiers(&mut self, nullifiers: &[Fr]) -> Result<(), BlockSealError> {
        let first = self.grow(Tree::Nullifier, nullifiers.len())?;
        for (index, nullifier) in (first..).zip(nullifiers).filter(|(_, nullifier)| !nullifier.is_zero()) {
            self.link(LeafKey { tree: Tree::Nullifier, key: *nullifier }, index, Fr::ZERO)?;
        }
        Ok(())
    }

    /// Sets the value of a public data slot. A slot that has no leaf yet gets the next free index.
    pub(crate) fn write(&mut self, slot: Fr, value: Fr) -> Result<(), BlockSealError> {
        let at = LeafKey { tree: Tree::PublicData, key: slot };
        match self.leaf(&at)? {
            Some(leaf) => {
                self.change(at, leaf).after.value = value;
                Ok(())
            }
            None => {
                let index = self.grow(Tree::PublicData, 1)?;
                self.link(at, index, value)
            }
        }
    }

    /// Fills an empty indexed tree with leaves that are already linked to each other.
    pub(crate) fn fill(&mut self, tree: Tree, leaves: &[IndexedLeaf]) -> Result<(), BlockSealError> {
        let first = self.grow(tree, leaves.len())?;
        let changes = (first..).zip(leaves).map(|(index, leaf)| {
            let value = leaf.value.unwrap_or_default();
            let after = LeafRow { index, next_index: leaf.next_index, next_key: leaf.next_key, value };
            (LeafKey { tree, key: leaf.key }, RowChange { before: None, after })
        });
        self.changes.leaves.extend(changes);
        Ok(())
    }

    /// Hashes all changed nodes, and returns the new roots and the changed rows.
    pub(crate) fn finish(mut self) -> Result<(BlockState, BlockChanges), StateReadError> {
        // Drop the leaves whose new value equals their old value, as they need no hashing.
        self.changes.leaves.retain(|_, change| change.before != Some(change.after));
        let leaves = self.changes.leaves.iter();
        let (nodes, indexed): (Vec<NodeAddress>, Vec<IndexedLeaf>) = leaves
            .filter_map(|(at, change)| Some((NodeAddress::leaf(at.tree, change.after.index), change.after.indexed(at)?)))
            .unzip();
        let mut changed = std::mem::take(&mut self.nodes);
        changed.extend(nodes.into_iter().zip(hash_all(&indexed, IndexedLeaf::hashes)));
        changed.sort_unstable_by_key(|(node, _)| *node);
        while !changed.is_empty() {
            for (node, hash) in &changed {
                if node.is_root() { self.state.of_mut(node.tree).root = *hash } else { self.set(*node, *hash)? }
            }
            changed = self.parents(&changed);
        }
        Ok((self.state, self.changes))
    }

    /// Computes the parents of the changed nodes of one level. `children` must be sorted and already stored in their pages. Roots
    /// are skipped, because their trees are finished.
    fn parents(&self, children: &[(NodeAddress, Fr)]) -> Vec<(NodeAddress, Fr)> {
        let mut parents: Vec<NodeAddress> =
            children.iter().filter(|(node, _)| !node.is_root()).map(|(node, _)| node.parent()).collect();
        parents.dedup();
        let pairs: Vec<_> = parents.iter().map(|parent| self.children(*parent)).collect();
        let hashes = hash_all(&pairs, poseidon2_hashes);
        parents.into_iter().zip(hashes).collect()
    }

    /// Returns the hashes of a node's two children. Panics unless this edit has changed the page that stores them.
    fn children(&self, parent: NodeAddress) -> [Fr; 2] {
        let left = parent.left_child();
        let page = self.changes.pages.get(&left.page()).expect("the page of a changed node was set");
        [page.after.get(left), page.after.get(left.sibling())]
    }

    fn set(&mut self, node: NodeAddress, hash: Fr) -> Result<(), StateReadError> {
        let at = node.page();
        let change = match self.changes.pages.entry(at) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let before = self.base.map_or(Ok(None), |base| base.page(&at))?;
                let after = before.clone().unwrap_or_else(|| Arc::new(NodePage::empty(at.level)));
                entry.insert(RowChange { before, after })
            }
        };
        Arc::make_mut(&mut change.after).set(node, hash);
        Ok(())
    }

    /// Inserts a new key into an indexed tree, linking it between the next lower key and the next higher key.
    fn link(&mut self, at: LeafKey, index: u32, value: Fr) -> Result<(), BlockSealError> {
        if let Some(base) = self.base {
            let (low, leaf) = base.low_leaf(at.tree, at.key)?;
            self.change(low, leaf);
        }
        // The base state's next lower leaf is now among the changed leaves. The true predecessor is that leaf, or a closer key
        // that this block added.
        let lower = LeafKey { tree: at.tree, key: Fr::ZERO }..at;
        let (_, low) = self.changes.leaves.range_mut(lower).next_back().expect("every indexed tree has a leaf with key 0");
        let after = LeafRow { index, value, next_key: low.after.next_key, next_index: low.after.next_index };
        (low.after.next_key, low.after.next_index) = (at.key, index);
        self.changes.leaves.insert(at, RowChange { before: None, after });
        Ok(())
    }

    /// Returns a leaf's current value, including the changes made so far.
    fn leaf(&self, at: &LeafKey) -> Result<Option<LeafRow>, StateReadError> {
        match self.changes.leaves.get(at) {
            Some(change) => Ok(Some(change.after)),
            None => self.base.map_or(Ok(None), |base| base.leaf(at)),
        }
    }

    /// Returns the record of a leaf's old and new value, so that the caller can modify the new value. If the leaf is unchanged so
    /// far, both values start as `before`.
    fn change(&mut self, at: LeafKey, before: LeafRow) -> &mut RowChange<LeafRow> {
        self.changes.leaves.entry(at).or_insert(RowChange { before: Some(before), after: before })
    }

    /// Grows a tree by `count` leaves, and returns the index of the first new leaf.
    fn grow(&mut self, tree: Tree, count: usize) -> Result<u32, BlockSealError> {
        let size = &mut self.state.of_mut(tree).next_available_leaf_index;
        let first = *size;
        let grown = u32::try_from(count).ok().and_then(|count| first.checked_add(count));
        *size = grown.filter(|grown| u64::from(*grown) <= 1 << tree.height()).ok_or(BlockSealError::Full(tree))?;
        Ok(first)
    }
}

/// Hashes `items`, in parallel if there are more than `HASHES_PER_TASK`.
fn hash_all<T: Sync>(items: &[T], hashes: fn(&[T]) -> Vec<Fr>) -> Vec<Fr> {
    if items.len() <= HASHES_PER_TASK { hashes(items) } else { items.par_chunks(HASHES_PER_TASK).flat_map_iter(hashes).collect() }
}
