//! Handing leadership over: by openraft's transfer, observed to its end, and repaired if the successor does not take it.

use std::time::Duration;

use ollin_protocol::units::ReplicaId;
use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::VoteRequest;

use super::Leadership;
use crate::incarnation::RaftId;
use crate::membership::MemberKind;
use crate::outcome::{LogError, who_leads};
use crate::raft::{Raft, Vote, log_id};
use crate::runtime;

/// The least that one try may take.
const TRY: Duration = Duration::from_secs(1);
/// How long an election after a failed try may take.
const REPAIR: Duration = Duration::from_secs(2);

/// Another replica leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandedOver {
    /// Who.
    pub to: ReplicaId,
    /// How long it took until this replica heard of it.
    pub took: Duration,
}

/// The error of handing leadership over.
pub type HandOverError = LogError<HandOverRefusal>;

/// Why leadership did not go where it was to go.
#[derive(Debug, thiserror::Error)]
pub enum HandOverRefusal {
    /// The successor must be another voter.
    #[error("replica {to} is no other voter of this cluster")]
    NotAVoter {
        /// Who was named.
        to: ReplicaId,
    },
    /// A witness holds no keys: it may not lead.
    #[error("replica {to} is a witness: it holds no keys, and would only hand over again")]
    Witness {
        /// Who was named.
        to: ReplicaId,
    },
    /// It did not take over. This replica has stepped down, and the voters elect whom they can: itself too.
    #[error("replica {to} did not take over within {waited_ms} ms; an election was held, and {}", who_leads(*leader))]
    NotTaken {
        /// Who was to lead.
        to: ReplicaId,
        /// How long was waited.
        waited_ms: u64,
        /// Who leads after the election, if anybody is known to.
        leader: Option<ReplicaId>,
    },
}

impl Leadership {
    /// Hands over because of fitness: counted, so that the pause before the next such hand-over doubles. What an operator orders is
    /// not counted, or it would keep leadership with a replica that fails a moment later.
    ///
    /// # Errors
    /// As for [`Self::hand_over`].
    pub async fn hand_over_by_fitness(&self, to: ReplicaId) -> Result<HandedOver, HandOverError> {
        self.note_hand_over();
        self.hand_over(to).await
    }

    /// Hands leadership over to `to` and waits, in bounded time, until another replica leads.
    ///
    /// openraft's leader proposes nothing more, nor sends heartbeats, once it has been asked to transfer, and that for the rest of
    /// its term. So a transfer that is not taken must end in an election, or the cluster would have a leader that cannot act: this
    /// replica then steps down by casting its vote of the next term, and may win the election after that itself.
    ///
    /// # Errors
    /// [`HandOverError`].
    pub async fn hand_over(&self, to: ReplicaId) -> Result<HandedOver, HandOverError> {
        let _turn = self.turn.lock().await;
        let started = runtime::now();
        let metrics = self.metrics();
        let own = self.inner.shared.me.raft_id;
        if metrics.current_leader != Some(own) {
            return Err(HandOverError::NotLeader { leader: metrics.current_leader.and_then(|id| self.name(id)) });
        }
        let members = self.inner.shared.members();
        let mut voters = metrics.membership_config.voter_ids().filter(|id| *id != own);
        let Some(id) = voters.find(|id| members.get(id).is_some_and(|member| member.name == to)) else {
            return Err(HandOverRefusal::NotAVoter { to }.into());
        };
        if members.get(&id).is_some_and(|member| member.kind == MemberKind::Witness) {
            return Err(HandOverRefusal::Witness { to }.into());
        }
        let halted = |error: &dyn std::error::Error| HandOverError::Halted { reason: error.to_string() };
        self.inner.raft.trigger().transfer_leader(id).await.map_err(|error| halted(&error))?;
        let wait = TRY.max(self.inner.lease * 2);
        if let Some(leader) = self.another_leader(wait).await {
            // Its own role follows a moment later: whoever asks for it after this is not to be told that it still acts.
            let mut role = self.inner.role.clone();
            let stood_down = role.wait_for(|role| role.active_term().is_none());
            drop(runtime::timeout(TRY, stood_down).await);
            let took = runtime::elapsed(started);
            metrics::counter!("ollin_hand_overs_total").increment(1);
            let to = self.name(leader).unwrap_or(to);
            tracing::info!(%to, took_ms = took.as_millis(), "leadership handed over");
            return Ok(HandedOver { to, took });
        }
        tracing::warn!(%to, "leadership was not taken over in time: an election is held");
        self.step_down(id, metrics.current_term).await;
        let leader = self.any_leader(REPAIR, metrics.current_term).await.and_then(|id| self.name(id));
        Err(HandOverRefusal::NotTaken { to, waited_ms: runtime::elapsed_ms(started), leader }.into())
    }

    /// The full voter to hand over to: one that answers, then the preferred one, then by place in the log. `None` if there is no other.
    pub fn best_successor(&self) -> Option<ReplicaId> {
        let own = self.inner.shared.me.raft_id;
        let others =
            self.members().into_iter().filter(|member| member.voter && member.kind == MemberKind::Full && member.raft_id != own);
        others
            .min_by_key(|member| (!member.answers(), self.rank(member.id), member.lag.unwrap_or(u64::MAX), member.id))
            .map(|member| member.id)
    }

    /// Ends this replica's leadership of that term without a successor: it casts its vote of the next term for `other`, as it could if that one
    /// had asked, and so becomes a follower. `other` gains nothing from it that it could not have asked for: a vote request of it
    /// is still judged by its log.
    async fn step_down(&self, other: RaftId, term: u64) {
        let metrics = self.metrics();
        // In another term it was elected again, and may propose.
        if metrics.current_leader != Some(self.inner.shared.me.raft_id) || metrics.current_term != term {
            return;
        }
        let last = self.inner.shared.chain.read().last_position().map(|last| log_id(last.term, last.index));
        let mut request = VoteRequest::new(Vote::new(metrics.current_term.saturating_add(1), other), last);
        request.leadership_transfer = true;
        match runtime::timeout(TRY, self.inner.raft.vote(request)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::error!(%error, "raft has stopped"),
            Err(_) => tracing::warn!("stepping down waits for the disk"),
        }
    }

    fn name(&self, id: RaftId) -> Option<ReplicaId> {
        self.inner.shared.name(id)
    }

    async fn another_leader(&self, wait: Duration) -> Option<RaftId> {
        let own = self.inner.shared.me.raft_id;
        self.leader_that(wait, |metrics| metrics.current_leader.filter(|leader| *leader != own)).await
    }

    async fn any_leader(&self, wait: Duration, after: u64) -> Option<RaftId> {
        self.leader_that(wait, |metrics| metrics.current_leader.filter(|_| metrics.current_term > after)).await
    }

    async fn leader_that(&self, wait: Duration, found: impl Fn(&RaftMetrics<Raft>) -> Option<RaftId>) -> Option<RaftId> {
        let deadline = runtime::now() + wait;
        let mut metrics = self.inner.raft.metrics();
        loop {
            if let Some(leader) = found(&metrics.borrow_watched()) {
                return Some(leader);
            }
            if !matches!(runtime::timeout_at(deadline, metrics.changed()).await, Ok(Ok(()))) {
                return None;
            }
        }
    }

    pub(super) fn metrics(&self) -> RaftMetrics<Raft> {
        self.inner.raft.metrics().borrow_watched().clone()
    }
}
