//! Reads from one replica's status who takes part, and whether the cluster has a quorum.

use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{
    ClusterPhase, ClusterStatus, DutyState, FitnessClass, MemberCondition, MemberStatus, Outage, OutageCause, ReplicaFitness,
    RoleName, StatusWarning, WarningCode,
};

/// A status, with the answers that follow from it.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    pub(crate) status: &'a ClusterStatus,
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

/// The reason why a cluster cannot sign anything, as far as one replica knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuorumLoss {
    #[error("no leader is known")]
    NoLeader,
    #[error("this replica is the leader but is not active: no quorum answers, or slots must be closed first")]
    InactiveLeader,
    #[error("too few voters answer and take part")]
    SilentVoters,
}

impl<'a> Facts<'a> {
    pub const fn of(status: &'a ClusterStatus) -> Self {
        Self { status }
    }

    /// Checks whether the cluster is not created. A halted replica may have no log, and then only seems to have no cluster.
    pub fn awaits_creation(self) -> bool {
        self.status.phase == ClusterPhase::Sealed && self.status.halted.is_none()
    }

    /// Checks whether the replica signs for official nodes now. It then goes on without L1, although it is rated as unable.
    pub(crate) fn serves_nodes(self) -> bool {
        self.status.replica.signs_only && self.status.official_nodes.as_ref().is_some_and(|section| section.ports_open)
    }

    pub fn warning(self, code: &WarningCode) -> Option<&'a StatusWarning> {
        self.status.warnings.iter().find(|warning| warning.code == *code)
    }

    pub(crate) fn voters(self) -> impl Iterator<Item = &'a MemberStatus> + Clone {
        self.status.members.iter().filter(|member| member.voter)
    }

    pub(crate) fn own_member(self) -> Option<&'a MemberStatus> {
        self.status.members.iter().find(|member| member.raft_id == self.status.replica.raft_id)
    }

    /// Checks whether a member does not answer. A leader's status states that, and any other shows it by the age of a report.
    pub fn is_silent(self, member: &MemberStatus) -> bool {
        let ClusterStatus { leadership, members, .. } = self.status;
        let report = leadership.replicas.iter().rfind(|report| report.id == member.id);
        let is_heard = report.is_none_or(|report| report.age_ms.is_some_and(|age| age < leadership.timers.member_timeout_ms()));
        // A member that is being healed is listed twice, and only its new Raft id answers.
        let is_replaced = members.iter().any(|other| other.id == member.id && other.raft_id > member.raft_id);
        !member.reachable.unwrap_or(is_heard && !is_replaced)
    }

    /// Returns the condition of the replica that has given the status.
    pub fn own_condition(self) -> MemberCondition {
        match &self.status.halted {
            Some(reason) => MemberCondition::Halted { reason: reason.clone() },
            None if self.warning(&WarningCode::Recovering).is_some() => MemberCondition::Waiting,
            None => MemberCondition::Running,
        }
    }

    fn condition_of(self, member: &MemberStatus) -> MemberCondition {
        match &member.condition {
            _ if member.raft_id == self.status.replica.raft_id => self.own_condition(),
            Some(condition) if condition.has_stepped_out() => condition.clone(),
            _ if !self.is_silent(member) => MemberCondition::Running,
            _ if self.status.unreachable_members.contains(&member.id) => MemberCondition::CutOff,
            Some(MemberCondition::PortClosed) => MemberCondition::PortClosed,
            Some(_) | None => MemberCondition::Silent,
        }
    }

    pub(crate) fn takes_part(self, member: &MemberStatus) -> bool {
        self.condition_of(member) == MemberCondition::Running
    }

    /// Returns each member once. A replica that is being healed counts with the Raft id that votes.
    pub fn known_members(self) -> Vec<KnownMember> {
        let mut listed = Vec::from_iter(&self.status.members);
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

    /// Returns the fitness of a full member that takes part and has a problem now. A fitness class stays low for some seconds
    /// after its problem has ended, so the class alone does not count.
    pub(crate) fn lowered_fitness(self, member: &MemberStatus) -> Option<&'a ReplicaFitness> {
        let lowered =
            self.status.leadership.replicas.iter().find(|fitness| fitness.id == member.id && !fitness.reasons.is_empty());
        lowered.filter(|_| !member.witness && self.takes_part(member))
    }

    /// Returns the fitness of each full member that takes part, but could not perform a slot's duties.
    pub(crate) fn unable_members(self) -> impl Iterator<Item = &'a ReplicaFitness> {
        let lowered = self.status.members.iter().filter_map(move |member| self.lowered_fitness(member));
        lowered.filter(|fitness| fitness.class == Some(FitnessClass::Unable))
    }

    /// Returns a member's state in one word, with the reason unless the member is well. `outages` may know why a member is silent.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the diagnosis tells the causes of a silence apart")]
    pub fn state_of(self, member: &MemberStatus, outages: &[Outage]) -> (String, String) {
        let is_down_by = |cause| outages.iter().any(|outage| outage.cause == cause && outage.replicas.contains(&member.id));
        let condition = self.condition_of(member);
        let (state, reason) = match &condition {
            MemberCondition::Halted { reason } => ("halted", reason.as_str()),
            MemberCondition::EmptyData => ("halted", "its data directory has no signing log"),
            MemberCondition::Waiting => ("waiting", "it waits for the other voters after a reboot"),
            MemberCondition::Running if member.witness => ("witness", ""),
            MemberCondition::Running => match self.lowered_fitness(member) {
                Some(ReplicaFitness { class: Some(class), reasons, .. }) => return (class.to_string(), reasons.join("; ")),
                _ => ("fit", ""),
            },
            _ if is_down_by(OutageCause::DiskFull) => ("down", "its disk is full"),
            _ if is_down_by(OutageCause::Starved) => ("down", "it runs, but waits for the processor"),
            _ => ("down", "it does not answer"),
        };
        (state.to_owned(), reason.to_owned())
    }

    /// Returns the reason why the cluster has no quorum, or `None` if the quorum is not known to be lost.
    pub fn quorum_loss(self) -> Option<QuorumLoss> {
        let ClusterStatus { halted, leader, replica, .. } = self.status;
        // A halted replica no longer follows the cluster, so what it knows of the other replicas is outdated.
        if halted.is_none() && leader.is_none() {
            return Some(QuorumLoss::NoLeader);
        }
        if replica.role == RoleName::Leader && replica.duty_state == DutyState::Standby {
            return Some(QuorumLoss::InactiveLeader);
        }
        // A follower that does not start elections keeps reporting a leader that is long gone. A silent leader alone is no loss,
        // because a majority of the voters can elect another.
        let absent = Vec::from_iter(self.voters().filter(|member| !self.takes_part(member)));
        let is_leader_absent = absent.iter().any(|member| Some(member.id) == *leader);
        // A voter that says that it takes no part is missing for the leader too, whereas a silent one may only be cut off from here.
        let stepped_out = self.voters().filter(|member| member.condition.as_ref().is_some_and(MemberCondition::has_stepped_out));
        let missing = if is_leader_absent { absent.len() } else { stepped_out.count() };
        (halted.is_none() && missing > 0 && missing * 2 >= self.voters().count()).then_some(QuorumLoss::SilentVoters)
    }

    /// Checks whether the replica that has given the status is part of a quorum that has a leader.
    pub fn is_in_quorum(self) -> bool {
        let lacks_leader = self.status.official_nodes.as_ref().is_some_and(|section| section.lacks_leader);
        self.status.halted.is_none() && self.quorum_loss().is_none() && !lacks_leader
    }

    /// Returns the number of further hosts that may fail, whichever they are. A halted replica cannot tell.
    pub fn spare_hosts(self) -> Option<usize> {
        let is_unable = |member: &MemberStatus| self.unable_members().any(|unable| unable.id == member.id);
        let works = |member: &MemberStatus| self.quorum_loss().is_none() && self.takes_part(member) && !is_unable(member);
        self.status.halted.is_none().then(|| spare_among(self.voters(), works))
    }

    /// Checks whether replica `id` is a voter without which no further host may fail.
    pub fn takes_last_spare(self, id: ReplicaId) -> bool {
        let remaining = self.voters().filter(|member| member.id != id);
        self.voters().any(|member| member.id == id) && spare_among(remaining, |_| true) == 0
    }
}

/// Returns the number of `voters` that may fail, beyond those that do not work, so that a quorum with a full replica remains.
pub(crate) fn spare_among<'a>(
    voters: impl Iterator<Item = &'a MemberStatus> + Clone,
    works: impl Fn(&MemberStatus) -> bool,
) -> usize {
    let quorum = voters.clone().count() / 2 + 1;
    let working = Vec::from_iter(voters.filter(|member| works(member)));
    let full = working.iter().filter(|member| !member.witness).count();
    working.len().saturating_sub(quorum).min(full.saturating_sub(1))
}
