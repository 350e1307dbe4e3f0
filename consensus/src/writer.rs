//! The writer, which proposes a command to Raft and waits until this process has applied it.

mod relay;

use std::future::IntoFuture;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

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

use crate::command::{Envelope, Origin, Reply};
use crate::incarnation::RaftId;
use crate::outcome::LogError;
use crate::raft::{CommandBytes, Raft};
use crate::relayed::Errand;
use crate::role::{Role, Term};
use crate::runtime;
use crate::state::Applied;
use crate::store::{Progress, SharedState, StateMachine};
use crate::submission::Submission;
use crate::transport::{Client, Shared};

/// The maximum size of one encoded command, in bytes. It allows for the guard's payload limit plus the list of duties.
pub(crate) const MAX_COMMAND_BYTES: usize = 8 << 20;
/// The pause before a write that Raft did not accept is retried. A new leader accepts no writes until a quorum has first
/// responded to it.
const RETRY: Duration = Duration::from_millis(5);

/// The component that proposes this process's commands to Raft and waits for their replies.
pub(crate) struct Writer {
    pub(crate) raft: openraft::Raft<Raft, StateMachine>,
    pub(crate) state: SharedState,
    pub(crate) progress: Progress,
    pub(crate) shared: Shared,
    pub(crate) client: Client,
    /// The queue of relayed requests that this process handles when it is the leader.
    pub(crate) errands: mpsc::Sender<Errand>,
    pub(crate) role: watch::Receiver<Role>,
    pub(crate) term: watch::Receiver<Term>,
    /// True while a write or sync of the log is stalled.
    pub(crate) stalled: watch::Receiver<bool>,
    /// The counter that assigns sequence numbers to this process's proposals.
    pub(crate) sequence: Arc<AtomicU64>,
}

/// The outcome of proposing a command to Raft once.
#[derive(Debug, PartialEq)]
enum Tried {
    Applied(Reply),
    /// Raft did not accept the command, and nothing was written to the log.
    NotTaken,
    /// The outcome is unknown, and the command may still commit.
    Lost,
}

impl Writer {
    /// Proposes a command in the term in which this replica is the active leader. Returns the reply once this process has applied
    /// the entry.
    pub(crate) async fn submit<T, R>(&self, submission: Submission<T>, deadline: Instant) -> Result<T, LogError<R>> {
        let Submission { command, read } = submission;
        let started = runtime::now();
        let me = self.shared.me;
        let sequence = self.sequence.fetch_add(1, Ordering::Relaxed);
        let origin = Origin { process: me.incarnation(), sequence };
        let bytes = Bytes::from(Envelope { origin, command }.encode());
        if bytes.len() > MAX_COMMAND_BYTES {
            return Err(LogError::Halted { reason: format!("a command of {} bytes", bytes.len()) });
        }
        loop {
            let term = self.acting_term(deadline).await?;
            match self.try_once(&bytes, origin, term, deadline).await? {
                Tried::Applied(reply) => return read(reply).ok_or_else(|| LogError::unknown(started)),
                Tried::Lost => {
                    return Err(LogError::unknown(started));
                }
                Tried::NotTaken if runtime::now() + RETRY >= deadline => return Err(self.not_leader()),
                Tried::NotTaken => runtime::sleep(RETRY).await,
            }
        }
    }

    /// Returns the term in which this replica is the active leader. Waits if it was elected and is still catching up, and fails
    /// immediately if it is not the leader.
    async fn acting_term<R>(&self, deadline: Instant) -> Result<Term, LogError<R>> {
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

    async fn try_once<R>(&self, bytes: &Bytes, origin: Origin, term: Term, deadline: Instant) -> Result<Tried, LogError<R>> {
        let (responder, answer) = ProgressResponder::<Raft, ClientWriteResult<Raft>>::complete_only();
        let mut installed = self.progress.installed.subscribe();
        installed.mark_unchanged();
        let mut current = self.term.clone();
        let mut halted = self.shared.halt.subscribe();
        let mut stalled = self.stalled.clone();
        let write = self.raft.write(CommandBytes(bytes.clone())).with_leader(term.get()).responder(responder);
        // Even submitting needs a timeout, because Raft's queue can block when the disk stalls.
        let Ok(written) = runtime::timeout_at(deadline, write.into_future()).await else { return Ok(Tried::Lost) };
        if let Err(error) = written {
            // Raft has stopped, and there is no way to know whether it accepted the command first.
            tracing::error!(%error, "raft has stopped accepting commands");
            return Ok(Tried::Lost);
        }
        // openraft may never respond if a snapshot replaces the entry or leadership is lost. Therefore also stop waiting on every
        // other relevant event, and treat the outcome as unknown.
        let answer = tokio::select! {
            biased;
            answer = answer => answer,
            () = runtime::sleep_until(deadline) => return Ok(Tried::Lost),
            _ = installed.changed() => return Ok(Tried::Lost),
            _ = current.wait_for(|current| *current != term) => return Ok(Tried::Lost),
            _ = halted.wait_for(Option::is_some) => return Ok(Tried::Lost),
            _ = stalled.wait_for(|stalled| *stalled) => return Ok(Tried::Lost),
        };
        match answer {
            Err(_) | Ok(Err(ClientWriteError::LogEntryDiscarded(_))) => Ok(Tried::Lost),
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => match forward.leader_id {
                Some(leader) if leader != origin.process.raft_id => Err(LogError::NotLeader { leader: self.shared.name(leader) }),
                Some(_) | None => Ok(Tried::NotTaken),
            },
            Ok(Err(ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_))) => Ok(Tried::NotTaken),
            Ok(Ok(response)) => {
                // openraft matches responses by log index alone. Accept the reply only if it carries this proposal's origin, and
                // only once this replica's state has applied that index.
                let mut applied = self.progress.applied.subscribe();
                let reached = applied.wait_for(|index| *index >= response.log_id.index);
                let applied = matches!(runtime::timeout_at(deadline, reached).await, Ok(Ok(_)));
                Ok(tried(response.data.0.as_deref().filter(|_| applied), origin))
            }
        }
    }

    /// Returns the signature recorded for `duty` in this replica's applied state, provided that the duty is still bound to
    /// `root`.
    pub(crate) fn recorded(&self, duty: &Duty, root: &SigningRoot) -> Option<Signature> {
        let state = self.state.read();
        state.guard().bound(duty).filter(|bound| bound.root == *root)?;
        state.signatures().of(duty).copied()
    }

    pub(crate) fn leader(&self) -> Option<RaftId> {
        self.raft.metrics().borrow_watched().current_leader
    }

    pub(crate) fn not_leader<R>(&self) -> LogError<R> {
        LogError::NotLeader { leader: self.leader().and_then(|id| self.shared.name(id)) }
    }
}

/// Converts the reply at a proposal's log index into the proposal's outcome. The outcome is `Lost` if the entry at that index
/// belongs to another proposal.
fn tried(applied: Option<&Applied>, origin: Origin) -> Tried {
    match applied {
        Some(answer) if answer.origin == origin || planted(Fault::WaiterByIndex) => Tried::Applied(answer.reply.clone()),
        Some(_) | None => Tried::Lost,
    }
}

#[cfg(test)]
mod tests {
    use ollin_guard::GuardReply;

    use super::*;
    use crate::incarnation::tests::incarnation;

    #[test]
    fn the_answer_at_a_proposals_index_counts_only_if_it_is_the_answer_to_this_proposal() {
        let origin = Origin { process: incarnation(1, 20), sequence: 3 };
        let reply = Reply::Guard(GuardReply::Done);
        let answer = |origin| Applied { origin, reply: reply.clone() };
        assert_eq!(tried(Some(&answer(origin)), origin), Tried::Applied(reply.clone()));
        let others = [
            Origin { process: incarnation(2, 20), ..origin },
            // After a restart, the proposals of this replica's previous process are applied again.
            Origin { process: incarnation(1, 10), ..origin },
            Origin { sequence: 2, ..origin },
        ];
        for other in others {
            assert_eq!(tried(Some(&answer(other)), origin), Tried::Lost, "another proposal took its place: {other:?}");
        }
        assert_eq!(tried(None, origin), Tried::Lost);
    }
}
