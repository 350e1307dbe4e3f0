//! Tests of the transactions that exceed the default cap, such as a checkpoint with a slashing round.

use std::assert_matches;

use super::super::tests::DEFAULT_LIMITS;
use super::tests::{ETH, FALLBACK_GAS, GWEI, IDLE, PROPOSING, Replica, SENDER, checkpoint, empty, raised};
use super::*;

/// The gas limit of a checkpoint with the largest slashing round, from Ethereum's fork Amsterdam on.
const SLASHING_GAS: u64 = 50_000_000;

#[test]
fn only_a_proposer_may_exceed_the_cap_and_only_if_the_operator_has_set_none() {
    let large = checkpoint(SLASHING_GAS, 0, 6 * GWEI);
    let replica = Replica::new();
    assert!(replica.refusal(&large, IDLE).contains("OLLIN_MAX_TRANSACTION_FEE_ETH is 0.25:"));
    replica.sign(&large, PROPOSING).unwrap();
    assert!(replica.refusal(&raised(&large, 200), IDLE).contains("is 0.25:"), "a speed-up after the duty");
    replica.sign(&raised(&large, 200), PROPOSING).unwrap();

    let hard =
        Replica(SpendingLedger::new(SpendingLimits { transaction: TransactionCap::Hard { wei: ETH / 4 }, ..DEFAULT_LIMITS }));
    assert!(hard.refusal(&large, PROPOSING).contains("OLLIN_MAX_TRANSACTION_FEE_ETH is 0.25:"));
}

#[test]
fn a_second_large_fee_waits_until_the_first_is_mined_and_holds_up_no_small_one() {
    let replica = Replica::new();
    let large = |nonce| checkpoint(FALLBACK_GAS, nonce, 20 * GWEI);
    replica.sign(&large(0), PROPOSING).unwrap();
    assert_matches!(replica.sign(&large(1), PROPOSING), Err(SpendingRefusal::SecondLargeFee { unmined: 0, .. }));
    replica.sign(&checkpoint(750_000, 1, 20 * GWEI), PROPOSING).unwrap();
    replica.0.record_fate(SENDER, 0, NonceFate::MinedAtUnknownFee, Instant::now());
    replica.sign(&large(2), PROPOSING).unwrap();
}

#[test]
fn a_large_fee_counts_in_full_unless_l1_shows_what_was_paid() {
    for (fate, signed) in [(NonceFate::MinedAtUnknownFee, 5), (NonceFate::Mined { fee_wei: ETH / 10 }, 82)] {
        let replica = Replica::new();
        let is_signed_and_mined = |nonce: &u64| {
            let is_signed = replica.sign(&checkpoint(FALLBACK_GAS, *nonce, 110 * GWEI), PROPOSING).is_ok();
            replica.0.record_fate(SENDER, *nonce, fate, Instant::now());
            is_signed
        };
        assert_eq!((0..).take_while(is_signed_and_mined).count(), signed, "{fate:?}");
    }
}

#[test]
fn a_mined_nonce_is_read_again_until_no_reorg_can_make_it_dearer() {
    let (replica, start) = (Replica::new(), Instant::now());
    let large = |nonce| checkpoint(SLASHING_GAS, nonce, 110 * GWEI);
    let is_read_after = |fate, minutes| {
        replica.0.record_fate(SENDER, 0, fate, start + Duration::from_mins(minutes));
        !replica.0.unsettled_nonces(SENDER).is_empty()
    };
    replica.sign(&large(0), PROPOSING).unwrap();
    assert!(is_read_after(NonceFate::Unmined, 60));
    assert!(is_read_after(NonceFate::Mined { fee_wei: 1 }, 61));
    let dear = NonceFate::Mined { fee_wei: 5 * ETH };
    assert!(is_read_after(dear, 62));
    assert!(replica.refusal(&large(1), PROPOSING).contains("OLLIN_MAX_DAILY_FEES_ETH"));
    assert_eq!([81, 82].map(|minutes| is_read_after(dear, minutes)), [true, false]);
}

#[test]
fn a_caller_without_a_duty_neither_displaces_a_proposers_hash_nor_undoes_its_real_fee() {
    let (replica, large) = (Replica::new(), checkpoint(SLASHING_GAS, 0, 110 * GWEI));
    replica.sign(&large, PROPOSING).unwrap();
    replica.0.record_hash(&large, B256::ZERO);
    replica.0.record_fate(SENDER, 0, NonceFate::Mined { fee_wei: ETH }, Instant::now());
    for number in 1..100 {
        replica.sign(&empty(0, number.into()), IDLE).unwrap();
        replica.0.record_hash(&large, B256::with_last_byte(number));
    }
    assert_matches!(&replica.0.unsettled_nonces(SENDER)[..], [one] if one.transactions[0] == B256::ZERO && one.transactions.len() == MAX_HASHES);
    replica.sign(&checkpoint(SLASHING_GAS, 1, 110 * GWEI), PROPOSING).unwrap();
}

#[test]
fn a_large_fee_that_is_kept_back_counts_until_a_day_after_it_is_mined() {
    let (ledger, start) = (SpendingLedger::new(DEFAULT_LIMITS), Instant::now());
    let is_signed =
        |nonce, days| ledger.charge(&checkpoint(SLASHING_GAS, nonce, 110 * GWEI), &PROPOSING, &[], start + days * DAY).is_ok();
    assert!(is_signed(0, 0));
    assert!(!is_signed(1, 5));
    ledger.record_fate(SENDER, 0, NonceFate::Mined { fee_wei: 5 * ETH }, start + 5 * DAY);
    assert_eq!([5, 6].map(|days| is_signed(1, days)), [false, true]);
}
