//! The response of `GET /cluster/attesters`, which has one row for each attester. All times are in Unix seconds.

use alloy_primitives::Address;
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::{ComingDuty, decimal};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttesterList {
    /// The replica that made the list.
    pub replica: ReplicaId,
    /// The start of that replica, since which it has counted the duties.
    pub counted_since: u64,
    /// The time up to which the coming duties are known, or `null` if not even the current committees are.
    pub duties_known_until: Option<u64>,
    /// The full members whose keys are unknown, because they are down.
    pub keys_unknown_at: Vec<ReplicaId>,
    /// The attesters in the signing log or in a replica's keystore. Those with problems come first.
    pub attesters: Vec<AttesterRow>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttesterRow {
    pub address: Address,
    pub state: AttesterStateName,
    /// The stake at the last reading. It is `null` if it has not been read, as for an attester that the cluster does not sign for.
    pub stake: Option<AttesterStake>,
    /// The running replicas that can sign with the key. There are none if the key is on the official nodes.
    pub held_by: Vec<ReplicaId>,
    pub attestations: DutyTotals,
    pub proposals: DutyTotals,
    /// The first known epoch in which the attester is on a committee. It may have begun.
    pub next_committee: Option<CommitteeSeat>,
    pub next_proposal: Option<ComingDuty>,
    /// The reasons why the attester needs attention, as text for the operator.
    pub problems: Vec<String>,
}

/// An attester's state in the signing log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AttesterStateName {
    Active,
    Frozen,
    Released,
    /// A keystore has the key, but the cluster does not sign with it.
    NotAdded,
}

/// An attester's best stake on any rollup that the cluster serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum AttesterStake {
    Validating {
        /// The amount in the smallest unit of the staking token, as a decimal string.
        #[serde(with = "decimal")]
        amount: u128,
    },
    /// The attester has been ejected, or has begun its exit.
    Leaving,
    /// The attester is still in the entry queue, or has no stake on these rollups.
    Absent,
}

/// The numbers of one attester's duties of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DutyTotals {
    pub done: u64,
    pub missed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitteeSeat {
    pub rollup: Address,
    pub epoch: u64,
    pub work_starts_at: u64,
}
