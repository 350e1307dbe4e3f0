//! Who acts: a store under its Raft id, and one process over that store. Operators know neither, only the replica's name.

use std::fmt;

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// The id under which one store takes part in Raft; never given twice. A replica that is healed keeps its name and gets another one.
///
/// It is displayed as `Raft id 57`, so that no message can pass it off as a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RaftId(u64);

/// One process under a Raft id, from its start to its end (safety rule R8).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation {
    /// The id of its store.
    pub raft_id: RaftId,
    /// The nonce that it drew at its start.
    pub boot: u64,
}

/// How a message calls the holder of a Raft id: by its name, unless no known membership lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    Member(ReplicaId),
    Unlisted(RaftId),
}

impl RaftId {
    /// Wraps a raw number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// The id of a replica with which the cluster is created: only there a name becomes an id.
    pub const fn of_founder(name: ReplicaId) -> Self {
        Self(name.get())
    }

    /// The raw number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Raft id {}", self.0)
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(name) => write!(f, "replica {name}"),
            Self::Unlisted(raft_id) => raft_id.fmt(f),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// openraft's tests of a store make their own ids.
    impl From<u64> for RaftId {
        fn from(number: u64) -> Self {
            Self(number)
        }
    }

    pub(crate) fn raft_ids(numbers: impl IntoIterator<Item = u64>) -> std::collections::BTreeSet<RaftId> {
        numbers.into_iter().map(RaftId).collect()
    }

    pub(crate) const fn incarnation(raft_id: u64, boot: u64) -> Incarnation {
        Incarnation { raft_id: RaftId(raft_id), boot }
    }

    #[test]
    fn an_incarnation_is_stored_and_sent_as_its_two_numbers() {
        assert_eq!(crate::sealed::to_bytes(&incarnation(57, 300)), [57, 0xac, 2]);
    }
}
