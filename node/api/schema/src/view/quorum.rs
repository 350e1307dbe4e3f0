//! Decides from one replica's status whether the cluster has a quorum. `ollin status`, `ollin doctor`, `/ready` and the metrics
//! all use this rule.

use super::{ClusterStatus, DutyState, FitnessName, MemberCondition, MemberStatus, ReplicaFitness, RoleName};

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

impl ClusterStatus {
    /// Returns the members that do not answer. A leader's status states which members are reachable. In any other replica's
    /// status, a member counts as silent if its last health report is too old.
    pub fn silent_members(&self) -> impl Iterator<Item = &MemberStatus> {
        let timeout_ms = self.leadership.timers.member_timeout_ms();
        self.members.iter().filter(move |member| {
            let report = self.leadership.replicas.iter().rfind(|report| report.id == member.id);
            // A member that is being healed is listed twice, and only its new Raft id answers.
            let is_replaced = self.members.iter().any(|other| other.id == member.id && other.raft_id > member.raft_id);
            let is_heard = report.is_none_or(|report| report.age_ms.is_some_and(|age| age < timeout_ms));
            !member.reachable.unwrap_or(is_heard && !is_replaced)
        })
    }

    /// Returns the fitness of a full member that answers and has a problem now. A fitness class stays low for some seconds
    /// after its problem has ended, so the class alone does not count.
    pub fn lowered_fitness(&self, member: &MemberStatus) -> Option<&ReplicaFitness> {
        if member.witness || self.silent_members().any(|silent| silent.raft_id == member.raft_id) {
            return None;
        }
        self.leadership.replicas.iter().find(|fitness| fitness.id == member.id && !fitness.reasons.is_empty())
    }

    /// Returns the fitness of each full member that answers, but could not perform a slot's duties.
    pub fn unable_members(&self) -> impl Iterator<Item = &ReplicaFitness> {
        let lowered = self.members.iter().filter_map(|member| self.lowered_fitness(member));
        lowered.filter(|fitness| fitness.class == Some(FitnessName::Unable))
    }

    /// Returns the reason why the cluster has no quorum, or `None` if the quorum is not known to be lost.
    pub fn quorum_loss(&self) -> Option<QuorumLoss> {
        // A halted replica no longer follows the cluster, so what it knows of the other replicas is outdated.
        let is_following = self.halted.is_none();
        if is_following && self.leader.is_none() {
            return Some(QuorumLoss::NoLeader);
        }
        if self.replica.role == RoleName::Leader && self.replica.duty_state == DutyState::Standby {
            return Some(QuorumLoss::InactiveLeader);
        }
        // A follower that does not start elections keeps reporting a leader that is long gone. A silent leader alone is no loss,
        // because a majority of the voters can elect another.
        let voters = Vec::from_iter(self.members.iter().filter(|member| member.voter));
        let absent = Vec::from_iter(voters.iter().filter(|member| self.condition_of(member) != MemberCondition::Running));
        let is_leader_absent = absent.iter().any(|member| Some(member.id) == self.leader);
        // A voter that says that it takes no part is missing for the leader too, whereas a silent one may only be cut off from here.
        let stepped_out = voters.iter().filter(|member| member.condition.as_ref().is_some_and(MemberCondition::has_stepped_out));
        let missing = if is_leader_absent { absent.len() } else { stepped_out.count() };
        (is_following && missing > 0 && missing * 2 >= voters.len()).then_some(QuorumLoss::SilentVoters)
    }
}
