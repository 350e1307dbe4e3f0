//! Tests of the default caps against an honest node's transactions, and against those of a reader of its signer's URL.

use std::assert_matches;

use alloy::sol_types::SolCall;
use alloy_primitives::{B256, Bytes, U256};
use ollin_protocol::multicall::{BundledCall, MULTICALL3, encode_aggregate3};

use super::super::funding::abi::{Call3Value, aggregate3ValueCall};
use super::super::gas::abi::{invalidateBadAttestationCall, invalidateInsufficientAttestationsCall, pruneCall};
use super::super::tests::DEFAULT_LIMITS;
use super::super::{NodeBlobs, highest_needed_nonce};
use super::*;

pub(crate) const GWEI: u128 = 1_000_000_000;
pub(crate) const ETH: u128 = GWEI * GWEI;
/// The gas limit of a node that cannot simulate its call.
pub(crate) const FALLBACK_GAS: u64 = 16_777_216;
pub(crate) const SENDER: Address = Address::repeat_byte(1);
const ROLLUP: Address = Address::repeat_byte(2);
const SLASHER: Address = Address::repeat_byte(3);
pub(crate) const IDLE: TransactionContext =
    TransactionContext { has_proposer_duty: false, highest_nonce: None, gas_price_wei: None };
pub(crate) const PROPOSING: TransactionContext = TransactionContext { has_proposer_duty: true, ..IDLE };
/// A node's first offer at mainnet's median price, at its worst daily mean, and on the development chain.
const ORDINARY_PRICES: [u128; 3] = [GWEI * 11 / 100, GWEI * 52 / 100, GWEI * 12 / 10];

pub(crate) struct Replica(pub(crate) SpendingLedger);

impl Replica {
    pub(crate) fn new() -> Self {
        Self(SpendingLedger::new(DEFAULT_LIMITS))
    }

    pub(crate) fn sign(&self, transaction: &NodeTransaction, context: TransactionContext) -> Result<(), SpendingRefusal> {
        self.0.charge(transaction, &context, &[ROLLUP], Instant::now())
    }

    pub(crate) fn refusal(&self, transaction: &NodeTransaction, context: TransactionContext) -> String {
        self.sign(transaction, context).unwrap_err().to_string()
    }

    /// Has transactions of ever lower fees signed until nothing more fits, and returns the most that they can pay together.
    fn drain(&self, make: impl Fn(u64, u128) -> NodeTransaction, context: TransactionContext) -> u128 {
        let (mut fees_wei, mut nonce) = (BTreeMap::new(), 1000);
        let prices = || (0..20).rev().map(|power| (GWEI / 16) << power);
        let mut sign = |transaction: NodeTransaction| {
            let is_signed = self.sign(&transaction, context).is_ok();
            let most = fees_wei.entry(transaction.nonce).or_insert(0);
            *most = if is_signed { transaction.highest_fee_wei(transaction.gas_limit).max(*most) } else { *most };
            is_signed
        };
        for price_wei in prices() {
            while sign(make(nonce, price_wei)) {
                nonce += 1;
            }
        }
        for (used, price_wei) in (1000..nonce).flat_map(|used| prices().map(move |price_wei| (used, price_wei))) {
            sign(empty(used, price_wei));
        }
        fees_wei.into_values().sum()
    }
}

pub(crate) fn empty(nonce: u64, price_wei: u128) -> NodeTransaction {
    NodeTransaction {
        from: SENDER,
        to: SENDER,
        calldata: Bytes::new(),
        value_wei: 0,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: price_wei,
        max_priority_fee_per_gas: price_wei,
        blobs: None,
        stated_chain_id: None,
    }
}

fn bundle(calls: &[(Address, [u8; 4])], gas_limit: u64, nonce: u64, price_wei: u128) -> NodeTransaction {
    let call = |(target, selector): &(Address, [u8; 4])| BundledCall {
        target: *target,
        allow_failure: true,
        calldata: [&selector[..], &[7; 5000]].concat(),
    };
    let calldata = encode_aggregate3(&Vec::from_iter(calls.iter().map(call))).into();
    NodeTransaction { to: MULTICALL3, calldata, gas_limit, ..empty(nonce, price_wei) }
}

pub(crate) fn checkpoint(gas_limit: u64, nonce: u64, price_wei: u128) -> NodeTransaction {
    let blobs = NodeBlobs { hashes: vec![B256::repeat_byte(1); 6], max_fee_per_blob_gas: price_wei / 16 };
    NodeTransaction { blobs: Some(blobs), ..bundle(&[(ROLLUP, [1; 4])], gas_limit, nonce, price_wei) }
}

pub(crate) fn payment(gas_limit: u64, nonce: u64, price_wei: u128) -> NodeTransaction {
    let calls = vec![Call3Value { target: SLASHER, allowFailure: false, value: U256::from(ETH / 10), callData: Bytes::new() }];
    let calldata = aggregate3ValueCall { calls }.abi_encode().into();
    NodeTransaction { to: MULTICALL3, calldata, value_wei: ETH / 10, gas_limit, ..empty(nonce, price_wei) }
}

pub(crate) fn raised(transaction: &NodeTransaction, percent: u128) -> NodeTransaction {
    let mut raised = transaction.clone();
    let blob_price = raised.blobs.as_mut().map(|blobs| &mut blobs.max_fee_per_blob_gas);
    for price_wei in [&mut raised.max_fee_per_gas, &mut raised.max_priority_fee_per_gas].into_iter().chain(blob_price) {
        *price_wei = *price_wei * percent / 100;
    }
    raised
}

pub(crate) fn cancellation(of: &NodeTransaction) -> NodeTransaction {
    let mut cancellation = NodeTransaction { blobs: of.blobs.clone(), ..empty(of.nonce, of.max_fee_per_gas) };
    cancellation.blobs.iter_mut().for_each(|blobs| blobs.hashes.truncate(1));
    raised(&cancellation, 250)
}

/// Returns all that a node with default settings asks for if nothing is mined: `first`, a cancellation, and three speed-ups of
/// each.
fn attempts(first: NodeTransaction) -> Vec<NodeTransaction> {
    let percent = if first.blobs.is_some() { 200 } else { 150 };
    let sped_up = |first| Vec::from_iter(std::iter::successors(Some(first), |last| Some(raised(last, percent))).take(4));
    let calls = sped_up(first);
    [sped_up(cancellation(&calls[3])), calls].into_iter().rev().flatten().collect()
}

#[test]
fn without_a_duty_three_replicas_sign_less_than_a_tenth_of_an_ether_and_still_sign_a_checkpoint() {
    let prune = (ROLLUP, pruneCall::SELECTOR);
    let requests: [&dyn Fn(u64, u128) -> NodeTransaction; 5] = [
        &empty,
        &|nonce, price_wei| checkpoint(750_000, nonce, price_wei),
        &|nonce, price_wei| bundle(&[(SLASHER, pruneCall::SELECTOR)], FALLBACK_GAS, nonce, price_wei),
        &|nonce, price_wei| bundle(&[prune, (SLASHER, [1; 4])], FALLBACK_GAS, nonce, price_wei),
        &|nonce, price_wei| bundle(&[prune, prune], FALLBACK_GAS, nonce, price_wei),
    ];
    for (number, make) in requests.into_iter().enumerate() {
        let replica = Replica::new();
        let spent_wei = replica.drain(make, IDLE);
        assert!((ETH / 20..ETH / 10).contains(&(3 * spent_wei)), "request {number} spends {spent_wei} wei");
        let said = replica.refusal(&empty(0, 200 * GWEI), IDLE);
        assert!(said.contains("OLLIN_MAX_DAILY_FEES_WITHOUT_DUTY_ETH is 0.03:"), "{said}");
        replica.sign(&checkpoint(FALLBACK_GAS, 1000, GWEI), PROPOSING).unwrap();
    }
}

#[test]
fn a_proposers_speed_ups_and_cancellation_pass_after_its_slot_although_the_small_budget_is_used_up() {
    let replica = Replica::new();
    replica.drain(empty, IDLE);
    let mut nonces = 0..;
    for (price_wei, gas_limit) in ORDINARY_PRICES.into_iter().flat_map(|price| [(price, 750_000), (price, FALLBACK_GAS)]) {
        let votes_and_execution = bundle(&[(SLASHER, [1; 4]), (SLASHER, [2; 4])], gas_limit, nonces.next().unwrap(), price_wei);
        for first in [checkpoint(gas_limit, nonces.next().unwrap(), price_wei), votes_and_execution] {
            replica.sign(&first, PROPOSING).unwrap();
            attempts(first).iter().for_each(|attempt| replica.sign(attempt, IDLE).unwrap());
        }
    }
}

#[test]
fn after_the_slot_a_proposers_nonce_takes_no_other_call_and_no_higher_raise() {
    let (replica, first) = (Replica::new(), checkpoint(FALLBACK_GAS, 0, GWEI));
    replica.sign(&first, PROPOSING).unwrap();
    replica.sign(&raised(&first, 800), IDLE).unwrap();
    let other_call = NodeTransaction { calldata: Bytes::from_static(&[1]), ..raised(&first, 200) };
    for refused in [raised(&first, 900), other_call, empty(0, 2000 * GWEI)] {
        assert!(replica.refusal(&refused, IDLE).contains("without a proposer's duty"));
    }
}

#[test]
fn the_replacements_that_a_proposer_has_sent_are_no_base_for_further_raises_after_its_slot() {
    let all = attempts(checkpoint(750_000, 0, GWEI));
    for sent in [&all[..], &all[7..]] {
        let replica = Replica::new();
        sent.iter().for_each(|attempt| replica.sign(attempt, PROPOSING).unwrap());
        assert!(replica.refusal(&empty(0, 2000 * GWEI), IDLE).contains("without a proposer's duty"));
    }
}

#[test]
fn a_caller_without_a_duty_neither_raises_nor_prolongs_the_charge_of_an_old_checkpoint() {
    let limits = SpendingLimits { daily_fees_wei: ETH / 5, ..DEFAULT_LIMITS };
    let (ledger, start, first) = (SpendingLedger::new(limits), Instant::now(), checkpoint(FALLBACK_GAS, 0, GWEI));
    let charge = |transaction: &NodeTransaction, context, after| ledger.charge(transaction, &context, &[], start + after);
    charge(&first, PROPOSING, Duration::ZERO).unwrap();
    assert!(charge(&raised(&first, 800), IDLE, DAY / 24).is_err());
    charge(&empty(0, 0), IDLE, DAY / 2).unwrap();
    let most_of_the_cap = checkpoint(FALLBACK_GAS, 1, 11 * GWEI);
    assert!(charge(&most_of_the_cap, PROPOSING, DAY / 2).is_err());
    charge(&most_of_the_cap, PROPOSING, DAY).unwrap();
}

#[test]
fn invalidations_prunes_and_payments_pass_without_a_duty_with_all_their_replacements() {
    let selectors =
        [invalidateBadAttestationCall::SELECTOR, invalidateInsufficientAttestationsCall::SELECTOR, pruneCall::SELECTOR];
    assert_eq!(selectors.map(u32::from_be_bytes), [0xae89_5581, 0xaf58_4dd3, 0x9f2b_3154]);
    for (price_wei, gas_limit) in ORDINARY_PRICES.into_iter().flat_map(|price| [(price, 200_000), (price, FALLBACK_GAS)]) {
        let calls =
            (0..6).zip(selectors.repeat(2)).map(|(nonce, selector)| bundle(&[(ROLLUP, selector)], gas_limit, nonce, price_wei));
        let replica = Replica::new();
        for attempt in calls.chain((6..10).map(|nonce| payment(gas_limit, nonce, price_wei))).flat_map(attempts) {
            replica.sign(&attempt, IDLE).unwrap();
        }
    }
}

#[test]
fn the_execution_of_a_slashing_round_passes_without_a_duty() {
    let [median, worst, development] = ORDINARY_PRICES;
    for (gas_limit, price_wei) in [(FALLBACK_GAS, median), (FALLBACK_GAS, worst), (5_000_000, development)] {
        let replica = Replica::new();
        for attempt in attempts(bundle(&[(SLASHER, [2; 4])], gas_limit, 0, price_wei)) {
            replica.sign(&attempt, IDLE).unwrap();
        }
    }
}

#[test]
fn a_replica_that_has_not_signed_a_checkpoint_signs_its_late_cancellation() {
    for attempt in &attempts(checkpoint(FALLBACK_GAS, 0, GWEI * 12 / 10))[4..] {
        Replica::new().sign(attempt, IDLE).unwrap();
    }
}

#[test]
fn a_speed_up_that_a_daily_cap_refuses_can_still_be_cancelled() {
    for context in [IDLE, PROPOSING] {
        let (replica, first) = (Replica::new(), bundle(&[(SLASHER, [2; 4])], 100_000, 0, GWEI));
        replica.sign(&first, context).unwrap();
        let mut nonces = 1..;
        for price_wei in [10_000 * GWEI, 100 * GWEI, GWEI] {
            while replica.sign(&empty(nonces.next().unwrap(), price_wei), context).is_ok() {}
        }
        assert!(replica.refusal(&raised(&first, 150), context).contains("the daily fees"));
        replica.sign(&empty(0, 110 * GWEI), context).unwrap();
    }
}

#[test]
fn the_tip_limit_follows_the_gas_price_and_does_not_apply_to_a_proposer() {
    let (replica, call) = (Replica::new(), bundle(&[(SLASHER, [2; 4])], 100_000, 0, 17 * GWEI));
    let said = replica.refusal(&call, TransactionContext { gas_price_wei: Some(GWEI / 10), ..IDLE });
    assert!(said.contains("is 17 gwei, and L1's fees allow 16 gwei"), "{said}");
    assert!(call.needs_gas_price() && !empty(0, 256 * GWEI).needs_gas_price());
    replica.sign(&call, TransactionContext { gas_price_wei: Some(2 * GWEI), ..IDLE }).unwrap();
    replica.sign(&raised(&call, 10_000), PROPOSING).unwrap();
}

#[test]
fn a_nonce_must_be_near_the_count_on_l1_and_may_be_further_from_an_older_count() {
    let with_count =
        |age_s| TransactionContext { highest_nonce: Some(highest_needed_nonce(40, Duration::from_secs(age_s), 12)), ..PROPOSING };
    let replica = Replica::new();
    replica.sign(&checkpoint(750_000, 55, GWEI), with_count(0)).unwrap();
    let said = replica.refusal(&checkpoint(750_000, 56, GWEI), with_count(11));
    assert!(said.contains("is 56, and its transaction count on L1 allows at most 55"), "{said}");
    replica.sign(&checkpoint(750_000, 355, GWEI), with_count(3600)).unwrap();
    assert_eq!(highest_needed_nonce(u64::MAX, Duration::MAX, 0), u64::MAX);
}

#[test]
fn a_nonce_counts_once_at_its_highest_fee_for_24_hours() {
    let (ledger, start) = (
        SpendingLedger::new(SpendingLimits { transaction: TransactionCap::Hard { wei: 10 * ETH }, ..DEFAULT_LIMITS }),
        Instant::now(),
    );
    let charge = |nonce, fee_wei, after| {
        ledger.charge(&NodeTransaction { to: MULTICALL3, gas_limit: 1, ..empty(nonce, fee_wei) }, &PROPOSING, &[], start + after)
    };
    for fee_wei in [5 * ETH, 10 * ETH, 10 * ETH, 1] {
        charge(0, fee_wei, Duration::ZERO).unwrap();
    }
    let said = charge(1, ETH / 2, DAY - Duration::from_secs(1)).unwrap_err().to_string();
    assert!(said.contains("could reach 10.5 ETH, and OLLIN_MAX_DAILY_FEES_ETH is 10:"), "{said}");
    charge(1, 10 * ETH, DAY).unwrap();
}

#[test]
fn transactions_without_a_fee_neither_grow_the_ledger_without_bound_nor_take_a_proposers_nonces() {
    let replica = Replica::new();
    let charge = NonceCharge {
        cost: Cost::default(),
        proposer_transaction: None,
        charged_at: Instant::now(),
        hashes: Vec::new(),
        large: None,
    };
    for (count, context) in [(MAX_DAILY_NONCES_WITHOUT_DUTY, IDLE), (MAX_DAILY_NONCES, PROPOSING)] {
        replica.0.accounts.lock().insert(SENDER, (1..).take(count).map(|nonce| (nonce, charge.clone())).collect());
        assert_matches!(replica.sign(&empty(0, 0), context), Err(SpendingRefusal::Nonces { .. }));
        assert_eq!(replica.sign(&empty(0, 0), PROPOSING).is_ok(), context == IDLE);
        replica.sign(&empty(1, 0), context).unwrap();
        replica.sign(&NodeTransaction { from: SLASHER, ..empty(0, 0) }, context).unwrap();
    }
}
