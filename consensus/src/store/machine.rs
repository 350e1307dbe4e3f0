//! Implements openraft's state machine. The applied state is kept in memory, and its snapshots are stored on disk.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use super::database::Database;
use super::disk::DiskBatch;
use super::sync::SyncQueue;
use crate::failpoint;
use crate::primitives::chain::{ChainIndex, Position, TermIndex};
use crate::primitives::halt::HaltSwitch;
use crate::primitives::rules::SupportedRules;
use crate::raft::{ApplyReply, LogId, Raft, RaftMembership, RaftSnapshot, SnapshotMeta, log_id};
use crate::state::ReplicatedState;
use crate::state::entry::{EntryBody, LogEntry};

/// The applied state, shared behind a lock. A lock fits better than a channel to an owning task, because there is one writer and
/// many short reads, none of them across an await.
pub(crate) type SharedState = Arc<RwLock<ReplicatedState>>;

/// Watch channels that let tasks wait for the state machine to advance.
#[derive(Clone, Debug)]
pub(crate) struct ApplyProgress {
    /// The index of the last applied entry, or 0 before the first.
    pub(crate) applied: Arc<watch::Sender<u64>>,
    /// The number of snapshots that were received and installed in place of entries.
    pub(crate) installed: Arc<watch::Sender<u64>>,
    /// The last closing that this process has applied, or the end of the installed snapshot that contains it. It changes while the
    /// state is locked, so whoever has seen the closing in the state sees it here too.
    pub(crate) last_closing: Arc<watch::Sender<Option<TermIndex>>>,
}

impl ApplyProgress {
    pub(crate) fn new() -> Self {
        Self { applied: Arc::default(), installed: Arc::default(), last_closing: Arc::default() }
    }
}

/// A handle that writes snapshots to the database.
#[derive(Clone)]
struct Snapshots {
    database: Arc<Database>,
    sync: SyncQueue,
    /// The last log id in the newest snapshot that this process has stored. It keeps an older snapshot from overwriting a newer
    /// snapshot. The lock is held for one comparison and one write to RocksDB.
    newest: Arc<Mutex<Option<LogId>>>,
}

/// The Raft state machine, which applies committed entries and builds and installs snapshots.
pub(crate) struct StateMachine {
    snapshots: Snapshots,
    chain: Arc<RwLock<ChainIndex>>,
    state: SharedState,
    progress: ApplyProgress,
    halt: HaltSwitch,
    rules: SupportedRules,
}

/// A copy of the state at one log index, from which a snapshot is built and stored.
pub(crate) struct SnapshotBuilder {
    snapshots: Snapshots,
    state: ReplicatedState,
}

/// The reason why a received snapshot must not be installed.
#[derive(Debug, thiserror::Error)]
enum SnapshotRefused {
    #[error("the snapshot ends at {}, but was announced to end at {}", describe(.found.as_ref()), describe(.announced.as_ref()))]
    Misplaced { found: Option<LogId>, announced: Option<LogId> },
    #[error("the snapshot and the local log hold different histories at entry {index} of term {term}")]
    Diverged { term: u64, index: u64 },
}

impl StateMachine {
    pub(crate) fn new(
        database: Arc<Database>,
        chain: Arc<RwLock<ChainIndex>>,
        state: SharedState,
        sync: SyncQueue,
        progress: ApplyProgress,
        halt: HaltSwitch,
        rules: SupportedRules,
    ) -> Self {
        let snapshots = Snapshots { database, sync, newest: Arc::default() };
        Self { snapshots, chain, state, progress, halt, rules }
    }

    /// Returns the same state machine, but one that does not compare the entries that it applies with the log.
    #[cfg(test)]
    pub(super) fn without_log(self) -> Self {
        Self { chain: Arc::default(), ..self }
    }

    /// Changes the state, and records it if the change contains a closing. Each closing settles a demand, and closes
    /// nothing before the cluster is open.
    fn change_state<T>(&self, change: impl FnOnce(&mut ReplicatedState) -> T) -> T {
        let mut state = self.state.write();
        let last_settled = state.settled().back().copied();
        let result = change(&mut state);
        if state.settled().back().copied() != last_settled && state.guard().closed().is_some() {
            self.progress.last_closing.send_replace(state.applied().map(|applied| (applied.term, applied.index)));
        }
        result
    }

    /// Halts the replica because an entry or snapshot cannot be applied. Continuing would apply later entries to a different
    /// state than on the other replicas.
    fn stop(&self, error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
        let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
        self.halt.halt(format!("{error}{cause}"));
        io::Error::other(error)
    }
}

fn meta(state: &ReplicatedState) -> io::Result<SnapshotMeta> {
    let last_log_id = state.applied().map(|applied| log_id(applied.term, applied.index));
    let last_membership = membership(state)?;
    Ok(SnapshotMeta { last_log_id, last_membership })
}

fn membership(state: &ReplicatedState) -> io::Result<RaftMembership> {
    let stored = state.membership();
    if stored.set_by.is_none() {
        return Ok(RaftMembership::default());
    }
    stored.clone().into_raft().map_err(io::Error::other)
}

impl Snapshots {
    /// Stores a snapshot that ends at `last`, unless a newer snapshot is already stored. This can happen because openraft may
    /// install one snapshot while it builds another, and it then purges the entries that the older snapshot would need.
    async fn store(&self, last: Option<LogId>, bytes: &Bytes) -> io::Result<()> {
        {
            let mut newest = self.newest.lock();
            if last >= *newest {
                let mut batch = DiskBatch::default();
                self.database.put_snapshot(&mut batch, bytes);
                self.database.write(batch).map_err(io::Error::other)?;
                *newest = last;
            }
        }
        self.sync.barrier().await.map_err(io::Error::other)
    }
}

impl RaftStateMachine<Raft> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, RaftMembership)> {
        let state = self.state.read();
        let applied = state.applied().map(|applied| log_id(applied.term, applied.index));
        Ok((applied, membership(&state)?))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Raft>>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let entry = LogEntry::from(&entry);
            let known = self.chain.read().at(entry.index).filter(|held| held.term == entry.term);
            let applied = self.change_state(|state| state.apply_as(self.rules, &entry, known));
            let answer = applied.map_err(|error| self.stop(error))?;
            self.progress.applied.send_replace(entry.index);
            if let Some(responder) = responder {
                if matches!(&entry.body, EntryBody::Membership(membership) if membership.configurations.len() > 1) {
                    failpoint::reach("joint-applied", Slot::new(0)).await;
                }
                responder.send(ApplyReply(answer.map(Arc::new)));
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder { snapshots: self.snapshots.clone(), state: self.state.read().clone() }
    }

    async fn install_snapshot(&mut self, announced: &SnapshotMeta, snapshot: Bytes) -> io::Result<()> {
        let state = ReplicatedState::decode(&snapshot).map_err(io::Error::other)?;
        let found = meta(&state)?;
        if found != *announced {
            let (found, announced) = (found.last_log_id, announced.last_log_id);
            return Err(io::Error::other(SnapshotRefused::Misplaced { found, announced }));
        }
        if let Some(position @ Position { term, index, .. }) = state.applied()
            && self.chain.read().contradicts(&position)
            && !planted(Fault::SnapshotOfOtherHistory)
        {
            return Err(self.stop(SnapshotRefused::Diverged { term, index }));
        }
        failpoint::reach("snapshot-received", Slot::new(0)).await;
        self.snapshots.store(found.last_log_id, &snapshot).await?;
        let applied = state.applied().map_or(0, |applied| applied.index);
        self.change_state(|current| *current = state);
        self.progress.installed.send_modify(|count| *count += 1);
        self.progress.applied.send_replace(applied);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        let Some(bytes) = self.snapshots.database.snapshot().map_err(io::Error::other)? else {
            return Ok(None);
        };
        let state = ReplicatedState::decode(&bytes).map_err(io::Error::other)?;
        Ok(Some(Snapshot { meta: meta(&state)?, snapshot: bytes }))
    }
}

impl RaftSnapshotBuilder<Raft> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let bytes = Bytes::from(self.state.encode());
        let meta = meta(&self.state)?;
        self.snapshots.store(meta.last_log_id, &bytes).await?;
        Ok(Snapshot { meta, snapshot: bytes })
    }
}

/// Formats a snapshot's last log id for an error message, as in "entry 7 of term 2".
fn describe(last: Option<&LogId>) -> String {
    last.map(crate::raft::from_log_id)
        .map_or_else(|| "no entry".to_owned(), |(term, index)| format!("entry {index} of term {term}"))
}
