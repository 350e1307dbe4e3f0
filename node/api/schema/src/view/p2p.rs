//! The p2p section of the cluster status.

use std::collections::BTreeMap;

use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

/// The state of this replica's connection to the p2p network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct P2pSection {
    /// True if this replica uses the p2p network.
    pub in_use: bool,
    /// The reason why this replica does not use the p2p network, or `None` if it does use the network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_id: Option<String>,
    /// The address advertised in this replica's node record. Without an address, the replica makes only outgoing connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The number of connected peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<usize>,
    /// The number of peers in the gossip mesh of each topic.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mesh: BTreeMap<String, usize>,
    /// The number of attestations collected and needed in the latest slot that has any attestations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attestations: Option<AttestationTally>,
}

/// The count of attestations for one slot's checkpoint, regardless of who proposed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttestationTally {
    pub slot: Slot,
    /// The number of committee members whose attestation is known to this replica.
    pub collected: usize,
    /// The number of attestations that the rollup contract requires.
    pub needed: usize,
    pub committee: usize,
}
