//! The p2p network in the cluster's status.

use std::collections::BTreeMap;

use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

/// This replica's part in the p2p network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct P2pSection {
    /// Whether this replica takes part.
    pub in_use: bool,
    /// Why it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// This replica's peer id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_id: Option<String>,
    /// The address that this replica's record names. Without one it only dials out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Number of connected peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<usize>,
    /// Number of peers in the gossip mesh, by topic.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mesh: BTreeMap<String, usize>,
    /// The attestations of the latest slot that has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attestations: Option<AttestationTally>,
}

/// The attestations that one slot's checkpoint has got, whoever proposed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttestationTally {
    /// The slot.
    pub slot: Slot,
    /// Number of committee members whose attestation is known here.
    pub collected: usize,
    /// Number that L1 asks for.
    pub needed: usize,
    /// Size of the committee.
    pub committee: usize,
}
