//! What a replica's files hold, read as its start reads them.

use std::collections::BTreeMap;

use bytes::Bytes;
use ollin_guard::Duty;
use ollin_link::ClusterFile;
use ollin_protocol::units::SigningRoot;

use crate::config::ConsensusConfig;
use crate::incarnation::RaftId;
use crate::log::{OpenError, Opened};
use crate::raft::VoteRecord;
use crate::recovery::{Continuity, Promise, StartRefusal, continuity};
use crate::state::State;
use crate::store::{Database, StoreError};
use crate::transport::{answered, asked};

/// What a replica would start with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// Whether the local anchor proves that these are the files that the last process left. Otherwise a process that starts on them
    /// is recovering.
    pub proven: bool,
    /// The term of its vote.
    pub term: u64,
    /// For whom, where no leader of that term is known.
    pub candidate: Option<u64>,
    /// Term and index of its last entry.
    pub last: Option<(u64, u64)>,
    /// Chain after the last entry.
    pub chain: Option<[u8; 32]>,
    /// Bytes of its snapshot; 0 without one.
    pub snapshot_bytes: usize,
    /// Every duty that its snapshot and log bind, and to which root.
    pub duties: BTreeMap<Duty, SigningRoot>,
}

/// What others may rely on once a frame has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Word {
    /// Term and candidate of the vote that it gives.
    pub vote: Option<(u64, u64)>,
    /// Index of the last entry that its sender has made durable, by its own word.
    pub last: Option<u64>,
}

impl Word {
    /// Reads it from an encoded request.
    pub fn asked(frame: &[u8]) -> Option<Self> {
        asked(frame).map(Self::of)
    }

    /// Reads it from an encoded answer.
    pub fn answered(frame: &[u8]) -> Option<Self> {
        answered(frame).map(Self::of)
    }

    fn of((promise, vote): (Promise, Option<VoteRecord>)) -> Self {
        Self { vote: vote.map(|vote| (vote.term, vote.voted_for.get())), last: promise.last.map(|last| last.index) }
    }
}

/// Why files were not read.
#[derive(Debug, thiserror::Error)]
pub enum HoldingError {
    /// A replica that starts on them says so.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The log and the snapshot do not fit together: a replica that starts on them halts.
    #[error("entry {index} cannot be applied")]
    Apply {
        /// Which.
        index: u64,
        /// Why.
        #[source]
        source: crate::state::ApplyError,
    },
}

impl Holding {
    /// Reads the files of a replica that is not running.
    ///
    /// # Errors
    /// [`HoldingError`]: such files are refused.
    pub fn read(config: &ConsensusConfig, cluster: &ClusterFile) -> Result<Self, HoldingError> {
        let Opened { disk, anchor } = Opened::new(config, cluster)?;
        let (database, log) = Database::open(Box::new(disk)).map_err(OpenError::from)?;
        let id = cluster.cluster_id_bytes().map_err(OpenError::from)?;
        let identity = database.identity(id, config.replica).map_err(OpenError::from)?;
        let vote: Option<VoteRecord> = database.vote().map_err(OpenError::from)?;
        let promise = Promise { vote, last: log.last_promised() };
        let raft_id = identity.map_or(RaftId::of_founder(config.replica), |identity| identity.id);
        let anchored = anchor.and_then(|anchor| anchor.read(raft_id));
        let descent = database.descent().map_err(OpenError::from)?;
        let continuity = continuity(anchored.as_ref(), &descent, &promise, &log);
        if let Some(refusal) = StartRefusal::of_anchor(config.replica, &continuity, &promise) {
            return Err(OpenError::from(refusal).into());
        }
        let snapshot = database.snapshot().map_err(OpenError::from)?;
        let snapshot_bytes = snapshot.as_ref().map_or(0, Bytes::len);
        let state = state(&database, snapshot)?;
        let last = log.last_promised();
        Ok(Self {
            proven: matches!(continuity, Continuity::Proven(_)),
            term: promise.term(),
            candidate: vote.filter(|vote| !vote.committed).map(|vote| vote.voted_for.get()),
            last: promise.place(),
            chain: last.map(|last| *last.chain.as_bytes()),
            snapshot_bytes,
            duties: state.guard().duties().map(|(duty, root)| (*duty, *root)).collect(),
        })
    }
}

/// Snapshot and log, all of it applied.
fn state(database: &Database, snapshot: Option<Bytes>) -> Result<State, HoldingError> {
    let mut state = match snapshot {
        Some(bytes) => {
            State::decode(&bytes).map_err(|source| OpenError::from(StoreError::Snapshot { source: Box::new(source) }))?
        }
        None => State::default(),
    };
    let first = state.applied().map_or(0, |applied| applied.index + 1);
    for stored in database.entries(first) {
        let entry = stored.map_err(OpenError::from)?.entry;
        let index = entry.index;
        state.apply(&entry, None).map_err(|source| HoldingError::Apply { index, source })?;
    }
    Ok(state)
}
