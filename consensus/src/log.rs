//! [`SigningLog`], the handle through which the rest of the program uses a replica of the signing log.

mod accounted;
mod admit;
mod attempts;
mod attester_batch;
mod claim;
mod close;
mod create;
mod drop_in;
mod error;
mod evidence;
pub(crate) mod grant;
mod horizon;
mod leader_request;
mod members;
pub(crate) mod non_duty_grant;
mod open;
mod proposal_stop;
mod rejoin;
mod relay;
mod restore;
mod role_loop;
mod rollup_log;
pub(crate) mod signature;
mod slot_limit;
mod start;
#[cfg(test)]
pub(crate) mod tests;
mod unknown_attester;
mod upgrade;
mod vote_policy;
pub(crate) mod writer;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_guard::interchange::{ExportRefusal, Interchange};
use ollin_guard::{AttesterState, BoundRoot, Duty, GuardCommand, Usage};
use ollin_link::{ClusterFile, Inbox, Message, Service};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch as channel};
use tokio_util::sync::CancellationToken;

use crate::config::ConsensusConfig;
use crate::leadership::Leadership;
use crate::log::writer::CommandWriter;
use crate::log_error::CommandError;
use crate::pace::Pace;
use crate::primitives::incarnation::RaftId;
use crate::primitives::role::{LogIndex, Role, Term};
use crate::raft::Raft;
use crate::recovery::RecoveryStatus;
use crate::runtime::{self, JoinHandle};
use crate::state::audit::{AuditHead, AuditPage};
use crate::state::command::Command;
use crate::state::one_builder::PendingLaterClaims;
use crate::state::rollup::RollupParameters;
use crate::state::rollup_state::RollupKey;
use crate::state::submission;
use crate::store::{ApplyProgress, SharedState, StateMachine};
use crate::transport::admission::Enlistment;
use crate::transport::{ForwardedRequest, ServiceLink, TransportClient, TransportState};
use crate::view::{ClusterView, MemberView};

use horizon::ClaimHorizon;
use unknown_attester::UnknownAttesterQueue;

pub use accounted::{AccountedSignature, Unaccounted};
pub use claim::ClaimRequest;
pub use drop_in::{DropIn, DutyRecord, HoldError, NotReadyReason};
pub use error::{AttemptError, ClaimError, ClaimRejection, CreateError, InvalidClaim, OpenError, ProceedError, SendRefusal};
pub use horizon::NextL1Block;
#[cfg(any(test, feature = "simulation"))]
pub(crate) use open::OpenedFiles;
pub use open::SigningLogParts;
pub use rollup_log::RollupLog;
pub use slot_limit::{LimitError, SlotDoubt};
pub use unknown_attester::UnknownAttester;

/// The maximum time to wait for the store to close at shutdown.
const STORE_CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that a replica which shuts down waits for its successor. The pace does not stretch it, because a service manager's limit
/// does not follow the pace.
const SHUTDOWN_HAND_OVER_TIMEOUT: Duration = Duration::from_secs(4);

/// A handle to one replica of the signing log. It is cheap to clone, and all clones refer to the same replica.
///
/// Its duties and slots are those of the cluster's first rollup. [`Self::on_rollup`] gives access to the other rollups. A change
/// to an attester covers all rollups (safety rule R31).
#[derive(Clone)]
pub struct SigningLog {
    inner: Arc<Inner>,
}

struct Inner {
    config: ConsensusConfig,
    cluster: ClusterFile,
    raft: openraft::Raft<Raft, StateMachine>,
    state: SharedState,
    progress: ApplyProgress,
    shared: TransportState,
    client: TransportClient,
    leadership: Arc<Leadership>,
    role: channel::Receiver<Role>,
    writer: Arc<CommandWriter>,
    horizon: Arc<ClaimHorizon>,
    /// The reason why slots that are open may have to be closed, while no closing has been demanded yet.
    slot_doubt: Mutex<Option<SlotDoubt>>,
    /// The uptime before which this replica admits no claim after a new closing (safety rule R39).
    wait_after_boot: Mutex<Duration>,
    unknown_attesters: UnknownAttesterQueue,
    pending_later_claims: Mutex<PendingLaterClaims>,
    enlistment: Enlistment,
    /// The queue of membership changes and other requests that only the leader executes. One task handles them, one at a time.
    leader_requests: mpsc::Sender<ForwardedRequest>,
    admitted: channel::Receiver<bool>,
    stop: CancellationToken,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    closed: channel::Receiver<()>,
}

/// The root and payload that a duty is bound to in this replica's applied state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundDuty {
    /// The only signing root that may be signed for the duty.
    pub root: SigningRoot,
    /// The payload that the duty is bound to, or `None` if the log has since deleted it or the duty was imported without a
    /// payload.
    pub payload: Option<DutyPayload>,
}

impl SigningLog {
    pub fn leadership(&self) -> &Leadership {
        &self.inner.leadership
    }

    /// Returns how slowly the cluster works at present.
    pub fn pace(&self) -> Pace {
        self.inner.shared.pace.get()
    }

    /// Sets the horizon, the latest slot for which claims are accepted (safety rule R7). The horizon is the slot of the next L1
    /// block, and may be lower than the previous value. Until the first call, every claim fails with
    /// [`ClaimRejection::TooEarly`].
    ///
    /// Call this on every clock tick on every replica, leader or not, but only while the local clock agrees with L1. A leader
    /// that must close slots needs the horizon to know which slots have begun, and so waits for this call.
    pub fn set_slot_horizon(&self, next_block: impl Into<NextL1Block>) {
        let next_block = next_block.into();
        self.inner.horizon.set(next_block, crate::runtime::now());
        self.inner.shared.recovery.demands().record_horizon(next_block.slot);
    }

    /// Sets the horizon like [`Self::set_slot_horizon`], from a time that may lag behind the true time. Claims are accepted, but
    /// there is no slot limit, because a closing or a floor by such a time could miss slots that have begun.
    pub fn set_slot_horizon_for_claims_only(&self, next_block: NextL1Block) {
        self.inner.horizon.set_for_claims_only(next_block);
        self.inner.shared.recovery.demands().record_horizon(next_block.slot);
    }

    /// Returns the lowest horizon under which every duty in this replica's applied state could have been claimed. A clock that
    /// gives a lower horizon is behind a clock that the cluster has already used.
    pub fn horizon_of_bound_duties(&self) -> Option<Slot> {
        self.inner.state.read().horizon_of_bound_duties()
    }

    /// Clears the horizon, for use when the local clock and L1 disagree. No claims are accepted and no slots are closed until it
    /// is set again.
    pub fn forget_slot_horizon(&self) {
        self.inner.horizon.forget();
    }

    /// Checks whether `attester` is bound to official nodes (drop-in). Ollin's own sequencer and validator must not work for such
    /// an attester.
    pub fn is_drop_in(&self, attester: &Address) -> bool {
        self.inner.state.read().guard().attester(attester).is_some_and(|attester_entry| attester_entry.usage == Usage::DropIn)
    }

    /// Returns the rollup's parameters, if a leader has recorded them.
    pub fn rollup_parameters(&self) -> Option<RollupParameters> {
        self.inner.state.read().rollup(RollupKey::First).parameters
    }

    /// Records the rollup's parameters, unless the log holds them already. Does nothing before rules version 5.
    ///
    /// # Errors
    /// [`CommandError`]. Retrying is safe.
    pub async fn record_rollup_parameters(&self, parameters: RollupParameters, deadline: Instant) -> Result<(), CommandError> {
        self.first_rollup().record_parameters(parameters, deadline).await
    }

    /// Returns the interface through which official nodes use the signing log.
    pub fn drop_in(&self) -> DropIn {
        self.first_rollup().drop_in()
    }

    /// Returns the root and payload that `duty` is bound to in this replica's applied state.
    pub fn bound(&self, duty: &Duty) -> Option<BoundDuty> {
        self.first_rollup().bound(duty)
    }

    /// Returns the duties of `slot` that are bound in this replica's applied state.
    pub fn duties_in_slot(&self, slot: Slot) -> Vec<Duty> {
        self.first_rollup().duties_in_slot(slot)
    }

    /// Releases an attester irrevocably after `last_slot`. The next user of its key may sign in later slots.
    ///
    /// # Errors
    /// [`CommandError`]. The guard rejects a `last_slot` that is below a bound slot, or that differs from the slot of an earlier
    /// release.
    pub async fn release_attester(&self, attester: Address, last_slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(GuardCommand::ReleaseAttester { attester, last_slot }, deadline).await
    }

    /// Exports this replica's signing history as an interchange file for the next user of the keys. `only` limits the export to
    /// the given attesters.
    ///
    /// # Errors
    /// [`ExportRefusal`].
    pub fn export(&self, only: Option<&BTreeSet<Address>>) -> Result<Interchange, ExportRefusal> {
        self.first_rollup().export(only)
    }

    /// Returns the last closed slot, if any. Nothing is granted at or below it, because the cluster may have lost claims for
    /// those slots.
    pub fn closed(&self) -> Option<Slot> {
        self.inner.state.read().guard().closed()
    }

    /// Returns every attester that was ever bound, with its current state.
    pub fn attesters(&self) -> Vec<(Address, AttesterState)> {
        self.first_rollup().attesters()
    }

    /// Returns the state of an attester, or `None` if it was never bound.
    pub fn attester(&self, address: &Address) -> Option<AttesterState> {
        self.first_rollup().attester(address)
    }

    /// Returns every duty that is bound in this replica's applied state, with its root.
    pub fn duties(&self) -> Vec<(Duty, SigningRoot)> {
        self.first_rollup().duties()
    }

    /// Returns the number of duties that are bound in this replica's applied state, on all rollups together.
    pub fn live_duties(&self) -> usize {
        self.inner.state.read().live_duties()
    }

    /// Returns the head of the audit trail in this replica's applied state, which is the number of records and the hash that
    /// covers them all.
    pub fn audit_head(&self) -> AuditHead {
        self.inner.state.read().audit().head()
    }

    /// Returns the audit records that follow `head`. The replicated state keeps only the newest part of the audit trail, and the
    /// result is `None` if `head` is not in that part.
    pub fn audit_since(&self, head: &AuditHead) -> Option<AuditPage> {
        self.inner.state.read().audit().since(head)
    }

    /// Returns the audit records from record `number` onwards. The replicated state keeps only the newest part of the audit
    /// trail, so older records are left out.
    pub fn audit_page(&self, number: u64) -> AuditPage {
        self.inner.state.read().audit().page(number)
    }

    /// Raises the watermark to `slot`, or as far as the guard's rules allow. The guard removes its records at or below the
    /// watermark and refuses every claim there.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn raise_watermark(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.first_rollup().raise_watermark(slot, deadline).await
    }

    /// Raises the floor to `slot`, so that no new duty can be bound at or below it.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn raise_floor(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.command(GuardCommand::RaiseFloor { slot }, deadline).await
    }

    /// Deletes the payloads of duties at or below `slot` from the replicated state, as far as the guard's rules allow. The duties
    /// stay bound to their roots.
    ///
    /// # Errors
    /// [`CommandError`].
    pub async fn drop_payloads(&self, slot: Slot, deadline: Instant) -> Result<(), CommandError> {
        self.first_rollup().drop_payloads(slot, deadline).await
    }

    async fn command(&self, command: GuardCommand, deadline: Instant) -> Result<(), CommandError> {
        Ok(self.inner.writer.submit(submission::guard(Command::Guard(command)), deadline).await??)
    }

    /// Subscribes to this replica's role. An `Active` replica may work on duties, but it still needs a grant for every signature.
    pub fn role(&self) -> channel::Receiver<Role> {
        self.inner.role.clone()
    }

    /// Subscribes to the index of the last applied log entry, which is 0 before the first entry.
    pub fn applied(&self) -> channel::Receiver<u64> {
        self.inner.progress.applied.subscribe()
    }

    /// Subscribes to a flag that becomes true when the cluster has reserved a Raft id for this replica, whose store has none yet.
    /// The signing log must then be reopened, so that the store takes that id.
    pub fn admitted(&self) -> channel::Receiver<bool> {
        self.inner.admitted.clone()
    }

    /// Subscribes to this process's recovery status. The process does not participate in Raft until the status is
    /// [`RecoveryStatus::Whole`] or [`RecoveryStatus::Doubtful`].
    pub fn recovery_status(&self) -> channel::Receiver<RecoveryStatus> {
        self.inner.shared.recovery.watch_status()
    }

    /// Stops waiting for `replica`, which an operator has declared permanently down. This process may have been waiting for that
    /// replica's roll call response or for its newest entries. The slots that have begun are closed instead (safety rule R7).
    ///
    /// # Errors
    /// [`ProceedError`] if this process is not waiting for `replica`.
    pub fn proceed_without(&self, replica: ReplicaId) -> Result<(), ProceedError> {
        let recovery = &self.inner.shared.recovery;
        let missing = recovery.missing();
        if missing.is_empty() && recovery.status() != RecoveryStatus::Recovering {
            return Err(ProceedError::NotRecovering { replica: self.inner.config.replica });
        }
        let Some((id, _)) = missing.iter().find(|(_, name)| **name == replica) else {
            return Err(ProceedError::NotMissing { replica, missing: missing.into_values().collect() });
        };
        recovery.excuse(*id);
        Ok(())
    }

    /// Opens `service` for messages between replicas. Returns a link for sending requests and the inbox of the requests that
    /// arrive from now on.
    pub fn link<Request: Message, Response: Message>(
        &self,
        service: Service<Request, Response>,
    ) -> (ServiceLink<Request, Response>, Inbox<Request, Response>) {
        let Inner { shared, client, .. } = &*self.inner;
        (ServiceLink::new(service, shared, client), shared.services.open(service))
    }

    /// Checks whether this replica has halted. Its services still get requests then.
    pub fn is_halted(&self) -> bool {
        self.inner.shared.halt.is_halted()
    }

    /// Returns the cluster's id as 32 hexadecimal digits.
    pub fn cluster_id(&self) -> &str {
        &self.inner.cluster.cluster_id
    }

    /// Returns this replica's number from `cluster.json`, which stays the same when its Raft id changes.
    pub fn replica(&self) -> ReplicaId {
        self.inner.config.replica
    }

    /// Returns this replica's current view of the cluster, for status reports.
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
            memory: inner.shared.recovery.status(),
            waits_for: self.inner.shared.recovery.missing().into_values().collect(),
            diverged: self.inner.shared.diverged_replicas(),
            watermark: state.guard().watermark(),
            members: MemberView::all(&metrics, &inner.shared),
            retired_founders: state.roster().retired_founders(),
            frozen: state.guard().attesters().filter_map(|(_, attester_entry)| attester_entry.frozen).collect(),
            halted: inner.shared.halt.reason(),
            binding: state.guard().binding(),
            family: state.family(),
        }
    }

    /// Returns a digest of the applied state, which tests use to compare replicas. Returns `None` if no entry has been applied.
    #[cfg(any(test, feature = "simulation"))]
    pub fn digest(&self) -> Option<crate::simulation::StateDigest> {
        crate::simulation::StateDigest::of(&self.inner.state.read())
    }

    /// Returns the voters of two memberships, first the last applied and then the newest in the log. A recently applied entry may
    /// have been committed under either, because a membership takes effect as soon as it is in the log. Each membership has two
    /// sets of voters during a joint change, and otherwise one.
    #[cfg(any(test, feature = "simulation"))]
    pub fn voters(&self) -> [Vec<BTreeSet<RaftId>>; 2] {
        let applied = self.inner.state.read().membership().membership.configurations.clone();
        let in_log = self.inner.raft.metrics().borrow_watched().membership_config.membership().get_joint_config().clone();
        [applied, in_log]
    }

    /// Checks whether `replicas` include a majority of the voters. During a joint change, that must hold for both sets of voters.
    pub fn is_quorum(&self, replicas: &BTreeSet<ReplicaId>) -> bool {
        let membership = Arc::clone(&self.inner.raft.metrics().borrow_watched().membership_config);
        let membership = membership.membership();
        let is_included = |id: &&RaftId| membership.get_node(id).is_some_and(|member| replicas.contains(&member.name));
        let sets = membership.get_joint_config();
        !sets.is_empty() && sets.iter().all(|voters| voters.iter().filter(is_included).count() * 2 > voters.len())
    }

    /// Hands over leadership if possible, stops Raft and the listener, and closes the store. Finishes in bounded time.
    pub async fn shutdown(&self) {
        self.hand_over_at_shutdown().await;
        self.stop().await;
    }

    async fn hand_over_at_shutdown(&self) {
        if self.inner.shared.halt.is_halted() || self.leadership().time_since_leader_contact().is_some() {
            return;
        }
        let Some(to) = self.leadership().best_successor() else { return };
        match runtime::timeout(SHUTDOWN_HAND_OVER_TIMEOUT, self.leadership().hand_over(to)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::warn!(%error, "leadership was not handed over"),
            Err(_) => tracing::warn!(%to, "leadership was not handed over in the time that is left for stopping"),
        }
    }

    async fn stop(&self) {
        let inner = &self.inner;
        inner.stop.cancel();
        if let Err(error) = inner.raft.shutdown().await {
            tracing::warn!(%error, "raft did not shut down cleanly");
        }
        let tasks = std::mem::take(&mut *inner.tasks.lock());
        for task in tasks {
            if let Err(error) = task.await {
                tracing::warn!(%error, "a task of the signing log did not shut down cleanly");
            }
        }
        wait_until_closed(inner.closed.clone()).await;
    }
}

/// Waits up to `STORE_CLOSE_TIMEOUT` until the store is closed and another process can use its directory.
async fn wait_until_closed(mut closed: channel::Receiver<()>) {
    // Nothing is ever sent on this channel. `changed` returns an error once the store is closed and drops the sender.
    if runtime::timeout(STORE_CLOSE_TIMEOUT, closed.changed()).await.is_err() {
        tracing::warn!("the store is still in use after the signing log has stopped");
    }
}

impl From<&BoundRoot<'_>> for BoundDuty {
    fn from(bound: &BoundRoot<'_>) -> Self {
        let payload = bound.payload.and_then(|bytes| {
            let decoded = DutyPayload::decode(bytes);
            // An imported or foreign record may hold a payload in another format. The duty is still bound to its root.
            decoded.inspect_err(|error| tracing::error!(%error, root = %bound.root, "a bound payload cannot be read")).ok()
        });
        Self { root: bound.root, payload }
    }
}
