use std::assert_matches;

use ollin_protocol::units::ReplicaId;

use ollin_schema::view::{
    ClusterPhase, DutyState, FitnessClass, MEMBER_TIMEOUT_MS, ReplicaFitness, RoleName, StatusWarning, WarningCode,
};

use super::*;
use crate::sample::{judged, member, well, with_full_disk};
use crate::{ReplicaFacts, conclude};

const SILENT: &str = "replica 3 does not answer: check that it runs, and the load and the network of its host";

fn health_of(status: &ClusterStatus) -> ClusterHealth {
    Judgement::of(status).health()
}

#[test]
fn a_cluster_with_an_active_leader_and_all_members_reachable_is_healthy() {
    assert_eq!(health_of(&well()).reasons, [""; 0]);
    assert_eq!(health_of(&well()).verdict.exit_code(), 0);
}

#[test]
fn an_unreachable_member_and_a_warning_are_listed_as_reasons_for_degraded_health() {
    let mut status = well();
    status.members[2].reachable = Some(false);
    status.warnings.push(StatusWarning { code: WarningCode::ClockSkew, message: "20 s apart".to_owned() });
    let health = health_of(&status);
    assert_eq!(health.reasons, [SILENT, "clock_skew: 20 s apart"]);
    assert_eq!(health.verdict.exit_code(), 1);
}

#[test]
fn a_follower_derives_cluster_health_from_the_age_and_class_of_fitness_reports() {
    let mut status = well();
    (status.replica.role, status.replica.id, status.replica.raft_id) = (RoleName::Follower, ReplicaId::new(2), 2);
    let report = |id: u64, age_ms| ReplicaFitness {
        id: ReplicaId::new(id),
        class: None,
        reasons: Vec::new(),
        age_ms,
        round_trip_us: None,
    };
    status.members.iter_mut().for_each(|member| member.reachable = None);
    status.leadership.replicas = vec![report(1, Some(400)), report(2, Some(0)), report(3, Some(MEMBER_TIMEOUT_MS))];
    assert_eq!(health_of(&status).reasons, [SILENT]);
    status.leadership.replicas[2] = report(3, Some(0));
    (status.leadership.replicas[0].class, status.leadership.replicas[0].reasons) =
        (Some(FitnessClass::Unable), vec!["the archiver is behind".to_owned()]);
    assert_eq!(
        health_of(&status).reasons,
        ["the leader cannot work a slot: the archiver is behind. Run `ollin doctor` on its host"]
    );
    status.leadership.replicas = vec![report(1, Some(MEMBER_TIMEOUT_MS)), report(2, Some(0)), report(3, Some(MEMBER_TIMEOUT_MS))];
    assert_eq!(health_of(&status).verdict.exit_code(), 2, "the leader that it names is gone");
}

#[test]
fn a_follower_of_a_slow_cluster_is_healthy_with_reports_that_a_quick_one_would_call_missing() {
    let mut status = well();
    (status.replica.role, status.replica.id, status.replica.raft_id) = (RoleName::Follower, ReplicaId::new(2), 2);
    status.members.iter_mut().for_each(|member| member.reachable = None);
    let late = |id| ReplicaFitness { class: None, reasons: Vec::new(), age_ms: Some(4_000), ..with_full_disk(id) };
    status.leadership.replicas = vec![late(1), late(3)];
    assert_eq!(health_of(&status).verdict, HealthVerdict::NoQuorum);
    status.leadership.timers.pace = 8.0.into();
    assert_eq!(health_of(&status).verdict, HealthVerdict::Healthy);
}

#[test]
fn a_follower_that_cannot_work_degrades_the_cluster_unless_it_is_a_witness() {
    let mut status = well();
    status.leadership.replicas[2] = with_full_disk(3);
    let line = "replica 3 cannot work a slot: its disk has 0 MiB left. Run `ollin doctor` on its host";
    assert_eq!(health_of(&status).reasons, [line]);
    status.members[2].witness = true;
    assert_eq!(health_of(&status).verdict, HealthVerdict::Healthy);
}

#[test]
fn one_cause_gives_one_reason() {
    use WarningCode::{ClockSkew, Drained, L1Endpoint, NoLeader, NoSuccessor, PortsClosed, SignerSearch, Unreachable};
    let assert_only_reason = |start: &str, codes: &[WarningCode], change: fn(&mut ClusterStatus)| {
        let warnings = codes.iter().map(|code| StatusWarning { code: code.clone(), message: String::new() });
        let mut status = ClusterStatus { warnings: warnings.collect(), ..well() };
        change(&mut status);
        let health = health_of(&status);
        assert_matches!(&health.reasons[..], [reason] if reason.starts_with(start), "{health:?}");
    };
    assert_only_reason("ports_closed", &[PortsClosed], |_| ());
    assert_only_reason("signer", &[WarningCode::Signer, WarningCode::KeysDiffer], |status| {
        status.leadership.replicas[0] = with_full_disk(1);
    });
    assert_only_reason("drained", &[Drained, PortsClosed], |_| ());
    assert_only_reason("no leader", &[NoLeader, PortsClosed], |status| status.leader = None);
    assert_only_reason("l1_endpoint", &[ClockSkew, L1Endpoint, SignerSearch], |status| status.l1.endpoints[0].healthy = false);
    assert_only_reason("unreachable", &[Unreachable], |status| {
        status.members[2].reachable = Some(false);
        status.unreachable_members.push(ReplicaId::new(3));
    });
    assert_only_reason("no_successor", &[NoSuccessor], |status| status.leadership.replicas = [2, 3].map(with_full_disk).into());
    assert_only_reason("replicas 1, 2, 3", &[], |status| status.leadership.replicas = [1, 2, 3].map(with_full_disk).into());
}

#[test]
fn a_warning_about_one_member_does_not_hide_that_another_is_down() {
    let mut status = well();
    status.members[2].reachable = Some(false);
    status.warnings.push(StatusWarning { code: WarningCode::Unreachable, message: String::new() });
    status.unreachable_members.push(ReplicaId::new(2));
    assert_eq!(health_of(&status).reasons.len(), 2);
}

#[test]
fn health_exits_with_code_2_if_the_leader_is_unknown_or_on_standby() {
    assert_eq!(health_of(&ClusterStatus { leader: None, ..well() }).verdict.exit_code(), 2);
    let mut alone = well();
    alone.replica.duty_state = DutyState::Standby;
    assert_eq!(health_of(&alone).verdict.exit_code(), 2);
}

#[test]
fn a_replica_that_waits_after_a_reboot_gives_one_reason_which_names_whom_it_needs() {
    let warning = |code: WarningCode| StatusWarning { code, message: "see there".to_owned() };
    let warnings = vec![warning(WarningCode::NoLeader), warning(WarningCode::Recovering)];
    let mut status = ClusterStatus { leader: None, warnings, ..well() };
    status.members[2].reachable = Some(false);
    let reason = "there is no quorum; replica 1 waits for the other voters after a reboot; replica 3 does not answer. Begin with \
                  replica 3: check that it runs, and the load and the network of its host. Start no replica that `cluster \
                  recover` has given up. Only if its disk is gone for good, see docs/trouble.md#after-a-power-cut";
    assert_eq!(health_of(&status).reasons, [reason]);
}

#[test]
fn a_halted_replica_reports_the_halt_as_its_only_health_reason() {
    let halted = Some("its store is empty".to_owned());
    let status = ClusterStatus { phase: ClusterPhase::Sealed, leader: None, halted, members: Vec::new(), ..well() };
    let reasons = health_of(&status).reasons;
    assert_matches!(&reasons[..], [reason] if reason.starts_with("this replica is halted: its store is empty"), "{reasons:?}");
}

#[test]
fn a_cluster_that_was_not_created_is_degraded() {
    assert_eq!(health_of(&ClusterStatus { phase: ClusterPhase::Sealed, leader: None, ..well() }).verdict.exit_code(), 1);
}

#[test]
fn readers_without_the_admin_key_get_the_same_verdict_but_no_hidden_message() {
    let warning = StatusWarning { code: WarningCode::Signer, message: "signer.example refuses".to_owned() };
    let full = judged(ClusterStatus { warnings: vec![warning], ..well() });
    assert_eq!(full.health.reasons, ["signer: signer.example refuses"]);
    for shown in [full.summary(), full.for_monitoring()] {
        let json = serde_json::to_value(&shown).unwrap();
        assert_eq!(json["health"]["verdict"], "degraded");
        assert!(!json.to_string().contains("signer.example"), "{json}");
    }
}

fn unable_to_sign(reason: &str) -> ClusterStatus {
    ClusterStatus { signing: SigningAbility { can_sign: false, reason: Some(reason.to_owned()) }, ..well() }
}

#[test]
fn a_cluster_that_cannot_sign_is_degraded_for_every_reader_and_gives_the_cause_once() {
    let status = judged(unable_to_sign("1 attester has no live node"));
    for shown in [status.clone(), status.summary()] {
        let health = shown.health;
        assert_eq!(health.verdict, HealthVerdict::Degraded);
        assert_eq!(health.reasons, ["the cluster cannot sign: 1 attester has no live node"]);
    }
    let reasons_with = |code| {
        let warnings = vec![StatusWarning { code, message: String::new() }];
        health_of(&ClusterStatus { warnings, ..status.clone() }).reasons
    };
    assert_eq!(reasons_with(WarningCode::Dns).len(), 2, "another warning does not hide the cause");
    assert_eq!(reasons_with(WarningCode::Frozen), ["frozen: "]);
}

/// Returns the verdict and the spare hosts of a cluster of these full voters and witnesses.
fn reserve(full: u64, witnesses: u64, retired_founders: usize) -> (HealthVerdict, Option<usize>) {
    let members = (1..=full + witnesses).map(|id| ollin_schema::view::MemberStatus { witness: id > full, ..member(id) });
    let mut status = ClusterStatus { members: members.collect(), ..well() };
    conclude(&mut status, ReplicaFacts { retired_founders, ..ReplicaFacts::default() });
    assert!(status.signing.can_sign && status.health.reasons.iter().all(|reason| reason.contains("ollin cluster extend")));
    (status.health.verdict, status.spare_hosts)
}

#[test]
fn a_cluster_that_cannot_lose_a_host_is_degraded_unless_it_was_created_with_one_member() {
    use HealthVerdict::{Degraded, Healthy};
    assert_eq!([reserve(1, 0, 0), reserve(1, 0, 1)], [(Healthy, Some(0)), (Degraded, Some(0))]);
    assert_eq!([reserve(2, 0, 0), reserve(1, 2, 0)], [(Degraded, Some(0)); 2]);
    assert_eq!([reserve(2, 1, 0), reserve(3, 0, 1), reserve(4, 0, 0)], [(Healthy, Some(1)); 3]);
    assert_eq!([reserve(5, 0, 0), reserve(2, 3, 0)], [(Healthy, Some(2)), (Healthy, Some(1))]);

    let verdict = |members, retired_founders| {
        let mut status = ClusterStatus { members, ..well() };
        status.replica.raft_id = status.members[0].raft_id;
        conclude(&mut status, ReplicaFacts { retired_founders, ..ReplicaFacts::default() });
        status.health.verdict
    };
    let demoted = |id| ollin_schema::view::MemberStatus { voter: false, ..member(id) };
    assert_eq!(verdict(vec![member(1), demoted(2), demoted(3)], 0), Degraded);
    let recovered = vec![ollin_schema::view::MemberStatus { raft_id: 77, ..member(1) }];
    assert_eq!([verdict(recovered.clone(), 1), verdict(recovered, 3)], [Healthy, Degraded]);
}

#[test]
fn a_voter_takes_the_last_spare_with_it_unless_three_remain() {
    let takes = |voters: u64, id| {
        let status = ClusterStatus { members: (1..=voters).map(member).collect(), ..well() };
        Facts::of(&status).takes_last_spare(ReplicaId::new(id))
    };
    assert_eq!([takes(2, 1), takes(3, 1), takes(4, 1), takes(3, 9)], [true, true, false, false]);
}

#[test]
fn a_cluster_is_degraded_once_its_last_attester_may_no_longer_sign() {
    let leaving = judged(ClusterStatus { attesters: Vec::new(), pending_releases: 1, ..well() });
    assert_eq!(leaving.health.verdict, HealthVerdict::Healthy);
    let health = judged(ClusterStatus { pending_releases: 0, ..leaving }).health;
    assert_eq!(health.verdict, HealthVerdict::Degraded);
    assert_eq!(
        health.reasons,
        ["the cluster has no attester that may sign: add one with `ollin attester add`, or retire the cluster"]
    );
}
