//! Tests that run one request against scripted replicas.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::companion::pace::tests::pace_after;

const COPY_DELAY: Duration = Duration::from_millis(100);
/// A copy to which no response ever arrives.
const HANGS: (u64, CopyOutcome) = (60_000, CopyOutcome::Unreachable);

/// The record of one simulated request: when it was sent to which replica, and the time at which `Dispatch` stopped.
#[derive(Debug, Default)]
struct DispatchTrace {
    /// An entry for each time that the request was sent, with the time in milliseconds and the replica's index.
    copies: Vec<(u128, usize)>,
    answered_by: Vec<usize>,
    stopped_at: Duration,
}

struct PendingCopy {
    replica: usize,
    sent: Duration,
    ends: Duration,
    outcome: CopyOutcome,
}

/// Simulates forwarding one request to `replicas` near replicas, none of which responds to its probes.
fn simulate(replicas: usize, script: &[(u64, CopyOutcome)]) -> DispatchTrace {
    simulate_at(0, &vec![false; replicas], script)
}

/// Simulates forwarding one request to replicas whose probes take `round_trip_ms`. The n-th entry of `script` gives the response
/// time in milliseconds and the outcome for the n-th time that the request is sent. After its last entry, `script` starts over.
fn simulate_at(round_trip_ms: u64, is_alive: &[bool], script: &[(u64, CopyOutcome)]) -> DispatchTrace {
    let pace = pace_after(&[round_trip_ms; 2]);
    let mut dispatch = Dispatch::new(&vec![pace; is_alive.len()], COPY_DELAY, Duration::ZERO);
    let mut script = script.iter().cycle();
    let mut run = DispatchTrace::default();
    let mut now = Duration::ZERO;
    let mut pending: Vec<PendingCopy> = Vec::new();
    let mut may_be_asked_from = vec![Duration::ZERO; is_alive.len()];
    loop {
        match dispatch.next(now, is_alive) {
            DispatchAction::Send(replica) => {
                assert_eq!(run.answered_by, [0; 0], "a copy was sent after a final answer");
                assert!(now >= may_be_asked_from[replica], "replica {replica} was asked again too early");
                let held: Vec<_> = pending.iter().filter(|copy| copy.replica == replica).collect();
                assert!(
                    held.iter().all(|copy| now >= copy.sent + pace.response_timeout()),
                    "a copy that is not late was repeated"
                );
                assert!(held.len() < 2 || !is_alive[replica], "replica {replica} is alive and has three copies");
                let (after_ms, outcome) = *script.next().unwrap();
                pending.push(PendingCopy { replica, sent: now, ends: now + Duration::from_millis(after_ms), outcome });
                run.copies.push((now.as_millis(), replica));
            }
            DispatchAction::WaitUntil(until) => {
                assert!(until > now && until <= LONGEST_WAIT);
                now = pending.iter().map(|copy| copy.ends).fold(until, Duration::min);
                let Some(position) = pending.iter().position(|copy| copy.ends == now) else { continue };
                let PendingCopy { replica, sent, outcome, .. } = pending.remove(position);
                dispatch.report(replica, sent, outcome, now);
                let from = &mut may_be_asked_from[replica];
                match outcome {
                    CopyOutcome::Answered => run.answered_by.push(replica),
                    CopyOutcome::Unavailable | CopyOutcome::Unreachable if now >= sent + pace.response_timeout() => {}
                    CopyOutcome::Unavailable | CopyOutcome::Unreachable => *from = (now + RETRY_BACKOFF).max(*from),
                    CopyOutcome::LocalRefusal | CopyOutcome::Misconfigured => *from = Duration::MAX,
                }
            }
            DispatchAction::Stop => {
                let is_hopeless = may_be_asked_from.iter().all(|from| *from == Duration::MAX);
                let has_result = !run.answered_by.is_empty() || !dispatch.local_refusals.is_empty();
                assert!(has_result || is_hopeless || now >= FORWARD_TIMEOUT, "it gave up early");
                return DispatchTrace { stopped_at: now, ..run };
            }
        }
    }
}

#[test]
fn a_request_that_is_answered_promptly_goes_to_only_one_replica() {
    assert_eq!(simulate(3, &[(99, CopyOutcome::Answered)]).copies, [(0, 0)]);
}

#[test]
fn the_next_replica_is_tried_immediately_on_failure_and_after_a_delay_on_no_response() {
    let run = simulate(
        3,
        &[
            (5, CopyOutcome::Unavailable),
            (4000, CopyOutcome::Unavailable),
            (300, CopyOutcome::Answered),
            (4000, CopyOutcome::Answered),
        ],
    );
    assert_eq!((run.copies, run.answered_by), (vec![(0, 0), (5, 1), (105, 2), (205, 0)], vec![2]));
}

#[test]
fn forwarding_fails_without_delay_if_every_replica_reports_misconfiguration() {
    assert_eq!(simulate(3, &[(2, CopyOutcome::Misconfigured)]).stopped_at, Duration::from_millis(6));
}

#[test]
fn a_replica_that_is_down_or_hangs_holds_back_the_others_local_refusals_for_less_than_two_seconds() {
    let (refuses, is_down, hangs) =
        ((2, CopyOutcome::LocalRefusal), (2, CopyOutcome::Unreachable), (4000, CopyOutcome::Unreachable));
    let stopped_at_ms = |script: &[_]| simulate(3, script).stopped_at.as_millis();
    assert_eq!(stopped_at_ms(&[refuses, refuses, is_down]), 6);
    assert_eq!(stopped_at_ms(&[hangs, refuses, refuses]), 1602);
    assert!(stopped_at_ms(&[[refuses].as_slice(), &[is_down; 200]].concat()) < 2000);
}

#[test]
fn one_local_refusal_does_not_end_the_wait_for_a_delayed_claim_or_a_replica_that_returns() {
    let (refuses, is_down) = ((2, CopyOutcome::LocalRefusal), (2, CopyOutcome::Unreachable));
    let lacks_leader = (3000, CopyOutcome::Unavailable);
    assert_eq!(simulate(3, &[refuses, lacks_leader, lacks_leader, (2, CopyOutcome::Answered)]).answered_by, [1]);
    let closed_ports = [[refuses, lacks_leader, lacks_leader].as_slice(), &[is_down; 8], &[(2, CopyOutcome::Answered)]].concat();
    assert_eq!(simulate(3, &closed_ports).answered_by.len(), 1);
    assert_eq!(simulate(2, &[refuses, (2050, CopyOutcome::Answered)]).answered_by, [1]);
    assert_eq!(simulate(3, &[refuses, (2050, CopyOutcome::Answered), (2050, CopyOutcome::Answered)]).answered_by, [1]);
    assert_eq!(simulate(3, &[refuses, is_down, is_down, (2, CopyOutcome::Answered)]).answered_by, [1]);
}

#[test]
fn a_late_response_counts_although_the_probes_are_quick() {
    for after_ms in [5000, 12_000, 25_000] {
        let run = simulate_at(1, &[true; 3], &[(after_ms, CopyOutcome::Answered)]);
        assert_eq!((run.answered_by, run.stopped_at), (vec![0], Duration::from_millis(after_ms)));
    }
}

#[test]
fn a_late_response_counts_beside_replicas_that_are_down_or_refuse() {
    let slow = (20_000, CopyOutcome::Answered);
    let beside_dead = simulate_at(1, &[true, false, false], &[[slow].as_slice(), &[HANGS; 30]].concat());
    assert_eq!(beside_dead.answered_by, [0]);
    assert_eq!(simulate_at(1, &[true; 3], &[(2, CopyOutcome::LocalRefusal), slow, slow]).answered_by, [1]);
    let refuses = (1000, CopyOutcome::LocalRefusal);
    assert_eq!(simulate_at(1000, &[true; 3], &[refuses, refuses, (4000, CopyOutcome::Answered)]).answered_by, [2]);
}

#[test]
fn a_request_outlasts_the_election_of_a_slow_cluster() {
    let script = [[(12_000, CopyOutcome::Unavailable); 6].as_slice(), &[(3000, CopyOutcome::Answered); 3]].concat();
    assert_eq!(simulate_at(1, &[true; 3], &script).answered_by.len(), 1);
}

#[test]
fn a_request_fails_after_ten_seconds_unless_a_replica_is_slow_and_alive() {
    let lacks_leader = (3750, CopyOutcome::Unavailable);
    assert_eq!(simulate_at(1, &[true; 3], &[lacks_leader]).stopped_at, FORWARD_TIMEOUT);
    assert_eq!(simulate_at(1, &[false; 3], &[HANGS]).stopped_at, FORWARD_TIMEOUT);
    assert_eq!(simulate_at(1, &[false, true, false], &[HANGS]).stopped_at, LONGEST_WAIT);
    assert_eq!(simulate_at(500, &[false; 3], &[HANGS]).stopped_at, FORWARD_TIMEOUT * 2);
}

#[test]
fn a_copy_on_a_broken_connection_is_repeated_once_it_is_late() {
    for is_alive in [true, false] {
        let run = simulate_at(1, &[is_alive], &[HANGS, (2, CopyOutcome::Answered)]);
        assert_eq!((run.copies, run.answered_by), (vec![(0, 0), (4000, 0)], vec![0]));
    }
}

#[test]
fn two_refusals_of_one_slow_replica_are_no_majority() {
    let script = [
        (5000, CopyOutcome::LocalRefusal),
        (9000, CopyOutcome::Answered),
        HANGS,
        (1100, CopyOutcome::LocalRefusal),
        HANGS,
        HANGS,
    ];
    assert_eq!(simulate_at(1, &[true; 3], &script).answered_by, [1]);
}

fn ending() -> impl Strategy<Value = (u64, CopyOutcome)> {
    let outcome = prop_oneof![
        3 => Just(CopyOutcome::Unavailable),
        3 => Just(CopyOutcome::Unreachable),
        2 => Just(CopyOutcome::Misconfigured),
        2 => Just(CopyOutcome::LocalRefusal),
        1 => Just(CopyOutcome::Answered),
    ];
    (prop_oneof![0..3_u64, 0..300_u64, Just(4000), 0..30_000_u64], outcome)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(29), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn forwarding_ends_within_the_timeout_and_accepts_at_most_one_response(
        is_alive in prop::collection::vec(any::<bool>(), 1..6),
        round_trip_ms in prop_oneof![Just(0), 0..3000_u64],
        script in prop::collection::vec(ending(), 1..12),
    ) {
        let run = simulate_at(round_trip_ms, &is_alive, &script);
        prop_assert!(run.answered_by.len() <= 1 && run.stopped_at <= LONGEST_WAIT);
        prop_assert_eq!(run.copies[0], (0, 0));
    }
}
