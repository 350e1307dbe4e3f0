//! What the status says of official nodes.

use alloy_primitives::Address;
use ollin_protocol::official::Family;
use serde::{Deserialize, Serialize};

/// The cluster's drop-in attesters, and what this replica's two ports have seen since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfficialNodesSection {
    /// The nodes' family; `null` before the first drop-in attester.
    pub family: Option<Family>,
    /// The releases of that family whose statements this program understands.
    pub releases: Option<String>,
    /// The name of the database in their URL.
    pub database: String,
    /// The attesters whose duties they build.
    pub attesters: Vec<Address>,
    /// Whether this replica takes their connections.
    pub ports_open: bool,
    /// Why it does not.
    pub closed_because: Option<String>,
    /// *Admin.* The nodes that have asked here, the latest first.
    pub nodes: Vec<OfficialNode>,
    /// *Admin.* What was refused here, by reason.
    pub refusals: Vec<OfficialRefusal>,
    /// By how much they have lately asked too early for this replica's clock, in milliseconds.
    pub asked_early_ms: Option<u64>,
    /// Whether L1 is read for signatures that the log does not account for: only the checkpoints of 4.1.2 can be.
    pub looks_for_foreign: bool,
}

/// An official node that has asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfficialNode {
    /// Its `VALIDATOR_HA_NODE_ID`.
    pub node: String,
    /// Unix time of its last request, in milliseconds.
    pub last_asked_ms: u64,
}

/// The refusals of one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfficialRefusal {
    /// For programs.
    pub reason: String,
    /// How many there were.
    pub count: u64,
    /// The last one, for a person.
    pub last: String,
    /// Its Unix time, in milliseconds.
    pub last_ms: u64,
}
