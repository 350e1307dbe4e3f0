//! Interprets a member's responses for the operator. Neither Raft nor the signing depends on the result.

use ollin_protocol::units::ReplicaId;

use super::frame::{FrameRefusal, FrameResponse, ReplicaFrame};
use crate::primitives::incarnation::RaftId;
use crate::recovery::RecoveryStatus;

/// The number of characters that are kept of another replica's reason for its halt.
const MAX_REASON_CHARS: usize = 1_000;

/// The state that the latest request to a member's address has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberSign {
    TakesPart,
    /// The member waits for the other voters' answers to its roll call.
    Recovering,
    Halted {
        reason: String,
    },
    /// The member runs with a store that has never taken part.
    EmptyStore,
    /// The member's host has refused the connection.
    PortClosed,
}

impl MemberSign {
    /// Returns what a response of replica `name` shows. Most refusals show nothing, because they concern the request.
    pub(super) fn of(response: &ReplicaFrame<FrameResponse>, name: ReplicaId) -> Option<Self> {
        let takes_part = response.memory != RecoveryStatus::Recovering;
        let FrameResponse::Refused(refusal) = &response.body else {
            return Some(if takes_part { Self::TakesPart } else { Self::Recovering });
        };
        if let FrameRefusal::Halted { reason, has_id: true } = refusal {
            return Some(Self::Halted { reason: reason.chars().take(MAX_REASON_CHARS).collect() });
        }
        // An empty store has its founder's Raft id, so it refuses the frames for a member that was added or healed.
        let is_unused = response.last.is_none() && response.from == RaftId::of_founder(name);
        (is_unused && matches!(refusal, FrameRefusal::Halted { .. } | FrameRefusal::Recipient { .. })).then_some(Self::EmptyStore)
    }
}
