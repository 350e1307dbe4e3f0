//! The part of a replica's status that describes the cluster's votes.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

/// The state of governance signals and slashing votes, as one replica sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VotesSection {
    /// True if the rules version in force allows votes.
    pub active: bool,
    /// The governance payload that the cluster signals for, or `null` if there is none.
    pub governance_payload: Option<Address>,
    /// The state of signalling for that payload, or `null` if there is no payload.
    pub signal: Option<SignalState>,
    /// True if the rollup's slashing contract is of the kind that Ollin supports. It is `null` until the contract has been read.
    pub slashing_supported: Option<bool>,
    /// The official names of the offences on which the cluster abstains.
    pub unwatched_offences: Vec<String>,
}

/// The state of signalling for a governance payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignalState {
    /// L1 is still being searched for an earlier submission of the payload.
    Checking,
    /// Our proposers signal for the payload, in each round until it has its quorum.
    Signalling,
    /// L1 has no contract at the payload's address.
    NoCode,
    /// The payload was already submitted to governance.
    Submitted,
    /// The cluster's rollup is not the canonical one, so its proposers cannot signal.
    OtherRollup,
}
