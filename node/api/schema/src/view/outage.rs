//! The causes for which members take no part.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// A cause for which members take no part, with the operator's next step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    pub cause: OutageCause,
    /// The replicas that the next step concerns.
    pub replicas: Vec<ReplicaId>,
    /// True if the cluster has no quorum.
    pub stops_signing: bool,
    /// The cause and the next step, for people to read.
    pub message: String,
    /// The command of the next step. It is `None` if that step is a repair of a host, or a wait.
    pub command: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutageCause {
    Stopped,
    /// A replica is started again and again, and ends each time.
    Failing,
    DiskFull,
    CutOff,
    /// A replica waits for the processor.
    Starved,
    Halted,
    /// A replica waits for the other voters after a reboot.
    Waiting,
    /// The voters that have halted or lack their log are so many that the others can never be a quorum.
    LogsLost,
    /// Enough voters take part, but none of them is an active leader.
    NoLeader,
    /// A replica does not answer, and its host was not seen. A cause that only another release knows is read as this one.
    #[serde(other)]
    Silent,
}

impl Outage {
    /// Checks whether the outage usually ends by itself, as an election or the wait after a reboot does.
    pub fn may_pass(&self) -> bool {
        matches!(self.cause, OutageCause::NoLeader | OutageCause::Waiting) && self.command.is_none()
    }
}
