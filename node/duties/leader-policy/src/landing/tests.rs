//! Tests the decisions of leaders whose transactions do not land, on a cluster in which every replica has a judge of its own.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::Term;
use ollin_fuzz::Fuzz;
use ollin_link::Message;
use ollin_publisher::LandingFailureKind::{self, Missed, Refused};
use ollin_publisher::{AccountRecord, EndpointRefusal, SentAttempt};

use super::judge::LandingHistory;
use super::reports::LandingReport;
use super::*;
use crate::fitness::FitnessClass::{self, Degraded, Draining, Fit, Unable};
use crate::fitness::{Assessment, HandOverDecision, HandOverHistory, HandOverInputs, HealthReport};
use crate::reports::MemberHealth;

/// A cluster whose replica 1 leads at first.
struct Cluster {
    judges: BTreeMap<u64, LandingJudge>,
    members: BTreeMap<u64, (MemberHealth, FitnessClass)>,
    leader: u64,
    slot: Slot,
    /// False if the replicas do not learn who has given way, because the reports are lost.
    has_reports: bool,
}

impl Cluster {
    fn of(size: u64) -> Self {
        let member = |id| {
            let report = Some((HealthReport::default(), Duration::ZERO));
            MemberHealth { id: ReplicaId::new(id), voter: true, witness: false, report, lag: Some(0), round_trip: None }
        };
        Self {
            judges: (1..=size).map(|id| (id, LandingJudge::new(ReplicaId::new(id)))).collect(),
            members: (1..=size).map(|id| (id, (member(id), Fit))).collect(),
            leader: 1,
            slot: Slot::new(100),
            has_reports: true,
        }
    }

    fn member(&mut self, id: u64) -> &mut (MemberHealth, FitnessClass) {
        self.members.get_mut(&id).unwrap()
    }

    fn judge(&mut self) -> &mut LandingJudge {
        self.judges.get_mut(&self.leader).unwrap()
    }

    fn classes(&self) -> ClusterFitness {
        let rated = |class| Assessment { class, reasons: Vec::new() };
        let others = self.members.iter().filter(|(id, _)| **id != self.leader);
        let others = others.map(|(_, (member, class))| (member.clone(), *class, Some(rated(*class)))).collect();
        ClusterFitness { own: (Fit, rated(Fit)), works: true, signs_despite_l1: false, others }
    }

    fn decision(&self, kind: LandingFailureKind, open_slot: Slot) -> Option<LandingDecision> {
        let failure = LandingFailure { slot: self.slot, kind };
        let facts = LandingFacts { failure, open_slot: Some(open_slot), classes: &self.classes(), signs: KeyCoverage::All };
        self.judges[&self.leader].decide(&facts, &rules())
    }

    /// Lets the leader fail, and returns the leader after its decision. A missed slot is over afterwards.
    fn fail(&mut self, kind: LandingFailureKind) -> u64 {
        let open_slot = self.slot.saturating_add(u64::from(kind == Missed));
        if let Some(LandingDecision::GiveWay { to, failure }) = self.decision(kind, open_slot) {
            self.judge().note_gave_way(failure);
            let history = self.judge().history();
            for judge in self.judges.values_mut().filter(|_| self.has_reports) {
                judge.note_history(ReplicaId::new(self.leader), history);
            }
            self.leader = to.get();
        }
        self.slot = open_slot;
        self.leader
    }

    fn land(&mut self) {
        self.judges.values_mut().for_each(|judge| judge.note_landed(Some(self.slot)));
        self.slot = self.slot.saturating_add(1);
    }

    /// Returns the replica to which the leader hands over for its fitness, if its class becomes `own`.
    fn successor_by_fitness(&mut self, own: FitnessClass) -> Option<u64> {
        self.judge().note_class(Some(Term::new(7)), own);
        let others = self.classes().candidates();
        let inputs = HandOverInputs { now_ms: 0, own, others: &others, history: &HandOverHistory::default() };
        match self.judges[&self.leader].doubted(self.slot).decide(&inputs, &rules()) {
            HandOverDecision::HandOver { to, .. } => Some(to.get()),
            HandOverDecision::Stay(_) => None,
        }
    }
}

fn rules() -> HandOverRules {
    HandOverRules::for_slots(72_000)
}

#[test]
fn a_refusal_counts_at_once_and_a_missed_slot_when_its_last_l1_block_is_read() {
    let mut cluster = Cluster::of(3);
    let (slot, next) = (cluster.slot, cluster.slot.saturating_add(1));
    assert_matches!(cluster.decision(Refused, slot), Some(LandingDecision::GiveWay { .. }));
    assert_eq!(cluster.decision(Missed, slot), None);
    assert_matches!(cluster.decision(Missed, next), Some(LandingDecision::GiveWay { .. }));
    cluster.judge().note_landed(Some(slot));
    assert_eq!(cluster.decision(Missed, next), None, "the checkpoint was in the slot's last block");
}

#[test]
fn a_shared_cause_takes_the_leadership_around_once_and_again_only_after_a_checkpoint() {
    for (kind, has_reports) in [(Refused, true), (Missed, true), (Refused, false), (Missed, false)] {
        let mut cluster = Cluster { has_reports, ..Cluster::of(5) };
        assert_eq!([kind; 8].map(|kind| cluster.fail(kind)), [2, 3, 4, 5, 1, 1, 1, 1], "{kind}, reports: {has_reports}");
        assert_eq!(cluster.decision(Refused, cluster.slot), Some(LandingDecision::GaveWayBefore(Refused)));
        cluster.land();
        assert_eq!(cluster.fail(kind), 2);
    }
}

#[test]
fn a_leader_gives_way_only_to_a_replica_that_can_publish() {
    fn report(member: &mut MemberHealth) -> &mut (HealthReport, Duration) {
        member.report.as_mut().unwrap()
    }
    type Fault = fn(&mut (MemberHealth, FitnessClass));
    let faults: [(&str, Fault); 8] = [
        ("a witness", |(member, _)| member.witness = true),
        ("a learner", |(member, _)| member.voter = false),
        ("unable", |(_, class)| *class = Unable),
        ("drained", |(_, class)| *class = Draining),
        ("behind", |(member, _)| member.lag = Some(1_000)),
        ("never heard", |(member, _)| member.report = None),
        ("silent", |(member, _)| report(member).1 = Duration::from_secs(600)),
        ("without some keys", |(member, _)| report(member).0.signs = KeyCoverage::Some),
    ];
    for (name, fault) in faults {
        let mut cluster = Cluster::of(3);
        fault(cluster.member(2));
        fault(cluster.member(3));
        assert_eq!(cluster.decision(Refused, cluster.slot), Some(LandingDecision::NoSuccessor(Refused)), "{name}");
        *cluster.member(3) = Cluster::of(3).member(3).clone();
        assert_eq!(cluster.fail(Refused), 3, "{name}");
    }
}

#[test]
fn a_leader_waits_for_an_untried_replica_instead_of_returning_to_one_that_failed_alike() {
    let mut cluster = Cluster::of(3);
    cluster.member(3).1 = Unable;
    assert_eq!([Refused; 3].map(|kind| cluster.fail(kind)), [2, 2, 2]);
    cluster.member(3).1 = Degraded;
    assert_eq!(cluster.fail(Refused), 3);
}

#[test]
fn a_shared_cause_does_not_leave_the_leadership_with_a_replica_that_was_refused() {
    let mut cluster = Cluster::of(3);
    assert_eq!([Refused, Missed, Missed, Missed].map(|kind| cluster.fail(kind)), [2, 3, 2, 2]);
    let mut cluster = Cluster::of(3);
    cluster.member(3).1 = Unable;
    assert_eq!([Missed, Refused].map(|kind| cluster.fail(kind)), [2, 1]);
}

#[test]
fn a_transfer_that_is_not_taken_does_not_count_and_its_successor_is_paused() {
    let mut cluster = Cluster::of(2);
    let failure = LandingFailure { slot: cluster.slot, kind: Refused };
    cluster.judge().note_gave_way(failure);
    cluster.judge().note_not_taken(ReplicaId::new(2));
    assert_eq!([Missed; 5].map(|kind| cluster.fail(kind)), [1, 1, 1, 1, 2]);
}

#[test]
fn a_degraded_successor_does_not_hand_the_leadership_back_for_64_slots() {
    let mut cluster = Cluster::of(2);
    cluster.member(2).1 = Degraded;
    assert_eq!(cluster.fail(Refused), 2);
    assert_eq!(cluster.successor_by_fitness(Degraded), None);
    cluster.land();
    assert_eq!(cluster.successor_by_fitness(Degraded), None);
    cluster.slot = cluster.slot.saturating_add(63);
    assert_eq!(cluster.successor_by_fitness(Degraded), Some(1));
}

#[test]
fn a_real_fault_moves_the_leadership_at_once_and_to_a_doubted_replica_only_if_it_must() {
    let mut cluster = Cluster::of(3);
    assert_eq!(cluster.fail(Refused), 2);
    assert_eq!(cluster.successor_by_fitness(Fit), None);
    assert_eq!([Degraded, Draining, Unable].map(|own| cluster.successor_by_fitness(own)), [Some(3); 3]);
    cluster.member(3).1 = Unable;
    assert_eq!([Degraded, Draining, Unable].map(|own| cluster.successor_by_fitness(own)), [None, Some(1), Some(1)]);
    cluster.land();
    assert_eq!(cluster.successor_by_fitness(Degraded), Some(1), "replica 1 can give way again");
}

fn report(slot: u64) -> LandingReport {
    let slot = Slot::new(slot);
    let account = AccountRecord {
        last_sent: Some(SentAttempt { nonce: 3, number: 4, hash: B256::repeat_byte(5) }),
        last_refusal: Some(EndpointRefusal { slot, nonce: 3, at_ms: 6, message: "x".to_owned() }),
    };
    let history = LandingHistory { landed: Some(Slot::new(2)), gave_way: Some(LandingFailure { slot, kind: Refused }) };
    LandingReport { history, accounts: [(Address::repeat_byte(7), account)].into() }
}

#[test]
fn the_last_refusal_is_the_newest_of_any_replica() {
    let (reports, publisher) = (LandingReports::default(), Address::repeat_byte(7));
    let refused_at = || reports.last_refusal(ReplicaId::new(1), publisher).map(|(replica, _)| replica.get());
    assert_eq!(refused_at(), None);
    reports.record().send_modify(|record| record.accounts = report(9).accounts);
    reports.store(ReplicaId::new(2), report(8));
    assert_eq!(refused_at(), Some(1));
    reports.store(ReplicaId::new(3), report(10));
    assert_eq!(refused_at(), Some(3));
}

#[test]
fn a_landing_report_has_a_stable_encoding_and_a_fuzzed_one_survives_a_round_trip() {
    let encoded = report(9).to_message().to_vec();
    let expected = [[1, 1, 2, 1, 9, 1, 1, 20].as_slice(), &[7; 20], &[1, 3, 4, 32], &[5; 32], &[1, 9, 3, 6, 1, b'x']];
    assert_eq!(encoded, expected.concat());
    Fuzz::new("landing-report").seeds([encoded]).run(|bytes| {
        let Some(report) = LandingReport::from_message(bytes) else { return };
        assert_eq!(LandingReport::from_message(&report.to_message()), Some(report));
    });
}
