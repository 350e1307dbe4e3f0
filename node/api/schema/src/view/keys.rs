//! The part of the status that compares the keys with which the replicas can sign.

use std::fmt;

use alloy_primitives::Address;
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeysSection {
    /// The running replicas that have listed their keys, or `null` until each has been asked once.
    pub compared: Option<Vec<ReplicaId>>,
    /// The first of the keys in use that some of those replicas lack, beginning with those that the fewest hold.
    pub differences: Vec<KeyDifference>,
    /// The number of further such keys.
    pub omitted: usize,
}

/// A key that some replica has listed, and with which a running replica cannot sign.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyDifference {
    pub address: Address,
    pub role: KeyRole,
    /// The running replicas that can sign with the key.
    pub held_by: Vec<ReplicaId>,
    /// The running replicas whose keystore lacks the key, or whose signer fails for it.
    pub missing_at: Vec<ReplicaId>,
}

/// The use of a key. Replicas send it to each other, so the variants keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyRole {
    Attester,
    Publisher,
}

impl fmt::Display for KeyRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Attester => "attester",
            Self::Publisher => "publisher",
        })
    }
}
