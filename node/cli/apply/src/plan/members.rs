//! Names the change of the members that a replica needs. A run makes none of them without the operator.

use ollin_hosts::observed::{ObservedCluster, ObservedHalt, ObservedMember, ObservedReplica};
use ollin_judgement::MOUNT_FIRST;
use ollin_judgement::ReplicaHealth;

use super::{ApplyFindings, Planner};

const CLUSTER_FILE: &str = "--cluster-file certificates/cluster.json";

impl Planner<'_> {
    pub(super) fn member_findings(self, id: u64, findings: &mut ApplyFindings) {
        let Some(cluster) = &self.observed.cluster else { return };
        let replica = &self.observed.replicas[&id];
        let replaced = self.wanted.description.hosts[&id].replaces.filter(|old| cluster.members.contains_key(old));
        let address = &self.wanted.addresses[&id];
        let via = self.replica_to_ask(cluster, [Some(id), replaced]);
        // A voter has had entries, so its log is empty only if the store was lost.
        let has_lost_store =
            |member: &ObservedMember| !replica.has_data || (member.is_voter && replica.halt == Some(ObservedHalt::WithEmptyLog));
        let commands = match (cluster.members.get(&id), replaced) {
            (_, Some(old)) => vec![format!("replace {old} {id} {CLUSTER_FILE}")],
            (None, None) => vec![format!("add {id} {CLUSTER_FILE}"), format!("promote {id}")],
            (Some(member), None) if has_lost_store(member) => {
                findings.warnings.push(format!("replica {id} has no signing log. {MOUNT_FIRST}"));
                vec![format!("heal {id}")]
            }
            (Some(member), None) if !member.is_voter && self.wanted.is_joining(id) => vec![format!("promote {id}")],
            (Some(_), None) if replica.halt.is_some() => {
                let remedy = format!("Repair it, with `--via {via}` for a change of the members, and apply again");
                return findings.remaining.push(format!("replica {id} is halted: {}. {remedy}", replica.fault));
            }
            (Some(member), None) if member.address != *address => vec![format!("move {id} {address}")],
            (Some(_), None) => return,
        };
        let commands = Vec::from_iter(commands.iter().map(|command| format!("{command} --via {via}")));
        let line = commands.join(" && ollin cluster ");
        findings.remaining.push(format!("change the members for replica {id}, and apply again: ollin cluster {line}"));
        // The change would only wait for a replica that this run could not start.
        if replica.host.is_running {
            findings.member_commands.extend(commands);
        }
    }

    /// Returns a replica of the quorum that the change does not concern.
    fn replica_to_ask(self, cluster: &ObservedCluster, concerned: [Option<u64>; 2]) -> u64 {
        let can_be_asked = |(id, replica): &(u64, &ObservedReplica)| {
            !concerned.contains(&Some(*id)) && replica.health >= Some(ReplicaHealth::Voting)
        };
        self.replicas().find(can_be_asked).map_or(cluster.source_replica, |(id, _)| id)
    }
}
