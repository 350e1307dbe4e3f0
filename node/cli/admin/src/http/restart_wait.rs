//! Implements `ollin status --wait`, which waits until the cluster would keep signing if another host were stopped.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use ollin_client::{StopObstacle, StopRule, wrong_mode};
use ollin_console::{errln, secret};
use ollin_schema::view::{ClusterStatus, FitnessName, RestartEffect};

use super::{TargetPort, WATCH_INTERVAL, fetch};

const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the first status without an obstacle, and meanwhile prints the obstacle to standard error.
pub(super) async fn until_next_host_may_stop(port: &TargetPort, timeout: Duration) -> Result<ClusterStatus> {
    let (started, mut next_report) = (Instant::now(), Duration::ZERO);
    loop {
        let obstacle = match fetch(port).await.map(|status| (first_obstacle(&status), status)) {
            Ok((None, status)) => return Ok(status),
            Ok((Some(obstacle), _)) => obstacle,
            Err(error) => secret::hide_arguments(&format!("{error:#}")),
        };
        ensure!(started.elapsed() < timeout, "do not stop another host. After {} s, {obstacle}", timeout.as_secs());
        if started.elapsed() >= next_report {
            errln!("waiting: {obstacle}");
            next_report = started.elapsed() + REPORT_INTERVAL;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}

fn first_obstacle(status: &ClusterStatus) -> Option<String> {
    let halt = status.halted.as_ref().map(|reason| format!("this replica is halted: {reason}"));
    let warning = status.warnings.iter().find(|warning| warning.code.meaning().restart == RestartEffect::HoldsRestart);
    let silent_voter = status.silent_members().find(|member| member.voter);
    halt.or_else(|| warning.map(|warning| format!("this replica warns of {}: {}", warning.code, warning.message)))
        .or_else(|| status.quorum_loss().map(|loss| loss.to_string()))
        .or_else(|| silent_voter.map(|member| format!("replica {} does not answer", member.id)))
        .or_else(|| own_obstacle(status))
        .or_else(|| key_obstacle(status))
}

/// Returns an obstacle among the keys. The other obstacles are faults of other hosts, which the operator may have to stop next,
/// so they only narrow the verdict.
fn key_obstacle(status: &ClusterStatus) -> Option<String> {
    let rule = StopRule::of(status);
    rule.voters.keys().filter_map(|id| rule.obstacle(*id)).find_map(|obstacle| match obstacle {
        StopObstacle::KeysNotCompared | StopObstacle::OnlyHolder { .. } => Some(obstacle.to_string()),
        StopObstacle::NoQuorum | StopObstacle::NoSuccessor | StopObstacle::NoSuccessorWithKey { .. } => None,
    })
}

/// Says which host may be stopped, given a status without an obstacle.
pub(super) fn verdict(status: &ClusterStatus) -> String {
    let rule = StopRule::of(status);
    if rule.voters.len() < 2 {
        return "the cluster has only one voter, so it signs nothing while that host is stopped".to_owned();
    }
    let needed = Vec::from_iter(rule.voters.keys().filter_map(|id| Some((id, rule.obstacle(*id)?))));
    let spare = Vec::from_iter(rule.voters.keys().copied().filter(|id| rule.obstacle(*id).is_none()));
    let are_unable = spare.iter().all(|id| status.unable_members().any(|member| member.id.get() == *id));
    match spare[..] {
        _ if needed.is_empty() => "you may stop any one host now".to_owned(),
        [id] if are_unable => format!("replica {id} cannot work, so you may stop only its host until it is repaired"),
        [_, ..] if are_unable => {
            format!("replicas {} cannot work, so you may stop only one of their hosts", ollin_text::comma_separated(&spare))
        }
        _ => {
            let exceptions = needed.iter().map(|(id, obstacle)| format!("that of replica {id}, because {obstacle}"));
            format!("you may stop any one host but {}", Vec::from_iter(exceptions).join(", and "))
        }
    }
}

fn own_obstacle(status: &ClusterStatus) -> Option<String> {
    let Some(member) = status.members.iter().find(|member| member.raft_id == status.replica.raft_id) else {
        return Some("this replica is not a member yet".to_owned());
    };
    if status.members.iter().filter(|member| member.voter).count() == 2 {
        return Some("the cluster needs both of its two voters: add a third with `ollin cluster promote`".to_owned());
    }
    let replicas = &status.leadership.replicas;
    if member.witness || !member.voter {
        let able = replicas.iter().filter(|other| other.id != member.id && other.class > Some(FitnessName::Unable));
        return (able.count() < 2).then(|| "fewer than two replicas are able to lead".to_owned());
    }
    if let Some(fault) = wrong_mode(status) {
        return Some(format!("this replica is in the wrong mode: {fault}"));
    }
    let fitness = replicas.iter().find(|replica| replica.id == member.id);
    // A degraded replica may lack keys, or in drop-in mode all of L1.
    if fitness.is_some_and(|fitness| fitness.class == Some(FitnessName::Fit)) {
        return None;
    }
    let reason = fitness.and_then(|fitness| fitness.reasons.first()).map_or("it has just started", String::as_str);
    Some(format!("this replica is not fit to lead: {reason}"))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_protocol::units::ReplicaId;
    use ollin_schema::view::sample::{well, with_full_disk};
    use ollin_schema::view::{
        KeyDifference, KeyRole, KeysSection, OfficialNodesSection, ReplicaFitness, StatusWarning, WarningCode,
    };

    use super::*;

    fn obstacle_after(change: impl FnOnce(&mut ClusterStatus)) -> Option<String> {
        let mut status = well();
        status.replica.raft_id = 1;
        for (id, class) in (1..=3).map(|id| (ReplicaId::new(id), Some(FitnessName::Fit))) {
            status.leadership.replicas.push(ReplicaFitness {
                id,
                class,
                reasons: Vec::new(),
                age_ms: Some(0),
                round_trip_us: None,
            });
        }
        change(&mut status);
        first_obstacle(&status)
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
        status.leadership.replicas.push(with_full_disk(3));
        assert!(verdict(&status).starts_with("replica 3 cannot work, so you may stop only its host"));
        status.leadership.replicas.push(with_full_disk(2));
        assert!(verdict(&status).starts_with("replicas 2, 3 cannot work"));
        status.leadership.replicas.iter_mut().for_each(|fitness| fitness.class = Some(FitnessName::Degraded));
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
                status.leadership.replicas[0].class = Some(FitnessName::Unable);
                status.members[0].witness = is_witness;
            });
            assert_eq!(obstacle.is_none(), is_witness);
        }
    }
}
