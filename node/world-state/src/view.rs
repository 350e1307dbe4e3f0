//! Read access to the world state after one block, whether or not that block is on disk yet.

use std::sync::Arc;

use ollin_protocol::field::Fr;
use ollin_protocol::tree::IndexedLeaf;
use ollin_protocol::units::BlockNumber;

use crate::change::Changes;
use crate::error::ReadError;
use crate::leaf::{Leaf, LeafAt};
use crate::moment::Moment;
use crate::page::{Node, PAGE_LEVELS, Page, PageAt};
use crate::row::Row;
use crate::store::{PRESENT, Store};
use crate::tree::{BlockState, Tree};

/// A read-only view of the state after one block. It stays readable while the tip advances, until its block is unwound or pruned.
#[derive(Clone, Debug)]
pub struct View {
    store: Store,
    /// The stored block on which this view is based. `base_state` has the roots and sizes after that block.
    base: BlockNumber,
    base_state: BlockState,
    /// The blocks on top of `base` that are held in memory, oldest first.
    above: Vec<Arc<Layer>>,
}

/// The changes of one block that is held in memory, and the roots and sizes after that block.
#[derive(Debug)]
pub(crate) struct Layer {
    pub(crate) state: BlockState,
    pub(crate) changes: Changes,
}

impl View {
    /// Creates a view of the state after a stored block.
    pub(crate) const fn new(store: Store, base: BlockNumber, base_state: BlockState) -> Self {
        Self { store, base, base_state, above: Vec::new() }
    }

    /// Returns a view with one more in-memory block on top of this view.
    pub(crate) fn with(&self, block: Arc<Layer>) -> Self {
        let mut view = self.clone();
        view.above.push(block);
        view
    }

    /// Returns the number of the last block that this view includes.
    pub fn block(&self) -> BlockNumber {
        self.base.saturating_add(self.above.len() as u64)
    }

    /// Returns the roots and sizes of the trees.
    pub fn state(&self) -> &BlockState {
        self.above.last().map_or(&self.base_state, |block| &block.state)
    }

    /// Returns the value of a public data slot, or zero if it was never written.
    ///
    /// # Errors
    /// [`ReadError::Moved`] if the view's block has been unwound or pruned, or another error if the database fails. The same
    /// applies to all reads of a view.
    pub fn public_data(&self, slot: Fr) -> Result<Fr, ReadError> {
        let leaf = self.read()?.leaf(&LeafAt { tree: Tree::PublicData, key: slot })?;
        Ok(leaf.map_or(Fr::ZERO, |leaf| leaf.value))
    }

    /// Returns the leaf index of a nullifier, public data slot, note hash, message or block hash in `tree`. If the value occurs
    /// more than once, the first index is returned.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read.
    pub fn find(&self, tree: Tree, value: Fr) -> Result<Option<u32>, ReadError> {
        Ok(self.read()?.leaf(&LeafAt { tree, key: value })?.map(|leaf| leaf.index))
    }

    /// Returns the index and contents of the leaf with the greatest key up to `key`. This leaf proves whether `key` is in the
    /// tree. Returns `None` for an append-only tree, whose leaves are not ordered.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read.
    pub fn low_leaf(&self, tree: Tree, key: Fr) -> Result<Option<(u32, IndexedLeaf)>, ReadError> {
        if !matches!(tree, Tree::Nullifier | Tree::PublicData) {
            return Ok(None);
        }
        let (at, leaf) = self.read()?.low_leaf(tree, key)?;
        Ok(leaf.indexed(&at).map(|contents| (leaf.index, contents)))
    }

    /// Returns the node at a leaf index, or zero if there is none. In an append-only tree, this node is the leaf's value itself.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read.
    pub fn leaf_node(&self, tree: Tree, index: u64) -> Result<Fr, ReadError> {
        match u32::try_from(index) {
            Ok(index) => self.read()?.node(Node::leaf(tree, index)),
            Err(_) => Ok(Fr::ZERO),
        }
    }

    /// Returns the Merkle path of a leaf, which lists the sibling hashes from the leaf's level up to the root.
    ///
    /// # Errors
    /// [`ReadError`] if the state cannot be read.
    pub fn path(&self, tree: Tree, index: u32) -> Result<Vec<Fr>, ReadError> {
        let state = self.read()?;
        let mut siblings = Vec::with_capacity(usize::from(tree.height()));
        let mut node = Node::leaf(tree, index);
        while node.level < tree.height() {
            let page = state.page(&node.page())?.unwrap_or_else(|| Arc::new(Page::empty(node.level)));
            for _ in 0..PAGE_LEVELS.min(tree.height() - node.level) {
                siblings.push(page.get(node.sibling()));
                node = node.parent();
            }
        }
        Ok(siblings)
    }

    /// Takes a database snapshot for a series of consistent reads. Fails if the view's base block has been unwound or pruned.
    pub(crate) fn read(&self) -> Result<Reader<'_>, ReadError> {
        let moment = Moment::of(&self.store);
        if moment.state(self.base)? != Some(self.base_state) {
            return Err(ReadError::Moved { block: self.base });
        }
        let is_tip = moment.state(self.base.saturating_add(1))?.is_none();
        Ok(Reader { moment, is_tip, view: self })
    }
}

/// A [`View`] combined with a database snapshot, so that several reads see the same data.
pub(crate) struct Reader<'a> {
    moment: Moment<'a>,
    /// True if the view's base block is the stored tip. Rows can then be read directly, without searching the saved old values.
    is_tip: bool,
    view: &'a View,
}

impl Reader<'_> {
    pub(crate) fn page(&self, at: &PageAt) -> Result<Option<Arc<Page>>, ReadError> {
        match self.view.above.iter().rev().find_map(|block| block.changes.pages.get(at)) {
            Some(change) => Ok(Some(Arc::clone(&change.after))),
            None if self.is_tip => Ok(self.moment.present(at)?.map(Arc::new)),
            None => Ok(self.moment.after(at, self.view.base)?.map(Arc::new)),
        }
    }

    pub(crate) fn node(&self, node: Node) -> Result<Fr, ReadError> {
        let page = self.page(&node.page())?;
        Ok(page.map_or_else(|| Page::empty(node.page().level).get(node), |page| page.get(node)))
    }

    pub(crate) fn leaf(&self, at: &LeafAt) -> Result<Option<Leaf>, ReadError> {
        match self.view.above.iter().rev().find_map(|block| block.changes.leaves.get(at)) {
            Some(change) => Ok(Some(change.after)),
            None if self.is_tip => self.moment.present(at),
            None => self.moment.after(at, self.view.base),
        }
    }

    /// Returns the leaf of an indexed tree with the greatest key up to `key`.
    pub(crate) fn low_leaf(&self, tree: Tree, key: Fr) -> Result<(LeafAt, Leaf), ReadError> {
        let size = self.view.base_state.of(tree).next_available_leaf_index;
        let (mut at, mut leaf) = self.moment.low_leaf(tree, key, size)?;
        if !self.is_tip {
            leaf = self.moment.after(&at, self.view.base)?.unwrap_or(leaf);
        }
        for block in &self.view.above {
            let range = LeafAt { tree, key: at.key }..=LeafAt { tree, key };
            if let Some((later, change)) = block.changes.leaves.range(range).next_back() {
                (at, leaf) = (*later, change.after);
            }
        }
        // The leaf's link to the next key must lead past `key`. Otherwise a row between the leaf and `key` is missing from the
        // database.
        if leaf.precedes(&at, key) {
            Ok((at, leaf))
        } else {
            Err(ReadError::damaged("a leaf that does not lead to the next one", PRESENT, &Leaf::key(&at)))
        }
    }
}
