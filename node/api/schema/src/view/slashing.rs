//! The part of a replica's status that shows the slashing votes against the cluster's attesters.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

use super::decimal;

/// The slashing votes on one rollup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlashingSection {
    pub rollup: Address,
    pub state: SlashingState,
    /// The reason why the state is `unreadable`. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The committee seats of the cluster's attesters that votes name, with those nearest to the quorum first.
    pub targets: Vec<SlashingTarget>,
    /// The number of further seats for which `targets` has no room.
    pub omitted: usize,
}

/// The state of a replica's watch of a rollup's slashing contract.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SlashingState {
    /// The replica has just started, and is still reading the current rounds.
    #[default]
    Reading,
    Watching,
    /// The rollup has no slasher.
    NoSlasher,
    /// The rollup's slashing contract is not of the tally kind, so its votes are not read.
    Unsupported,
    /// The latest attempt to read the contract has failed, so the targets may be outdated.
    Unreadable,
}

/// A committee seat that slashing votes name. An attester with seats in several epochs of a round can be slashed for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlashingTarget {
    /// The seat's attester. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attester: Option<Address>,
    pub round: u64,
    pub stage: SlashingStage,
    /// The epoch of the seat, or `null` once the round has closed.
    pub epoch: Option<u64>,
    /// The amount at stake in the smallest unit of the staking token, serialised as a decimal string.
    #[serde(with = "decimal")]
    pub amount: u128,
    /// The number of votes that name the seat. Once the round has closed, the contract says only that they are enough, and this
    /// field equals `quorum`.
    pub votes: u64,
    pub quorum: u64,
    /// The Unix time from which the round can be executed, in seconds.
    pub executable_from: u64,
    /// The Unix time from which the round can no longer be executed, in seconds.
    pub expires_at: u64,
    /// The address by which a veto names the round's slashes, or `null` while the round is open.
    pub payload: Option<Address>,
}

/// The stage of a slashing round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SlashingStage {
    /// The round still takes votes.
    #[default]
    Open,
    /// The round has closed with a quorum against the seat, and waits for its execution.
    Agreed,
    /// The round's slashes have been vetoed, and will never be executed.
    Vetoed,
}
