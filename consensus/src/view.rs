//! What this replica knows of the cluster, for status pages.

use std::collections::BTreeSet;
use std::time::Duration;

use ollin_guard::{Binding, Evidence, Phase};
use ollin_protocol::official::Family;
use ollin_protocol::units::{ReplicaId, Slot};
use openraft::RaftMetrics;

use crate::incarnation::RaftId;
use crate::membership::{Member, MemberKind};
use crate::program::Program;
use crate::raft::Raft;
use crate::recovery::Memory;
use crate::role::{LogIndex, Term};
use crate::rules::{RulesVersion, Supported};
use crate::transport::Shared;

/// One replica's knowledge of the cluster at one moment. Nothing in it is secret, and no root of ours is in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterView {
    /// The cluster's id, 32 hexadecimal digits.
    pub cluster_id: String,
    /// This replica.
    pub replica: ReplicaId,
    /// Its Raft id.
    pub raft_id: RaftId,
    /// How far the cluster has been set up.
    pub phase: Phase,
    /// The version of the rules in force.
    pub rules: RulesVersion,
    /// The versions that this replica's program supports.
    pub supported: Supported,
    /// The leader, as far as this replica knows.
    pub leader: Option<ReplicaId>,
    /// The current term.
    pub term: Term,
    /// The last entry of the own log.
    pub last_log: Option<LogIndex>,
    /// The last entry known to be committed.
    pub committed: Option<LogIndex>,
    /// The last entry applied here.
    pub applied: Option<LogIndex>,
    /// Nothing new is bound at or below it.
    pub floor: Option<Slot>,
    /// Nothing is granted at or below it, not even what is bound: a replica's memory had a gap.
    pub closed: Option<Slot>,
    /// How far this process's memory can be relied on.
    pub memory: Memory,
    /// Whose answers this process waits for before it takes part; or, once it does, whose newest entries before it may lead.
    pub waits_for: Vec<ReplicaId>,
    /// Whose log has another entry where this one's has one. They are not heard.
    pub diverged: Vec<ReplicaId>,
    /// Records at or below it are gone.
    pub watermark: Option<Slot>,
    /// The members, by Raft id.
    pub members: Vec<MemberView>,
    /// The attesters whose keys have signed elsewhere: nothing is granted to them until an operator has answered.
    pub frozen: Vec<Evidence>,
    /// Why this replica stopped granting, if it did.
    pub halted: Option<String>,
    /// What the cluster signs for.
    pub binding: Option<Binding>,
    /// The official nodes that it signs for, if any.
    pub family: Option<Family>,
}

/// One member of the cluster as this replica sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// Its stable name. A replica that is being healed is listed twice, under two Raft ids.
    pub id: ReplicaId,
    /// Its Raft id.
    pub raft_id: RaftId,
    /// What it is for.
    pub kind: MemberKind,
    /// Where it listens, `host:port`.
    pub address: String,
    /// Whether it votes.
    pub voter: bool,
    /// How many entries it lags behind; known by the leader only.
    pub lag: Option<u64>,
    /// What it runs, if it was heard lately and has said so.
    pub program: Option<Program>,
    /// How long ago an authenticated frame of it arrived; `None` for this replica and before the first.
    pub last_heard: Option<Duration>,
    /// How long ago it answered at its address; `None` for this replica and before the first time.
    pub last_answer: Option<Duration>,
    /// The median round trip of a small frame to it.
    pub round_trip: Option<Duration>,
    /// The last entry on its disk, as it has said.
    pub stored: Option<LogIndex>,
}

impl MemberView {
    /// A member that was silent for this long is not counted on.
    pub const SILENT: Duration = Duration::from_secs(3);

    pub(crate) fn all(metrics: &RaftMetrics<Raft>, shared: &Shared) -> Vec<Self> {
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
                round_trip: shared.contacts.round_trip(id),
                stored: shared.recovery.heard_of(id).and_then(|promise| promise.last).map(|last| LogIndex::new(last.index)),
            }
        };
        shared.members().into_iter().map(view).collect()
    }

    /// Whether it is another replica, and has answered at its address lately.
    pub fn answers(&self) -> bool {
        self.last_answer.is_some_and(|ago| ago < Self::SILENT)
    }
}
