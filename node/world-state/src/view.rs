//! The state after one block, on disk or not yet.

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

/// The state after one block. It stays readable while the tip moves on, until its block is unwound or pruned.
#[derive(Clone, Debug)]
pub struct View {
    store: Store,
    /// The block on disk that everything stands on, and the trees after it.
    base: BlockNumber,
    base_state: BlockState,
    /// Blocks on top of it that are not on disk, oldest first.
    above: Vec<Arc<Layer>>,
}

/// What one block has changed, and the trees after it.
#[derive(Debug)]
pub(crate) struct Layer {
    pub(crate) state: BlockState,
    pub(crate) changes: Changes,
}

impl View {
    /// The state after a block on disk.
    pub(crate) const fn new(store: Store, base: BlockNumber, base_state: BlockState) -> Self {
        Self { store, base, base_state, above: Vec::new() }
    }

    /// The state after a block that follows this one.
    pub(crate) fn with(&self, block: Arc<Layer>) -> Self {
        let mut view = self.clone();
        view.above.push(block);
        view
    }

    /// The block after which the state is this.
    pub fn block(&self) -> BlockNumber {
        self.base.saturating_add(self.above.len() as u64)
    }

    /// Roots and sizes of the trees.
    pub fn state(&self) -> &BlockState {
        self.above.last().map_or(&self.base_state, |block| &block.state)
    }

    /// The value of a public data slot: zero if it was never written.
    ///
    /// # Errors
    /// [`ReadError::Moved`] and failures of the database, as all reads.
    pub fn public_data(&self, slot: Fr) -> Result<Fr, ReadError> {
        let leaf = self.read()?.leaf(&LeafAt { tree: Tree::PublicData, key: slot })?;
        Ok(leaf.map_or(Fr::ZERO, |leaf| leaf.value))
    }

    /// Where a nullifier, slot, note hash, message or block hash is in its tree: the first place, should there be several.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn find(&self, tree: Tree, value: Fr) -> Result<Option<u32>, ReadError> {
        Ok(self.read()?.leaf(&LeafAt { tree, key: value })?.map(|leaf| leaf.index))
    }

    /// Place and contents of the leaf with the greatest key up to `key`: it proves that `key` is in the tree, or that it is not.
    /// `None` in an append-only tree, whose leaves have no order.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn low_leaf(&self, tree: Tree, key: Fr) -> Result<Option<(u32, IndexedLeaf)>, ReadError> {
        if !matches!(tree, Tree::Nullifier | Tree::PublicData) {
            return Ok(None);
        }
        let (at, leaf) = self.read()?.low_leaf(tree, key)?;
        Ok(leaf.indexed(&at).map(|contents| (leaf.index, contents)))
    }

    /// The node at a leaf's place: in append-only trees the value itself. Zero where there is none.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn leaf_node(&self, tree: Tree, index: u64) -> Result<Fr, ReadError> {
        match u32::try_from(index) {
            Ok(index) => self.read()?.node(Node::leaf(tree, index)),
            Err(_) => Ok(Fr::ZERO),
        }
    }

    /// The siblings on the way from a leaf to the root, lowest first.
    ///
    /// # Errors
    /// [`ReadError`].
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

    /// Reads that all see the database at one moment.
    pub(crate) fn read(&self) -> Result<Reader<'_>, ReadError> {
        let moment = Moment::of(&self.store);
        if moment.state(self.base)? != Some(self.base_state) {
            return Err(ReadError::Moved { block: self.base });
        }
        let is_tip = moment.state(self.base.saturating_add(1))?.is_none();
        Ok(Reader { moment, is_tip, view: self })
    }
}

/// A [`View`] at one moment of the database.
pub(crate) struct Reader<'a> {
    moment: Moment<'a>,
    /// Nothing has changed since the view's base, so that rows need not be looked for among earlier ones.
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

    /// The leaf of an indexed tree with the greatest key up to `key`.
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
        // The list of leaves proves that no row is missing between the two.
        if leaf.precedes(&at, key) {
            Ok((at, leaf))
        } else {
            Err(ReadError::damaged("a leaf that does not lead to the next one", PRESENT, &Leaf::key(&at)))
        }
    }
}
