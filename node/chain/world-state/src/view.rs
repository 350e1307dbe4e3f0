//! Read access to the world state after one block, whether or not that block is on disk yet.

use std::sync::Arc;

use ollin_protocol::field::Fr;
use ollin_protocol::tree::IndexedLeaf;
use ollin_protocol::units::BlockNumber;

use crate::change::BlockChanges;
use crate::db_snapshot::DbSnapshot;
use crate::error::StateReadError;
use crate::leaf::{LeafKey, LeafRow};
use crate::page::{NodeAddress, NodePage, PAGE_LEVELS, PageAddress};
use crate::row::TreeRow;
use crate::store::{StateStore, TIP_FAMILY};
use crate::tree::{BlockState, Tree};

/// A read-only view of the state after one block. It stays readable while the tip advances, until its block is unwound or pruned.
#[derive(Clone, Debug)]
pub struct StateView {
    store: StateStore,
    /// The newest block of this view that is read from the database. Any later blocks of the view are held in memory.
    base: BlockNumber,
    base_state: BlockState,
    /// The blocks of this view that are held in memory, oldest first. They follow the view's newest stored block.
    above: Vec<Arc<BlockLayer>>,
}

/// The changes of one block that is held in memory, and the roots and sizes after that block.
#[derive(Debug)]
pub(crate) struct BlockLayer {
    pub(crate) state: BlockState,
    pub(crate) changes: BlockChanges,
}

impl StateView {
    /// Creates a view of the state after a stored block.
    pub(crate) const fn new(store: StateStore, base: BlockNumber, base_state: BlockState) -> Self {
        Self { store, base, base_state, above: Vec::new() }
    }

    /// Returns a view with one more in-memory block on top of this view.
    pub(crate) fn with(&self, block: Arc<BlockLayer>) -> Self {
        let mut view = self.clone();
        view.above.push(block);
        view
    }

    /// Returns the number of the last block that this view includes.
    pub fn block(&self) -> BlockNumber {
        self.base.saturating_add(self.above.len() as u64)
    }

    pub fn state(&self) -> &BlockState {
        self.above.last().map_or(&self.base_state, |block| &block.state)
    }

    /// Returns the value of a public data slot, or zero if it was never written.
    ///
    /// # Errors
    /// [`StateReadError::BlockGone`] if the view's block has been unwound or pruned, or another error if the database fails. The
    /// same applies to all reads of a view.
    pub fn public_data(&self, slot: Fr) -> Result<Fr, StateReadError> {
        let leaf = self.read()?.leaf(&LeafKey { tree: Tree::PublicData, key: slot })?;
        Ok(leaf.map_or(Fr::ZERO, |leaf| leaf.value))
    }

    /// Returns the leaf index of a nullifier, public data slot, note hash, message or block hash in `tree`. If the value occurs
    /// more than once, the first index is returned.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn find(&self, tree: Tree, value: Fr) -> Result<Option<u32>, StateReadError> {
        Ok(self.read()?.leaf(&LeafKey { tree, key: value })?.map(|leaf| leaf.index))
    }

    /// Returns the index and contents of the leaf with the greatest key up to `key`. This leaf proves whether `key` is in the
    /// tree. Returns `None` for an append-only tree, whose leaves are not ordered.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn low_leaf(&self, tree: Tree, key: Fr) -> Result<Option<(u32, IndexedLeaf)>, StateReadError> {
        if !matches!(tree, Tree::Nullifier | Tree::PublicData) {
            return Ok(None);
        }
        let (at, leaf) = self.read()?.low_leaf(tree, key)?;
        Ok(leaf.indexed(&at).map(|contents| (leaf.index, contents)))
    }

    /// Returns the node at a leaf index, or zero if there is none. In an append-only tree, this node is the leaf's value itself.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn leaf_node(&self, tree: Tree, index: u64) -> Result<Fr, StateReadError> {
        match u32::try_from(index) {
            Ok(index) => self.read()?.node(NodeAddress::leaf(tree, index)),
            Err(_) => Ok(Fr::ZERO),
        }
    }

    /// Returns the Merkle path of a leaf, which lists the sibling hashes from the leaf's level up to the root.
    ///
    /// # Errors
    /// [`StateReadError`] if the state cannot be read.
    pub fn path(&self, tree: Tree, index: u32) -> Result<Vec<Fr>, StateReadError> {
        let state = self.read()?;
        let mut siblings = Vec::with_capacity(usize::from(tree.height()));
        let mut node = NodeAddress::leaf(tree, index);
        while node.level < tree.height() {
            let page = state.page(&node.page())?.unwrap_or_else(|| Arc::new(NodePage::empty(node.level)));
            for _ in 0..PAGE_LEVELS.min(tree.height() - node.level) {
                siblings.push(page.get(node.sibling()));
                node = node.parent();
            }
        }
        Ok(siblings)
    }

    /// Takes a database snapshot for a series of consistent reads. Fails if the view's base block has been unwound or pruned.
    pub(crate) fn read(&self) -> Result<ViewReader<'_>, StateReadError> {
        let moment = DbSnapshot::of(&self.store);
        if moment.state(self.base)? != Some(self.base_state) {
            return Err(StateReadError::BlockGone { block: self.base });
        }
        let is_tip = moment.state(self.base.saturating_add(1))?.is_none();
        Ok(ViewReader { snapshot: moment, is_tip, view: self })
    }
}

/// A [`StateView`] combined with a database snapshot, so that several reads see the same data.
pub(crate) struct ViewReader<'a> {
    snapshot: DbSnapshot<'a>,
    /// True if the stored block on which the view is based is the newest block in the database. Rows can then be read directly,
    /// without searching the old values that later blocks have saved.
    is_tip: bool,
    view: &'a StateView,
}

impl ViewReader<'_> {
    pub(crate) fn page(&self, at: &PageAddress) -> Result<Option<Arc<NodePage>>, StateReadError> {
        match self.view.above.iter().rev().find_map(|block| block.changes.pages.get(at)) {
            Some(change) => Ok(Some(Arc::clone(&change.after))),
            None if self.is_tip => Ok(self.snapshot.row_at_tip(at)?.map(Arc::new)),
            None => Ok(self.snapshot.row_after(at, self.view.base)?.map(Arc::new)),
        }
    }

    pub(crate) fn node(&self, node: NodeAddress) -> Result<Fr, StateReadError> {
        let page = self.page(&node.page())?;
        Ok(page.map_or_else(|| NodePage::empty(node.page().level).get(node), |page| page.get(node)))
    }

    pub(crate) fn leaf(&self, at: &LeafKey) -> Result<Option<LeafRow>, StateReadError> {
        match self.view.above.iter().rev().find_map(|block| block.changes.leaves.get(at)) {
            Some(change) => Ok(Some(change.after)),
            None if self.is_tip => self.snapshot.row_at_tip(at),
            None => self.snapshot.row_after(at, self.view.base),
        }
    }

    /// Returns the leaf of an indexed tree with the greatest key up to `key`.
    pub(crate) fn low_leaf(&self, tree: Tree, key: Fr) -> Result<(LeafKey, LeafRow), StateReadError> {
        let size = self.view.base_state.of(tree).next_available_leaf_index;
        let (mut at, mut leaf) = self.snapshot.low_leaf(tree, key, size)?;
        if !self.is_tip {
            leaf = self.snapshot.row_after(&at, self.view.base)?.unwrap_or(leaf);
        }
        for block in &self.view.above {
            let range = LeafKey { tree, key: at.key }..=LeafKey { tree, key };
            if let Some((later, change)) = block.changes.leaves.range(range).next_back() {
                (at, leaf) = (*later, change.after);
            }
        }
        // The leaf's link to the next key must lead past `key`. Otherwise a row between the leaf and `key` is missing from the
        // database.
        if leaf.precedes(&at, key) {
            Ok((at, leaf))
        } else {
            Err(StateReadError::damaged("a leaf that does not lead to the next one", TIP_FAMILY, &LeafRow::key(&at)))
        }
    }
}
