//! The part of the status that shows how far a replica's archive has caught up with the chain.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// The progress of a long sync, counted in checkpoints, or of a copy of another replica's archive, counted in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatchUpSection {
    pub step: CatchUpStep,
    /// The replica whose archive is copied, or `null` while the chain is read from L1.
    pub source: Option<ReplicaId>,
    pub done: u64,
    pub total: u64,
    /// The rate during the last minute, or `null` if it is not known yet.
    pub per_minute: Option<u64>,
    /// The time left at that rate, or `null` if the rate is unknown or zero.
    pub seconds_left: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CatchUpStep {
    /// The replica reads checkpoints from L1.
    Syncing,
    /// The replica downloads another replica's archive.
    Copying,
    /// The replica checks the downloaded archive.
    Checking,
}
