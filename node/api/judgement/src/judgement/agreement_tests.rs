//! Tests on random statuses that no two views of one status disagree.

use ollin_protocol::units::ReplicaId;
use ollin_schema::view::WarningCode::{
    BusyHost, ClockSkew, Dns, Drained, Frozen, KeyRemoved, L1Endpoint, L1Missing, PortsClosed, Recovering, Signer, SignerSearch,
};
use ollin_schema::view::{
    AttestersWithoutNode, ClusterPhase, DutyState, FitnessClass, MemberCondition, OfficialNodesSection, OutageCause,
    ReplicaFitness, RoleName, StatusWarning, WarningCode,
};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

use super::*;
use crate::sample::{member, well};
use crate::{ProblemKind, ReplicaFacts, ReplicaHealth, Standard, StopRule, VoterState, conclude};

const CODES: [WarningCode; 12] =
    [BusyHost, ClockSkew, Dns, Drained, Frozen, KeyRemoved, L1Endpoint, L1Missing, PortsClosed, Recovering, Signer, SignerSearch];

/// The ways in which another member may differ from a fit voter.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Oddity {
    Silent,
    Stopped,
    Halted,
    Waiting,
    Unable,
    Degraded,
    Witness,
    Learner,
}

/// The ways in which the reporting replica may differ from an active native leader.
#[derive(Clone, Copy, Debug, PartialEq)]
enum OwnState {
    Follower,
    Leaderless,
    Inactive,
    Halted,
    Sealed,
    DropIn,
    WithoutNode,
    WithoutAttesters,
}

fn member_oddity() -> impl Strategy<Value = Option<Oddity>> {
    use Oddity::{Degraded, Halted, Learner, Silent, Stopped, Unable, Waiting, Witness};
    proptest::option::weighted(0.3, select(vec![Silent, Stopped, Halted, Waiting, Unable, Degraded, Witness, Learner]))
}

fn served_status() -> impl Strategy<Value = ClusterStatus> {
    use OwnState::{DropIn, Follower, Halted, Inactive, Leaderless, Sealed, WithoutAttesters, WithoutNode};
    let own = subsequence(vec![Follower, Leaderless, Inactive, Halted, Sealed, DropIn, WithoutNode, WithoutAttesters], 0..3);
    let warnings = prop_oneof![Just(Vec::new()), subsequence(CODES.to_vec(), 1..4)];
    (prop::collection::vec(member_oddity(), 0..5), own, warnings).prop_map(|(others, own, codes)| {
        let mut status = well();
        status.members.truncate(1);
        status.leadership.replicas.truncate(1);
        (2..).zip(others).for_each(|(id, oddity)| add_member(&mut status, id, oddity));
        own.into_iter().for_each(|state| apply(&mut status, state));
        status.leadership.draining = codes.contains(&Drained);
        status.warnings = codes.into_iter().map(|code| StatusWarning { code, message: "secret".to_owned() }).collect();
        conclude(&mut status, ReplicaFacts::default());
        status
    })
}

fn add_member(status: &mut ClusterStatus, id: u64, oddity: Option<Oddity>) {
    let mut member = member(id);
    let mut fitness = ReplicaFitness { id: member.id, ..status.leadership.replicas[0].clone() };
    match oddity {
        Some(Oddity::Stopped) => member.condition = Some(MemberCondition::PortClosed),
        Some(Oddity::Halted) => member.condition = Some(MemberCondition::EmptyData),
        Some(Oddity::Waiting) => member.condition = Some(MemberCondition::Waiting),
        Some(Oddity::Unable) => (fitness.class, fitness.reasons) = (Some(FitnessClass::Unable), vec!["full".to_owned()]),
        Some(Oddity::Degraded) => (fitness.class, fitness.reasons) = (Some(FitnessClass::Degraded), vec!["slow".to_owned()]),
        Some(Oddity::Witness) => member.witness = true,
        Some(Oddity::Learner) => member.voter = false,
        Some(Oddity::Silent) | None => {}
    }
    member.reachable = Some(!matches!(oddity, Some(Oddity::Silent | Oddity::Stopped | Oddity::Halted)));
    status.members.push(member);
    status.leadership.replicas.push(fitness);
}

fn apply(status: &mut ClusterStatus, state: OwnState) {
    match state {
        OwnState::Follower if status.members.get(1).is_some_and(|member| member.voter) => {
            (status.replica.role, status.leader) = (RoleName::Follower, Some(ReplicaId::new(2)));
        }
        OwnState::Follower | OwnState::Leaderless => status.leader = None,
        OwnState::Inactive => status.replica.duty_state = DutyState::Standby,
        OwnState::Halted => status.halted = Some("its store is damaged".to_owned()),
        OwnState::Sealed => status.phase = ClusterPhase::Sealed,
        OwnState::WithoutAttesters => status.attesters.clear(),
        OwnState::DropIn | OwnState::WithoutNode => {
            let without_node =
                Some(AttestersWithoutNode { count: (state == OwnState::WithoutNode).into(), ..Default::default() });
            let attesters = status.attesters.clone();
            status.replica.signs_only = true;
            status.official_nodes =
                Some(OfficialNodesSection { ports_open: true, attesters, without_node, ..Default::default() });
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_verdict_agrees_with_can_sign_readiness_the_diagnosis_and_the_rule_of_stopping(status in served_status()) {
        let facts = Facts::of(&status);
        let (verdict, unready, voters) = (status.health.verdict, facts.unready_because(), facts.voters().count());
        prop_assert_eq!(verdict == HealthVerdict::Healthy, status.health.reasons.is_empty());
        prop_assert_eq!(verdict == HealthVerdict::NoQuorum, status.diagnosis.iter().any(|outage| outage.stops_signing));
        prop_assert!(!status.signing.can_sign || (facts.is_in_quorum() && !unready.contains(&"no_quorum")));
        if verdict == HealthVerdict::NoQuorum {
            prop_assert!(!status.signing.can_sign && unready.contains(&"no_quorum") && status.spare_hosts < Some(1));
            prop_assert!(ReplicaHealth::of(&status) == ReplicaHealth::Idle && facts.next_stop_obstacle().is_some());
        }
        if verdict == HealthVerdict::Healthy {
            prop_assert!(status.signing.can_sign && unready.is_empty() && status.diagnosis.is_empty());
            prop_assert!(status.spare_hosts > Some(0) || voters == 1);
            prop_assert!(ReplicaHealth::of(&status) == ReplicaHealth::Fit && facts.next_stop_obstacle().is_none());
        }
        if facts.next_stop_obstacle().is_none() {
            let standard = Standard { health: ReplicaHealth::Fit, logins: [].into() };
            prop_assert!(standard.shortcoming(&status, []).is_none() && unready.is_empty());
        }
        let rule = StopRule::of(&status);
        for member in facts.voters() {
            let is_out = ["down", "halted", "waiting"].contains(&member.state.as_str());
            prop_assert_eq!(is_out, rule.voters[&member.id.get()] == VoterState::Unknown);
            prop_assert!(!is_out || (verdict != HealthVerdict::Healthy && facts.next_stop_obstacle().is_some()));
            let is_needed = rule.obstacle(member.id.get()) == Some(crate::StopObstacle::NoQuorum);
            prop_assert!(!is_needed || status.spare_hosts < Some(1) || status.members.iter().any(|other| other.state == "degraded"));
        }
    }

    #[test]
    fn every_reader_and_every_command_finds_the_served_judgement(status in served_status()) {
        for shown in [status.clone(), status.summary(), status.for_monitoring()] {
            let judgement = Judgement::of(&shown);
            prop_assert_eq!((&judgement.health(), &judgement.outages), (&shown.health, &shown.diagnosis));
            prop_assert_eq!((shown.health.verdict, &shown.signing), (status.health.verdict, &status.signing));
        }
        for problem in Judgement::of(&status).problems {
            if let ProblemKind::Warning(code) = problem.kind {
                prop_assert!(status.remedies.contains_key(code.as_str()));
            }
        }
    }

    #[test]
    fn a_lost_quorum_that_only_the_folder_sees_ends_the_signing_too(mut status in served_status()) {
        let outage = Outage { cause: OutageCause::Stopped, replicas: Vec::new(), stops_signing: true, message: String::new(), command: None };
        Judgement::with_outages(&status, vec![outage]).write_to(&mut status);
        prop_assert!(status.health.verdict == HealthVerdict::NoQuorum && !status.signing.can_sign && status.spare_hosts < Some(1));
    }
}
