//! The writer, which proposes a command to Raft and waits until this process has applied it.

mod relay;

use std::future::IntoFuture;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use bytes::Bytes;
use ollin_guard::Duty;
use ollin_planted::{Fault, planted};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use tokio::sync::{mpsc, watch};

use crate::log_error::LogError;
use crate::primitives::incarnation::RaftId;
use crate::primitives::role::{Role, Term};
use crate::raft::{CommandBytes, Raft};
use crate::runtime;
use crate::state::AppliedCommand;
use crate::state::command::{CommandEnvelope, ProposalId, StateMachineReply};
use crate::state::relayed::PendingRelay;
use crate::state::submission::Submission;
use crate::store::{ApplyProgress, SharedState, StateMachine};
use crate::transport::{TransportClient, TransportState};

/// The maximum size of one encoded command, in bytes. It allows for the guard's payload limit plus the list of duties.
pub(crate) const MAX_COMMAND_BYTES: usize = 8 << 20;
/// The pause before a proposal that Raft did not accept is retried. A newly elected leader accepts no proposals until a quorum
/// has responded to it.
const RETRY_BACKOFF: Duration = Duration::from_millis(5);

/// The component that proposes this process's commands to Raft and waits for their replies.
pub(crate) struct CommandWriter {
    pub(crate) raft: openraft::Raft<Raft, StateMachine>,
    pub(crate) state: SharedState,
    pub(crate) progress: ApplyProgress,
    pub(crate) shared: TransportState,
    pub(crate) client: TransportClient,
    /// The queue of official nodes' requests that were relayed to this process. It handles them while it is the leader.
    pub(crate) relay_queue: mpsc::Sender<PendingRelay>,
    pub(crate) role: watch::Receiver<Role>,
    pub(crate) term: watch::Receiver<Term>,
    /// True while a write or sync of the log is stalled.
    pub(crate) stalled: watch::Receiver<bool>,
    /// The counter that numbers this process's Raft proposals, so that the process can recognize its own entries when they are
    /// applied.
    pub(crate) sequence: Arc<AtomicU64>,
}

/// The outcome of proposing a command to Raft once.
#[derive(Debug, PartialEq)]
enum ProposalOutcome {
    Applied(StateMachineReply),
    /// Raft did not accept the command, and nothing was written to the log.
    NotTaken,
    /// The outcome is unknown, and the command may still commit.
    Lost,
}

impl CommandWriter {
    /// Proposes a command in the term in which this replica is the active leader. Returns the reply once this process has applied
    /// the entry.
    pub(crate) async fn submit<T, R>(&self, submission: Submission<T>, deadline: Instant) -> Result<T, LogError<R>> {
        let Submission { command, read } = submission;
        let started = runtime::now();
        let me = self.shared.me;
        let sequence = self.sequence.fetch_add(1, Ordering::Relaxed);
        let origin = ProposalId { process: me.incarnation(), sequence };
        let bytes = Bytes::from(CommandEnvelope { origin, command }.encode());
        if bytes.len() > MAX_COMMAND_BYTES {
            return Err(LogError::Halted { reason: format!("a command of {} bytes", bytes.len()) });
        }
        loop {
            let term = self.wait_for_active_term(deadline).await?;
            match self.try_once(&bytes, origin, term, deadline).await? {
                ProposalOutcome::Applied(reply) => return read(reply).ok_or_else(|| LogError::unknown(started)),
                ProposalOutcome::Lost => {
                    return Err(LogError::unknown(started));
                }
                ProposalOutcome::NotTaken if runtime::now() + RETRY_BACKOFF >= deadline => return Err(self.not_leader()),
                ProposalOutcome::NotTaken => runtime::sleep(RETRY_BACKOFF).await,
            }
        }
    }

    /// Returns the term in which this replica is the active leader. Waits if it was elected and is still catching up, and fails
    /// immediately if it is not the leader.
    async fn wait_for_active_term<R>(&self, deadline: Instant) -> Result<Term, LogError<R>> {
        let mut role = self.role.clone();
        loop {
            if let Some(reason) = self.shared.halt.reason() {
                return Err(LogError::Halted { reason });
            }
            let current = *role.borrow_and_update();
            match current {
                Role::Active { term } => return Ok(term),
                Role::Standby => return Err(self.not_leader()),
                Role::CatchingUp { .. } => {
                    let changed = runtime::timeout_at(deadline, role.changed()).await;
                    if !matches!(changed, Ok(Ok(()))) {
                        return Err(self.not_leader());
                    }
                }
            }
        }
    }

    async fn try_once<R>(
        &self,
        bytes: &Bytes,
        origin: ProposalId,
        term: Term,
        deadline: Instant,
    ) -> Result<ProposalOutcome, LogError<R>> {
        let (responder, answer) = ProgressResponder::<Raft, ClientWriteResult<Raft>>::complete_only();
        let mut installed = self.progress.installed.subscribe();
        installed.mark_unchanged();
        let mut current = self.term.clone();
        let mut halted = self.shared.halt.subscribe();
        let mut stalled = self.stalled.clone();
        let write = self.raft.write(CommandBytes(bytes.clone())).with_leader(term.get()).responder(responder);
        // Even submitting needs a timeout, because Raft's queue can block when the disk stalls.
        let Ok(written) = runtime::timeout_at(deadline, write.into_future()).await else { return Ok(ProposalOutcome::Lost) };
        if let Err(error) = written {
            // Raft has stopped, and there is no way to know whether it accepted the command first.
            tracing::error!(%error, "raft has stopped accepting commands");
            return Ok(ProposalOutcome::Lost);
        }
        // openraft may never respond if a snapshot replaces the entry or leadership is lost. Therefore also stop waiting on every
        // other relevant event, and treat the outcome as unknown.
        let answer = tokio::select! {
            biased;
            answer = answer => answer,
            () = runtime::sleep_until(deadline) => return Ok(ProposalOutcome::Lost),
            _ = installed.changed() => return Ok(ProposalOutcome::Lost),
            _ = current.wait_for(|current| *current != term) => return Ok(ProposalOutcome::Lost),
            _ = halted.wait_for(Option::is_some) => return Ok(ProposalOutcome::Lost),
            _ = stalled.wait_for(|stalled| *stalled) => return Ok(ProposalOutcome::Lost),
        };
        match answer {
            Err(_) | Ok(Err(ClientWriteError::LogEntryDiscarded(_))) => Ok(ProposalOutcome::Lost),
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => match forward.leader_id {
                Some(leader) if leader != origin.process.raft_id => Err(LogError::NotLeader { leader: self.shared.name(leader) }),
                Some(_) | None => Ok(ProposalOutcome::NotTaken),
            },
            Ok(Err(ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_))) => {
                Ok(ProposalOutcome::NotTaken)
            }
            Ok(Ok(response)) => {
                // openraft matches responses by log index alone. Accept the reply only if it carries this proposal's origin, and
                // only once this replica's state has applied that index.
                let mut applied = self.progress.applied.subscribe();
                let reached = applied.wait_for(|index| *index >= response.log_id.index);
                let applied = matches!(runtime::timeout_at(deadline, reached).await, Ok(Ok(_)));
                Ok(proposal_outcome(response.data.0.as_deref().filter(|_| applied), origin))
            }
        }
    }

    /// Returns the signature recorded for `duty` in this replica's applied state, provided that the duty is still bound to
    /// `root`.
    pub(crate) fn recorded(&self, rollup: Address, duty: &Duty, root: &SigningRoot) -> Option<Signature> {
        let state = self.state.read();
        let rollup = state.rollup(state.key_of(rollup)?);
        rollup.guard.bound(duty).filter(|bound| bound.root == *root)?;
        rollup.signatures.of(duty).copied()
    }

    pub(crate) fn leader(&self) -> Option<RaftId> {
        self.raft.metrics().borrow_watched().current_leader
    }

    pub(crate) fn not_leader<R>(&self) -> LogError<R> {
        LogError::NotLeader { leader: self.leader().and_then(|id| self.shared.name(id)) }
    }
}

/// Returns a proposal's outcome, given the command that was applied at the log index assigned to the proposal. The outcome is
/// unknown (`Lost`) if that entry came from another proposal.
fn proposal_outcome(applied: Option<&AppliedCommand>, origin: ProposalId) -> ProposalOutcome {
    match applied {
        Some(answer) if answer.origin == origin || planted(Fault::WaiterByIndex) => {
            ProposalOutcome::Applied(answer.reply.clone())
        }
        Some(_) | None => ProposalOutcome::Lost,
    }
}

#[cfg(test)]
mod tests {
    use ollin_guard::GuardReply;

    use super::*;
    use crate::primitives::incarnation::tests::incarnation;

    #[test]
    fn a_proposal_counts_as_lost_if_another_proposal_is_applied_at_its_log_index() {
        let origin = ProposalId { process: incarnation(1, 20), sequence: 3 };
        let reply = StateMachineReply::Guard(GuardReply::Done);
        let answer = |origin| AppliedCommand { origin, reply: reply.clone() };
        assert_eq!(proposal_outcome(Some(&answer(origin)), origin), ProposalOutcome::Applied(reply.clone()));
        let others = [
            ProposalId { process: incarnation(2, 20), ..origin },
            // After a restart, the proposals of this replica's previous process are applied again.
            ProposalId { process: incarnation(1, 10), ..origin },
            ProposalId { sequence: 2, ..origin },
        ];
        for other in others {
            assert_eq!(
                proposal_outcome(Some(&answer(other)), origin),
                ProposalOutcome::Lost,
                "another proposal took its place: {other:?}"
            );
        }
        assert_eq!(proposal_outcome(None, origin), ProposalOutcome::Lost);
    }
}
