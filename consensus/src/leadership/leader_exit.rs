//! Detects that the leader's process has exited, and starts an election without waiting for the election timeout.
//!
//! When a process dies, its connections break and its port refuses new connections. A follower that sees both signs expires the
//! leader's lease locally and starts a pre-vote. Followers that have not seen the same signs refuse the pre-vote, so one broken
//! connection cannot depose a leader. A live leader that is in contact with a quorum refuses too.
//!
//! This weakens no safety rule. Votes and logs, never time, decide who can be elected and that each term has one leader. The
//! lease in openraft only stops voters from abandoning a leader that they are in contact with. A grant needs a commit in the term
//! that its claim names (`SigningLog::claim`), so a wrongly deposed leader can grant nothing more, and its earlier grants are in
//! its successor's log. A false alarm costs only an election.

use std::sync::Arc;
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::errors::Fatal;
use openraft::metrics::WaitError;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{Leadership, LeadershipHandles};
use crate::primitives::incarnation::RaftId;
use crate::raft::{Raft, Vote, from_log_id};
use crate::runtime;
use crate::transport::TransportCallError;

/// The timeout for the probe that checks whether a process still listens at the leader's address.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// The number of Raft pre-vote rounds that a follower starts in quick succession after it finds that the leader's process has
/// exited.
const QUICK_ROUNDS: u32 = 8;
/// The minimum interval between a follower's first Raft pre-vote rounds after the leader's process has exited. The voters'
/// campaigns are also staggered by multiples of it, so that they do not split the vote.
const QUICK_ROUND_INTERVAL: Duration = Duration::from_millis(25);
/// The base interval between further Raft pre-vote rounds, if the first quick rounds after the leader's exit have elected nobody.
/// These rounds continue for as long as the old leader's lease would have lasted.
const SLOW_ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// A task that campaigns early when it detects that the leader's process has exited.
pub(crate) struct LeaderExitDetector {
    pub(crate) leadership: Arc<Leadership>,
    pub(crate) stop: CancellationToken,
}

impl LeaderExitDetector {
    /// Receives from `broken` each member whose connection has closed, and campaigns if that member was the leader and its
    /// process has exited. Runs until `stop` is cancelled.
    pub(crate) async fn run(self, mut broken: mpsc::Receiver<RaftId>) {
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                member = broken.recv() => match member {
                    Some(member) => self.stop.run_until_cancelled(self.check_member(member)).await.unwrap_or_default(),
                    None => return,
                }
            }
        }
    }

    pub(crate) async fn check_member(&self, member: RaftId) {
        let shared = &self.leadership.inner.shared;
        let metrics = self.leadership.metrics();
        let own = shared.me.raft_id;
        let voters: Vec<RaftId> = metrics.membership_config.voter_ids().collect();
        // The vote need not be committed yet. The new leader's first append may still be waiting in Raft's queue.
        if metrics.vote.leader_id.voted_for != member || member == own || !voters.contains(&own) {
            return;
        }
        let Some(reason) = self.probe(metrics.vote).await else { return };
        tracing::warn!(
            leader = shared.name(member).map(|name| name.get()),
            reason,
            "the leader's process has ended: an election is held without waiting for its lease"
        );
        let others: Vec<RaftId> = voters.into_iter().filter(|id| *id != member).collect();
        if let Err(error) = self.campaign(metrics.vote, &others).await {
            tracing::error!(%error, "raft has stopped");
        }
    }

    /// Probes the address of the leader that `seen` names, and returns the error that shows that no process listens there. Returns
    /// `None` if the leader responds, or if there is no clear result before its lease ends or another election begins.
    async fn probe(&self, seen: Vote) -> Option<String> {
        let LeadershipHandles { client, lease, .. } = &self.leadership.inner;
        let (started, mut backoff) = (runtime::now(), QUICK_ROUND_INTERVAL);
        while runtime::elapsed(started) < *lease && self.leadership.metrics().vote.leader_id == seen.leader_id {
            match client.hello(seen.leader_id.voted_for, PROBE_TIMEOUT).await {
                Ok(_) => return None,
                Err(TransportCallError::Unreachable { reason, .. }) => return Some(reason),
                // The network may be at fault, or this host may be busy, or the leader's process may still be ending.
                Err(_) => runtime::sleep(backoff).await,
            }
            backoff = SLOW_ROUND_INTERVAL.min(backoff * 2);
        }
        None
    }

    async fn campaign(&self, seen: Vote, voters: &[RaftId]) -> Result<(), Fatal<Raft>> {
        let shared = &self.leadership.inner.shared;
        let round_trip = voters.iter().filter_map(|id| shared.contacts.round_trip(*id)).max().unwrap_or_default();
        let round = QUICK_ROUND_INTERVAL.max(round_trip * 2);
        self.end_lease(seen).await?;
        // Voters campaign one after another, best first, because two simultaneous candidates can split the vote.
        let before = self.voters_ahead(voters);
        runtime::sleep(round * before * 2).await;
        for _ in 0..QUICK_ROUNDS {
            if self.leadership.metrics().vote.leader_id != seen.leader_id {
                break;
            }
            self.start_round(seen).await?;
            runtime::sleep(round).await;
        }
        self.keep_campaigning(seen, SLOW_ROUND_INTERVAL + round * QUICK_ROUNDS * before).await
    }

    /// Campaigns again after every `pause`, until a successor has committed an entry or the old leader's lease would have expired.
    ///
    /// This follows the first quick pre-vote rounds after the leader's exit. Those rounds can fail on a busy host, where a round
    /// starts before the previous responses arrive, or when two candidates split the vote. With long election timeouts, the
    /// cluster would then stay without a leader for a long time.
    ///
    /// An election alone does not end this. A voter whose own pre-vote has passed just before still raises its term, which deposes
    /// the successor, and it then cannot win with its shorter log. A commit shows that a quorum follows the successor.
    async fn keep_campaigning(&self, seen: Vote, pause: Duration) -> Result<(), Fatal<Raft>> {
        let LeadershipHandles { raft, lease, .. } = &self.leadership.inner;
        let started = runtime::now();
        while runtime::elapsed(started) + pause < *lease {
            let wait = raft.wait(Some(pause));
            match wait.metrics(|now| has_successor_committed(now, seen), "a successor's first commit").await {
                Ok(_) | Err(WaitError::ShuttingDown) => break,
                Err(WaitError::Timeout(..)) => self.start_round(seen).await?,
            }
        }
        Ok(())
    }

    /// Starts a pre-vote round if this replica is able to lead. A replica that is not able still ends the lease, or it would refuse
    /// the other voters' pre-votes.
    async fn start_round(&self, seen: Vote) -> Result<(), Fatal<Raft>> {
        let LeadershipHandles { shared, raft, stalled, .. } = &self.leadership.inner;
        // The leader's first append may have reached Raft only now, and started its lease.
        self.end_lease(seen).await?;
        let is_able = shared.recovery.could_lead() && !*stalled.borrow();
        if is_able { raft.trigger().elect(true).await } else { Ok(()) }
    }

    /// Ends the lease of the leader that `seen` names. Does nothing if this replica follows another leader by now.
    async fn end_lease(&self, seen: Vote) -> Result<(), Fatal<Raft>> {
        // A transfer to the dead leader itself ends its lease here, and starts no campaign.
        let transfer = TransferLeaderRequest::new(Vote { committed: true, ..seen }, seen.leader_id.voted_for, None);
        self.leadership.inner.raft.handle_transfer_leader(transfer).await.map(drop)
    }

    /// Returns the number of voters that should campaign before this replica. These are the better-ranked voters, and equally
    /// ranked voters with smaller Raft ids.
    fn voters_ahead(&self, voters: &[RaftId]) -> u32 {
        let shared = &self.leadership.inner.shared;
        let rank = |id| (shared.name(id).map_or(usize::MAX, |name| self.leadership.rank(name)), id);
        let before = voters.iter().filter(|id| rank(**id) < rank(shared.me.raft_id)).count();
        u32::try_from(before).unwrap_or(u32::MAX)
    }
}

/// Checks whether the current leader is another than `seen`, and this replica has applied an entry of that leader's term.
fn has_successor_committed(metrics: &RaftMetrics<Raft>, seen: Vote) -> bool {
    let applied_term = metrics.last_applied.as_ref().map(|id| from_log_id(id).0);
    metrics.vote.committed && metrics.vote.leader_id != seen.leader_id && applied_term == Some(metrics.vote.leader_id.term)
}
