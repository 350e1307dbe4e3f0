//! Decides whether this replica has a working leader, in which case it neither campaigns nor helps a candidate.
//!
//! openraft has such a lease too, but of a fixed length. It is configured to outlast every pace, and this one is used in its place.
//! Neither matters for safety: votes and logs, never time, decide who can be elected and that each term has one leader.

use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use openraft::{Instant as _, ServerState};

use super::peers::TransportState;
use crate::raft::{LogId, Raft, Vote};
use crate::runtime;
use crate::store::StateMachine;

/// The longest silence for which a follower keeps to its leader, unless longer timers are configured.
const MAX_FOLLOWER_LEASE: Duration = Duration::from_secs(4);

/// The end of a leader's lease before its time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndedLease {
    /// The vote for that leader.
    pub(crate) vote: Vote,
    pub(crate) at: Instant,
    /// True if the leader's process has exited, and false if the leader hands over.
    pub(crate) has_exited: bool,
}

/// This replica's place in Raft at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ElectionState {
    pub(crate) vote: Vote,
    pub(crate) state: ServerState,
    /// The last entry of the log.
    pub(crate) last: Option<LogId>,
    /// The time at which the vote was cast, or a leader's last append has renewed it.
    pub(crate) since: Instant,
    /// The early end of the lease of the replica that has this one's vote.
    pub(crate) ended: Option<EndedLease>,
    /// The longest silence for which this replica keeps to a leader.
    pub(crate) lease: Duration,
    /// The time at which a follower's lease runs out, or `None` if it follows no leader.
    pub(crate) lease_end: Option<Instant>,
    /// True if this replica leads, and a quorum has acknowledged it within the lease.
    is_acknowledged: bool,
}

impl ElectionState {
    /// Reads the state from Raft itself. Its metrics lack a vote for as long as that is being synced.
    pub(crate) async fn read(raft: &openraft::Raft<Raft, StateMachine>, shared: &TransportState) -> Result<Self, Fatal<Raft>> {
        let read = |state: &openraft::RaftState<Raft>| {
            (*state.vote_ref(), state.server_state, state.log_ids.last().copied(), state.vote_last_modified())
        };
        let (vote, state, last, since) = raft.with_raft_state(read).await?;
        let since = since.map_or_else(runtime::now, Instant::from);
        let lease = shared.pace.timers().election_timeout_max;
        let follower_lease = lease.min(MAX_FOLLOWER_LEASE.max(shared.pace.floor.election_timeout_max));
        // An append may still have been under way. One that comes much later shows that the leader works after all.
        let is_current = |ended: &EndedLease| ended.vote.leader_id == vote.leader_id && since < ended.at + follower_lease;
        let ended = shared.ended_lease.borrow().filter(is_current);
        let follows = vote.committed && vote.leader_id.voted_for != shared.me.raft_id && ended.is_none();
        let silence = raft.metrics().borrow_watched().last_quorum_acked.map(|acknowledged| acknowledged.elapsed());
        let is_acknowledged = state == ServerState::Leader && silence.unwrap_or_else(|| runtime::elapsed(since)) < lease;
        let lease_end = follows.then(|| since + follower_lease);
        Ok(Self { vote, state, last, since, ended, lease: follower_lease, lease_end, is_acknowledged })
    }

    pub(crate) fn has_working_leader(&self) -> bool {
        self.is_acknowledged || self.lease_end.is_some_and(|end| runtime::now() <= end)
    }
}
