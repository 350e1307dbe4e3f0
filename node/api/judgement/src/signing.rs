//! Decides from the rest of the status whether a duty that is due now would be signed. The verdict on the cluster's health follows
//! from that, so a new obstacle needs only a line here or a warning whose row says `CannotSign`.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{ClusterPhase, ClusterStatus, KeyRole, SigningAbility, SigningEffect, StatusWarning, WarningCode};
use ollin_text::{counted, counted_as};
use serde::{Deserialize, Serialize};

use crate::facts::{Facts, spare_among};
use crate::judgement::Judgement;
use crate::problem::NO_ATTESTER;

const START_A_NODE: &str = "Start or repair a node";

/// A replica's own judgement of whether the cluster can sign. Replicas send it to each other, so its fields never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningOpinion {
    /// The reason why the cluster cannot sign. Every reader may see it.
    pub obstacle: Option<String>,
    /// False if the replica may lack facts that others have.
    pub is_sure: bool,
    /// The attesters whose keys the replica remembers, and finds at no replica.
    pub lost_keys: Vec<Address>,
}

/// The facts that a replica knows beside its status.
#[derive(Default)]
pub struct ReplicaFacts {
    /// True if this replica has started so recently that it may not have heard the others' news of nodes and keys.
    pub has_just_started: bool,
    /// True while this replica waits after its host's boot. A leader that is unable then waits too, although the ports are open.
    pub waits_after_boot: bool,
    /// The number of the Raft ids with which the cluster was created that are no longer among its members.
    pub retired_founders: usize,
    /// The attesters in use whose keys this replica finds at no replica.
    pub keyless: BTreeSet<Address>,
    /// The keyless attesters whose keys the replicas have held, as far as this replica remembers.
    pub lost_keys: Vec<Address>,
    /// The opinions of the other full replicas that have answered the latest request.
    pub others: BTreeMap<ReplicaId, SigningOpinion>,
}

/// Completes a replica's status with its judgement. Returns this replica's own opinion, for the other replicas.
pub fn conclude(status: &mut ClusterStatus, own: ReplicaFacts) -> SigningOpinion {
    status.warnings.extend([lost_key_warning(status, &own), no_spare_warning(status, &own)].into_iter().flatten());
    let facts = Facts::of(status);
    let is_witness = facts.own_member().is_some_and(|member| member.witness);
    let is_unjudged = status.official_nodes.as_ref().is_some_and(|section| section.are_nodes_unjudged());
    let (obstacle, is_sure) = match (facts.certain_obstacle(), facts.heard_obstacle(&own)) {
        (Some(certain), _) => (Some(certain.to_owned()), true),
        (None, heard) if is_witness => (heard, false),
        (None, Some(heard)) => (Some(heard), !own.has_just_started),
        (None, None) if is_unjudged => (Some(format!("no official node is known to be alive. {START_A_NODE}")), false),
        (None, None) => (None, true),
    };
    // One replica that can sign is enough, because a companion tries them all.
    let advisers = own.others.iter().filter(|(_, other)| !is_sure && (other.is_sure || is_witness));
    let reason = match advisers.min_by_key(|(_, other)| (other.obstacle.is_some(), !other.is_sure)) {
        Some((id, other)) => other.obstacle.as_ref().map(|obstacle| format!("replica {id} reports: {obstacle}")),
        None => obstacle.clone(),
    };
    status.signing = SigningAbility { can_sign: reason.is_none(), reason };
    Judgement::of(status).write_to(status);
    // A halt says nothing about the cluster, so no other replica may take it for its own reason.
    SigningOpinion { obstacle, is_sure: is_sure && status.halted.is_none(), lost_keys: own.lost_keys }
}

/// Returns the warning about a cluster that has too few voters to lose one, unless it was created with a single member.
fn no_spare_warning(status: &ClusterStatus, own: &ReplicaFacts) -> Option<StatusWarning> {
    let voters = Facts::of(status).voters();
    let count = voters.clone().count();
    let is_following = status.phase == ClusterPhase::Open && status.halted.is_none();
    let founders = status.members.iter().filter(|member| member.raft_id == member.id.get()).count() + own.retired_founders;
    let is_meant_to_be_alone = count == 1 && founders == 1;
    (is_following && !is_meant_to_be_alone && spare_among(voters, |_| true) == 0).then(|| StatusWarning {
        code: WarningCode::NoSpare,
        message: format!(
            "the cluster has {}, and the loss of one host can stop all signing: add a host with `ollin cluster extend`, promote a \
             learner, or finish a renewal with `ollin cluster apply`",
            counted(count, "voter")
        ),
    })
}

/// Returns the warning about keys that any replica has found lost. A replica that was healed or added since remembers none.
fn lost_key_warning(status: &ClusterStatus, facts: &ReplicaFacts) -> Option<StatusWarning> {
    let can_other_sign = facts.others.values().any(|other| other.is_sure && other.obstacle.is_none());
    let has_failing_signer = Facts::of(status).warning(&WarningCode::Signer).is_some();
    if has_failing_signer || (facts.has_just_started && can_other_sign) {
        return None;
    }
    let reported = facts.lost_keys.iter().chain(facts.others.values().flat_map(|other| &other.lost_keys));
    let lost = BTreeSet::from_iter(reported.filter(|attester| facts.keyless.contains(*attester)));
    let message = format!(
        "no running replica has the key of {}, such as {}: put each key back, or run `ollin attester release`. If it has moved to \
         the official nodes, see docs/trouble.md#warnings",
        counted(lost.len(), "attester"),
        lost.first()?
    );
    Some(StatusWarning { code: WarningCode::KeyLost, message })
}

impl Facts<'_> {
    /// Returns an obstacle that no other replica's opinion overrules.
    pub(crate) fn certain_obstacle(self) -> Option<&'static str> {
        if self.status.halted.is_some() {
            Some("this replica is halted, so ask another")
        } else if self.awaits_creation() {
            Some("the cluster is not created")
        } else if !self.is_in_quorum() {
            Some("this replica knows no leader with a quorum")
        } else if self.status.lacks_attesters() {
            Some(NO_ATTESTER)
        } else {
            self.obstacle_among_warnings()
        }
    }

    pub(crate) fn obstacle_among_warnings(self) -> Option<&'static str> {
        self.status.warnings.iter().find_map(|warning| match warning.code.meaning().signing {
            SigningEffect::CanSign => None,
            SigningEffect::CannotSign(reason) => Some(reason),
            SigningEffect::CannotSignUnlessDrained(reason) => (!self.status.leadership.draining).then_some(reason),
        })
    }

    /// Returns an obstacle in what this replica has heard of the leader, the keys and the official nodes.
    fn heard_obstacle(self, own: &ReplicaFacts) -> Option<String> {
        let leader = self.unable_members().find(|replica| Some(replica.id) == self.status.leader);
        if let Some(leader) = leader.filter(|_| !self.serves_nodes() || own.waits_after_boot) {
            return Some(format!("the leader cannot work a slot: {}", leader.reasons.join("; ")));
        }
        if self.has_attester_without_key() {
            return Some("an attester's key is only on replicas that are down. Bring one of them back".to_owned());
        }
        let official = self.status.official_nodes.as_ref()?;
        let without = official.without_node.as_ref().filter(|without| without.count > 0)?;
        let problem = official.liveness.iter().filter(|node| node.alive).find_map(|node| node.problem.as_ref());
        let rollup = without.rollups.first().map(|rollup| format!(" on rollup {rollup}"));
        let detail = rollup.or(problem.map(|problem| format!(" that can work ({problem})"))).unwrap_or_default();
        Some(format!("{} no live node{detail}. {START_A_NODE}", counted_as(without.count, "attester has", "attesters have")))
    }

    /// Checks whether no running replica has some attester's key. One that has not listed its keys may have it.
    fn has_attester_without_key(self) -> bool {
        let running = self.status.members.iter().filter(|member| !member.witness && !self.is_silent(member));
        let mut attesters =
            self.status.keys.iter().flat_map(|keys| &keys.differences).filter(|key| key.role == KeyRole::Attester);
        attesters.any(|key| running.clone().all(|member| key.missing_at.contains(&member.id)))
    }
}

#[cfg(test)]
mod tests {
    use ollin_schema::view::{AttestersWithoutNode, HealthVerdict, OfficialNodesSection};

    use super::*;
    use crate::sample::well;

    fn obstacle(status: &ClusterStatus) -> Option<String> {
        conclude(&mut status.clone(), ReplicaFacts::default()).obstacle
    }

    /// Returns the reasons of the verdict, after checking that the verdict agrees with the ability to sign.
    fn reasons(mut status: ClusterStatus, facts: ReplicaFacts) -> String {
        conclude(&mut status, facts);
        let health = status.health;
        assert_eq!(health.verdict == HealthVerdict::Healthy, status.signing.can_sign);
        health.reasons.concat()
    }

    #[test]
    fn a_cluster_can_sign_without_one_replica_but_not_without_a_leader() {
        let mut status = well();
        status.members[2].reachable = Some(false);
        assert_eq!(obstacle(&status), None);
        assert!(obstacle(&ClusterStatus { leader: None, ..status }).unwrap().contains("no leader"));
    }

    #[test]
    fn a_cluster_without_attesters_cannot_sign_but_its_replicas_stay_ready() {
        let status = ClusterStatus { attesters: Vec::new(), ..well() };
        assert_eq!(obstacle(&status).unwrap(), NO_ATTESTER);
        assert_eq!(Facts::of(&status).unready_because(), [""; 0]);
    }

    #[test]
    fn a_failing_signer_is_an_obstacle_although_the_leader_is_fit() {
        let mut status = well();
        status.warnings.push(StatusWarning { code: WarningCode::Signer, message: String::new() });
        assert!(obstacle(&status).unwrap().contains("signer"));
    }

    /// Returns the status of a cluster in which `count` attesters lack a node, as far as the replica can judge.
    fn lacking_nodes(count: Option<usize>) -> ClusterStatus {
        let without_node = count.map(|count| AttestersWithoutNode { count, ..Default::default() });
        let section = OfficialNodesSection { attesters: vec![Address::ZERO], without_node, ..Default::default() };
        ClusterStatus { official_nodes: Some(section), ..well() }
    }

    /// Returns facts in which replica 2 has drawn its opinion from `status` and `facts`.
    fn told(mut status: ClusterStatus, facts: ReplicaFacts) -> ReplicaFacts {
        ReplicaFacts { others: [(ReplicaId::new(2), conclude(&mut status, facts))].into(), ..ReplicaFacts::default() }
    }

    fn told_of_nodes(count: usize) -> ReplicaFacts {
        told(lacking_nodes(Some(count)), ReplicaFacts::default())
    }

    #[test]
    fn the_halt_of_another_replica_is_not_given_as_the_reason() {
        let halted = ClusterStatus { halted: Some("its store is empty".to_owned()), ..well() };
        let facts = ReplicaFacts { has_just_started: true, ..told(halted, ReplicaFacts::default()) };
        assert!(reasons(lacking_nodes(Some(1)), facts).contains("1 attester has no live node"));
    }

    #[test]
    fn an_attester_without_a_node_degrades_the_cluster_whatever_the_others_say() {
        assert_eq!(reasons(lacking_nodes(Some(0)), told_of_nodes(1)), "");
        assert!(reasons(lacking_nodes(Some(1)), told_of_nodes(0)).contains("1 attester has no live node"));
    }

    #[test]
    fn a_witness_takes_the_full_replicas_word_and_raises_no_alarm_without_it() {
        let mut witness = lacking_nodes(None);
        witness.members[0].witness = true;
        assert_eq!(reasons(witness.clone(), told_of_nodes(0)), "");
        assert!(reasons(witness.clone(), told_of_nodes(1)).contains("replica 2 reports: 1 attester has no live node"));
        assert_eq!(reasons(witness, ReplicaFacts::default()), "");
    }

    #[test]
    fn a_replica_that_has_just_started_asks_the_others_before_it_misses_a_node() {
        let just_started = |facts| ReplicaFacts { has_just_started: true, ..facts };
        for own in [None, Some(1)] {
            assert_eq!(reasons(lacking_nodes(own), just_started(told_of_nodes(0))), "");
            assert!(reasons(lacking_nodes(own), just_started(told_of_nodes(1))).contains("no live node"));
            assert!(reasons(lacking_nodes(own), just_started(ReplicaFacts::default())).contains("node"));
        }
    }

    #[test]
    fn a_lost_key_degrades_a_replica_that_does_not_remember_it_too_but_leaves_it_ready() {
        let lost = || ReplicaFacts { keyless: [Address::ZERO].into(), lost_keys: vec![Address::ZERO], ..ReplicaFacts::default() };
        assert_eq!(reasons(well(), ReplicaFacts { lost_keys: Vec::new(), ..lost() }), "", "the key stays on the nodes");
        assert_eq!(reasons(well(), told(well(), lost())), "", "only the other replica misses the key");
        let healed = ReplicaFacts { keyless: lost().keyless, ..told(well(), lost()) };
        for facts in [lost(), healed, ReplicaFacts { has_just_started: true, ..lost() }] {
            assert!(reasons(well(), facts).starts_with("key_lost: no running replica has the key of 1 attester"));
        }
        let before_comparison = ReplicaFacts { has_just_started: true, others: told_of_nodes(0).others, ..lost() };
        assert_eq!(reasons(well(), before_comparison), "");
        let mut status = well();
        conclude(&mut status, lost());
        assert_eq!(Facts::of(&status).unready_because(), [""; 0]);
    }

    #[test]
    fn a_follower_whose_ports_are_closed_does_not_say_that_the_cluster_can_sign_unless_it_is_drained() {
        let mut status = well();
        status.warnings.push(StatusWarning { code: WarningCode::PortsClosed, message: String::new() });
        assert!(obstacle(&status).unwrap().contains("closed"));
        status.leadership.draining = true;
        assert_eq!(obstacle(&status), None);
        status.official_nodes = Some(OfficialNodesSection { lacks_leader: true, ..Default::default() });
        assert!(!Facts::of(&status).is_in_quorum() && obstacle(&status).unwrap().contains("no leader"));
    }
}
