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
use openraft::metrics::WaitError;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{Leadership, LeadershipHandles};
use crate::primitives::incarnation::RaftId;
use crate::raft::{Raft, log_id};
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
                    Some(member) => self.check_member(member).await,
                    None => return,
                }
            }
        }
    }

    pub(crate) async fn check_member(&self, member: RaftId) {
        let LeadershipHandles { shared, client, .. } = &self.leadership.inner;
        let metrics = self.leadership.metrics();
        let own = shared.me.raft_id;
        let voters: Vec<RaftId> = metrics.membership_config.voter_ids().collect();
        if !shared.recovery.could_lead() {
            return;
        }
        if metrics.current_leader != Some(member) || member == own || !metrics.vote.committed || !voters.contains(&own) {
            return;
        }
        // Only a refused connection shows that no process is listening. A timeout may be a network problem, and a response means
        // that the leader is alive.
        let Err(TransportCallError::Unreachable { reason, .. }) = client.hello(member, PROBE_TIMEOUT).await else { return };
        tracing::warn!(
            leader = shared.name(member).map(|name| name.get()),
            reason,
            "the leader's process has ended: campaigning without waiting for its lease"
        );
        let others = voters.into_iter().filter(|id| *id != member);
        self.campaign(&metrics, member, others.collect()).await;
    }

    async fn campaign(&self, seen: &RaftMetrics<Raft>, leader: RaftId, voters: Vec<RaftId>) {
        let LeadershipHandles { shared, raft, stalled, .. } = &self.leadership.inner;
        let round_trip = voters.iter().filter_map(|id| shared.contacts.round_trip(*id)).max().unwrap_or_default();
        let round = QUICK_ROUND_INTERVAL.max(round_trip * 2);
        let last = shared.chain.read().last_position().map(|last| log_id(last.term, last.index));
        // This transfer request names the dead leader as its target. Its only effect is to expire the lease locally, without
        // starting a campaign.
        let lease_over = TransferLeaderRequest::new(seen.vote, leader, last);
        if let Err(error) = raft.handle_transfer_leader(lease_over).await {
            tracing::error!(%error, "raft has stopped");
            return;
        }
        // Voters campaign one after another, best first, because two simultaneous candidates can split the vote.
        let before = self.voters_ahead(&voters);
        runtime::sleep(round * before * 2).await;
        for _ in 0..QUICK_ROUNDS {
            if self.leadership.metrics().vote != seen.vote || *stalled.borrow() || self.stop.is_cancelled() {
                break;
            }
            if let Err(error) = raft.trigger().elect(true).await {
                tracing::error!(%error, "raft has stopped");
                return;
            }
            runtime::sleep(round).await;
        }
        self.stop.run_until_cancelled(self.keep_campaigning(seen, SLOW_ROUND_INTERVAL + round * QUICK_ROUNDS * before)).await;
    }

    /// Campaigns again after every `pause`, until a new leader is elected or the old leader's lease would have expired.
    ///
    /// This follows the first quick pre-vote rounds after the leader's exit. Those rounds can fail on a busy host, where a round
    /// starts before the previous responses arrive, or when two candidates split the vote. With long election timeouts, the
    /// cluster would then stay without a leader for a long time.
    async fn keep_campaigning(&self, seen: &RaftMetrics<Raft>, pause: Duration) {
        let LeadershipHandles { raft, stalled, lease, .. } = &self.leadership.inner;
        let started = runtime::now();
        while runtime::elapsed(started) + pause < *lease {
            let wait = raft.wait(Some(pause));
            match wait.metrics(|now| now.vote.committed && now.vote != seen.vote, "a successor").await {
                Ok(_) | Err(WaitError::ShuttingDown) => return,
                Err(WaitError::Timeout(..)) => {}
            }
            // A stalled disk skips only this round, because it may recover long before the election timeout.
            let is_stalled = *stalled.borrow();
            if !is_stalled && raft.trigger().elect(true).await.is_err() {
                return;
            }
        }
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
