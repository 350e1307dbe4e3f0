use ollin_judgement::sample::well;
use ollin_schema::view::{FitnessClass, OutageCause, ReplicaFitness, RoleName, StatusWarning};
use serde_json::json;

use super::*;

/// Returns replica `id` as it runs while the replicas `silent` do not answer it. It knows a leader unless two are silent.
fn running(id: u64, silent: &[u64]) -> ReplicaSighting {
    let mut status = well();
    status.replica.id = ReplicaId::new(id);
    status.replica.raft_id = id;
    status.replica.role = RoleName::Follower;
    status.log.last = Some(9);
    status.leader = status.leader.filter(|_| silent.len() < 2);
    status.members.iter_mut().for_each(|member| member.reachable = Some(!silent.contains(&member.raft_id)));
    let class = Some(FitnessClass::Fit);
    status.leadership.replicas =
        vec![ReplicaFitness { id: status.replica.id, class, reasons: Vec::new(), age_ms: Some(0), round_trip_us: None }];
    ReplicaSighting { is_running: true, has_data: true, is_disk_full: false, status: Some(status) }
}

fn without_status(is_running: bool) -> ReplicaSighting {
    ReplicaSighting { is_running, has_data: true, is_disk_full: false, status: None }
}

fn without_log() -> ReplicaSighting {
    let status = ClusterStatus { phase: ClusterPhase::Sealed, ..ClusterStatus::default() };
    ReplicaSighting { is_running: true, has_data: true, is_disk_full: false, status: Some(status) }
}

fn causes(is_created: bool, replicas: impl IntoIterator<Item = ReplicaSighting>) -> Vec<(OutageCause, bool)> {
    let host = json!({ "ssh": "host" });
    let description = json!({ "use": "signing", "runtime": "systemd", "hosts": { "1": host, "2": host, "3": host } });
    let description = serde_json::from_value(description).unwrap();
    let outages = SeenCluster { description: &description, is_created, replicas: (1..).zip(replicas).collect() }.outages();
    outages.iter().map(|outage| (outage.cause, outage.stops_signing)).collect()
}

#[test]
fn the_host_of_a_silent_member_shows_whether_it_is_stopped_failing_or_cut_off() {
    let beside_quorum =
        |third: Option<ReplicaSighting>| causes(true, [running(1, &[3]), running(2, &[3])].into_iter().chain(third));
    assert_eq!(beside_quorum(None), [(OutageCause::Silent, false)]);
    assert_eq!(beside_quorum(Some(without_status(false))), [(OutageCause::Stopped, false)]);
    assert_eq!(beside_quorum(Some(without_status(true))), [(OutageCause::Failing, false)]);
    assert_eq!(beside_quorum(Some(running(3, &[1, 2]))), [(OutageCause::CutOff, false)]);
    for is_running in [false, true] {
        let full = ReplicaSighting { is_disk_full: true, ..without_status(is_running) };
        assert_eq!(beside_quorum(Some(full)), [(OutageCause::DiskFull, false)]);
    }
    let mut starved = running(3, &[1, 2]);
    starved.status.as_mut().unwrap().warnings.push(StatusWarning { code: WarningCode::StarvedHost, message: String::new() });
    assert_eq!(beside_quorum(Some(starved)), [(OutageCause::Starved, false)]);
}

#[test]
fn hosts_that_cannot_be_reached_are_not_lost() {
    assert_eq!(causes(true, [running(1, &[2, 3])]), [(OutageCause::Silent, true)]);
    assert_eq!(causes(true, [running(1, &[2, 3]), without_log()]), [(OutageCause::Silent, true)]);
    assert_eq!(causes(true, [running(1, &[2, 3]), without_log(), without_log()]), [(OutageCause::LogsLost, true)]);
}

#[test]
fn replicas_without_a_log_have_lost_it_only_if_the_cluster_was_created() {
    assert_eq!(causes(false, vec![without_log(); 3]), []);
    assert_eq!(causes(true, vec![without_log(); 3]), [(OutageCause::LogsLost, true)]);
    assert_eq!(causes(false, vec![without_status(false); 3]), [(OutageCause::Stopped, true)]);
}
