//! Internal identities. A Raft id identifies a store, and an incarnation identifies one process that runs on that store.
//! Operators use neither, and refer to a replica by its number from `cluster.json`.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// The Raft node id of one store. An id is never reused, so a healed replica keeps its replica number but gets a new Raft id.
///
/// It is displayed as `Raft id 57`, so that it cannot be mistaken for a replica number in a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[serde(transparent)]
#[display("Raft id {_0}")]
pub struct RaftId(u64);

/// The identity of one process under a Raft id, from the process's start to its exit (safety rule R8).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation {
    pub raft_id: RaftId,
    /// The boot nonce, a random number that the process generates when it starts.
    pub boot: u64,
}

/// The name of a member in log and error messages. It shows the replica number, or the Raft id if no known membership lists that
/// id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub(crate) enum MemberLabel {
    #[display("replica {_0}")]
    Member(ReplicaId),
    Unlisted(RaftId),
}

impl RaftId {
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the first Raft id of a founder, one of the cluster's initial members. Only founders have a Raft id that equals
    /// their replica number.
    pub const fn of_founder(name: ReplicaId) -> Self {
        Self(name.get())
    }

    pub const fn get(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A conversion for openraft's storage test suite, which creates node ids from numbers.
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
    fn an_incarnation_encodes_as_its_raft_id_and_boot_nonce() {
        assert_eq!(crate::primitives::checksummed::to_bytes(&incarnation(57, 300)), [57, 0xac, 2]);
    }
}
