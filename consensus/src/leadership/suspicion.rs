//! A leader whose process ended: its kernel says so at once, long before a timer.
//!
//! When a process dies its connections break, and its port refuses new ones. A follower that sees both ends the leader's lease for
//! itself and asks the others, by pre-vote, whether they would vote. Whoever has not seen the same refuses, so that a single
//! broken way does not depose a leader; and the leader itself, if it lives and hears a quorum, refuses too.
//!
//! This weakens no rule. Who may be elected, and that there is one leader in a term, is decided by votes and logs and never by
//! time; openraft's lease only keeps voters loyal to a leader that they hear. Our grants need a commit in the term that the
//! claim names, so a leader deposed by a wrong hint can grant nothing more (`SigningLog::claim`), and what it was granted before
//! is in the log of its successor. A wrong hint costs an election.

use std::sync::Arc;
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{Leadership, Levers};
use crate::incarnation::RaftId;
use crate::raft::{Raft, log_id};
use crate::runtime;
use crate::transport::CallError;

/// How long the leader's address has to show that somebody is there.
const DIAL_BACK: Duration = Duration::from_millis(300);
/// Quick rounds of pre-votes after a hint.
const ROUNDS: u32 = 8;
/// The least between two rounds, and between two campaigners.
const ROUND: Duration = Duration::from_millis(25);
/// Between the rounds after those, as long as the lease would have lasted.
const SLOW_ROUND: Duration = Duration::from_secs(1);

/// Campaigns early when the leader's process is seen to have ended.
pub(crate) struct Suspicion {
    pub(crate) leadership: Arc<Leadership>,
    pub(crate) stop: CancellationToken,
}

impl Suspicion {
    /// Looks at each member whose connection is `broken`, until `stop`.
    pub(crate) async fn run(self, mut broken: mpsc::Receiver<RaftId>) {
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                member = broken.recv() => match member {
                    Some(member) => self.look(member).await,
                    None => return,
                }
            }
        }
    }

    pub(crate) async fn look(&self, member: RaftId) {
        let Levers { shared, client, .. } = &self.leadership.inner;
        let metrics = self.leadership.metrics();
        let own = shared.me.raft_id;
        let voters: Vec<RaftId> = metrics.membership_config.voter_ids().collect();
        if !shared.recovery.could_lead() {
            return;
        }
        if metrics.current_leader != Some(member) || member == own || !metrics.vote.committed || !voters.contains(&own) {
            return;
        }
        // A refusal is its kernel's word that nobody listens; silence may be the way there, and an answer is the leader's own.
        let Err(CallError::Unreachable { reason, .. }) = client.hello(member, DIAL_BACK).await else { return };
        tracing::warn!(
            leader = shared.name(member).map(|name| name.get()),
            reason,
            "the leader's process has ended: campaigning without waiting for its lease"
        );
        let others = voters.into_iter().filter(|id| *id != member);
        self.campaign(&metrics, member, others.collect()).await;
    }

    async fn campaign(&self, seen: &RaftMetrics<Raft>, leader: RaftId, voters: Vec<RaftId>) {
        let Levers { shared, raft, stalled, .. } = &self.leadership.inner;
        let round_trip = voters.iter().filter_map(|id| shared.contacts.round_trip(*id)).max().unwrap_or_default();
        let round = ROUND.max(round_trip * 2);
        let last = shared.chain.read().last_position().map(|last| log_id(last.term, last.index));
        // Addressed to the one that is gone: here it only ends the lease, and nobody campaigns by it.
        let lease_over = TransferLeaderRequest::new(seen.vote, leader, last);
        if let Err(error) = raft.handle_transfer_leader(lease_over).await {
            tracing::error!(%error, "raft has stopped");
            return;
        }
        // One after the other, the best first: two that campaign at once can each win half of the votes.
        let before = self.place(&voters);
        runtime::sleep(round * before * 2).await;
        for _ in 0..ROUNDS {
            if self.leadership.metrics().vote != seen.vote || *stalled.borrow() || self.stop.is_cancelled() {
                break;
            }
            if let Err(error) = raft.trigger().elect(true).await {
                tracing::error!(%error, "raft has stopped");
                return;
            }
            runtime::sleep(round).await;
        }
        self.stop.run_until_cancelled(self.persist(seen, SLOW_ROUND + round * ROUNDS * before)).await;
    }

    /// On a busy host the quick rounds overtake their answers, or two campaigners split the votes. Short timers mend that at once; long ones
    /// would leave the cluster without a leader.
    async fn persist(&self, seen: &RaftMetrics<Raft>, pause: Duration) {
        let Levers { raft, stalled, lease, .. } = &self.leadership.inner;
        let started = runtime::now();
        while runtime::elapsed(started) + pause < *lease {
            let wait = raft.wait(Some(pause));
            let is_led = wait.metrics(|now| now.vote.committed && now.vote != seen.vote, "a successor").await.is_ok();
            if is_led || *stalled.borrow() || raft.trigger().elect(true).await.is_err() {
                return;
            }
        }
    }

    /// How many voters should campaign before this replica: preferred ones, and of equals those with smaller ids.
    fn place(&self, voters: &[RaftId]) -> u32 {
        let shared = &self.leadership.inner.shared;
        let rank = |id| (shared.name(id).map_or(usize::MAX, |name| self.leadership.rank(name)), id);
        let before = voters.iter().filter(|id| rank(**id) < rank(shared.me.raft_id)).count();
        u32::try_from(before).unwrap_or(u32::MAX)
    }
}
