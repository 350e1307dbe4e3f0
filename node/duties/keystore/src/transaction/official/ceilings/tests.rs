//! Shows that the ceilings and the caps agree, for random prices and each kind of transaction that a node of 6.2 sends.

use std::time::Instant;

use alloy_primitives::B256;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::super::spending::tests::{ETH, FALLBACK_GAS, GWEI, PROPOSING, Replica, SENDER, cancellation, checkpoint, raised};
use super::super::tests::DEFAULT_LIMITS;
use super::super::{NodeBlobs, NodeTransaction, NonceFate, SpendingLedger, SpendingLimits};
use super::*;

/// The gas limits of a checkpoint, and of the first of an epoch.
const PLAIN_GAS: [u64; 2] = [750_000, 1_750_000];
/// The gas limits with an invalidation, with the smallest and the largest slashing round, and without a simulation.
const LARGE_GAS: [u64; 4] = [2_750_000, 6_000_000, 50_000_000, FALLBACK_GAS];

/// Draws a price up to `ceiling_wei`. Each order of magnitude is equally likely, and the ceiling itself is frequent.
fn price_below(ceiling_wei: u128, random: &mut StdRng) -> u128 {
    (random.random_range(ceiling_wei / 2..ceiling_wei * 3 / 2) >> random.random_range(0..8)).min(ceiling_wei)
}

/// Returns a node's first offer at random prices that it accepts, and those of its three speed-ups that keep its ceilings.
fn offers(ceilings: FeeCeilings, gas_limit: u64, nonce: u64, random: &mut StdRng) -> Vec<NodeTransaction> {
    let hashes = vec![B256::repeat_byte(1); random.random_range(1..=6)];
    let blobs = NodeBlobs { hashes, max_fee_per_blob_gas: price_below(ceilings.blob_gas_wei, random) };
    let first = NodeTransaction { blobs: Some(blobs), ..checkpoint(gas_limit, nonce, price_below(ceilings.gas_wei, random)) };
    let is_within_ceilings = |offer: &NodeTransaction| {
        offer.max_fee_per_gas <= ceilings.gas_wei
            && offer.blobs.iter().all(|blobs| blobs.max_fee_per_blob_gas <= ceilings.blob_gas_wei)
    };
    std::iter::successors(Some(first), |last| Some(raised(last, 200))).take(4).take_while(is_within_ceilings).collect()
}

#[test]
fn the_default_caps_refuse_nothing_within_the_ceilings_until_the_paid_fees_near_the_daily_cap() {
    let ceilings = FeeCeilings::for_cap(DEFAULT_LIMITS.transaction);
    let kinds = [&PLAIN_GAS[..], &LARGE_GAS].concat();
    for seed in 0..40 {
        let mut random = StdRng::seed_from_u64(seed);
        let (replica, mut counted_wei) = (Replica::new(), 0);
        for nonce in 0.. {
            let mut sent = offers(ceilings, *kinds.choose(&mut random).unwrap(), nonce, &mut random);
            if random.random_ratio(1, 4) {
                sent.push(cancellation(sent.last().unwrap()));
            }
            let fees_wei = Vec::from_iter(sent.iter().map(|offer| offer.highest_fee_wei(offer.gas_limit)));
            let highest_wei = *fees_wei.iter().max().unwrap();
            if counted_wei + highest_wei > DEFAULT_LIMITS.daily_fees_wei {
                let refusal = sent.iter().find_map(|offer| replica.sign(offer, PROPOSING).err());
                assert!(refusal.is_some_and(|refusal| refusal.to_string().contains("DAILY_FEES_ETH")), "seed {seed}");
                break;
            }
            for offer in &sent {
                replica.sign(offer, PROPOSING).unwrap_or_else(|refusal| panic!("seed {seed}: {refusal}"));
            }
            let fee_wei = fees_wei.choose(&mut random).unwrap() / random.random_range(1..30);
            replica.0.record_fate(SENDER, nonce, NonceFate::Mined { fee_wei }, Instant::now());
            counted_wei += if highest_wei > DEFAULT_LIMITS.transaction.wei() { fee_wei } else { highest_wei };
        }
    }
}

#[test]
fn a_hard_cap_signs_every_plain_checkpoint_within_its_ceilings_and_nothing_above_itself() {
    let mut random = StdRng::seed_from_u64(0);
    for _ in 0..200 {
        let transaction = TransactionCap::Hard { wei: price_below(2 * ETH, &mut random) };
        let replica = Replica(SpendingLedger::new(SpendingLimits { transaction, ..DEFAULT_LIMITS }));
        for gas_limit in PLAIN_GAS.into_iter().chain(LARGE_GAS) {
            for offer in offers(FeeCeilings::for_cap(transaction), gas_limit, 0, &mut random) {
                let fits = offer.highest_fee_wei(gas_limit) <= transaction.wei();
                assert!(fits || !PLAIN_GAS.contains(&gas_limit), "{transaction:?}");
                assert_eq!(replica.sign(&offer, PROPOSING).is_ok(), fits, "{transaction:?}");
            }
        }
    }
}

#[test]
fn the_ceilings_follow_the_cap_and_are_never_zero() {
    let of = |cap| FeeCeiling::ALL.map(|ceiling| FeeCeilings::for_cap(cap).wei(ceiling));
    assert_eq!(of(DEFAULT_LIMITS.transaction), [110 * GWEI, 250 * GWEI]);
    assert_eq!(of(TransactionCap::Hard { wei: ETH / 4 }), [110 * GWEI, 63 * GWEI]);
    assert_eq!(of(TransactionCap::Hard { wei: 0 }), [1, 1]);
}
