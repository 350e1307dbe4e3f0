//! Decides whether a replica's certificate may be renewed now. The cluster lacks that replica until it has joined again.

use ollin_hosts::companion_files::COMPANION_AUTHORITY;
use ollin_judgement::ReplicaHealth;

use super::Planner;
use crate::wanted::FileScope;

impl Planner<'_> {
    /// Returns the reason why the renewal of replica `id` must wait.
    pub(crate) fn renewal_obstacle(self, id: u64) -> Option<String> {
        let Some(cluster) = &self.observed.cluster else { return Some("the cluster has no quorum".to_owned()) };
        let Some(replica) = self.observed.replicas.get(&id) else { return Some("its host cannot be reached".to_owned()) };
        // A replica that has left comes back as soon as possible.
        if self.wanted.is_being_renewed(id) && !cluster.members.get(&id).is_some_and(|member| member.is_voter) {
            return None;
        }
        let is_healthy = |other: &u64| {
            let member = &cluster.members[other];
            let health = self.observed.replicas.get(other).and_then(|replica| replica.health);
            member.is_heard && (member.is_witness || health >= Some(ReplicaHealth::Working))
        };
        if let Some(other) = cluster.members.keys().find(|other| **other != id && !is_healthy(other)) {
            return Some(format!("replica {other} is not healthy"));
        }
        // A new authority must be trusted everywhere before it signs a certificate that is in use.
        if let Some((other, _)) = self.replicas().find(|(other, _)| *other != id && self.needs_restart(*other)) {
            return Some(format!("replica {other} needs a restart first"));
        }
        let lacks_authority = |name| self.node_differences(name, FileScope::CompanionOnly).contains(COMPANION_AUTHORITY);
        if let Some((name, _)) =
            self.nodes().find(|(name, node)| lacks_authority(name) || (node.host.is_running && node.has_outdated_companion))
        {
            return Some(format!("the companion of {name} needs a restart first"));
        }
        if replica.host.is_running { self.stop_obstacle(id) } else { None }
    }
}
