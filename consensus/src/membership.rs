//! Who belongs to the cluster: stable names, Raft ids that are never used twice, and the rules for changing members.
//!
//! A replica is called by its *name*, the number that an operator gave it in `cluster.json` (`ReplicaId`). Its *Raft id* is
//! another thing: the first members' ids equal their names, every later one comes from the log (`Roster::reserve`), and is taken
//! by one store, once (`Roster::enlist`). So a replica whose store was lost, rolled back or cloned comes back under the same name
//! and a new Raft id, and whatever its old store promised is never mistaken for its own (safety rules R6 and R8).
//!
//! `rule::plan` decides about every change, from what the leader knows; it is pure. The log carries the change out
//! (`log/members.rs`), one at a time, by joint consensus.

mod order;
mod roster;
pub(crate) mod rule;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use ollin_link::Member;
pub use ollin_link::MemberKind;
use ollin_link::{ClusterFile, ClusterFileError};
use serde::{Deserialize, Serialize};

use crate::incarnation::RaftId;
pub use order::{MemberChanged, MemberOrder, MemberRefusal};
pub(crate) use roster::Roster;
pub use roster::{EnlistRefusal, EnlistToken, Retirement};

/// Who the members are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MembershipRecord {
    /// Voters; two sets while one configuration gives way to another.
    pub(crate) configurations: Vec<BTreeSet<RaftId>>,
    /// Everyone, voter or not.
    pub(crate) members: BTreeMap<RaftId, Member>,
}

/// The members with which the cluster of a file is created.
pub(crate) fn founders(file: &ClusterFile) -> Result<BTreeMap<RaftId, Member>, ClusterFileError> {
    Ok(file.members()?.into_iter().map(|(name, member)| (RaftId::of_founder(name), member)).collect())
}
