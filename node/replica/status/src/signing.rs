//! Decides from the rest of the status whether a duty that is due now would be signed. The verdict on the cluster's health follows
//! from that, so a new obstacle needs only a line here or a warning whose row says `CannotSign`.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_schema::view::{
    ClusterPhase, ClusterStatus, KeyRole, KeysSection, NO_ATTESTER, SigningAbility, SigningEffect, StatusWarning, WarningCode,
};
use ollin_text::{counted, counted_as};

use crate::opinion_exchange::{SigningOpinion, SigningOpinions};

/// The facts about the ability to sign that are not part of the status.
#[derive(Default)]
pub(crate) struct SigningFacts {
    /// True if this replica has started so recently that it may not have heard the others' news of nodes and keys.
    pub(crate) has_just_started: bool,
    /// True while this replica waits after its host's boot. A leader that is unable then waits too, although the ports are open.
    pub(crate) waits_after_boot: bool,
    /// The attesters in use whose keys this replica finds at no replica.
    pub(crate) keyless: BTreeSet<Address>,
    /// The keyless attesters whose keys the replicas have held, as far as this replica remembers.
    pub(crate) lost_keys: Vec<Address>,
    pub(crate) others: SigningOpinions,
}

/// Completes the status with the ability to sign and the health. Returns this replica's own opinion, for the other replicas.
pub(crate) fn conclude(status: &mut ClusterStatus, facts: SigningFacts) -> SigningOpinion {
    status.warnings.extend(lost_key_warning(status, &facts));
    let is_witness = status.members.iter().any(|member| member.id == status.replica.id && member.witness);
    let is_unjudged = status.official_nodes.as_ref().is_some_and(|section| section.are_nodes_unjudged());
    let (obstacle, is_sure) = match (firm_obstacle(status), observed_obstacle(status, &facts)) {
        (Some(firm), _) => (Some(firm), true),
        (None, observed) if is_witness => (observed, false),
        (None, Some(observed)) => (Some(observed), !facts.has_just_started),
        (None, None) if is_unjudged => (Some("no official node is known to be alive".to_owned()), false),
        (None, None) => (None, true),
    };
    // One replica that can sign is enough, because a companion tries them all.
    let advisers = facts.others.iter().filter(|(_, other)| !is_sure && (other.is_sure || is_witness));
    let reason = match advisers.min_by_key(|(_, other)| (other.obstacle.is_some(), !other.is_sure)) {
        Some((id, other)) => other.obstacle.as_ref().map(|obstacle| format!("replica {id} reports: {obstacle}")),
        None => obstacle.clone(),
    };
    status.signing = SigningAbility { can_sign: reason.is_none(), reason };
    status.set_diagnosis(status.outages());
    SigningOpinion { obstacle, is_sure, lost_keys: facts.lost_keys }
}

/// Returns the warning about keys that any replica has found lost. A replica that was healed or added since remembers none.
fn lost_key_warning(status: &ClusterStatus, facts: &SigningFacts) -> Option<StatusWarning> {
    let can_other_sign = facts.others.values().any(|other| other.is_sure && other.obstacle.is_none());
    let has_failing_signer = status.warnings.iter().any(|warning| warning.code == WarningCode::Signer);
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

/// Returns an obstacle that no other replica's opinion overrules.
fn firm_obstacle(status: &ClusterStatus) -> Option<String> {
    let reason = if status.halted.is_some() {
        "this replica is halted, so ask another"
    } else if status.phase != ClusterPhase::Open {
        "the cluster is not created"
    } else if !crate::readiness::has_quorum(status) {
        "this replica knows no leader with a quorum"
    } else if status.lacks_attesters() {
        NO_ATTESTER
    } else {
        obstacle_among_warnings(status)?
    };
    Some(reason.to_owned())
}

/// Returns an obstacle in what this replica has heard of the leader, the keys and the official nodes.
fn observed_obstacle(status: &ClusterStatus, facts: &SigningFacts) -> Option<String> {
    let leader = status.unable_members().find(|replica| Some(replica.id) == status.leader);
    let official = status.official_nodes.as_ref();
    let without_node = official.and_then(|section| section.without_node.as_ref()).filter(|without| without.count > 0);
    // A drop-in replica goes on without L1, although it is then rated as unable to lead.
    let serves_nodes = status.replica.signs_only && official.is_some_and(|section| section.ports_open);
    if let Some(leader) = leader.filter(|_| !serves_nodes || facts.waits_after_boot) {
        Some(format!("the leader cannot work a slot: {}", leader.reasons.join("; ")))
    } else if status.keys.as_ref().is_some_and(|keys| has_attester_without_key(status, keys)) {
        Some("an attester's key is only on replicas that are down".to_owned())
    } else {
        let without = without_node?;
        let problem = official?.liveness.iter().filter(|node| node.alive).find_map(|node| node.problem.as_ref());
        let detail = without
            .rollups
            .first()
            .map(|rollup| format!(" on rollup {rollup}"))
            .or(problem.map(|problem| format!(" that can work ({problem})")));
        Some(format!(
            "{} no live node{}",
            counted_as(without.count, "attester has", "attesters have"),
            detail.unwrap_or_default()
        ))
    }
}

fn obstacle_among_warnings(status: &ClusterStatus) -> Option<&'static str> {
    status.warnings.iter().find_map(|warning| match warning.code.meaning().signing {
        SigningEffect::CanSign => None,
        SigningEffect::CannotSign(reason) => Some(reason),
        SigningEffect::CannotSignUnlessDrained(reason) => (!status.leadership.draining).then_some(reason),
    })
}

/// Checks whether no running replica has some attester's key. One that has not listed its keys may have it.
fn has_attester_without_key(status: &ClusterStatus, keys: &KeysSection) -> bool {
    let full = status.members.iter().filter(|member| !member.witness);
    let running = full.filter(|member| !status.silent_members().any(|silent| silent.raft_id == member.raft_id));
    let mut attesters = keys.differences.iter().filter(|key| key.role == KeyRole::Attester);
    attesters.any(|key| running.clone().all(|member| key.missing_at.contains(&member.id)))
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::ReplicaId;
    use ollin_schema::view::{AttestersWithoutNode, HealthVerdict, OfficialNodesSection};

    use super::*;
    use crate::failover::tests::healthy;

    fn obstacle(status: &ClusterStatus) -> Option<String> {
        conclude(&mut status.clone(), SigningFacts::default()).obstacle
    }

    /// Returns the reasons of the verdict, after checking that the verdict agrees with the ability to sign.
    fn reasons(mut status: ClusterStatus, facts: SigningFacts) -> String {
        conclude(&mut status, facts);
        let health = status.health;
        assert_eq!(health.verdict == HealthVerdict::Healthy, status.signing.can_sign);
        health.reasons.concat()
    }

    #[test]
    fn a_cluster_can_sign_without_one_replica_but_not_without_a_leader() {
        let mut status = healthy();
        status.members[2].reachable = Some(false);
        assert_eq!(obstacle(&status), None);
        assert!(obstacle(&ClusterStatus { leader: None, ..status }).unwrap().contains("no leader"));
    }

    #[test]
    fn a_cluster_without_attesters_cannot_sign_but_its_replicas_stay_ready() {
        let status = ClusterStatus { attesters: Vec::new(), ..healthy() };
        assert_eq!(obstacle(&status).unwrap(), NO_ATTESTER);
        assert_eq!(crate::unready_because(&status), [""; 0]);
    }

    #[test]
    fn a_failing_signer_is_an_obstacle_although_the_leader_is_fit() {
        let mut status = healthy();
        status.warnings.push(StatusWarning { code: WarningCode::Signer, message: String::new() });
        assert!(obstacle(&status).unwrap().contains("signer"));
    }

    /// Returns the status of a cluster in which `count` attesters lack a node, as far as the replica can judge.
    fn lacking_nodes(count: Option<usize>) -> ClusterStatus {
        let without_node = count.map(|count| AttestersWithoutNode { count, ..Default::default() });
        let section = OfficialNodesSection { attesters: vec![Address::ZERO], without_node, ..Default::default() };
        ClusterStatus { official_nodes: Some(section), ..healthy() }
    }

    /// Returns facts in which replica 2 has drawn its opinion from `status` and `facts`.
    fn told(mut status: ClusterStatus, facts: SigningFacts) -> SigningFacts {
        SigningFacts { others: [(ReplicaId::new(2), conclude(&mut status, facts))].into(), ..SigningFacts::default() }
    }

    fn told_of_nodes(count: usize) -> SigningFacts {
        told(lacking_nodes(Some(count)), SigningFacts::default())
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
        assert_eq!(reasons(witness, SigningFacts::default()), "");
    }

    #[test]
    fn a_replica_that_has_just_started_asks_the_others_before_it_misses_a_node() {
        let just_started = |facts| SigningFacts { has_just_started: true, ..facts };
        for own in [None, Some(1)] {
            assert_eq!(reasons(lacking_nodes(own), just_started(told_of_nodes(0))), "");
            assert!(reasons(lacking_nodes(own), just_started(told_of_nodes(1))).contains("no live node"));
            assert!(reasons(lacking_nodes(own), just_started(SigningFacts::default())).contains("node"));
        }
    }

    #[test]
    fn a_lost_key_degrades_a_replica_that_does_not_remember_it_too_but_leaves_it_ready() {
        let lost = || SigningFacts { keyless: [Address::ZERO].into(), lost_keys: vec![Address::ZERO], ..SigningFacts::default() };
        assert_eq!(reasons(healthy(), SigningFacts { lost_keys: Vec::new(), ..lost() }), "", "the key stays on the nodes");
        assert_eq!(reasons(healthy(), told(healthy(), lost())), "", "only the other replica misses the key");
        let healed = SigningFacts { keyless: lost().keyless, ..told(healthy(), lost()) };
        for facts in [lost(), healed, SigningFacts { has_just_started: true, ..lost() }] {
            assert!(reasons(healthy(), facts).starts_with("key_lost: no running replica has the key of 1 attester"));
        }
        let before_comparison = SigningFacts { has_just_started: true, others: told_of_nodes(0).others, ..lost() };
        assert_eq!(reasons(healthy(), before_comparison), "");
        let mut status = healthy();
        conclude(&mut status, lost());
        assert_eq!(crate::unready_because(&status), [""; 0]);
    }

    #[test]
    fn a_follower_whose_ports_are_closed_does_not_say_that_the_cluster_can_sign_unless_it_is_drained() {
        let mut status = healthy();
        status.warnings.push(StatusWarning { code: WarningCode::PortsClosed, message: String::new() });
        assert!(obstacle(&status).unwrap().contains("closed"));
        status.leadership.draining = true;
        assert_eq!(obstacle(&status), None);
        status.official_nodes = Some(OfficialNodesSection { lacks_leader: true, ..Default::default() });
        assert!(!crate::readiness::has_quorum(&status) && obstacle(&status).unwrap().contains("no leader"));
    }
}
