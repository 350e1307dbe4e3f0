use std::assert_matches;
use std::collections::BTreeMap;

use ollin_protocol::units::ReplicaId;
use proptest::prelude::*;

use super::*;

const SLOT_MS: u64 = 72_000;
const DELAYS: DebounceDelays = DebounceDelays { unable_ms: 2_000, other_ms: 10_000 };

fn well() -> HealthReport {
    HealthReport {
        can_grant: true,
        l1_endpoints: 2,
        l1_endpoints_up: 2,
        l1_head: Some(100),
        l1_head_delay_ms: Some(300),
        clock_offset_ms: None,
        archiver_block: Some(100),
        disk_free: Some(50 << 30),
        sync_ms: Some(3),
        ..HealthReport::default()
    }
}

fn reference() -> ClusterBaseline {
    ClusterBaseline {
        l1_head: Some(100),
        l1_head_delay_ms: Some(300),
        clock_offset_ms: None,
        l1_slot_ms: 12_000,
        sync_limit_ms: 100,
        only_signs: false,
        has_peers: false,
    }
}

fn class_of(change: impl FnOnce(&mut HealthReport)) -> (FitnessClass, Vec<FitnessProblem>) {
    let mut report = well();
    change(&mut report);
    let found = Assessment::of(&report, &reference());
    (found.class, found.reasons)
}

#[test]
fn an_endpoint_that_is_far_ahead_counts_only_against_its_own_replica() {
    let ahead = HealthReport { can_grant: false, l1_head: Some(400), ..well() };
    let reports = [ahead, well(), well()];
    let baseline = ClusterBaseline::of(reports.iter(), 12_000, 100);
    let classes = reports.map(|report| Assessment::of(&report, &baseline).class);
    assert_eq!(classes, [FitnessClass::Unable, FitnessClass::Fit, FitnessClass::Fit]);
}

#[test]
fn health_report_values_map_to_the_expected_fitness_class_and_problem() {
    assert_eq!(class_of(|_| ()), (FitnessClass::Fit, vec![]));
    assert_eq!(class_of(|report| report.can_grant = false), (FitnessClass::Unable, vec![FitnessProblem::NoGrants]));
    assert_eq!(class_of(|report| report.is_too_far = true), (FitnessClass::Unable, vec![FitnessProblem::TooFar]));
    assert_eq!(class_of(|report| report.signs = KeyCoverage::Some), (FitnessClass::Degraded, vec![FitnessProblem::KeysMissing]));
    assert_eq!(class_of(|report| report.signs = KeyCoverage::None), (FitnessClass::Unable, vec![FitnessProblem::NoSigner]));
    assert_eq!(
        class_of(|report| report.leaving = LeaveIntent::Draining),
        (FitnessClass::Draining, vec![FitnessProblem::Draining])
    );
    assert_eq!(class_of(|report| report.leaving = LeaveIntent::Stopping), (FitnessClass::Unable, vec![FitnessProblem::Stopping]));
    assert_eq!(class_of(|report| report.l1_endpoints_up = 0), (FitnessClass::Unable, vec![FitnessProblem::L1Unreachable]));
    let one_down = FitnessProblem::L1EndpointDown { down: 1, endpoints: 2 };
    assert_eq!(class_of(|report| report.l1_endpoints_up = 1), (FitnessClass::Degraded, vec![one_down]));
    let head = |head: u64| {
        class_of(|report| {
            report.l1_head = Some(head);
            report.archiver_block = Some(head);
        })
    };
    assert_eq!(head(99), (FitnessClass::Fit, vec![]));
    assert_eq!(head(98), (FitnessClass::Degraded, vec![FitnessProblem::L1Behind { blocks: 2 }]));
    assert_eq!(head(96), (FitnessClass::Unable, vec![FitnessProblem::L1Behind { blocks: 4 }]));
    assert_eq!(class_of(|report| report.l1_head = None), (FitnessClass::Unable, vec![FitnessProblem::L1Unread]));
    assert_eq!(class_of(|report| report.archiver_fault = true), (FitnessClass::Unable, vec![FitnessProblem::ArchiverFault]));
    let archiver = class_of(|report| report.archiver_block = Some(97));
    assert_eq!(archiver, (FitnessClass::Degraded, vec![FitnessProblem::ArchiverBehind { blocks: 3 }]));
    assert_eq!(class_of(|report| report.disk_stalled = true), (FitnessClass::Unable, vec![FitnessProblem::DiskStalled]));
    let full = |free: u64| class_of(|report| report.disk_free = Some(free));
    assert_eq!(full(500 << 20), (FitnessClass::Degraded, vec![FitnessProblem::DiskFull { free_mib: 500 }]));
    assert_eq!(full(100 << 20), (FitnessClass::Unable, vec![FitnessProblem::DiskFull { free_mib: 100 }]));
    assert_eq!(
        class_of(|report| report.sync_ms = Some(101)),
        (FitnessClass::Degraded, vec![FitnessProblem::DiskSlow { sync_ms: 101 }])
    );
    let clock = |delay: i64| class_of(|report| report.l1_head_delay_ms = Some(delay));
    assert_eq!(clock(2_300), (FitnessClass::Fit, vec![]));
    assert_eq!(clock(-1_800), (FitnessClass::Degraded, vec![FitnessProblem::Clock { offset_ms: -2_100 }]));
    assert_eq!(clock(13_000), (FitnessClass::Unable, vec![FitnessProblem::Clock { offset_ms: 12_700 }]));
}

#[test]
fn l1_lag_is_assessed_by_time_rather_than_by_block_count() {
    let report = HealthReport { l1_head: Some(95), archiver_block: Some(95), ..well() };
    let fast = |l1_slot_ms| Assessment::of(&report, &ClusterBaseline { l1_slot_ms, ..reference() }).class;
    assert_eq!([fast(1_000), fast(1_200), fast(2_400)], [FitnessClass::Fit, FitnessClass::Degraded, FitnessClass::Unable]);
}

#[test]
fn the_worst_fitness_problem_is_listed_first_and_determines_the_class() {
    let (class, reasons) = class_of(|report| {
        report.l1_endpoints_up = 1;
        report.disk_stalled = true;
        report.leaving = LeaveIntent::Draining;
    });
    assert_eq!(class, FitnessClass::Unable);
    let down = FitnessProblem::L1EndpointDown { down: 1, endpoints: 2 };
    assert_eq!(reasons, [FitnessProblem::DiskStalled, FitnessProblem::Draining, down]);
}

#[test]
fn a_cluster_wide_l1_stall_or_a_lone_replicas_clock_offset_does_not_lower_fitness() {
    let old = HealthReport { l1_head: Some(7), archiver_block: Some(7), ..well() };
    let reference = ClusterBaseline::of([&old, &old, &old].into_iter(), 12_000, 100);
    assert_eq!(Assessment::of(&old, &reference).class, FitnessClass::Fit);
    let alone = HealthReport { l1_head_delay_ms: Some(90_000), ..well() };
    let reference = ClusterBaseline::of([&alone].into_iter(), 12_000, 100);
    assert_eq!(Assessment::of(&alone, &reference).class, FitnessClass::Fit);
}

#[test]
fn of_two_replicas_the_one_that_sees_l1_timestamps_in_the_future_is_degraded() {
    let behind = HealthReport { l1_head_delay_ms: Some(-3_000), ..well() };
    let reference = ClusterBaseline::of([&behind, &well()].into_iter(), 12_000, 100);
    assert_eq!(Assessment::of(&well(), &reference).class, FitnessClass::Fit);
    assert_eq!(Assessment::of(&behind, &reference).class, FitnessClass::Degraded);
}

#[test]
fn of_three_replicas_only_the_one_with_a_skewed_clock_is_unfit() {
    let off = HealthReport { l1_head_delay_ms: Some(-20_000), ..well() };
    let reference = ClusterBaseline::of([&off, &well(), &well()].into_iter(), 12_000, 100);
    assert_eq!(Assessment::of(&off, &reference).class, FitnessClass::Unable);
    assert_eq!(Assessment::of(&well(), &reference).class, FitnessClass::Fit);
}

#[test]
fn fitness_class_changes_are_debounced_except_for_draining() {
    let seen = |class| Assessment { class, reasons: vec![] };
    let mut steady = DebouncedClass::default();
    assert_eq!(steady.observe(0, &seen(FitnessClass::Fit), DELAYS), FitnessClass::Fit);
    assert_eq!(steady.observe(1_000, &seen(FitnessClass::Unable), DELAYS), FitnessClass::Fit);
    assert_eq!(
        steady.observe(2_000, &seen(FitnessClass::Degraded), DELAYS),
        FitnessClass::Fit,
        "worse all the time, if not equally"
    );
    assert_eq!(steady.observe(3_000, &seen(FitnessClass::Unable), DELAYS), FitnessClass::Unable);
    assert_eq!(steady.observe(4_000, &seen(FitnessClass::Fit), DELAYS), FitnessClass::Unable);
    assert_eq!(
        steady.observe(9_000, &seen(FitnessClass::Unable), DELAYS),
        FitnessClass::Unable,
        "a relapse starts the wait anew"
    );
    assert_eq!(steady.observe(10_000, &seen(FitnessClass::Fit), DELAYS), FitnessClass::Unable);
    assert_eq!(steady.observe(20_000, &seen(FitnessClass::Fit), DELAYS), FitnessClass::Fit);
    assert_eq!(
        steady.observe(20_001, &seen(FitnessClass::Draining), DELAYS),
        FitnessClass::Draining,
        "an operator's word counts at once"
    );
    assert_eq!(steady.observe(20_002, &seen(FitnessClass::Fit), DELAYS), FitnessClass::Fit, "and its withdrawal");
}

#[test]
fn the_first_change_to_fit_after_startup_is_not_debounced() {
    let seen = |class| Assessment { class, reasons: vec![] };
    let mut steady = DebouncedClass::default();
    assert_eq!(steady.observe(0, &seen(FitnessClass::Unable), DELAYS), FitnessClass::Unable);
    assert_eq!(steady.observe(500, &seen(FitnessClass::Fit), DELAYS), FitnessClass::Fit);
    assert_eq!(steady.observe(1_000, &seen(FitnessClass::Unable), DELAYS), FitnessClass::Fit, "from here on it must last");
}

fn candidate(id: u64, class: FitnessClass) -> SuccessorCandidate {
    SuccessorCandidate { id: ReplicaId::new(id), class, age_ms: 100, lag: Some(0) }
}

/// Returns the decision of a leader that has made the first of the hand-overs itself, because it was unable.
fn decided(own: FitnessClass, others: &[SuccessorCandidate], hand_overs_ms: Vec<u64>, now_ms: u64) -> HandOverDecision {
    let history = HandOverHistory::new(hand_overs_ms.clone(), hand_overs_ms.first().copied());
    decide(&HandOverInputs { now_ms, own, others, history: &history }, &HandOverRules::for_slots(SLOT_MS))
}

#[test]
fn leadership_transfers_only_to_the_fittest_up_to_date_voter_that_is_fitter_than_the_leader() {
    use FitnessClass::{Degraded, Draining, Fit, Unable};
    let to = |id, class| HandOverDecision::HandOver { to: ReplicaId::new(id), class };
    assert_eq!(decided(Unable, &[candidate(2, Degraded), candidate(3, Fit)], vec![], 0), to(3, Fit));
    assert_eq!(decided(Draining, &[candidate(2, Degraded), candidate(3, Unable)], vec![], 0), to(2, Degraded));
    assert_eq!(decided(Degraded, &[candidate(2, Degraded), candidate(3, Fit)], vec![], 0), to(3, Fit));
    let behind = SuccessorCandidate { lag: Some(65), ..candidate(3, Fit) };
    assert_eq!(decided(Unable, &[candidate(2, Degraded), behind], vec![], 0), to(2, Degraded));
    let stale = SuccessorCandidate { age_ms: 3_001, ..candidate(3, Fit) };
    assert_eq!(decided(Unable, &[candidate(2, Degraded), stale], vec![], 0), to(2, Degraded));
    let unknown = SuccessorCandidate { lag: None, ..candidate(3, Fit) };
    let stays = HandOverDecision::Stay(StayReason::NobodyBetter);
    assert_eq!(decided(Unable, &[unknown, candidate(2, Draining)], vec![], 0), stays, "nobody who could work a slot");
    assert_eq!(decided(Unable, &[], vec![], 0), stays, "a cluster of one never waits for itself");
    assert_eq!(decided(Unable, &[candidate(2, Unable), candidate(3, Unable)], vec![], 0), stays);
    assert_eq!(decided(Fit, &[candidate(2, Fit)], vec![], 0), HandOverDecision::Stay(StayReason::Fit));
}

#[test]
fn the_backoff_between_leadership_transfers_doubles_but_does_not_delay_a_drain() {
    let fit = [candidate(2, FitnessClass::Fit)];
    let too_soon = |at_ms| HandOverDecision::Stay(StayReason::TooSoon { at_ms });
    assert_eq!(decided(FitnessClass::Unable, &fit, vec![1_000], 2_000), too_soon(1_000 + SLOT_MS));
    assert_eq!(decided(FitnessClass::Unable, &fit, vec![1_000, 80_000], 90_000), too_soon(80_000 + 2 * SLOT_MS));
    assert_eq!(decided(FitnessClass::Unable, &fit, vec![1_000, 80_000, 300_000], 310_000), too_soon(300_000 + 4 * SLOT_MS));
    let often = vec![1_000, 80_000, 300_000, 600_000];
    assert_eq!(decided(FitnessClass::Degraded, &fit, often.clone(), 610_000), too_soon(600_000 + 8 * SLOT_MS));
    assert_eq!(
        decided(FitnessClass::Unable, &fit, often, 610_000),
        too_soon(600_000 + 4 * SLOT_MS),
        "it works no slot meanwhile"
    );
    assert_matches!(decided(FitnessClass::Unable, &fit, vec![1_000], 1_000 + SLOT_MS), HandOverDecision::HandOver { .. });
    assert_matches!(decided(FitnessClass::Draining, &fit, vec![1_000], 2_000), HandOverDecision::HandOver { .. });
}

#[test]
fn earlier_hand_overs_do_not_hold_back_a_leader_that_becomes_unable_for_the_first_time() {
    let rules = HandOverRules::for_slots(SLOT_MS);
    let now_ms = rules.window_ms + 10_000;
    let hands_over = |own, own_failure_ms| {
        let history = HandOverHistory::new(vec![now_ms - 2_000, now_ms - 1_000], own_failure_ms);
        let inputs = HandOverInputs { now_ms, own, others: &[candidate(2, FitnessClass::Fit)], history: &history };
        matches!(decide(&inputs, &rules), HandOverDecision::HandOver { .. })
    };
    assert!(hands_over(FitnessClass::Unable, None), "the first failure waits");
    assert!(hands_over(FitnessClass::Unable, Some(9_999)), "a failure is never forgotten");
    assert!(!hands_over(FitnessClass::Unable, Some(10_000)) && !hands_over(FitnessClass::Degraded, None));
}

#[test]
fn one_replica_on_a_longer_chain_does_not_make_the_others_lag() {
    let baseline = |age_s, others: [u64; 2]| {
        let own = HealthReport { l1_head_age: Some(Duration::from_secs(age_s)), ..well() };
        let [second, third] = others.map(|head| HealthReport { l1_head: Some(head), ..well() });
        ClusterBaseline::of([own, second, third].iter(), 12_000, 100).l1_head
    };
    assert_eq!(baseline(5, [101, 100_000]), Some(101));
    assert_eq!(baseline(600, [100, 150]), Some(150), "two endpoints have stalled");
    assert_eq!(baseline(5, [99_999, 100_000]), Some(100_000), "this replica is on the shorter chain");
}

#[test]
fn a_spare_endpoint_or_a_small_lag_is_a_minor_l1_problem_and_a_lost_or_frozen_l1_is_not() {
    let is_minor = |report| Assessment::has_only_minor_l1_problems(&report, &ClusterBaseline { only_signs: true, ..reference() });
    let behind = |head| HealthReport { l1_head: Some(head), archiver_block: Some(head), ..well() };
    assert!(is_minor(HealthReport { l1_endpoints_up: 1, ..well() }) && is_minor(behind(98)));
    assert!(!is_minor(HealthReport { l1_endpoints_up: 0, ..well() }) && !is_minor(behind(96)));
    assert!(!is_minor(HealthReport { l1_endpoints_up: 1, disk_free: Some(500 << 20), ..well() }));
}

#[test]
fn an_unfit_follower_skips_elections_for_a_limited_time_if_a_fitter_one_is_alive() {
    let rules = HandOverRules::for_slots(SLOT_MS);
    let fit = [candidate(2, FitnessClass::Fit)];
    assert!(should_skip_election(FitnessClass::Unable, &fit, 0, &rules));
    assert!(should_skip_election(FitnessClass::Draining, &fit, 2_999, &rules));
    assert!(
        !should_skip_election(FitnessClass::Unable, &fit, 3_000, &rules),
        "the better one does not win: its log may be behind"
    );
    assert!(!should_skip_election(FitnessClass::Degraded, &fit, 0, &rules));
    assert!(
        !should_skip_election(FitnessClass::Unable, &[candidate(2, FitnessClass::Unable)], 0, &rules),
        "nobody waits for an equal"
    );
    assert!(!should_skip_election(FitnessClass::Unable, &[], 0, &rules));
    let dead = [SuccessorCandidate { age_ms: 3_001, ..candidate(2, FitnessClass::Fit) }];
    assert!(!should_skip_election(FitnessClass::Unable, &dead, 0, &rules));
}

/// A simulated fitness change: the delay in milliseconds, the affected replica, and its new class.
type Event = (u64, u64, FitnessClass);

fn events(classes: Vec<FitnessClass>) -> impl Strategy<Value = Vec<Event>> {
    proptest::collection::vec((1_u64..20_000, 1_u64..4, proptest::sample::select(classes)), 1..600)
}

/// Simulates `events` on three replicas that use the real decision logic, and returns the times of all hand-overs.
fn played(events: &[Event]) -> Vec<u64> {
    let rules = HandOverRules::for_slots(SLOT_MS);
    let mut seen: BTreeMap<u64, FitnessClass> = (1..=3).map(|id| (id, FitnessClass::Fit)).collect();
    let mut steady: BTreeMap<u64, DebouncedClass> = (1..=3).map(|id| (id, DebouncedClass::default())).collect();
    let (mut now_ms, mut leader, mut hand_overs) = (0, 1, Vec::new());
    let mut failures_ms = BTreeMap::new();
    for (after_ms, replica, class) in events {
        let until = now_ms + after_ms;
        seen.insert(*replica, *class);
        while now_ms < until {
            now_ms = (now_ms + 500).min(until);
            let mut classes = BTreeMap::new();
            for (id, steady) in &mut steady {
                let assessment = Assessment { class: seen[id], reasons: vec![] };
                classes.insert(*id, steady.observe(now_ms, &assessment, DELAYS));
            }
            let others: Vec<_> =
                classes.iter().filter(|(id, _)| **id != leader).map(|(id, class)| candidate(*id, *class)).collect();
            let history = HandOverHistory::new(hand_overs.clone(), failures_ms.get(&leader).copied());
            let own = classes[&leader];
            if let HandOverDecision::HandOver { to, class } =
                decide(&HandOverInputs { now_ms, own, others: &others, history: &history }, &rules)
            {
                assert!(class > own && class >= FitnessClass::Degraded, "{own} to {class}");
                assert_ne!(to.get(), leader);
                hand_overs.push(now_ms);
                failures_ms.extend((own == FitnessClass::Unable).then_some((leader, now_ms)));
                leader = to.get();
            }
        }
    }
    hand_overs
}

fn most_in_window(hand_overs: &[u64]) -> usize {
    let window = HandOverRules::for_slots(SLOT_MS).window_ms;
    let within = |start: &u64| hand_overs.iter().filter(|at| (*start..=start + window).contains(at)).count();
    hand_overs.iter().map(within).max().unwrap_or(0)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn leadership_transfers_stay_rate_limited_for_any_sequence_of_fitness_changes(
        events in events(vec![FitnessClass::Unable, FitnessClass::Degraded, FitnessClass::Fit])
    ) {
        let hand_overs = played(&events);
        prop_assert!(most_in_window(&hand_overs) <= HandOverRules::max_hand_overs_in_window(3) as usize, "{hand_overs:?}");
        prop_assert!(hand_overs.windows(5).all(|five| five[4] - five[0] >= SLOT_MS), "more than a round in a slot: {hand_overs:?}");
    }

    #[test]
    fn each_drain_adds_at_most_one_leadership_transfer_beyond_the_rate_limit(
        events in events(vec![FitnessClass::Unable, FitnessClass::Draining, FitnessClass::Fit])
    ) {
        let drains = events.iter().filter(|(_, _, class)| *class == FitnessClass::Draining).count();
        let moved = played(&events);
        let span = events.iter().map(|(after, _, _)| after).sum::<u64>();
        let windows = usize::try_from(span / HandOverRules::for_slots(SLOT_MS).window_ms).unwrap() + 1;
        prop_assert!(moved.len() <= drains + windows * HandOverRules::max_hand_overs_in_window(3) as usize, "{} moves, {drains} drains", moved.len());
    }
}

#[test]
fn two_replicas_failing_alternately_for_an_hour_cause_few_leadership_transfers() {
    let events: Vec<Event> = (0..240)
        .map(|turn| (15_000, 1 + turn % 2, if turn / 2 % 2 == 0 { FitnessClass::Unable } else { FitnessClass::Fit }))
        .collect();
    let moved = played(&events).len();
    assert!((2..=16).contains(&moved), "{moved}");
}

#[test]
fn unreachable_l1_makes_a_signing_only_replica_degraded_rather_than_unable() {
    let class = |report: &HealthReport, only_signs| Assessment::of(report, &ClusterBaseline { only_signs, ..reference() }).class;
    let silent =
        HealthReport { can_grant: true, l1_endpoints: 2, l1_head: Some(40), archiver_block: Some(40), ..HealthReport::default() };
    assert_eq!([class(&silent, false), class(&silent, true)], [FitnessClass::Unable, FitnessClass::Degraded]);
    let borrowing = HealthReport { l1_head: None, ..silent.clone() };
    assert_eq!([class(&borrowing, false), class(&borrowing, true)], [FitnessClass::Unable, FitnessClass::Degraded]);
    assert_eq!(class(&HealthReport { l1_endpoints: 0, ..borrowing }, true), FitnessClass::Unable, "it only votes");
    assert_eq!(class(&HealthReport { can_grant: false, ..silent }, true), FitnessClass::Unable);
}

#[test]
fn a_replica_without_peers_is_degraded_only_while_another_has_some() {
    let lacks_peers = |own, other| {
        let reports = [own, other].map(|peers| HealthReport { peers, ..HealthReport::default() });
        Assessment::of(&reports[0], &ClusterBaseline::of(reports.iter(), 12_000, 100)).reasons.contains(&FitnessProblem::NoPeers)
    };
    assert!(lacks_peers(Some(0), Some(1)));
    assert!(!lacks_peers(Some(0), Some(0)) && !lacks_peers(Some(1), Some(9)) && !lacks_peers(None, Some(1)));
}
