//! The coming duties of the cluster's attesters, and the outcome of the latest ones. All times are in Unix seconds.

use alloy_primitives::Address;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::MissReason;

/// The duties of the current and the next epoch. They tell a stranger when to attack this host, so they need a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextDuties {
    /// The first known attestation on any rollup whose slot has not ended.
    pub attestation: Option<ComingDuty>,
    /// The first known proposal on any rollup whose slot has not ended.
    pub proposal: Option<ComingDuty>,
    /// The time until which the cluster is known to have no duty, or `null` if it may have one now.
    pub no_duty_until: Option<u64>,
    /// The served rollups. The list is empty on a replica that does not read L1.
    pub rollups: Vec<RollupDuties>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollupDuties {
    pub rollup: Address,
    pub current: EpochDuties,
    pub next: EpochDuties,
    /// The reason why the latest attempt to read the committees has failed. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochDuties {
    pub epoch: u64,
    /// The time at which the work on the epoch's first slot begins.
    pub work_starts_at: u64,
    pub ends_at: u64,
    /// The cluster's attesters on the committee, or `null` while the committee is unknown.
    pub attesters: Option<Vec<Address>>,
    /// The proposals of those attesters whose slots have not ended, or `null` while the committee is unknown.
    pub proposals: Option<Vec<ComingDuty>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComingDuty {
    pub rollup: Address,
    pub slot: Slot,
    pub attester: Address,
    /// The time at which the work begins. That is an L1 block before the slot, and one more slot for nodes of 5 and 6.
    pub work_starts_at: u64,
    pub slot_starts_at: u64,
}

/// The duties that the cluster owed in one finished slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotDuties {
    /// The slot's rollup, or `null` for the cluster's first rollup.
    pub rollup: Option<Address>,
    pub slot: Slot,
    /// The time at which the slot began, or `null` if this replica does not know the rollup's schedule.
    pub slot_starts_at: Option<u64>,
    pub has_proposal: bool,
    pub done: u64,
    pub missed: u64,
    /// The reason for the first missed duty.
    pub reason: Option<MissReason>,
}
