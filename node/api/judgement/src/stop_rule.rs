//! Decides whether the cluster keeps signing while one replica is stopped.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_schema::view::{ClusterStatus, FitnessClass, KeyRole, MemberStatus};

use crate::facts::Facts;
use crate::replica_health::ReplicaHealth;

/// The facts that decide whether a replica may stop. `ollin status --wait` takes them from one replica's status, and
/// `ollin cluster apply` from all replicas.
pub struct StopRule {
    /// All voters, by their numbers.
    pub voters: BTreeMap<u64, VoterState>,
    /// The keys that some replica may lack.
    pub keys: Vec<NeededKey>,
    /// True if the replicas have yet to compare their keys, so that `keys` may be incomplete.
    pub awaits_key_comparison: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterState {
    /// The voter takes no part, or has not been observed.
    Unknown,
    /// The voter is a witness replica that answers.
    Witness,
    Full(ReplicaHealth),
}

/// A key without which duties are missed.
#[derive(Clone, Debug)]
pub struct NeededKey {
    pub role: KeyRole,
    pub address: Address,
    /// The running replicas that can sign with the key.
    pub held_by: BTreeSet<u64>,
}

/// The reason why stopping a replica could interrupt the signing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopObstacle {
    #[error("the replicas have not compared their keys yet")]
    KeysNotCompared,
    #[error("only replica {holder} can sign for {role} {address}: add the key to each other replica's keystore")]
    OnlyHolder { holder: u64, role: KeyRole, address: Address },
    #[error("the others are not known to have a working quorum without it")]
    NoQuorum,
    #[error("no other replica works as well")]
    NoSuccessor,
    #[error("no other replica that can sign for {role} {address} works as well")]
    NoSuccessorWithKey { role: KeyRole, address: Address },
}

impl StopRule {
    /// Takes the facts from one status. That shows only the fitness of other replicas, so a degraded one counts as dependent on
    /// the rest.
    pub fn of(status: &ClusterStatus) -> Self {
        let facts = Facts::of(status);
        let state = |member: &MemberStatus| match facts.lowered_fitness(member) {
            _ if !facts.takes_part(member) => VoterState::Unknown,
            _ if member.witness => VoterState::Witness,
            Some(fitness) if fitness.class == Some(FitnessClass::Unable) => VoterState::Full(ReplicaHealth::Voting),
            Some(_) => VoterState::Full(ReplicaHealth::Serving),
            None => VoterState::Full(ReplicaHealth::Fit),
        };
        let voters = facts.voters().map(|member| (member.id.get(), state(member)));
        let differences = status.keys.iter().flat_map(|keys| &keys.differences);
        // A native leader pays with whichever publishers it has, and gets new ones only by a rolling restart.
        let needed = differences.filter(|key| key.role == KeyRole::Attester || status.official_nodes.is_some());
        let keys = needed.map(|key| NeededKey {
            role: key.role,
            address: key.address,
            held_by: key.held_by.iter().map(|id| id.get()).collect(),
        });
        let awaits_key_comparison = status.keys.as_ref().is_some_and(|keys| keys.compared.is_none());
        Self { voters: voters.collect(), keys: keys.collect(), awaits_key_comparison }
    }

    /// Returns the reason why replica `id` must keep running, or `None` if it may stop.
    ///
    /// The others never have to be healthier than that replica, so a fault that all replicas share can be repaired by restarts.
    pub fn obstacle(&self, id: u64) -> Option<StopObstacle> {
        self.obstacle_among(id, self.voters.len())
    }

    /// Returns the reason why replica `id` must stay a member, or `None` if the others work as a cluster without it.
    pub fn removal_obstacle(&self, id: u64) -> Option<StopObstacle> {
        // A voter that waits after a reboot takes no part, but its keys are needed again.
        self.obstacle_among(id, self.voters.len().saturating_sub(1)).or(self.voters.get(&id).and(self.only_holder(id)))
    }

    fn only_holder(&self, id: u64) -> Option<StopObstacle> {
        let &NeededKey { role, address, .. } = self.key_lost_without(id, &self.others(id, |_| true))?;
        Some(StopObstacle::OnlyHolder { holder: id, role, address })
    }

    /// Returns the reason why a cluster of `voter_count` voters could not sign without replica `id`.
    fn obstacle_among(&self, id: u64, voter_count: usize) -> Option<StopObstacle> {
        let health = match self.voters.get(&id)? {
            VoterState::Unknown => return None,
            VoterState::Witness => ReplicaHealth::Serving,
            VoterState::Full(health) => *health,
        };
        if self.awaits_key_comparison && health >= ReplicaHealth::Serving {
            return Some(StopObstacle::KeysNotCompared);
        }
        if let Some(obstacle) = self.only_holder(id) {
            return Some(obstacle);
        }
        // A replica that cannot work may have a full or stalled disk, so the quorum must not come to depend on it.
        let reliable = health.clamp(ReplicaHealth::Voting, ReplicaHealth::Serving);
        let remaining = self.others(id, |other| other == VoterState::Witness || other.is_at_least(reliable));
        let quorum = voter_count / 2 + 1;
        if remaining.len() < quorum {
            return Some(StopObstacle::NoQuorum);
        }
        let successors = self.others(id, |other| other.is_at_least(health.min(ReplicaHealth::Working)));
        if successors.is_empty() {
            return Some(StopObstacle::NoSuccessor);
        }
        self.key_lost_without(id, &successors)
            .map(|key| StopObstacle::NoSuccessorWithKey { role: key.role, address: key.address })
    }

    fn others(&self, id: u64, select: impl Fn(VoterState) -> bool) -> BTreeSet<u64> {
        self.voters.iter().filter(|(other, state)| **other != id && select(**state)).map(|(other, _)| *other).collect()
    }

    /// Returns a key that replica `id` has, and that all of `others` lack.
    fn key_lost_without(&self, id: u64, others: &BTreeSet<u64>) -> Option<&NeededKey> {
        self.keys.iter().find(|key| key.held_by.contains(&id) && key.held_by.is_disjoint(others))
    }
}

impl VoterState {
    fn is_at_least(self, required: ReplicaHealth) -> bool {
        matches!(self, Self::Full(health) if health >= required)
    }
}

#[cfg(test)]
mod tests {
    use ReplicaHealth::{Fit, Serving, Voting, Working};
    use VoterState::{Full, Unknown, Witness};

    use super::*;

    /// Returns the voters that may stop, if a publisher's key is only at `holders`.
    fn may_stop(voters: &[VoterState], holders: &[u64]) -> Vec<u64> {
        let key = NeededKey { role: KeyRole::Publisher, address: Address::ZERO, held_by: holders.iter().copied().collect() };
        let rule =
            StopRule { voters: (1..).zip(voters.iter().copied()).collect(), keys: vec![key], awaits_key_comparison: false };
        rule.voters.keys().copied().filter(|id| rule.obstacle(*id).is_none()).collect()
    }

    #[test]
    fn a_replica_may_stop_if_a_working_quorum_and_a_successor_remain() {
        assert_eq!(may_stop(&[Full(Fit), Full(Working), Witness], &[]), [1, 2, 3]);
        assert!(may_stop(&[Full(Fit); 2], &[]).is_empty(), "two voters need each other");
        assert_eq!(may_stop(&[Full(Fit), Full(Fit), Unknown], &[]), [3], "one is down");
        assert_eq!(may_stop(&[Full(Fit), Full(Fit), Full(Voting)], &[]), [3], "one cannot work");
        assert_eq!(may_stop(&[Full(Fit), Full(Serving), Witness], &[]), [2, 3], "one depends on the first");
        assert_eq!(may_stop(&[Full(Voting); 3], &[]), [1, 2, 3], "all share a fault");
        assert_eq!(may_stop(&[Full(Fit), Full(Fit), Full(Fit), Full(Fit), Unknown], &[]).len(), 5, "five can spare two");
    }

    #[test]
    fn a_replica_may_be_removed_if_the_smaller_cluster_has_a_working_quorum() {
        let removable = |voters: &[VoterState]| {
            let rule =
                StopRule { voters: (1..).zip(voters.iter().copied()).collect(), keys: Vec::new(), awaits_key_comparison: false };
            Vec::from_iter(rule.voters.keys().copied().filter(|id| rule.removal_obstacle(*id).is_none()))
        };
        assert_eq!(removable(&[Full(Fit), Full(Fit), Unknown]), [3], "one is down");
        assert_eq!(removable(&[Full(Fit), Full(Fit), Full(Voting)]), [3], "one cannot work");
        assert_eq!(removable(&[Full(Fit), Full(Fit), Full(Fit), Unknown]), [1, 2, 3, 4], "two of three are a quorum");

        let key = NeededKey { role: KeyRole::Attester, address: Address::ZERO, held_by: [3].into() };
        let voters = (1..).zip([Full(Fit), Full(Fit), Unknown]).collect();
        let rule = StopRule { voters, keys: vec![key], awaits_key_comparison: false };
        assert!(rule.removal_obstacle(3).is_some(), "it waits after a reboot, and only it has a key");
    }

    #[test]
    fn a_replica_may_stop_only_if_a_successor_has_each_of_its_keys() {
        assert_eq!(may_stop(&[Full(Fit); 3], &[1, 2]), [1, 2, 3]);
        assert_eq!(may_stop(&[Full(Fit); 3], &[1]), [2, 3]);
        assert_eq!(may_stop(&[Full(Fit); 3], &[1, 4]), [2, 3], "the other holder is a learner");
        assert_eq!(may_stop(&[Full(Fit), Full(Serving), Full(Fit)], &[1, 2]), [2, 3], "the other holder has a fault");
    }
}
