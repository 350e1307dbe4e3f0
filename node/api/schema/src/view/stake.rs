//! The part of a replica's status that shows what has happened to the attesters' stake.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

use super::decimal;

/// The stake of the unreleased attesters, on all served rollups together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StakeSection {
    /// The number of attesters that validate.
    pub validating: usize,
    /// The amount that the validating attesters have lost, in the smallest unit of the staking token, as a decimal string.
    #[serde(with = "decimal")]
    pub lost: u128,
    /// The attesters that validate with less than they began with.
    pub reduced: Vec<Address>,
    /// The attesters that have stopped validating.
    pub stopped: Vec<Address>,
}

/// The reward of one of our checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointReward {
    pub attester: Address,
    pub rollup: Address,
    pub slot: ollin_protocol::units::Slot,
    /// The start of the slot, in Unix seconds.
    pub at: u64,
    /// The `coinbase` in the checkpoint.
    pub paid: Address,
    /// The `coinbase` in the replica's keystore.
    pub expected: Address,
}
