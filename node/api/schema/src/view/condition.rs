//! The condition of each member, as far as one replica's status shows it.

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::{ClusterStatus, MemberStatus, WarningCode};

/// The state of a member's process, by which [`super::diagnose`] tells the causes of an outage apart.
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
    /// Nothing is known of the member. A state that only another release knows is read as this one.
    #[serde(other)]
    Silent,
}

/// A member of the cluster, with all that the diagnosis needs to know of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownMember {
    pub id: ReplicaId,
    pub is_voter: bool,
    pub is_witness: bool,
    /// True while the member has a second Raft id from `ollin cluster heal`.
    pub is_being_healed: bool,
    pub condition: MemberCondition,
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

impl ClusterStatus {
    /// Returns each member once. A replica that is being healed counts with the Raft id that votes.
    pub fn known_members(&self) -> Vec<KnownMember> {
        let mut listed = Vec::from_iter(&self.members);
        listed.sort_by_key(|member| (member.id, !member.voter));
        let known = |entries: &[&MemberStatus]| KnownMember {
            id: entries[0].id,
            is_voter: entries[0].voter,
            is_witness: entries[0].witness,
            is_being_healed: entries.len() > 1,
            condition: self.condition_of(entries[0]),
        };
        listed.chunk_by(|left, right| left.id == right.id).map(known).collect()
    }

    pub fn condition_of(&self, member: &MemberStatus) -> MemberCondition {
        if member.raft_id == self.replica.raft_id {
            return self.own_condition();
        }
        let is_silent = self.silent_members().any(|silent| silent.raft_id == member.raft_id);
        match &member.condition {
            Some(condition) if condition.has_stepped_out() => condition.clone(),
            _ if !is_silent => MemberCondition::Running,
            _ if self.unreachable_members.contains(&member.id) => MemberCondition::CutOff,
            Some(MemberCondition::PortClosed) => MemberCondition::PortClosed,
            Some(_) | None => MemberCondition::Silent,
        }
    }

    /// Returns the condition of the replica that has given this status.
    pub fn own_condition(&self) -> MemberCondition {
        if let Some(reason) = &self.halted {
            MemberCondition::Halted { reason: reason.clone() }
        } else if self.warnings.iter().any(|warning| warning.code == WarningCode::Recovering) {
            MemberCondition::Waiting
        } else {
            MemberCondition::Running
        }
    }
}
