//! The loop that derives this replica's role from Raft's metrics and keeps the shared list of members up to date.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ollin_guard::SetupPhase;
use ollin_planted::{Fault, planted};
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, RaftMetrics, ServerState};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::close::SlotCloser;
use crate::membership::{MemberKind, MembershipRecord};
use crate::primitives::incarnation::Incarnation;
use crate::primitives::role::{LogIndex, Role, RoleAction, RoleEvent, Term};
use crate::raft::{Raft, from_log_id};
use crate::recovery::BootRecord;
use crate::runtime::{self, JoinHandle};
use crate::state::ReplicatedState;
use crate::store::{ApplyProgress, SharedState, StateMachine};
use crate::transport::{SetBy, TransportState};

/// The task that derives this replica's role and term from Raft's metrics and publishes them.
pub(super) struct RoleLoop {
    pub(super) raft: openraft::Raft<Raft, StateMachine>,
    pub(super) state: SharedState,
    pub(super) progress: ApplyProgress,
    pub(super) shared: TransportState,
    pub(super) closer: Arc<SlotCloser>,
    /// The kind of this replica (full or witness) according to `cluster.json`.
    pub(super) kind: MemberKind,
    /// True while a write or sync of the log is stalled. The replica must not grant then, because its own copy of a claim might
    /// exist only in memory.
    pub(super) stalled: watch::Receiver<bool>,
    pub(super) role: watch::Sender<Role>,
    pub(super) term: watch::Sender<Term>,
    pub(super) stop: CancellationToken,
}

impl RoleLoop {
    /// Updates the role until `stop` is cancelled. If the replica halts, shuts Raft down and only waits for `stop`.
    pub(super) async fn run(self) {
        let mut metrics = self.raft.metrics();
        let mut applied = self.progress.applied.subscribe();
        let mut halted = self.shared.halt.subscribe();
        let mut stalled = self.stalled.clone();
        let mut stopped = pin!(self.stop.cancelled());
        let mut closing: Option<JoinHandle<()>> = None;
        let mut known = None;
        loop {
            let demanded = self.observe(&metrics.borrow_and_update(), &mut known);
            if let Some((term, demands)) = demanded
                && closing.is_none()
            {
                let closer = Arc::clone(&self.closer);
                closing = Some(runtime::spawn(async move { closer.close(term, demands).await }));
            }
            if self.shared.halt.is_halted() {
                // The replica may have halted after `observe` ran, so step down explicitly.
                self.step(RoleEvent::Deposed);
                // Stop Raft, because a replica with an untrustworthy state must neither vote nor acknowledge entries.
                if let Err(error) = self.raft.shutdown().await {
                    tracing::error!(%error, "raft did not shut down cleanly");
                }
                // Stay alive in standby, so that the status can still be queried and the role channel stays open for its
                // subscribers.
                self.stop.cancelled().await;
                return;
            }
            tokio::select! {
                biased;
                () = stopped.as_mut() => break,
                changed = metrics.changed() => if changed.is_err() { break },
                _ = applied.changed() => {}
                _ = halted.changed() => {}
                changed = stalled.changed() => if changed.is_err() { break },
                Some(()) = ended(closing.as_mut()) => closing = None,
                // No event signals that the leader lease has expired, so check it at least four times per lease.
                () = runtime::sleep(self.lease() / 4) => {}
            }
        }
        self.step(RoleEvent::Deposed);
    }

    /// Updates the members, term and role from Raft's metrics. If this replica is the leader but must close slots before it
    /// becomes active, returns the term and the processes that demand the closing.
    ///
    /// `known` identifies the membership that was last copied from the metrics, so that it is not copied again on every
    /// heartbeat.
    fn observe(&self, metrics: &RaftMetrics<Raft>, known: &mut Option<SetBy>) -> Option<(Term, Vec<Incarnation>)> {
        if let Err(fatal) = &metrics.running_state
            && !self.stop.is_cancelled()
        {
            self.shared.halt.halt(format!("raft has stopped: {fatal}. Look at the disk, and start the replica again"));
        }
        let set_by = metrics.membership_config.log_id().as_ref().map(from_log_id);
        if *known != Some(set_by) {
            *known = Some(set_by);
            self.shared.set_members(set_by, MembershipRecord::from(metrics.membership_config.membership()));
        }
        self.term.send_if_modified(|term| {
            let changed = term.get() != metrics.current_term;
            *term = Term::new(metrics.current_term);
            changed
        });
        // A witness leads only to replicate and hand over (safety rule R11).
        let is_full = self.kind(metrics) == MemberKind::Full || planted(Fault::WitnessActs);
        let may_act = !self.shared.halt.is_halted() && !*self.stalled.borrow() && is_full;
        let leads = self.leads(metrics) && may_act;
        let term = Term::new(metrics.current_term);
        let demands = if leads { self.closer.demands() } else { Vec::new() };
        match metrics.last_log_index {
            Some(last) if leads && demands.is_empty() => {
                self.step(RoleEvent::Elected { term, barrier: LogIndex::new(last) });
            }
            Some(_) | None => self.step(RoleEvent::Deposed),
        }
        let applied = {
            let state = self.state.read();
            // Before the anchor is written again, because a restart must find the wait that a closing causes (safety rule R39).
            self.record_closings(&state);
            if let Err(error) = self.shared.recovery.settle(state.settled()) {
                self.shared.halt.halt_on_anchor_error(&error);
            }
            state.applied()
        };
        if let Some(applied) = applied {
            self.step(RoleEvent::Applied { term: Term::new(applied.term), index: LogIndex::new(applied.index) });
        }
        (!demands.is_empty()).then_some((term, demands))
    }

    fn record_closings(&self, state: &ReplicatedState) {
        let recovery = &self.shared.recovery;
        recovery.record_closing(*self.progress.last_closing.borrow());
        let is_settled = |demand: &Incarnation| state.settled().contains(demand);
        if state.guard().phase() == SetupPhase::Open && recovery.demands().all().iter().any(is_settled) {
            recovery.update_boot_record(BootRecord::record_settled_demand);
        }
    }

    /// Returns `Witness` if either the Raft membership or the local `cluster.json` lists this replica as a witness. A witness in
    /// the membership must not sign, and a witness in the file has no keys.
    fn kind(&self, metrics: &RaftMetrics<Raft>) -> MemberKind {
        let membership = metrics.membership_config.membership();
        let listed = membership.get_node(&self.shared.me.raft_id).map_or(MemberKind::Full, |member| member.kind);
        if self.kind == MemberKind::Witness { self.kind } else { listed }
    }

    /// Checks whether this replica is the leader and a quorum has acknowledged it within the lease. Raft's state alone is not
    /// enough, because a leader that has lost its quorum still reports itself as leader.
    fn leads(&self, metrics: &RaftMetrics<Raft>) -> bool {
        let own = self.shared.me.raft_id;
        let is_leader = metrics.state == ServerState::Leader
            && metrics.vote.committed
            && metrics.vote.leader_id.voted_for == own
            && metrics.vote.leader_id.term == metrics.current_term;
        let acknowledged = || metrics.last_quorum_acked.is_some_and(|acknowledged| acknowledged.elapsed() < self.lease());
        let alone = || metrics.membership_config.voter_ids().eq([own]);
        is_leader && (acknowledged() || alone())
    }

    fn lease(&self) -> Duration {
        self.shared.pace.timers().election_timeout_max
    }

    fn step(&self, event: RoleEvent) {
        self.role.send_if_modified(|role| {
            let before = *role;
            match role.step(event) {
                Some(RoleAction::StartDuties(term)) => tracing::info!(%term, "this replica is now the active leader"),
                Some(RoleAction::StopDuties) => tracing::info!("this replica is now on standby"),
                None => {}
            }
            *role != before
        });
    }
}

/// Waits for `task` to finish. Returns `None` if there is no task or it failed.
async fn ended(task: Option<&mut JoinHandle<()>>) -> Option<()> {
    task?.await.ok()
}
