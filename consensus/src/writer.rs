//! Putting a command into the log and waiting until this process has applied it.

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

/// Bytes of one encoded command: the guard's limit on payloads, with room for duties.
pub(crate) const MAX_COMMAND_BYTES: usize = 8 << 20;
/// A fresh leader takes no write before its first quorum answer; it is asked again after this.
const RETRY: Duration = Duration::from_millis(5);

/// This process's way into the log.
pub(crate) struct Writer {
    pub(crate) raft: openraft::Raft<Raft, StateMachine>,
    pub(crate) state: SharedState,
    pub(crate) progress: Progress,
    pub(crate) shared: Shared,
    pub(crate) client: Client,
    /// To this process as the leader of whoever relays.
    pub(crate) errands: mpsc::Sender<Errand>,
    pub(crate) role: watch::Receiver<Role>,
    pub(crate) term: watch::Receiver<Term>,
    /// A write or sync of the log does not end.
    pub(crate) stalled: watch::Receiver<bool>,
    /// Numbers this process's proposals.
    pub(crate) sequence: Arc<AtomicU64>,
}

/// What became of one try.
#[derive(Debug, PartialEq)]
enum Tried {
    Applied(Reply),
    /// Nothing was logged.
    NotTaken,
    /// It may or may not commit.
    Lost,
}

impl Writer {
    /// Proposes under the term in which this replica acts, and returns the answer once this process has applied the entry.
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

    /// The term in which this replica acts. One that is catching up is waited for; one that does not lead is not.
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
        // Raft's queue may stand still with its disk.
        let Ok(written) = runtime::timeout_at(deadline, write.into_future()).await else { return Ok(Tried::Lost) };
        if let Err(error) = written {
            // Raft has stopped; whether it took the command first cannot be told.
            tracing::error!(%error, "raft does not take commands any more");
            return Ok(Tried::Lost);
        }
        // openraft may leave a waiter hanging: when a snapshot takes the entry's place, or when leadership is lost. So every other
        // way out is taken here, and each of them means that nothing is known.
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
                // The waiter is keyed by index alone: the answer counts only if it names this very proposal, and only once our own
                // state has come that far.
                let mut applied = self.progress.applied.subscribe();
                let reached = applied.wait_for(|index| *index >= response.log_id.index);
                let applied = matches!(runtime::timeout_at(deadline, reached).await, Ok(Ok(_)));
                Ok(tried(response.data.0.as_deref().filter(|_| applied), origin))
            }
        }
    }

    /// From this process's own state, and only while the duty is bound to that very root.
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

/// What the entry at the proposal's place answers to it: nothing, if it is another's.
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
            // What an earlier process of this replica proposed is applied again after a restart.
            Origin { process: incarnation(1, 10), ..origin },
            Origin { sequence: 2, ..origin },
        ];
        for other in others {
            assert_eq!(tried(Some(&answer(other)), origin), Tried::Lost, "another proposal took its place: {other:?}");
        }
        assert_eq!(tried(None, origin), Tried::Lost);
    }
}
