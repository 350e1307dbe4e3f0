use std::assert_matches;

use alloy_primitives::B256;
use ollin_chaos::Violation;
use ollin_protocol::units::Slot;
use serde_json::json;

use crate::run::*;

#[test]
fn a_checkpoint_on_l1_without_a_recorded_attestation_is_a_violation() {
    let run = DoctoredRun::clean().with_fact(|fact| fact.payload_digest = B256::repeat_byte(0x99));
    assert_matches!(run.judge().violations[..], [Violation::UnrecordedCheckpoint { .. }]);
}

#[test]
fn a_bundle_on_l1_without_a_recorded_signature_is_a_violation() {
    let violations = DoctoredRun::clean().with_fact(|fact| fact.bundle_digest = B256::repeat_byte(0x99)).judge().violations;
    assert_matches!(violations[..], [Violation::UnrecordedBundle { .. }, Violation::UnrecordedTransaction { .. }]);
}

#[test]
fn a_checkpoint_on_l1_in_a_different_slot_than_was_signed_is_a_violation() {
    let violations = DoctoredRun::clean().with_fact(|fact| fact.slot = Slot::new(SLOT + 1)).judge().violations;
    assert_eq!(violations.len(), 3, "{violations:?}");
}

#[test]
fn a_mined_transaction_that_no_replica_recorded_is_a_violation() {
    let run = DoctoredRun::clean().with_fact(|fact| fact.transaction = B256::repeat_byte(0x99));
    assert_matches!(run.judge().violations[..], [Violation::UnrecordedTransaction { .. }]);
}

#[test]
fn a_mined_transaction_recorded_without_its_bundle_root_is_a_violation() {
    let run = DoctoredRun::clean().edited(2, 4, "root", json!(null));
    assert_matches!(run.judge().violations[..], [Violation::UnrecordedTransaction { .. }]);
}

#[test]
fn two_checkpoints_on_l1_for_one_slot_are_a_violation() {
    let mut run = DoctoredRun::clean();
    let mut second = run.facts[0];
    second.transaction = FIRST_TRANSACTION;
    run.facts.push(second);
    assert_matches!(run.judge().violations[..], [Violation::TwoCheckpoints { .. }]);
}
