use std::assert_matches;

use ollin_protocol::units::ReplicaId;

use super::*;
use crate::view::sample::{judged, well, with_full_disk};
use crate::view::{DutyState, FitnessName, MEMBER_TIMEOUT_MS, ReplicaFitness, RoleName, SigningAbility};

#[test]
fn a_cluster_with_an_active_leader_and_all_members_reachable_is_healthy() {
    assert_eq!(ClusterHealth::from_status(&well()).reasons, [""; 0]);
    assert_eq!(ClusterHealth::from_status(&well()).verdict.exit_code(), 0);
}

#[test]
fn an_unreachable_member_and_a_warning_are_listed_as_reasons_for_degraded_health() {
    let mut status = well();
    status.members[2].reachable = Some(false);
    status.warnings.push(StatusWarning { code: WarningCode::ClockSkew, message: "20 s apart".to_owned() });
    let health = ClusterHealth::from_status(&status);
    assert_eq!(health.reasons, ["replica 3 does not answer: start it, or check its network", "clock_skew: 20 s apart"]);
    assert_eq!(health.verdict.exit_code(), 1);
}

#[test]
fn a_follower_derives_cluster_health_from_the_age_and_class_of_fitness_reports() {
    let mut status = well();
    status.replica.role = RoleName::Follower;
    let report = |id: u64, age_ms| ReplicaFitness {
        id: ReplicaId::new(id),
        class: None,
        reasons: Vec::new(),
        age_ms,
        round_trip_us: None,
    };
    status.members.iter_mut().for_each(|member| member.reachable = None);
    status.leadership.replicas = vec![report(1, Some(400)), report(2, Some(0)), report(3, Some(MEMBER_TIMEOUT_MS))];
    assert_eq!(ClusterHealth::from_status(&status).reasons, ["replica 3 does not answer: start it, or check its network"]);
    status.leadership.replicas[2] = report(3, Some(0));
    (status.leadership.replicas[0].class, status.leadership.replicas[0].reasons) =
        (Some(FitnessName::Unable), vec!["the archiver is behind".to_owned()]);
    assert_eq!(
        ClusterHealth::from_status(&status).reasons,
        ["the leader cannot work a slot: the archiver is behind. Run `ollin doctor` on its host"]
    );
    status.leadership.replicas = vec![report(1, Some(MEMBER_TIMEOUT_MS)), report(2, Some(0)), report(3, Some(MEMBER_TIMEOUT_MS))];
    assert_eq!(ClusterHealth::from_status(&status).verdict.exit_code(), 2, "the leader that it names is gone");
}

#[test]
fn a_follower_of_a_slow_cluster_is_healthy_with_reports_that_a_quick_one_would_call_missing() {
    let mut status = well();
    status.replica.role = RoleName::Follower;
    status.members.iter_mut().for_each(|member| member.reachable = None);
    let late = |id| ReplicaFitness { class: None, reasons: Vec::new(), age_ms: Some(4_000), ..with_full_disk(id) };
    status.leadership.replicas = vec![late(1), late(3)];
    assert_eq!(ClusterHealth::from_status(&status).verdict, HealthVerdict::NoQuorum);
    status.leadership.timers.pace = 8.0.into();
    assert_eq!(ClusterHealth::from_status(&status).verdict, HealthVerdict::Healthy);
}

#[test]
fn a_follower_that_cannot_work_degrades_the_cluster_unless_it_is_a_witness() {
    let mut status = well();
    status.leadership.replicas.push(with_full_disk(3));
    let line = "replica 3 cannot work a slot: its disk has 0 MiB left. Run `ollin doctor` on its host";
    assert_eq!(ClusterHealth::from_status(&status).reasons, [line]);
    status.members[2].witness = true;
    assert_eq!(ClusterHealth::from_status(&status).verdict, HealthVerdict::Healthy);
}

#[test]
fn one_cause_gives_one_reason() {
    use WarningCode::{ClockSkew, Drained, L1Endpoint, NoLeader, NoSuccessor, PortsClosed, SignerSearch, Unreachable};
    let assert_only_reason = |start: &str, codes: &[WarningCode], change: fn(&mut ClusterStatus)| {
        let warnings = codes.iter().map(|code| StatusWarning { code: code.clone(), message: String::new() });
        let mut status = ClusterStatus { warnings: warnings.collect(), ..well() };
        change(&mut status);
        let health = ClusterHealth::from_status(&status);
        assert_matches!(&health.reasons[..], [reason] if reason.starts_with(start), "{health:?}");
    };
    assert_only_reason("ports_closed", &[PortsClosed], |_| ());
    assert_only_reason("signer", &[WarningCode::Signer, WarningCode::KeysDiffer], |status| {
        status.replica.id = ReplicaId::new(1);
        status.leadership.replicas.push(with_full_disk(1));
    });
    assert_only_reason("drained", &[Drained, PortsClosed], |_| ());
    assert_only_reason("no leader", &[NoLeader, PortsClosed], |status| status.leader = None);
    assert_only_reason("l1_endpoint", &[ClockSkew, L1Endpoint, SignerSearch], |_| ());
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
    assert_eq!(ClusterHealth::from_status(&status).reasons.len(), 2);
}

#[test]
fn health_exits_with_code_2_if_the_leader_is_unknown_or_on_standby() {
    assert_eq!(ClusterHealth::from_status(&ClusterStatus { leader: None, ..well() }).verdict.exit_code(), 2);
    let mut alone = well();
    alone.replica.duty_state = DutyState::Standby;
    assert_eq!(ClusterHealth::from_status(&alone).verdict.exit_code(), 2);
}

#[test]
fn a_replica_that_waits_after_a_reboot_gives_one_reason_which_names_whom_it_needs() {
    let warning = |code: WarningCode| StatusWarning { code, message: "see there".to_owned() };
    let warnings = vec![warning(WarningCode::NoLeader), warning(WarningCode::Recovering)];
    let mut status = ClusterStatus { leader: None, warnings, ..well() };
    status.replica.raft_id = 1;
    status.members[2].reachable = Some(false);
    let reason = "there is no quorum; replica 1 waits for the other voters after a reboot; replica 3 does not answer. Begin with \
                  replica 3: start it, or check its network. Start no replica that `cluster recover` has given up. Only if its disk \
                  is gone for good, see docs/trouble.md#after-a-power-cut";
    assert_eq!(ClusterHealth::from_status(&status).reasons, [reason]);
}

#[test]
fn a_halted_replica_reports_the_halt_as_its_only_health_reason() {
    let halted = Some("its store is empty".to_owned());
    let status = ClusterStatus { phase: ClusterPhase::Sealed, leader: None, halted, members: Vec::new(), ..well() };
    let reasons = ClusterHealth::from_status(&status).reasons;
    assert_matches!(&reasons[..], [reason] if reason.starts_with("this replica is halted: its store is empty"), "{reasons:?}");
}

#[test]
fn a_cluster_that_was_not_created_is_degraded() {
    assert_eq!(
        ClusterHealth::from_status(&ClusterStatus { phase: ClusterPhase::Sealed, leader: None, ..well() }).verdict.exit_code(),
        1
    );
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
        assert_eq!(health.reasons, ["the cluster cannot sign: 1 attester has no live node. Run `ollin doctor`"]);
    }
    let reasons_with = |code| {
        let warnings = vec![StatusWarning { code, message: String::new() }];
        ClusterHealth::from_status(&ClusterStatus { warnings, ..status.clone() }).reasons
    };
    assert_eq!(reasons_with(WarningCode::Dns).len(), 2, "another warning does not hide the cause");
    assert_eq!(reasons_with(WarningCode::Frozen), ["frozen: "]);
}

#[test]
fn a_readers_warning_degrades_a_served_verdict_and_never_improves_it() {
    for (leader, verdict) in [(well().leader, HealthVerdict::Degraded), (None, HealthVerdict::NoQuorum)] {
        let mut status = judged(ClusterStatus { leader, ..well() });
        status.add_readers_warning(StatusWarning { code: WarningCode::NodeSilent, message: "node-2".to_owned() });
        assert_eq!(status.health.verdict, verdict);
        assert_eq!(status.health.reasons.last().unwrap(), "node_silent: node-2");
    }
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
