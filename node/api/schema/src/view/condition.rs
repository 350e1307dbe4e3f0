//! The condition of a member.

use serde::{Deserialize, Serialize};

/// The state of a member's process, by which the diagnosis tells the causes of an outage apart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum MemberCondition {
    /// The member answers and takes part.
    Running,
    /// The member has restarted without proof that its log is current, and waits for the other voters.
    Waiting,
    Halted {
        reason: String,
    },
    /// The member's data directory has no signing log. If the member runs, it has halted for that reason.
    EmptyData,
    /// The member runs, but others do not reach it.
    CutOff,
    /// The member's host refuses connections to its port.
    PortClosed,
    /// The member's host shows that it is stopped.
    Stopped,
    /// The member's host keeps starting it, and it does not answer there either.
    Failing,
    /// The member does not answer, and its host shows that its disk is full.
    DiskFull,
    /// The member runs, but waits for the processor so often that others do not reach it.
    Starved,
    /// Nothing is known of the member. A state that only another release knows is read as this one.
    #[serde(other)]
    Silent,
}

impl MemberCondition {
    /// Checks whether the member has said that it takes no part.
    pub const fn has_stepped_out(&self) -> bool {
        matches!(self, Self::Waiting | Self::Halted { .. } | Self::EmptyData)
    }

    /// Checks whether the member responds, even if only with a refusal.
    pub const fn answers(&self) -> bool {
        matches!(self, Self::Running) || self.has_stepped_out()
    }
}
