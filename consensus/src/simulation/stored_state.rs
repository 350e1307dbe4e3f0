//! Lets tests inspect a stopped replica's files, reading them in the same way as a starting replica does.

use std::collections::BTreeMap;

use bytes::Bytes;
use ollin_guard::Duty;
use ollin_link::ClusterFile;
use ollin_protocol::units::SigningRoot;

use crate::config::ConsensusConfig;
use crate::log::{OpenError, OpenedFiles};
use crate::primitives::incarnation::RaftId;
use crate::raft::VoteRecord;
use crate::recovery::{Continuity, DurableState, StartRefusal, continuity};
use crate::state::ReplicatedState;
use crate::store::{Database, StoreError};
use crate::transport::{inspect_request, inspect_response};

/// A summary of the state that a replica would find in its files at startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredState {
    /// True if the local anchor proves that the inspected store is the store that the replica's last process left. If false, a
    /// replica that starts on this store needs a roll call.
    pub proven: bool,
    /// The term of the stored vote.
    pub term: u64,
    /// The Raft id that the replica voted for, or `None` if it has not voted or already knows the leader of that term.
    pub candidate: Option<u64>,
    /// The term and index of the last log entry.
    pub last: Option<(u64, u64)>,
    /// The value of the hash chain at the last log entry.
    pub chain: Option<[u8; 32]>,
    /// The size of the snapshot in bytes, or 0 if there is none.
    pub snapshot_bytes: usize,
    /// Every duty that the snapshot or the log binds, with its signing root.
    pub duties: BTreeMap<Duty, SigningRoot>,
}

/// The vote and log position that a frame reports. Other replicas may rely on both once the frame has been sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameAssertions {
    /// The term and candidate of the vote that the frame carries, if any.
    pub vote: Option<(u64, u64)>,
    /// The index of the last entry that the sender reports as durable.
    pub last: Option<u64>,
}

impl FrameAssertions {
    /// Extracts the vote and log position from an encoded request frame.
    pub fn from_request(frame: &[u8]) -> Option<Self> {
        inspect_request(frame).map(Self::of)
    }

    /// Extracts the vote and log position from an encoded response frame.
    pub fn from_response(frame: &[u8]) -> Option<Self> {
        inspect_response(frame).map(Self::of)
    }

    fn of((durable_state, vote): (DurableState, Option<VoteRecord>)) -> Self {
        Self { vote: vote.map(|vote| (vote.term, vote.voted_for.get())), last: durable_state.last.map(|last| last.index) }
    }
}

/// An error from reading a stopped replica's files.
#[derive(Debug, thiserror::Error)]
pub enum StoredStateError {
    /// The files cannot be opened. A replica that starts on them fails with the same error.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A log entry cannot be applied on top of the stored snapshot. A replica that starts on this store would halt.
    #[error("entry {index} cannot be applied")]
    Apply {
        index: u64,
        #[source]
        source: crate::state::EntryApplyError,
    },
}

impl StoredState {
    /// Reads the files of a replica that is not running.
    ///
    /// # Errors
    /// [`StoredStateError`] if a replica would refuse these files.
    pub fn read(config: &ConsensusConfig, cluster: &ClusterFile) -> Result<Self, StoredStateError> {
        let OpenedFiles { disk, anchor } = OpenedFiles::new(config, cluster)?;
        let (database, log) = Database::open(Box::new(disk)).map_err(OpenError::from)?;
        let id = cluster.cluster_id_bytes().map_err(OpenError::from)?;
        let identity = database.identity(id, config.replica).map_err(OpenError::from)?;
        let vote: Option<VoteRecord> = database.vote().map_err(OpenError::from)?;
        let durable_state = DurableState { vote, last: log.last_stored() };
        let raft_id = identity.map_or(RaftId::of_founder(config.replica), |identity| identity.id);
        let anchored = anchor.and_then(|anchor| anchor.read(raft_id));
        let store_boots = database.boot_history().map_err(OpenError::from)?;
        let continuity = continuity(anchored.as_ref(), &store_boots, &durable_state, &log);
        if let Some(refusal) = StartRefusal::from_anchor(config.replica, &continuity, &durable_state) {
            return Err(OpenError::from(refusal).into());
        }
        let snapshot = database.snapshot().map_err(OpenError::from)?;
        let snapshot_bytes = snapshot.as_ref().map_or(0, Bytes::len);
        let state = state(&database, snapshot)?;
        let last = log.last_stored();
        Ok(Self {
            proven: matches!(continuity, Continuity::Proven(_)),
            term: durable_state.term(),
            candidate: vote.filter(|vote| !vote.committed).map(|vote| vote.voted_for.get()),
            last: durable_state.place(),
            chain: last.map(|last| *last.chain.as_bytes()),
            snapshot_bytes,
            duties: state.guard().duties().map(|(duty, root)| (*duty, *root)).collect(),
        })
    }
}

/// Returns the state after applying every log entry, committed or not, on top of the snapshot.
fn state(database: &Database, snapshot: Option<Bytes>) -> Result<ReplicatedState, StoredStateError> {
    let mut state = match snapshot {
        Some(bytes) => ReplicatedState::decode(&bytes)
            .map_err(|source| OpenError::from(StoreError::Snapshot { source: Box::new(source) }))?,
        None => ReplicatedState::default(),
    };
    let first = state.applied().map_or(0, |applied| applied.index + 1);
    for stored in database.entries(first) {
        let entry = stored.map_err(OpenError::from)?.entry;
        let index = entry.index;
        state.apply(&entry, None).map_err(|source| StoredStateError::Apply { index, source })?;
    }
    Ok(state)
}
