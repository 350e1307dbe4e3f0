//! The types that show a cluster's rollups to an operator.

use alloy_primitives::Address;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

/// A rollup that the cluster serves. All slots are that rollup's own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollupSummary {
    pub address: Address,
    /// True if this is the network's current rollup. It is `null` until this replica has read the registry.
    pub canonical: Option<bool>,
    /// The start of slot 0 in Unix seconds, or `null` if this replica does not know the schedule.
    pub genesis_time: Option<u64>,
    pub slot_duration_s: Option<u64>,
    /// The current slot by this replica's clock.
    pub slot: Option<Slot>,
    /// The floor. No new duty is bound at or below this slot.
    pub floor: Option<Slot>,
    /// The last closed slot. No claim at or below it is granted.
    pub closed: Option<Slot>,
    /// The watermark. The records of duties at or below this slot have been deleted.
    pub watermark: Option<Slot>,
}

/// The result of adding a rollup to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollupAdded {
    pub rollup: Address,
    /// The rollup's floor, as one of its own slots. Nothing new is signed at or below it.
    pub floor: Slot,
    /// The Unix time, in seconds, at which the floor's slot ends.
    pub over_at: u64,
    /// True if the cluster already served the rollup, so nothing was changed.
    pub already: bool,
}

/// The progress of the search for other signers, while it reads a rollup's recent checkpoints from L1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchProgress {
    pub rollup: Address,
    /// The number of checkpoints that have been read.
    pub read: usize,
    pub total: usize,
}
