//! The membership requests that an operator can make, and their results and refusals.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::MemberKind;
use crate::primitives::incarnation::RaftId;

/// A request for one change to the cluster's membership. It identifies replicas by their numbers from `cluster.json`, and not by
/// Raft id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberRequest {
    /// A new replica becomes a learner, under a new Raft id.
    Add {
        /// The new replica's number, which no current member may have.
        replica: ReplicaId,
        /// The address at which the other replicas reach the new replica, as `host:port`.
        address: String,
        /// The SHA-256 hash of the new replica's DER-encoded certificate.
        fingerprint: [u8; 32],
        kind: MemberKind,
    },
    /// A member that lost its store is added again as a learner under a new Raft id. Its old Raft id stays a member until the
    /// learner is promoted.
    Renew { replica: ReplicaId },
    /// A learner becomes a voter. The same joint change removes any older Raft id of that replica.
    Promote { replica: ReplicaId },
    /// A voter becomes a learner.
    Demote { replica: ReplicaId },
    /// A member is removed, with all of its Raft ids.
    Remove { replica: ReplicaId },
    /// A learner replaces a voter in one joint change, and the voter is removed from the cluster.
    Replace {
        /// The voter that leaves the cluster when the learner takes its place.
        old: ReplicaId,
        /// The learner that takes the old voter's place.
        new: ReplicaId,
    },
    /// A member gets a new address. It keeps its Raft id, its store and its vote.
    Move {
        replica: ReplicaId,
        /// The new address, as `host:port`. The member must already be reachable there.
        address: String,
    },
}

impl std::fmt::Display for MemberRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Add { replica, address, kind: MemberKind::Full, .. } => write!(f, "add replica {replica} at {address}"),
            Self::Add { replica, address, kind: MemberKind::Witness, .. } => write!(f, "add witness {replica} at {address}"),
            Self::Renew { replica } => write!(f, "give replica {replica} a new Raft id"),
            Self::Promote { replica } => write!(f, "promote replica {replica}"),
            Self::Demote { replica } => write!(f, "demote replica {replica}"),
            Self::Remove { replica } => write!(f, "remove replica {replica}"),
            Self::Replace { old, new } => write!(f, "replace replica {old} by replica {new}"),
            Self::Move { replica, address } => write!(f, "move replica {replica} to {address}"),
        }
    }
}

impl MemberRequest {
    /// Returns the replica that loses its vote through this request, if any. If that replica is the leader, it must hand over
    /// first.
    pub const fn leaving(&self) -> Option<ReplicaId> {
        match self {
            Self::Demote { replica } | Self::Remove { replica } | Self::Replace { old: replica, .. } => Some(*replica),
            Self::Add { .. } | Self::Renew { .. } | Self::Promote { .. } | Self::Move { .. } => None,
        }
    }

    /// Checks whether this kind of request can change the set of voters.
    pub const fn changes_voters(&self) -> bool {
        match self {
            Self::Promote { .. } | Self::Demote { .. } | Self::Remove { .. } | Self::Replace { .. } => true,
            Self::Add { .. } | Self::Renew { .. } | Self::Move { .. } => false,
        }
    }

    /// Returns the replica that the request adds, changes or removes. For `Replace`, this is the learner that becomes a voter.
    pub const fn subject(&self) -> ReplicaId {
        match self {
            Self::Add { replica, .. }
            | Self::Renew { replica }
            | Self::Move { replica, .. }
            | Self::Promote { replica }
            | Self::Demote { replica }
            | Self::Remove { replica }
            | Self::Replace { new: replica, .. } => *replica,
        }
    }
}

/// The result of a committed membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberChanged {
    /// The replica that was added, changed or removed. For a replacement, this is the learner that became a voter.
    pub replica: ReplicaId,
    /// The Raft id of the changed replica. For a removed replica, this is its last id.
    pub raft_id: RaftId,
    /// The log index of the membership that is now in force.
    pub index: u64,
    /// The replica numbers of all voters after the change.
    pub voters: Vec<ReplicaId>,
    /// True if the membership was already as requested, so nothing was written to the log. This makes it safe to repeat a request
    /// whose outcome is unknown.
    pub already: bool,
    /// Warnings for the operator about the new membership, such as an even number of voters.
    pub warnings: Vec<String>,
}

/// The reason why a membership change was refused. Nothing was written to the log, except possibly the reservation of a Raft id
/// that stays unused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MemberRefusal {
    /// The cluster is not created yet.
    #[error("the cluster is not created: run `ollin cluster create` once")]
    Sealed,
    /// Another membership change is in progress or not committed yet.
    #[error("another change of the members is under way: ask again when it is done (`ollin status` shows the members)")]
    UnderWay,
    /// No member has the replica number given in the request.
    #[error("there is no replica {replica}: the members are {}", list(.members))]
    Unknown { replica: ReplicaId, members: Vec<ReplicaId> },
    /// The replica to add has the number of an existing member.
    #[error(
        "replica {replica} is a member already, at {address}: take another name, or `ollin cluster heal {replica}` if its store is lost"
    )]
    Exists {
        replica: ReplicaId,
        /// The address of the existing member that already has the requested replica number.
        address: String,
    },
    /// Another member already uses the requested address or certificate.
    #[error("replica {other} has the {what} {value} already: each member needs its own")]
    Shared {
        other: ReplicaId,
        /// The property that another member already uses, either `address` or `certificate`.
        what: String,
        value: String,
    },
    /// The address is not of the form `host:port`.
    #[error("the address is {found:?}, expected host:port")]
    Address { found: String },
    /// The request needs a learner, but the replica is already a voter.
    #[error("replica {replica} is a voter already")]
    Voter { replica: ReplicaId },
    /// The request needs a voter, but the replica is a learner.
    #[error("replica {replica} is not a voter, it is a learner: to remove it, run `ollin cluster remove {replica}`")]
    Learner { replica: ReplicaId },
    /// The replica is already being healed and has a new Raft id.
    #[error(
        "replica {replica} has a second {raft_id} already: start it, and `ollin cluster promote {replica}` when it has caught up"
    )]
    Renewed {
        replica: ReplicaId,
        /// The new Raft id that an earlier heal request has already given the replica.
        raft_id: RaftId,
    },
    /// The replica is running normally under its Raft id, so it does not need healing.
    #[error(
        "replica {replica} is running normally under {raft_id}: nothing is to be healed. If you still distrust its store, \
         stop it and discard the store (`ollin cluster discard`) first"
    )]
    Alive { replica: ReplicaId, raft_id: RaftId },
    /// The replica to be healed does not respond now, but was in contact too recently to be considered lost.
    #[error(
        "replica {replica} was in contact a moment ago, under {raft_id}: it can be healed once it has been silent for a few seconds"
    )]
    Recent { replica: ReplicaId, raft_id: RaftId },
    /// The replica to be healed is running and still in its roll call, so it does not know yet whether its store has lost data.
    #[error(
        "replica {replica} runs, under {raft_id}, and is recovering: it waits for the answers of other replicas (`ollin status` \
         there names them). Start those; or, if they are down for good, `ollin cluster proceed-without` there. Nothing is to be healed"
    )]
    Recovering { replica: ReplicaId, raft_id: RaftId },
    /// The replica has halted on an unusable store. That store already has a Raft id, so it must be discarded before the replica
    /// can take a new id.
    #[error(
        "replica {replica} has halted, and its store already has a Raft id and cannot take a new one. On \
         its host stop it, discard the store (`ollin cluster discard --data-directory DIRECTORY --confirm {replica}`) and start it; \
         then heal it again. Its reason: {reason}"
    )]
    InDoubt { replica: ReplicaId, reason: String },
    /// The replica is too far behind the leader's log, or has not responded recently.
    #[error("replica {replica} {}: make sure that it is running, and retry when it is at most {limit} entries behind", lag(*.behind))]
    Lags {
        replica: ReplicaId,
        /// The number of entries that the replica is behind, or `None` if it does not respond.
        behind: Option<u64>,
        limit: u64,
    },
    /// Fewer than a majority of the voters, before or after the change, are running and up to date.
    #[error(
        "a majority of the voters {} must be up to date, but {}: start or heal the others first",
        list(.voters), describe_up_to_date(.present)
    )]
    QuorumLost {
        /// The voters, either before or after the change, of which too few are running and up to date.
        voters: Vec<ReplicaId>,
        /// The voters that are running and up to date.
        present: Vec<ReplicaId>,
        /// The number of running, up-to-date voters that the change needs, which is a majority.
        needed: usize,
    },
    /// The change would leave no full replica among the voters.
    #[error("replica {replica} is the last full voter: without it nobody could sign")]
    LastVoter { replica: ReplicaId },
    /// The witnesses alone could form a majority of the voters.
    #[error(
        "{witnesses} of {voters} voters would be witnesses: every majority needs a full replica, so they must be fewer than half"
    )]
    Witnesses { witnesses: usize, voters: usize },
    /// The request was sent to a witness, which may not request membership changes.
    #[error("replica {replica} is a witness, which cannot request changes: use a full replica's admin port")]
    FromWitness { replica: ReplicaId },
    /// The request would remove the leader's own vote. The leader must hand over first, so that its successor can execute the
    /// request.
    #[error("replica {replica} leads: hand over first (`ollin cluster transfer`), then ask again")]
    Leads { replica: ReplicaId },
    /// A `Replace` request names the same replica twice. To give a replica a new store, send `Renew` and then `Promote`.
    #[error("replica {replica} cannot take its own place: `ollin cluster heal {replica}` gives it a new Raft id")]
    Itself { replica: ReplicaId },
    /// No process with the member's certificate responds at the new address.
    #[error(
        "replica {replica} does not answer at {address}, as seen from the leader: start it there, open the port, and ask again"
    )]
    NotThere { replica: ReplicaId, address: String },
    /// Two different processes of the replica respond, one at the old address and one at the new address.
    #[error(
        "another process of replica {replica} still answers at {address}, but a replica may run only once: stop one of the two permanently"
    )]
    RunsTwice {
        replica: ReplicaId,
        /// The replica's old address, at which another of its processes still responds.
        address: String,
    },
}

fn list(names: &[ReplicaId]) -> String {
    if names.is_empty() {
        return "none".to_owned();
    }
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn describe_up_to_date(names: &[ReplicaId]) -> String {
    match names {
        [] => "none is".to_owned(),
        [name] => format!("only replica {name} is"),
        _ => format!("only replicas {} are", list(names)),
    }
}

fn lag(behind: Option<u64>) -> String {
    behind.map_or_else(|| "does not answer".to_owned(), |behind| format!("is {behind} entries behind"))
}
