//! Hands leadership over with openraft's leadership transfer, waits for the result, and forces an election if the successor does
//! not take over.

use std::time::Duration;

use ollin_protocol::units::ReplicaId;
use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::VoteRequest;

use super::Leadership;
use crate::log_error::{LogError, describe_leader};
use crate::membership::MemberKind;
use crate::primitives::incarnation::RaftId;
use crate::raft::{Raft, Vote, log_id, vote_despite_lease};
use crate::runtime;

/// The minimum timeout for one hand-over attempt.
const MIN_TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// The time to wait for a new leader to be elected after a failed hand-over.
const REELECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// The number of leases for which a leader that has given way does not campaign. It must campaign in the end, because it may hold
/// the only log that can win.
const ABSTENTION_LEASES: u32 = 6;

/// The result of a successful hand-over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandedOver {
    pub to: ReplicaId,
    /// The time from the start of the hand-over until this replica saw the new leader.
    pub took: Duration,
}

/// An error from handing leadership over.
pub type HandOverError = LogError<HandOverRefusal>;

/// The reason why leadership was not handed over to the requested replica.
#[derive(Debug, thiserror::Error)]
pub enum HandOverRefusal {
    /// The requested successor is not a voter, or is this replica itself.
    #[error("replica {to} is not a voter of this cluster, or already leads it")]
    NotAVoter { to: ReplicaId },
    /// The requested successor is a witness, which holds no keys and may not lead.
    #[error("replica {to} is a witness: it holds no keys, and would only hand over again")]
    Witness { to: ReplicaId },
    /// The successor did not take over in time. This replica has stepped down to force an election, which it may win itself.
    #[error("replica {to} did not take over within {waited_ms} ms; an election was held, and {}", describe_leader(*leader))]
    NotTaken {
        /// The replica that should have taken over leadership.
        to: ReplicaId,
        waited_ms: u64,
        /// The leader after the election that followed the failed hand-over, if this replica knows it.
        leader: Option<ReplicaId>,
    },
}

impl Leadership {
    /// Hands leadership over to a fitter replica, and records the time. Each recorded hand-over doubles the pause before fitness
    /// can cause the next. An operator's hand-overs are not recorded, because the longer pause could keep leadership on a replica
    /// that fails right afterwards.
    ///
    /// # Errors
    /// `HandOverError`, as from [`Self::hand_over`].
    pub async fn hand_over_by_fitness(&self, to: ReplicaId) -> Result<HandedOver, HandOverError> {
        self.note_hand_over();
        self.hand_over(to).await
    }

    /// Gives up leadership because this replica's work does not get done, and records the time as [`Self::hand_over_by_fitness`]
    /// does. The transfer to `to` may need the path that is broken. If it fails, the others elect a leader among themselves.
    ///
    /// # Errors
    /// `HandOverError`, as from [`Self::hand_over`].
    pub async fn give_way(&self, to: ReplicaId) -> Result<HandedOver, HandOverError> {
        self.note_hand_over();
        self.transfer(to, Some(REELECTION_TIMEOUT.max(self.timers().election_timeout_max * ABSTENTION_LEASES))).await
    }

    /// Hands leadership over to `to`, and waits a bounded time until another replica leads.
    ///
    /// Once a transfer is triggered, openraft's leader stops proposing and sending heartbeats for the rest of its term. A failed
    /// transfer must therefore end in an election, or the cluster would keep a leader that cannot act. To force one, this replica
    /// steps down by casting its vote for the next term. It may win a later election itself.
    ///
    /// # Errors
    /// [`HandOverError`].
    pub async fn hand_over(&self, to: ReplicaId) -> Result<HandedOver, HandOverError> {
        self.transfer(to, None).await
    }

    /// Transfers leadership. After a failed transfer, this replica waits for another leader for `abstention` before it campaigns.
    async fn transfer(&self, to: ReplicaId, abstention: Option<Duration>) -> Result<HandedOver, HandOverError> {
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
        let pause = self.inner.shared.recovery.pause_campaigns(&self.inner.raft);
        self.inner.raft.trigger().transfer_leader(id).await.map_err(|error| halted(&error))?;
        let wait = MIN_TRANSFER_TIMEOUT.max(self.timers().election_timeout_max * 2);
        let mut successor = self.another_leader(wait).await;
        if successor.is_none() {
            tracing::warn!(%to, "leadership was not taken over in time: an election is held");
            self.step_down(id, metrics.current_term).await;
            if let Some(abstention) = abstention {
                successor = self.another_leader(abstention).await;
            }
        }
        if let Some(leader) = successor {
            // This replica's published role is updated a moment later. Wait for that, so that callers do not see it as the active
            // leader after this returns.
            let mut role = self.inner.role.clone();
            let stood_down = role.wait_for(|role| role.active_term().is_none());
            drop(runtime::timeout(MIN_TRANSFER_TIMEOUT, stood_down).await);
            let took = runtime::elapsed(started);
            metrics::counter!("ollin_hand_overs_total").increment(1);
            let to = self.name(leader).unwrap_or(to);
            tracing::info!(%to, took_ms = took.as_millis(), "leadership handed over");
            return Ok(HandedOver { to, took });
        }
        drop(pause);
        let leader =
            self.any_leader(self.pace().stretch(REELECTION_TIMEOUT), metrics.current_term).await.and_then(|id| self.name(id));
        Err(HandOverRefusal::NotTaken { to, waited_ms: runtime::elapsed_ms(started), leader }.into())
    }

    /// Returns the best successor among the other full replicas that vote, or `None` if there is none. Replicas that respond come
    /// first. Ties are broken by the ranking from `set_ranking`, and then by the smallest replication lag.
    pub fn best_successor(&self) -> Option<ReplicaId> {
        let own = self.inner.shared.me.raft_id;
        let others =
            self.members().into_iter().filter(|member| member.voter && member.kind == MemberKind::Full && member.raft_id != own);
        others
            .min_by_key(|member| (!member.is_responsive(), self.rank(member.id), member.lag.unwrap_or(u64::MAX), member.id))
            .map(|member| member.id)
    }

    /// Gives up this replica's leadership of `term` without a successor. The replica becomes a follower by voting for `other` in
    /// the next term, as if `other` had requested the vote.
    ///
    /// This gives `other` no advantage, because its real vote requests are still checked against its log.
    async fn step_down(&self, other: RaftId, term: u64) {
        let metrics = self.metrics();
        // There is nothing to do if this replica no longer leads. If it leads in another term, it was re-elected and can propose
        // again.
        if metrics.current_leader != Some(self.inner.shared.me.raft_id) || metrics.current_term != term {
            return;
        }
        let last = self.inner.shared.chain.read().last_position().map(|last| log_id(last.term, last.index));
        let request = VoteRequest::new(Vote::new(metrics.current_term.saturating_add(1), other), last);
        match runtime::timeout(self.pace().extend(MIN_TRANSFER_TIMEOUT), vote_despite_lease(&self.inner.raft, request)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::error!(%error, "raft has stopped"),
            Err(_) => tracing::warn!("stepping down is delayed by the disk"),
        }
    }

    fn name(&self, id: RaftId) -> Option<ReplicaId> {
        self.inner.shared.name(id)
    }

    async fn another_leader(&self, wait: Duration) -> Option<RaftId> {
        let own = self.inner.shared.me.raft_id;
        self.wait_for_leader(wait, |metrics| metrics.current_leader.filter(|leader| *leader != own)).await
    }

    async fn any_leader(&self, wait: Duration, after: u64) -> Option<RaftId> {
        self.wait_for_leader(wait, |metrics| metrics.current_leader.filter(|_| metrics.current_term > after)).await
    }

    async fn wait_for_leader(&self, wait: Duration, found: impl Fn(&RaftMetrics<Raft>) -> Option<RaftId>) -> Option<RaftId> {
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
