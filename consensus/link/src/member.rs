//! One end of a link.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// What a member is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberKind {
    /// Holds keys, and acts when it leads.
    #[default]
    Full,
    /// Votes and stores the log. It holds no key, grants nothing, and hands over leadership as soon as it has it (safety rule R11).
    Witness,
}

impl std::fmt::Display for MemberKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Full => "full",
            Self::Witness => "witness",
        })
    }
}

/// How one member is reached and recognised. Its fields are part of the log's format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its stable name.
    pub name: ReplicaId,
    /// `host:port`.
    pub address: String,
    /// SHA-256 of its certificate's DER.
    pub fingerprint: [u8; 32],
    /// What it is for.
    pub kind: MemberKind,
}

/// openraft asks for one; no membership of ours holds it.
impl Default for Member {
    fn default() -> Self {
        Self { name: ReplicaId::new(0), address: String::new(), fingerprint: [0; 32], kind: MemberKind::Full }
    }
}

/// `host:port`, with a port that can be dialled.
pub fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0)
}
