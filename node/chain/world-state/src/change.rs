//! The database rows of the trees that a block changes, each with its old and new value. A row is a leaf or a page, which is a
//! group of neighbouring tree nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::leaf::{LeafKey, LeafRow};
use crate::page::{NodePage, PageAddress};
use crate::row::TreeRow;

/// The value of a database row before and after a block.
#[derive(Clone, Debug)]
pub(crate) struct RowChange<T> {
    pub(crate) before: Option<T>,
    pub(crate) after: T,
}

/// All leaves and pages (groups of tree nodes) that a block changes, with their old and new values. The old values cannot be read
/// from disk later, because they may come from an earlier block of the same checkpoint that is not stored yet.
#[derive(Debug, Default)]
pub(crate) struct BlockChanges {
    pub(crate) pages: BTreeMap<PageAddress, RowChange<Arc<NodePage>>>,
    pub(crate) leaves: BTreeMap<LeafKey, RowChange<LeafRow>>,
}

/// A changed row, encoded as bytes. `before` is empty if the row did not exist.
pub(crate) struct ChangedRow {
    pub(crate) key: Vec<u8>,
    pub(crate) before: Vec<u8>,
    pub(crate) after: Vec<u8>,
}

impl BlockChanges {
    /// Returns the changed database rows in encoded form. The pages of tree nodes come before the leaves.
    pub(crate) fn rows(&self) -> impl Iterator<Item = ChangedRow> {
        let pages = self.pages.iter().map(|(at, change)| changed_row(at, change.before.as_deref(), &*change.after));
        pages.chain(self.leaves.iter().map(|(at, change)| changed_row(at, change.before.as_ref(), &change.after)))
    }

    /// Adds the changes in `others`. The two sets of changes must not touch the same tree.
    pub(crate) fn extend(&mut self, others: Self) {
        self.pages.extend(others.pages);
        self.leaves.extend(others.leaves);
    }
}

fn changed_row<R: TreeRow>(at: &R::At, before: Option<&R>, after: &R) -> ChangedRow {
    ChangedRow { key: R::key(at), before: before.map(|row| row.write(at)).unwrap_or_default(), after: after.write(at) }
}
