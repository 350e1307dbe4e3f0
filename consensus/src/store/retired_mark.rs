//! The store's note that its cluster was retired (safety rule R12).

use std::sync::{Arc, Weak};

use super::Database;
use crate::halt::Halt;
use crate::retired::Retired;

/// Where it is kept. Clones are the same place.
#[derive(Clone, Default)]
pub(crate) struct RetiredMark {
    /// Not kept open by this: the store closes when Raft ends.
    database: Weak<Database>,
}

impl RetiredMark {
    pub(crate) fn new(database: &Arc<Database>) -> Self {
        Self { database: Arc::downgrade(database) }
    }

    /// Stops this replica, now and after every restart.
    pub(crate) fn set(&self, retired: Retired, halt: &Halt) {
        halt.halt(retired.to_string());
        let Some(database) = self.database.upgrade() else { return };
        if let Err(error) = database.retire(&retired) {
            tracing::error!(%error, "it cannot be written down that the cluster was retired: after a restart it must be heard again");
        }
    }
}
