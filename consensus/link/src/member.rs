//! Describes a cluster member by its number, address, certificate fingerprint and kind.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// The kind of a member, which determines whether it holds keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum MemberKind {
    /// A full replica holds keys and performs duties when it leads.
    #[default]
    Full,
    /// A witness votes and stores the log. It holds no keys, grants nothing, and hands leadership over as soon as it is elected
    /// (safety rule R11).
    Witness,
}

/// A cluster member, with the data needed to reach and authenticate it. These fields are part of the log's stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The replica's permanent number, which stays the same when its Raft id changes.
    pub name: ReplicaId,
    /// The address at which the other replicas reach this member, as `host:port`.
    pub address: String,
    /// The SHA-256 hash of the member's DER-encoded certificate.
    pub fingerprint: [u8; 32],
    pub kind: MemberKind,
}

/// A placeholder value that openraft requires. It never appears in a real membership.
impl Default for Member {
    fn default() -> Self {
        Self { name: ReplicaId::new(0), address: String::new(), fingerprint: [0; 32], kind: MemberKind::Full }
    }
}

/// Checks whether `text` has the form `host:port`, with a non-empty host and a non-zero port.
pub fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0)
}
