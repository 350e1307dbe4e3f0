//! The set of tree pages and leaves that a block changes, each with its old and new value.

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

/// All pages and leaves that a block changes. The old values are kept here too, because they may come from an earlier block of
/// the same checkpoint that is not on disk yet.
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
    /// Returns the changed rows in encoded form, pages first.
    pub(crate) fn rows(&self) -> impl Iterator<Item = ChangedRow> {
        let pages = self.pages.iter().map(|(at, change)| changed_row(at, change.before.as_deref(), &*change.after));
        pages.chain(self.leaves.iter().map(|(at, change)| changed_row(at, change.before.as_ref(), &change.after)))
    }

    /// Merges in `others`, which must be changes to different trees.
    pub(crate) fn extend(&mut self, others: Self) {
        self.pages.extend(others.pages);
        self.leaves.extend(others.leaves);
    }
}

fn changed_row<R: TreeRow>(at: &R::At, before: Option<&R>, after: &R) -> ChangedRow {
    ChangedRow { key: R::key(at), before: before.map(|row| row.write(at)).unwrap_or_default(), after: after.write(at) }
}
