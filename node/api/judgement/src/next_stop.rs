//! Decides from one replica's status whether the cluster would keep signing if another host were stopped.

use ollin_schema::view::FitnessClass;
use ollin_text::comma_separated;

use crate::facts::Facts;
use crate::replica_health::{ReplicaHealth, Shortcoming, Standard};
use crate::stop_rule::{StopObstacle, StopRule};

impl Facts<'_> {
    /// Returns the reason why no other host should be stopped yet. A fault of a host that runs is no such reason,
    /// because the operator may have to stop that host next.
    pub fn next_stop_obstacle(self) -> Option<String> {
        let is_voter = |id: &_| self.voters().any(|voter| voter.id == *id);
        // The status's own diagnosis comes first, because it may rest on a look at the hosts.
        let mut outages = self.status.diagnosis.iter().cloned().chain(self.outages());
        let outage = outages.find(|outage| outage.stops_signing || outage.replicas.iter().any(is_voter));
        let warning = self.warning_that_holds_restarts().map(|warning| format!("this replica warns of {warning}"));
        outage.map(|outage| outage.message).or(warning).or_else(|| self.own_obstacle()).or_else(|| self.key_obstacle())
    }

    /// Says which host may be stopped, given a status without an obstacle.
    pub fn stoppable_hosts(self) -> String {
        let rule = StopRule::of(self.status);
        if rule.voters.len() < 2 {
            return "the cluster has only one voter, so it signs nothing while that host is stopped".to_owned();
        }
        let needed = Vec::from_iter(rule.voters.keys().filter_map(|id| Some((id, rule.obstacle(*id)?))));
        let spare = Vec::from_iter(rule.voters.keys().copied().filter(|id| rule.obstacle(*id).is_none()));
        let are_unable = spare.iter().all(|id| self.unable_members().any(|member| member.id.get() == *id));
        match spare[..] {
            _ if needed.is_empty() => "you may stop any one host now".to_owned(),
            [id] if are_unable => format!("replica {id} cannot work, so you may stop only its host until it is repaired"),
            [_, ..] if are_unable => {
                format!("replicas {} cannot work, so you may stop only one of their hosts", comma_separated(&spare))
            }
            _ => {
                let exceptions = needed.iter().map(|(id, obstacle)| format!("that of replica {id}, because {obstacle}"));
                format!("you may stop any one host but {}", Vec::from_iter(exceptions).join(", and "))
            }
        }
    }

    fn own_obstacle(self) -> Option<String> {
        let may_lead = self.own_member().is_none_or(|member| member.voter && !member.witness);
        // A degraded replica may lack keys, or in drop-in mode all of L1.
        let standard = Standard { health: if may_lead { ReplicaHealth::Fit } else { ReplicaHealth::Voting }, logins: [].into() };
        let others = self.status.leadership.replicas.iter().filter(|other| other.id != self.status.replica.id);
        if self.voters().count() == 2 {
            Some("the cluster needs both of its two voters: add a third with `ollin cluster promote`".to_owned())
        } else if let Some(Shortcoming::Fault(fault)) = standard.shortcoming(self.status, []) {
            Some(format!("this replica is not fit to lead: {fault}"))
        } else {
            let has_too_few = !may_lead && others.filter(|other| other.class > Some(FitnessClass::Unable)).count() < 2;
            has_too_few.then(|| "fewer than two replicas are able to lead".to_owned())
        }
    }

    fn key_obstacle(self) -> Option<String> {
        let rule = StopRule::of(self.status);
        rule.voters.keys().filter_map(|id| rule.obstacle(*id)).find_map(|obstacle| match obstacle {
            StopObstacle::KeysNotCompared | StopObstacle::OnlyHolder { .. } => Some(obstacle.to_string()),
            StopObstacle::NoQuorum | StopObstacle::NoSuccessor | StopObstacle::NoSuccessorWithKey { .. } => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_protocol::units::ReplicaId;
    use ollin_schema::view::{
        ClusterStatus, KeyDifference, KeyRole, KeysSection, MemberCondition, OfficialNodesSection, StatusWarning, WarningCode,
    };

    use super::*;
    use crate::sample::{well, with_full_disk};

    fn obstacle_after(change: impl FnOnce(&mut ClusterStatus)) -> Option<String> {
        let mut status = well();
        change(&mut status);
        Facts::of(&status).next_stop_obstacle()
    }

    fn verdict(status: &ClusterStatus) -> String {
        Facts::of(status).stoppable_hosts()
    }

    #[test]
    fn a_voter_that_runs_and_has_halted_is_named_as_halted() {
        for reachable in [Some(true), Some(false)] {
            let halted = |status: &mut ClusterStatus| {
                (status.members[2].reachable, status.members[2].condition) = (reachable, Some(MemberCondition::EmptyData));
            };
            assert!(obstacle_after(halted).unwrap().starts_with("replica 3 has halted"));
        }
    }

    #[test]
    fn a_cause_that_only_the_hosts_show_is_named() {
        let obstacle = obstacle_after(|status| {
            status.members[2].reachable = Some(false);
            let mut members = Facts::of(status).known_members();
            members[2].condition = MemberCondition::DiskFull;
            status.diagnosis = crate::diagnose(&members, None, crate::CommandPlace::Folder);
        });
        assert!(obstacle.unwrap().contains("its disk is full"));
    }

    #[test]
    fn a_restart_waits_while_one_replica_alone_has_a_needed_key() {
        let blocks = |role, holders: u64, official_nodes| {
            let (held_by, missing_at) = (1..=3).map(ReplicaId::new).partition(|id| id.get() <= holders);
            let differences = vec![KeyDifference { address: Address::ZERO, role, held_by, missing_at }];
            let obstacle = obstacle_after(|status| {
                status.keys = Some(KeysSection { compared: Some(Vec::new()), differences, omitted: 0 });
                status.official_nodes = official_nodes;
            });
            obstacle.is_some()
        };
        assert_eq!([1, 2].map(|holders| blocks(KeyRole::Attester, holders, None)), [true, false]);
        assert_eq!(
            [Some(OfficialNodesSection::default()), None].map(|nodes| blocks(KeyRole::Publisher, 1, nodes)),
            [true, false]
        );
        assert!(obstacle_after(|status| status.keys = Some(KeysSection::default())).unwrap().contains("not compared"));
    }

    #[test]
    fn the_wait_for_a_restart_ends_by_naming_the_hosts_that_may_stop() {
        let mut status = well();
        assert_eq!(verdict(&status), "you may stop any one host now");
        status.leadership.replicas[2] = with_full_disk(3);
        assert!(verdict(&status).starts_with("replica 3 cannot work, so you may stop only its host"));
        status.leadership.replicas[1] = with_full_disk(2);
        assert!(verdict(&status).starts_with("replicas 2, 3 cannot work"));
        status.leadership.replicas.iter_mut().for_each(|fitness| fitness.class = Some(FitnessClass::Degraded));
        assert_eq!(verdict(&status), "you may stop any one host but that of replica 1, because no other replica works as well");
        status.members.truncate(1);
        assert!(verdict(&status).contains("signs nothing"));
    }

    #[test]
    fn warnings_about_official_nodes_or_unfit_followers_do_not_hold_a_restart_up() {
        let blocks =
            |code| obstacle_after(|status| status.warnings.push(StatusWarning { code, message: String::new() })).is_some();
        let harmless =
            [WarningCode::NodeSilent, WarningCode::OfficialRefused, WarningCode::SecretsDiffer, WarningCode::NoSuccessor];
        assert_eq!(harmless.map(blocks), [false; 4]);
        assert_eq!([WarningCode::Recovering, WarningCode::PortsClosed].map(blocks), [true; 2]);
    }

    #[test]
    fn a_restart_waits_for_a_replica_whose_mode_serves_no_attester() {
        let drop_in = OfficialNodesSection { attesters: vec![Address::ZERO], ..OfficialNodesSection::default() };
        assert!(obstacle_after(|status| status.official_nodes = Some(drop_in)).unwrap().contains("with --sequencer"));
        assert!(obstacle_after(|status| status.replica.signs_only = true).unwrap().contains("without --sequencer"));
    }

    #[test]
    fn a_restart_does_not_wait_for_an_attester() {
        assert_eq!(obstacle_after(|status| status.attesters.clear()), None);
    }

    #[test]
    fn a_restart_waits_for_all_voters_and_for_the_fitness_of_a_replica_that_may_lead() {
        assert!(obstacle_after(|status| status.members[2].reachable = Some(false)).unwrap().contains("replica 3"));
        assert!(obstacle_after(|status| status.leader = None).is_some());
        assert!(obstacle_after(|status| status.replica.raft_id = 9).unwrap().contains("not a member"));
        assert!(obstacle_after(|status| status.members[0].voter = false).unwrap().contains("two voters"));
        for is_witness in [false, true] {
            let obstacle = obstacle_after(|status| {
                status.leadership.replicas[0].class = Some(FitnessClass::Unable);
                status.members[0].witness = is_witness;
            });
            assert_eq!(obstacle.is_none(), is_witness);
        }
    }
}
