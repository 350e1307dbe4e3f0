//! Cluster membership, including replica names, Raft ids and the rules for changing members.
//!
//! A replica's *name* (`ReplicaId`) is the number that an operator gave it in `cluster.json`. Its *Raft id* is separate and is
//! never reused. The initial members' ids equal their names. Every later id is reserved in the log (`RaftIdRegistry::reserve`)
//! and can be taken by only one store (`RaftIdRegistry::enlist`). A replica whose store was lost, rolled back or cloned therefore
//! returns under the same name with a new Raft id. The votes and acknowledgements of its old store are never attributed to the
//! new store (safety rules R6 and R8).
//!
//! The pure function `rule::plan` decides on every change from the leader's view of the cluster. `SigningLog::change_members`
//! then carries out one change at a time by joint consensus.

mod id_registry;
mod request;
pub(crate) mod rule;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use ollin_link::Member;
pub use ollin_link::MemberKind;
use ollin_link::{ClusterFile, ClusterFileError};
use serde::{Deserialize, Serialize};

use crate::primitives::incarnation::RaftId;
pub(crate) use id_registry::RaftIdRegistry;
pub use id_registry::{EnlistRefusal, EnlistToken, Retirement};
pub use request::{MemberChanged, MemberRefusal, MemberRequest};

/// The cluster's voters and learners, in the form that is stored and sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MembershipRecord {
    /// The sets of voters. There are two sets during a joint change, and otherwise one.
    pub(crate) configurations: Vec<BTreeSet<RaftId>>,
    /// All members, both voters and learners, by Raft id.
    pub(crate) members: BTreeMap<RaftId, Member>,
}

/// Returns the initial members of the cluster that `file` describes, by Raft id.
pub(crate) fn founders(file: &ClusterFile) -> Result<BTreeMap<RaftId, Member>, ClusterFileError> {
    Ok(file.members()?.into_iter().map(|(name, member)| (RaftId::of_founder(name), member)).collect())
}
