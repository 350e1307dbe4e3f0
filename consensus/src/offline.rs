//! Reads the signing log of a stopped replica from its data directory, without changing anything.

pub(crate) mod discard;
pub(crate) mod survivor;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use ollin_guard::Guard;
use ollin_guard::interchange::{ExportRefusal, Interchange};
use ollin_protocol::units::{ReplicaId, Slot};

use crate::primitives::chain::Position;
use crate::primitives::incarnation::RaftId;
use crate::state::rollup_state::{RollupState, RollupView};
use crate::state::{EntryApplyError, ReplicatedState};
use crate::store::directory::{DirectoryError, ReadLock};
use crate::store::{Database, RocksDisk, StoreError};

/// A read-only view of a stopped replica's signing log.
#[derive(Debug)]
pub struct OfflineLog {
    cluster: [u8; 16],
    replica: ReplicaId,
    raft_id: RaftId,
    /// The state after applying the entries that this replica knew to be committed.
    state: ReplicatedState,
    /// The highest slot with a bound duty on each rollup, also counting entries that may never have been committed.
    highest_slots: BTreeMap<Address, Slot>,
    uncommitted: u64,
}

/// An error from reading a stopped replica's data directory.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The directory is in use by a running replica, or cannot be read.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The stored entries do not continue from the stored snapshot, or use a version that this binary does not support.
    #[error("the log cannot be applied")]
    Apply(#[from] EntryApplyError),
    /// The store has never been part of a cluster.
    #[error("{path} holds the store of no replica: it has never been part of a cluster")]
    Empty { path: PathBuf },
}

impl OfflineLog {
    /// Reads the signing log from a replica's store (`DATA_DIRECTORY/consensus`), and verifies the snapshot, every entry and the
    /// hash chain. Nothing is written, and the replica cannot start during the read.
    ///
    /// # Errors
    /// [`OfflineError`].
    pub fn read(directory: &Path) -> Result<Self, OfflineError> {
        let lock = ReadLock::take(directory)?;
        let (database, _) = Database::open(Box::new(RocksDisk::open_to_read(directory, lock)?))?;
        let identity = database.stored_identity()?.ok_or_else(|| OfflineError::Empty { path: directory.to_owned() })?;
        let mut state = database.snapshot_state()?;
        let committed = database.committed()?.map_or(0, |(_, index)| index);
        // Entries beyond the local commit index may have been committed by the other replicas, so their duties may have been
        // signed.
        let mut tail: Option<ReplicatedState> = None;
        let mut uncommitted = 0;
        let first = state.applied().map_or(0, |applied| applied.index.saturating_add(1));
        for stored in database.entries(first) {
            let stored = stored?;
            let entry = stored.entry;
            let known = Position { term: entry.term, index: entry.index, chain: stored.chain };
            if entry.index <= committed {
                state.apply(&entry, Some(known))?;
            } else {
                uncommitted += 1;
                tail.get_or_insert_with(|| state.clone()).apply(&entry, Some(known))?;
            }
        }
        let rollups = tail.as_ref().unwrap_or(&state).rollups();
        let highest_slots = rollups.filter_map(|rollup| rollup.address().zip(rollup.guard.highest_slot())).collect();
        Ok(Self { cluster: identity.cluster, replica: identity.name, raft_id: identity.id, state, highest_slots, uncommitted })
    }

    /// Returns the id of the cluster that the store belongs to, as 32 hex digits.
    pub fn cluster_id(&self) -> String {
        hex::encode(self.cluster)
    }

    pub const fn replica(&self) -> ReplicaId {
        self.replica
    }

    pub const fn raft_id(&self) -> RaftId {
        self.raft_id
    }

    /// Returns the state after the entries that this replica knew to be committed.
    pub const fn state(&self) -> &ReplicatedState {
        &self.state
    }

    /// Returns the number of stored entries that this replica did not know to be committed. Duties bound by those entries are
    /// missing from `state` and from `export`.
    pub const fn uncommitted(&self) -> u64 {
        self.uncommitted
    }

    /// Exports the committed duties as an interchange file. For each attester that is not released, the stop line is at or above
    /// every slot in the log, whether committed or not. The export cannot cover what other replicas signed after this replica
    /// stopped.
    ///
    /// # Errors
    /// [`ExportRefusal`].
    pub fn export(&self, only: Option<&BTreeSet<Address>>) -> Result<Interchange, ExportRefusal> {
        self.export_guard(self.state.guard(), only)
    }

    /// Exports the duties of `rollup` as [`Self::export`] does for the first rollup. Returns `None` if the committed entries do
    /// not have that rollup.
    pub fn export_rollup(&self, rollup: Address, only: Option<&BTreeSet<Address>>) -> Option<Result<Interchange, ExportRefusal>> {
        self.state.guard_of(rollup).map(|guard| self.export_guard(guard, only))
    }

    /// Returns the rollups in the committed entries, in the order in which the cluster began to serve them.
    pub fn rollups(&self) -> Vec<RollupView> {
        self.state.rollups().filter_map(RollupState::view).collect()
    }

    fn export_guard(&self, guard: &Guard, only: Option<&BTreeSet<Address>>) -> Result<Interchange, ExportRefusal> {
        let mut interchange = self.state.export(guard, only)?;
        if let Some(&slot) = self.highest_slots.get(&interchange.rollup()) {
            interchange.raise_stop_lines(slot);
        }
        Ok(interchange)
    }
}
