//! The handle of the signing log.

mod accounted;
mod admit;
mod attempts;
mod claim;
mod close;
mod create;
mod drop_in;
mod error;
mod evidence;
mod horizon;
mod members;
mod open;
mod order;
mod rejoin;
mod relay;
#[cfg(test)]
pub(crate) mod tests;
mod upgrade;
mod watch;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_guard::interchange::{ExportRefusal, Interchange};
use ollin_guard::{AttesterState, Bound, Duty, GuardCommand, Usage};
use ollin_link::{ClusterFile, Question, Service};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch as channel};
use tokio_util::sync::CancellationToken;

use crate::admission::Enlistment;
use crate::audit::{AuditHead, AuditPage};
use crate::config::ConsensusConfig;
use crate::incarnation::RaftId;
use crate::leadership::Leadership;
use crate::outcome::CommandError;
use crate::raft::Raft;
use crate::recovery::Memory;
use crate::role::{LogIndex, Role, Term};
use crate::runtime::{self, JoinHandle};
use crate::store::{Progress, SharedState, StateMachine};
use crate::submission;
use crate::transport::{Client, Link, Order, Shared};
use crate::view::{ClusterView, MemberView};
use crate::writer::Writer;

use horizon::Horizon;

pub use accounted::{Accounted, Unaccounted};
pub use claim::ClaimRequest;
pub use drop_in::{DropIn, DutyRecord, HoldError, Unready};
pub use error::{AttemptError, ClaimError, ClaimRejection, CreateError, InvalidClaim, OpenError, ProceedError, SendRefusal};
#[cfg(any(test, feature = "simulation"))]
pub(crate) use open::Opened;
pub use open::Parts;

/// How long the store may take to close.
const CLOSE: Duration = Duration::from_secs(5);

/// One replica of the signing log. Cheap to clone; all clones are the same replica.
#[derive(Clone)]
pub struct SigningLog {
    inner: Arc<Inner>,
}

/// Everything that the clones share.
struct Inner {
    config: ConsensusConfig,
    cluster: ClusterFile,
    raft: openraft::Raft<Raft, StateMachine>,
    state: SharedState,
    progress: Progress,
    shared: Shared,
    client: Client,
    leadership: Arc<Leadership>,
    role: channel::Receiver<Role>,
    writer: Arc<Writer>,
    horizon: Arc<Horizon>,
    enlistment: Enlistment,
    /// To the task that changes the members.
    orders: mpsc::Sender<Order>,
    admitted: channel::Receiver<bool>,
    stop: CancellationToken,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    closed: channel::Receiver<()>,
}

/// What a duty is bound to in this replica's applied state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundDuty {
    /// The root.
    pub root: SigningRoot,
    /// The payload; `None` if it was dropped, or imported without one.
    pub payload: Option<DutyPayload>,
}

impl SigningLog {
    /// The levers of this replica's leadership.
    pub fn leadership(&self) -> &Leadership {
        &self.inner.leadership
    }

    /// Sets the latest slot for which claims are admitted: the slot of now + one L1 slot (safety rule R7). Until it is set for the
    /// first time every claim is [`ClaimRejection::TooEarly`]. It is set on every tick, on every replica, whether it acts or not, and
    /// only while the clock and L1 agree: a leader that must close the slots that have begun waits for it. It need not rise.
    pub fn set_slot_horizon(&self, latest: Slot) {
        self.inner.horizon.set(latest, crate::runtime::now());
        self.inner.shared.recovery.demands().saw(latest);
    }

    /// Stops claims and closings until the horizon is set again: the clock and L1 contradict each other.
    pub fn forget_slot_horizon(&self) {
        self.inner.horizon.forget();
    }

    /// The floor for an attester that comes, goes or thaws. `begun` is the last slot that our own engines may have begun anywhere;
    /// official nodes build further ahead. `binding` is the usage of an attester that is about to be bound.
    pub fn with_lead(&self, begun: Slot, binding: Usage) -> Slot {
        self.inner.state.read().with_lead(begun, binding)
    }

    /// Whether official nodes build that attester's duties, and our own engines must not.
    pub fn is_drop_in(&self, attester: &Address) -> bool {
        self.inner.state.read().guard().attester(attester).is_some_and(|standing| standing.usage == Usage::DropIn)
    }

    /// The log as official nodes use it.
    pub fn drop_in(&self) -> DropIn {
        DropIn { log: self.clone() }
    }

    /// What `duty` is bound to, as far as this replica has applied the log.
    pub fn bound(&self, duty: &Duty) -> Option<BoundDuty> {
        self.inner.state.read().guard().bound(duty).as_ref().map(BoundDuty::from)
    }

    /// The duties that are bound in `slot`, as far as this replica has applied the log.
    pub fn duties_in_slot(&self, slot: Slot) -> Vec<Duty> {
        self.inner.state.read().guard().bound_in_slot(slot).map(|(duty, _)| *duty).collect()
    }

    /// Adds an attester for the cluster's own engines; nothing is bound for it at or below `floor`.
    ///
    /// # Errors
    /// [`CommandError`]; the guard rejects one that is bound, or was ever released.
    pub async fn add_attester(&self, attester: Address, floor: Slot, deadline: Instant) -> Result<(), CommandError> {
        let usage = Usage::Native;
        self.command(GuardCommand::AddAttester { attester, usage, floor }, deadline).await
    }

    /// Gives an attester up after `last_slot`, irrevocably: whoever takes the key over signs above it.
    ///
    /// # Errors
    /// [`CommandError`]; the guard rejects a last slot below a bound one, and any other than that of an earlier release.
    pub async fn release_attester(&self, attester: Address, last_slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(GuardCommand::ReleaseAttester { attester, last_slot }, deadline).await
    }

    /// What this replica holds of its attesters, or of some, for the next holder of their keys.
    ///
    /// # Errors
    /// [`ExportRefusal`].
    pub fn export(&self, only: Option<&BTreeSet<Address>>) -> Result<Interchange, ExportRefusal> {
        Interchange::of(self.inner.state.read().guard(), only)
    }

    /// The last slot in which nothing more is granted, since the cluster's memory had a gap.
    pub fn closed(&self) -> Option<Slot> {
        self.inner.state.read().guard().closed()
    }

    /// Every attester ever bound, with its standing.
    pub fn attesters(&self) -> Vec<(Address, AttesterState)> {
        let state = self.inner.state.read();
        state.guard().attesters().map(|(address, standing)| (*address, *standing)).collect()
    }

    /// Every bound duty with its root, as far as this replica has applied the log.
    pub fn duties(&self) -> Vec<(Duty, SigningRoot)> {
        let state = self.inner.state.read();
        state.guard().duties().map(|(duty, root)| (*duty, *root)).collect()
    }

    /// The audit's head, as far as this replica has applied the log.
    pub fn audit_head(&self) -> AuditHead {
        self.inner.state.read().audit().head()
    }

    /// The audit's records after `head`, if it has ever been this audit's.
    pub fn audit_since(&self, head: &AuditHead) -> Option<AuditPage> {
        self.inner.state.read().audit().since(head)
    }

    /// The audit's records from `number` on, as far as the state keeps them.
    pub fn audit_page(&self, number: u64) -> AuditPage {
        self.inner.state.read().audit().page(number)
    }

    /// Forgets records at or below `slot`, and refuses every claim there; applied as far as the guard's rules allow.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn raise_watermark(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(GuardCommand::RaiseWatermark { slot }, deadline).await
    }

    /// Binds nothing new at or below `slot`.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn raise_floor(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(GuardCommand::RaiseFloor { slot }, deadline).await
    }

    /// Forgets payloads at or below `slot`; applied as far as the guard's rules allow.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn drop_payloads(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(GuardCommand::DropPayloads { slot }, deadline).await
    }

    async fn command(&self, command: GuardCommand, deadline: Instant) -> Result<(), CommandError> {
        Ok(self.inner.writer.submit(submission::guard(command), deadline).await??)
    }

    /// Whether this replica acts. Being `Active` permits work; only a grant permits a signature.
    pub fn role(&self) -> channel::Receiver<Role> {
        self.inner.role.clone()
    }

    /// The last applied index, 0 before the first.
    pub fn applied(&self) -> channel::Receiver<u64> {
        self.inner.progress.applied.subscribe()
    }

    /// Set when this replica, whose store had no Raft id, was added: it must be opened anew to take it.
    pub fn admitted(&self) -> channel::Receiver<bool> {
        self.inner.admitted.clone()
    }

    /// How far this process's memory can be relied on: until it is [`Memory::Whole`] or [`Memory::Doubtful`] it takes no part.
    pub fn memory(&self) -> channel::Receiver<Memory> {
        self.inner.shared.recovery.watch_memory()
    }

    /// An operator's word that a replica that the roll call waits for, or whose newest entries this one lacks, is down, and stays so: it
    /// is no longer waited for, and the slots that have begun are closed instead (safety rule R7).
    ///
    /// # Errors
    /// [`ProceedError`]: this process waits for nobody, or not for that one.
    pub fn proceed_without(&self, replica: ReplicaId) -> Result<(), ProceedError> {
        let recovery = &self.inner.shared.recovery;
        let missing = recovery.missing();
        if missing.is_empty() && recovery.memory() != Memory::Recovering {
            return Err(ProceedError::NotRecovering { replica: self.inner.config.replica });
        }
        let Some((id, _)) = missing.iter().find(|(_, name)| **name == replica) else {
            return Err(ProceedError::NotMissing { replica, missing: missing.into_values().collect() });
        };
        recovery.excuse(*id);
        Ok(())
    }

    /// The link of a service, and from now on the questions that come over it.
    pub fn link(&self, service: Service) -> (Link, mpsc::Receiver<Question>) {
        let Inner { shared, client, .. } = &*self.inner;
        (Link { service, shared: shared.clone(), client: client.clone() }, shared.services.open(service))
    }

    /// The cluster's id, 32 hexadecimal digits.
    pub fn cluster_id(&self) -> &str {
        &self.inner.cluster.cluster_id
    }

    /// This replica's stable name.
    pub fn replica(&self) -> ReplicaId {
        self.inner.config.replica
    }

    /// What this replica knows of the cluster.
    pub fn view(&self) -> ClusterView {
        let inner = &self.inner;
        let metrics = inner.raft.metrics().borrow_watched().clone();
        let state = inner.state.read();
        ClusterView {
            cluster_id: inner.cluster.cluster_id.clone(),
            replica: inner.config.replica,
            raft_id: inner.shared.me.raft_id,
            phase: state.guard().phase(),
            rules: state.rules(),
            supported: inner.config.rules,
            leader: metrics.current_leader.and_then(|id| inner.shared.name(id)),
            term: Term::new(metrics.current_term),
            last_log: metrics.last_log_index.map(LogIndex::new),
            committed: metrics.cluster_committed.map(|id| LogIndex::new(id.index)),
            applied: state.applied().map(|applied| LogIndex::new(applied.index)),
            floor: state.guard().floor(),
            closed: state.guard().closed(),
            memory: inner.shared.recovery.memory(),
            waits_for: self.inner.shared.recovery.missing().into_values().collect(),
            diverged: self.inner.shared.dissenters(),
            watermark: state.guard().watermark(),
            members: MemberView::all(&metrics, &inner.shared),
            frozen: state.guard().attesters().filter_map(|(_, standing)| standing.frozen).collect(),
            halted: inner.shared.halt.reason(),
            binding: state.guard().binding(),
            family: state.family(),
        }
    }

    /// What the log has led to here, for those who compare replicas.
    #[cfg(any(test, feature = "simulation"))]
    pub fn digest(&self) -> Option<crate::simulation::StateDigest> {
        crate::simulation::StateDigest::of(&self.inner.state.read())
    }

    /// The voters' Raft ids under each membership by which an entry that was applied a moment ago may have been committed: the last one
    /// that this replica has applied, and the last one in its log, which counts from when it is there. Each is two sets while one
    /// configuration gives way to another.
    #[cfg(any(test, feature = "simulation"))]
    pub fn voters(&self) -> [Vec<BTreeSet<RaftId>>; 2] {
        let applied = self.inner.state.read().membership().membership.configurations.clone();
        let in_log = self.inner.raft.metrics().borrow_watched().membership_config.membership().get_joint_config().clone();
        [applied, in_log]
    }

    /// Hands leadership over if it can, stops Raft and the listener, and closes the store. In bounded time.
    pub async fn shutdown(&self) {
        self.hand_over_at_shutdown().await;
        self.stop().await;
    }

    async fn hand_over_at_shutdown(&self) {
        if self.inner.shared.halt.is_halted() || self.leadership().leaderless().is_some() {
            return;
        }
        let Some(to) = self.leadership().best_successor() else { return };
        if let Err(error) = self.leadership().hand_over(to).await {
            tracing::warn!(%error, "leadership was not handed over");
        }
    }

    async fn stop(&self) {
        let inner = &self.inner;
        inner.stop.cancel();
        if let Err(error) = inner.raft.shutdown().await {
            tracing::warn!(%error, "raft did not end in order");
        }
        let tasks = std::mem::take(&mut *inner.tasks.lock());
        for task in tasks {
            if let Err(error) = task.await {
                tracing::warn!(%error, "a task of the signing log did not end in order");
            }
        }
        wait_until_closed(inner.closed.clone()).await;
    }
}

/// Until the store is closed, and its directory free for the next process.
async fn wait_until_closed(mut closed: channel::Receiver<()>) {
    // `changed` fails when it is; nothing is ever sent.
    if runtime::timeout(CLOSE, closed.changed()).await.is_err() {
        tracing::warn!("the store is still in use after the signing log has stopped");
    }
}

impl From<&Bound<'_>> for BoundDuty {
    fn from(bound: &Bound<'_>) -> Self {
        let payload = bound.payload.and_then(|bytes| {
            let decoded = DutyPayload::decode(bytes);
            // Imported or foreign records may hold bytes of another making; the root alone still binds.
            decoded.inspect_err(|error| tracing::error!(%error, root = %bound.root, "a bound payload cannot be read")).ok()
        });
        Self { root: bound.root, payload }
    }
}
