//! Detects that the leader's process has exited, so that an election starts without waiting for its lease.
//!
//! When a process dies, its connections break and its port refuses new connections. A follower that sees both signs ends the
//! leader's lease locally, and starts a pre-vote. Followers that have not seen the same signs refuse the pre-vote, so one broken
//! connection cannot depose a leader. A live leader that is in contact with a quorum refuses too.
//!
//! This weakens no safety rule. A grant needs a commit in the term that its claim names (`SigningLog::claim`), so a wrongly deposed
//! leader can grant nothing more, and its earlier grants are in its successor's log. A false alarm costs only an election.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{Leadership, LeadershipHandles};
use crate::primitives::incarnation::RaftId;
use crate::raft::Vote;
use crate::runtime;
use crate::transport::{EndedLease, TransportCallError};

/// The timeout for the probe that checks whether a process still listens at the leader's address.
const PROBE_TIMEOUT: Duration = Duration::from_millis(300);
/// The first and the longest pause between two probes without a clear result.
const PROBE_BACKOFF: (Duration, Duration) = (Duration::from_millis(25), Duration::from_secs(1));

/// A task that ends the leader's lease when it detects that the leader's process has exited.
pub(crate) struct LeaderExitDetector {
    pub(crate) leadership: Arc<Leadership>,
    pub(crate) stop: CancellationToken,
}

impl LeaderExitDetector {
    /// Receives from `broken` each member whose connection has closed, and ends its lease if that member was the leader and its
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
        // The vote need not be committed yet. The new leader's first append may still be waiting in Raft's queue.
        let has_vote = metrics.vote.leader_id.voted_for == member;
        if !has_vote || member == own || !metrics.membership_config.voter_ids().any(|id| id == own) {
            return;
        }
        let Some(reason) = self.probe(metrics.vote).await else { return };
        // Each of the leader's connections reports the same exit.
        let lease = shared.pace.timers().election_timeout_max;
        let is_known = |ended: &EndedLease| {
            ended.has_exited && ended.vote.leader_id == metrics.vote.leader_id && runtime::elapsed(ended.at) < lease
        };
        if shared.ended_lease.borrow().as_ref().is_some_and(is_known) {
            return;
        }
        tracing::warn!(
            leader = shared.name(member).map(|name| name.get()),
            reason,
            "the leader's process has ended: an election is held without waiting for its lease"
        );
        shared.ended_lease.send_replace(Some(EndedLease { vote: metrics.vote, at: runtime::now(), has_exited: true }));
    }

    /// Probes the address of the leader that `seen` names, and returns the error that shows that no process listens there. Returns
    /// `None` if the leader responds, or if there is no clear result before its lease ends or another election begins.
    async fn probe(&self, seen: Vote) -> Option<String> {
        let LeadershipHandles { client, shared, .. } = &self.leadership.inner;
        let (leader, started, mut backoff) = (seen.leader_id.voted_for, runtime::now(), PROBE_BACKOFF.0);
        while runtime::elapsed(started) < shared.pace.timers().election_timeout_max
            && self.leadership.metrics().vote.leader_id == seen.leader_id
        {
            match client.hello(leader, shared.timeout_for(leader, PROBE_TIMEOUT)).await {
                Ok(_) => return None,
                Err(TransportCallError::Unreachable { reason, .. }) => return Some(reason),
                // The network may be at fault, or this host may be busy, or the leader's process may still be ending.
                Err(_) => runtime::sleep(backoff).await,
            }
            backoff = PROBE_BACKOFF.1.min(backoff * 2);
        }
        None
    }
}
