//! This replica's view of the cluster and its members, for status pages.

use std::collections::BTreeSet;
use std::time::Duration;

use ollin_guard::{Binding, ForeignSignature, SetupPhase};
use ollin_protocol::official::Family;
use ollin_protocol::units::{ReplicaId, Slot};
use openraft::RaftMetrics;

use crate::membership::{Member, MemberKind};
use crate::primitives::incarnation::RaftId;
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::role::{LogIndex, Term};
use crate::primitives::rules::{RulesVersion, SupportedRules};
use crate::raft::Raft;
use crate::recovery::RecoveryStatus;
use crate::transport::{MemberSign, TransportState};

/// One replica's view of the cluster at one moment. It contains no secrets and none of our signing roots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterView {
    /// The cluster's id, 32 hexadecimal digits.
    pub cluster_id: String,
    /// This replica's number in `cluster.json`.
    pub replica: ReplicaId,
    pub raft_id: RaftId,
    pub phase: SetupPhase,
    pub rules: RulesVersion,
    /// The rules versions that this replica's binary supports.
    pub supported: SupportedRules,
    /// The leader, as far as this replica knows.
    pub leader: Option<ReplicaId>,
    pub term: Term,
    /// The index of the last entry in this replica's log.
    pub last_log: Option<LogIndex>,
    /// The index of the last entry known to be committed.
    pub committed: Option<LogIndex>,
    /// The index of the last entry that this replica has applied.
    pub applied: Option<LogIndex>,
    /// The floor. No new duty is bound at or below this slot.
    pub floor: Option<Slot>,
    /// The last closed slot. Nothing is granted at or below it, not even for bound duties, because a replica may have lost
    /// claims.
    pub closed: Option<Slot>,
    /// This process's recovery status, which shows whether its store can be trusted to be complete.
    pub memory: RecoveryStatus,
    /// The replicas that this one is waiting for. During recovery, they have not yet answered the roll call. Afterwards, they
    /// hold entries that it must receive before it may lead.
    pub waits_for: Vec<ReplicaId>,
    /// The replicas whose log has different contents than this replica's log at the same entry. Their messages are refused.
    pub diverged: Vec<ReplicaId>,
    /// The watermark. The guard has removed its records at or below this slot.
    pub watermark: Option<Slot>,
    pub members: Vec<MemberView>,
    /// The number of the Raft ids with which the cluster was created that are no longer among its members.
    pub retired_founders: usize,
    /// The foreign signature that froze each frozen attester. These attesters get no grants until an operator unfreezes them.
    pub frozen: Vec<ForeignSignature>,
    /// The reason why this replica halted, if it has.
    pub halted: Option<String>,
    /// The L1 chain, rollup and attesters that the cluster is bound to.
    pub binding: Option<Binding>,
    /// The family of official nodes that the cluster signs for, if any.
    pub family: Option<Family>,
}

/// One member of the cluster as this replica sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The member's number in `cluster.json`. A replica that is being healed is listed twice, with the same number and two Raft
    /// ids.
    pub id: ReplicaId,
    pub raft_id: RaftId,
    pub kind: MemberKind,
    /// The address at which the member is reached, as `host:port`.
    pub address: String,
    /// True if the member is a voter, and false if it is a learner.
    pub voter: bool,
    /// The number of log entries by which the member is behind the leader. `None` unless this replica is the leader.
    pub lag: Option<u64>,
    /// The member's release and supported rules versions, if it has reported them and was in contact recently.
    pub program: Option<ReleaseInfo>,
    /// The time since the last authenticated message from the member. It is `None` for this replica itself, and before the first
    /// message.
    pub last_heard: Option<Duration>,
    /// The time since the member last responded to a request sent to its address. It is `None` for this replica itself, and
    /// before the first response.
    pub last_answer: Option<Duration>,
    /// The state that a recent request to the member has shown. It is `None` for this replica itself, and for a silent member.
    pub sign: Option<MemberSign>,
    /// The median round-trip time of small messages to the member.
    pub round_trip: Option<Duration>,
    /// The index of the last entry on the member's disk, as reported by the member.
    pub stored: Option<LogIndex>,
}

impl MemberView {
    /// The time without a response after which a member is considered unavailable.
    pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);

    pub(crate) fn all(metrics: &RaftMetrics<Raft>, shared: &TransportState) -> Vec<Self> {
        let voters: BTreeSet<RaftId> = metrics.membership_config.voter_ids().collect();
        let next = |index: Option<u64>| index.map_or(0, |index| index + 1);
        let view = |(id, member): (RaftId, Member)| {
            let matched = metrics.replication.as_ref().and_then(|replication| replication.get(&id));
            Self {
                id: member.name,
                raft_id: id,
                kind: member.kind,
                address: member.address,
                voter: voters.contains(&id),
                lag: matched.map(|matched| next(metrics.last_log_index).saturating_sub(next(matched.map(|id| id.index)))),
                program: shared.program(id),
                last_heard: shared.last_heard(id).filter(|_| id != shared.me.raft_id),
                last_answer: shared.contacts.last_answer(id),
                sign: shared.contacts.recent_sign(id).filter(|_| id != shared.me.raft_id),
                round_trip: shared.contacts.round_trip(id),
                stored: shared
                    .recovery
                    .reported_state(id)
                    .and_then(|durable_state| durable_state.last)
                    .map(|last| LogIndex::new(last.index)),
            }
        };
        shared.members().into_iter().map(view).collect()
    }

    /// Checks whether the member has responded at its address recently. Always returns false for this replica itself.
    pub fn is_responsive(&self) -> bool {
        self.last_answer.is_some_and(|ago| ago < Self::SILENCE_TIMEOUT)
    }
}
