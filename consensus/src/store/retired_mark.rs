//! Records in the store that its cluster was retired (safety rule R12).

use std::sync::{Arc, Weak};

use super::Database;
use crate::primitives::halt::HaltSwitch;
use crate::primitives::retired::Retired;

/// A handle for recording in the store that the cluster was retired. Clones refer to the same store.
#[derive(Clone, Default)]
pub(crate) struct RetiredMark {
    /// The replica's database. The reference is weak, so that the database can close when Raft stops.
    database: Weak<Database>,
}

impl RetiredMark {
    pub(crate) fn new(database: &Arc<Database>) -> Self {
        Self { database: Arc::downgrade(database) }
    }

    /// Halts this replica and records the retirement, so that it also halts after every restart.
    pub(crate) fn set(&self, retired: Retired, halt: &HaltSwitch) {
        halt.halt(retired.to_string());
        let Some(database) = self.database.upgrade() else { return };
        if let Err(error) = database.retire(&retired) {
            tracing::error!(%error, "cannot record that the cluster was retired: after a restart this replica must learn it again from a peer");
        }
    }
}
