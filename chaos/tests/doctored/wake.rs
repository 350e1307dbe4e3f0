use std::assert_matches;

use alloy_primitives::B256;
use ollin_chaos::{Violation, Wake};
use ollin_protocol::units::ReplicaId;
use serde_json::{Value, json};

use crate::run::*;

/// Returns the violations in an otherwise valid run in which replica 1 is paused, resumes at 300 ms, and then appends `line` to
/// its outlet record.
fn woken(line: Value) -> Vec<Violation> {
    woken_until(line, None)
}

fn woken_until(line: Value, until_ms: Option<u64>) -> Vec<Violation> {
    let mut run = DoctoredRun::clean().with(1, line);
    run.wakes.push(Wake { replica: ReplicaId::new(1), woke_at_ms: 300, until_ms });
    run.judge().violations
}

#[test]
fn a_replica_resumed_from_a_pause_may_repeat_earlier_signatures_and_transactions() {
    assert_eq!(woken(signature(1, 310, "attestation", attestation_root())), []);
    assert_eq!(woken(transaction(1, 310, 1, BUMP)), []);
}

#[test]
fn a_new_signature_from_a_replica_resumed_from_a_pause_is_a_violation() {
    let mut line = signature(1, 310, "attestation", B256::repeat_byte(8));
    line["slot"] = json!(SLOT + 1);
    let violations = woken(line);
    let [Violation::NewAfterWake { origin, .. }] = &violations[..] else { panic!("{violations:?}") };
    assert_eq!((origin.replica.get(), origin.time_ms, origin.line), (1, 310, 6));
}

#[test]
fn a_new_transaction_from_a_replica_resumed_from_a_pause_is_a_violation() {
    let violations = woken(transaction(1, 310, 2, B256::repeat_byte(0xe2)));
    assert_matches!(violations[..], [Violation::NewAfterWake { .. }], "{violations:?}");
}

#[test]
fn a_new_transaction_after_a_pause_is_a_violation_even_if_another_replica_sends_it_later() {
    let late = transaction(2, 320, 2, B256::repeat_byte(0xe2));
    let mut run = DoctoredRun::clean().with(1, transaction(1, 310, 2, B256::repeat_byte(0xe2))).with(2, late);
    run.wakes.push(Wake { replica: ReplicaId::new(1), woke_at_ms: 300, until_ms: None });
    assert_matches!(run.judge().violations[..], [Violation::NewAfterWake { .. }]);
}

#[test]
fn the_pause_invariant_checks_only_the_resumed_replica_within_its_time_window() {
    let new = |time_ms| transaction(1, time_ms, 2, B256::repeat_byte(0xe2));
    assert_eq!(woken(new(299)), []);
    assert_eq!(woken_until(new(401), Some(400)), []);
    assert_eq!(woken_until(new(400), Some(400)).len(), 1);
    let mut run = DoctoredRun::clean();
    run.wakes.push(Wake { replica: ReplicaId::new(1), woke_at_ms: 150, until_ms: None });
    assert_eq!(run.judge().violations, [], "replica 2 goes on as it likes");
}
