//! Decides from the rest of the status whether a duty that is due now would be signed.

use ollin_schema::view::{
    ClusterPhase, ClusterStatus, KeyRole, KeysSection, NO_ATTESTER, OfficialNodesSection, SigningAbility, SigningEffect,
};
use ollin_text::counted_as;

pub(crate) fn ability(status: &ClusterStatus) -> SigningAbility {
    let reason = obstacle(status);
    SigningAbility { can_sign: reason.is_none(), reason }
}

fn obstacle(status: &ClusterStatus) -> Option<String> {
    let leader = status.unable_members().find(|replica| Some(replica.id) == status.leader);
    let official = status.official_nodes.as_ref();
    let without_node = official.and_then(|section| section.without_node.as_ref()).filter(|without| without.count > 0);
    // A drop-in replica goes on without L1, although it is then rated as unable to lead.
    let serves_nodes = status.replica.signs_only && official.is_some_and(|section| section.ports_open);
    if status.halted.is_some() {
        Some("this replica is halted, so ask another".to_owned())
    } else if status.phase != ClusterPhase::Open {
        Some("the cluster is not created".to_owned())
    } else if !crate::readiness::has_quorum(status) {
        Some("this replica knows no leader with a quorum".to_owned())
    } else if status.lacks_attesters() {
        Some(NO_ATTESTER.to_owned())
    } else if let Some(reason) = obstacle_among_warnings(status) {
        Some(reason.to_owned())
    } else if let Some(leader) = leader.filter(|_| !serves_nodes) {
        Some(format!("the leader cannot work a slot: {}", leader.reasons.join("; ")))
    } else if status.keys.as_ref().is_some_and(|keys| has_attester_without_key(status, keys)) {
        Some("an attester's key is only on replicas that are down".to_owned())
    } else if official.is_some_and(is_node_liveness_unknown) {
        Some("this replica cannot tell whether each attester has a live official node".to_owned())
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

/// Checks whether no running replica has some attester's key. One that lists no keys, as older releases do, may have it.
fn has_attester_without_key(status: &ClusterStatus, keys: &KeysSection) -> bool {
    let full = status.members.iter().filter(|member| !member.witness);
    let running = full.filter(|member| !status.silent_members().any(|silent| silent.raft_id == member.raft_id));
    let mut attesters = keys.differences.iter().filter(|key| key.role == KeyRole::Attester);
    attesters.any(|key| running.clone().all(|member| key.missing_at.contains(&member.id)))
}

/// Checks whether some attester may lack a live node although this replica counts none, as on a witness or just after a start.
fn is_node_liveness_unknown(section: &OfficialNodesSection) -> bool {
    !section.attesters.is_empty() && section.without_node.is_none()
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_schema::view::{AttestersWithoutNode, StatusWarning, WarningCode};

    use super::*;
    use crate::failover::tests::healthy;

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

    #[test]
    fn a_replica_that_has_not_judged_the_official_nodes_does_not_say_that_the_cluster_can_sign() {
        let with = |without_node| {
            let section = OfficialNodesSection { attesters: vec![Address::ZERO], without_node, ..Default::default() };
            obstacle(&ClusterStatus { official_nodes: Some(section), ..healthy() })
        };
        assert!(with(None).unwrap().contains("cannot tell"));
        assert_eq!(with(Some(AttestersWithoutNode::default())), None);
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
