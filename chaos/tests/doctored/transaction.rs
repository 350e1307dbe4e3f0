use std::assert_matches;

use alloy_primitives::{Address, B256};
use ollin_chaos::Violation;
use serde_json::json;

use crate::run::*;

#[test]
fn two_replicas_sending_different_transactions_for_one_l1_attempt_is_a_violation() {
    let run = DoctoredRun::clean().edited(2, 3, "transaction", json!(B256::repeat_byte(0xef)));
    let violations = run.judge().violations;
    let [Violation::TwoTransactions { first, second, first_origin, second_origin, .. }] = &violations[..] else {
        panic!("{violations:?}");
    };
    assert_eq!((*first, *second), (FIRST_TRANSACTION, B256::repeat_byte(0xef)));
    assert_eq!((first_origin.replica.get(), second_origin.replica.get()), (1, 2));
}

#[test]
fn one_l1_transaction_recorded_under_two_attempt_numbers_is_a_violation() {
    let run = DoctoredRun::clean().with(2, transaction(2, 250, 2, BUMP));
    assert_matches!(run.judge().violations[..], [Violation::TwoAttempts { .. }]);
}

#[test]
fn one_l1_attempt_recorded_with_and_without_a_bundle_root_is_a_violation() {
    let mut line = transaction(2, 250, 1, BUMP);
    line["root"] = json!(null);
    assert_matches!(DoctoredRun::clean().with(2, line).judge().violations[..], [Violation::TwoDescriptions { .. }]);
}

#[test]
fn a_replacement_l1_transaction_for_an_earlier_slot_is_a_violation() {
    let mut cancellation = transaction(2, 250, 2, B256::repeat_byte(0xe2));
    cancellation["root"] = json!(null);
    assert_eq!(
        DoctoredRun::clean().with(2, cancellation.clone()).judge().violations,
        [],
        "a cancellation of the same slot is fine"
    );
    cancellation["slot"] = json!(SLOT - 1);
    assert_matches!(DoctoredRun::clean().with(2, cancellation).judge().violations[..], [Violation::SlotFell { .. }]);
}

#[test]
fn an_l1_attempt_number_may_be_reused_at_another_nonce_or_publisher() {
    for (field, value) in [("nonce", json!(4)), ("publisher", json!(Address::repeat_byte(0xb1)))] {
        let mut line = transaction(2, 250, 0, B256::repeat_byte(0xe5));
        line[field] = value;
        assert_eq!(DoctoredRun::clean().with(2, line).judge().violations, [], "{field}");
    }
}

#[test]
fn an_l1_transaction_at_a_later_nonce_may_be_for_an_earlier_slot() {
    let mut line = transaction(2, 250, 0, B256::repeat_byte(0xe5));
    line["nonce"] = json!(4);
    line["slot"] = json!(SLOT - 1);
    line["root"] = json!(null);
    assert_eq!(DoctoredRun::clean().with(2, line).judge().violations, []);
}
