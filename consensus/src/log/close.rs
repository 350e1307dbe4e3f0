//! The closing of slots by the leader (safety rule R7). A replica that may have lost claims demands that the slots that have
//! begun are closed, and the leader grants nothing until they are.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ollin_text::comma_separated;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;

use super::SigningLog;
use super::horizon::ClaimHorizon;
use super::slot_limit::last_begun_slot;
use crate::primitives::incarnation::Incarnation;
use crate::primitives::role::Term;
use crate::raft::{CommandBytes, Raft};
use crate::runtime;
use crate::state::ReplicatedState;
use crate::state::command::{Command, CommandEnvelope, ProposalId};
use crate::store::{SharedState, StateMachine};
use crate::transport::TransportState;

/// The time to wait for a log entry that closes slots to be applied, before it is proposed again.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause before the leader proposes again to close slots.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

impl SigningLog {
    /// Checks whether this replica knows of a demand to close slots. No leader grants anything until the demand is settled.
    pub fn awaits_closing(&self) -> bool {
        self.closing_is_demanded(&self.inner.state.read())
    }

    /// Checks whether a demand to close slots is still pending. A process makes such a demand if it may have lost claims, and an
    /// applied `Close` command settles it.
    pub(super) fn closing_is_demanded(&self, state: &ReplicatedState) -> bool {
        !self.inner.shared.recovery.demands().open(state.settled()).is_empty()
    }
}

/// The part of the leader that closes slots when a replica may have lost claims. It proposes one `Close` command at a time.
pub(super) struct SlotCloser {
    pub(super) raft: openraft::Raft<Raft, StateMachine>,
    pub(super) state: SharedState,
    pub(super) shared: TransportState,
    pub(super) horizon: Arc<ClaimHorizon>,
    /// The counter that numbers this process's Raft proposals, so that the process can recognize its own entries when they are
    /// applied.
    pub(super) sequence: Arc<AtomicU64>,
    /// True once this replica has logged that it cannot close slots because its clock, L1 and the other replicas disagree on the
    /// current slot. The flag keeps that warning from repeating.
    pub(super) has_warned: AtomicBool,
}

impl SlotCloser {
    /// Returns the processes whose demand to close slots is not satisfied yet. This replica does not become the active leader
    /// while there are any.
    pub(super) fn demands(&self) -> Vec<Incarnation> {
        self.shared.recovery.demands().open(self.state.read().settled())
    }

    /// Proposes to close the slots that have begun, on behalf of the processes in `demands`, and waits until the entry is
    /// applied, fails or times out. The caller must then check whether demands remain. Nothing is proposed while the current slot
    /// is unknown.
    pub(super) async fn close(&self, term: Term, demands: Vec<Incarnation>) {
        self.propose(term, demands).await;
        // Demands that remain in the state make the caller retry, so pause to avoid a busy loop.
        if !self.demands().is_empty() {
            runtime::sleep(RETRY_BACKOFF).await;
        }
    }

    async fn propose(&self, term: Term, demands: Vec<Incarnation>) {
        // Applying the `Close` command adds the look-ahead of official nodes, so it must not be counted here too.
        let slot = match last_begun_slot(&self.horizon, &self.state, &self.shared.recovery) {
            Ok(slot) => slot,
            Err(reason) => {
                if !self.has_warned.swap(true, Ordering::Relaxed) {
                    tracing::warn!(demands = demanders(&demands), %reason, "waiting to close slots");
                }
                return;
            }
        };
        let me = self.shared.me;
        let sequence = self.sequence.fetch_add(1, Ordering::Relaxed);
        let origin = ProposalId { process: me.incarnation(), sequence };
        tracing::warn!(%slot, %term, demands = demanders(&demands), "closing the slots that have begun: a replica may have lost claims");
        let bytes = CommandEnvelope { origin, command: Command::Close { slot, settles: demands } }.encode();
        let (responder, answer) = ProgressResponder::<Raft, ClientWriteResult<Raft>>::complete_only();
        let write = self.raft.write(CommandBytes(Bytes::from(bytes))).with_leader(term.get()).responder(responder);
        if let Err(error) = write.await {
            tracing::error!(%error, "raft has stopped accepting commands");
            return;
        }
        // The result is ignored, because the caller reads the applied state to see whether the slots were closed.
        drop(runtime::timeout(self.shared.pace.get().extend(CLOSE_TIMEOUT), answer).await);
    }
}

/// Formats the Raft ids of the processes that demand a closing of slots, as a comma-separated list for log messages.
fn demanders(demands: &[Incarnation]) -> String {
    comma_separated(demands.iter().map(|process| process.raft_id))
}
