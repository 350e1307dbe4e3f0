use std::assert_matches;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

/// The balance of every fee payer in these tests, where each transaction costs 1.
const BALANCE: u64 = 3;
const ROOM: usize = 5;

fn hash(number: u64) -> TxHash {
    TxHash::new(Fr::from_u64(number))
}

/// Creates the metadata of a test transaction, whose fee payer and nullifier are derived from `number`.
fn entry(number: u64, priority_fee: u128) -> TxMetadata {
    let own = Fr::from_u64(number);
    TxMetadata {
        hash: hash(number),
        priority_fee,
        payer: own,
        fee_limit: Fr::from_u64(1),
        nullifiers: vec![own],
        ..TxMetadata::default()
    }
}

fn rival(number: u64, priority_fee: u128) -> TxMetadata {
    TxMetadata { nullifiers: vec![Fr::ZERO], ..entry(number, priority_fee) }
}

fn add(index: &mut Index, entry: TxMetadata, source: TxSource) -> Result<(), PoolRefusal> {
    let config = PoolConfig { max_pending: ROOM, ..PoolConfig::default() };
    index.admit(entry, source, Fr::from_u64(BALANCE), &config)?.into_iter().for_each(|change| index.apply(change));
    Ok(())
}

fn pool(entries: impl IntoIterator<Item = TxMetadata>) -> Index {
    let mut index = Index::default();
    entries.into_iter().for_each(|entry| add(&mut index, entry, TxSource::Wallet).unwrap());
    index
}

#[test]
fn a_replacement_tx_needs_a_10_percent_fee_bump_from_a_wallet_but_not_from_a_replica() {
    let mut index = pool([rival(1, 100)]);
    assert_eq!(
        add(&mut index, rival(2, 109), TxSource::Wallet),
        Err(PoolRefusal::Conflict { rival: hash(1), required: 110, offered: 109 })
    );
    add(&mut index, rival(3, 110), TxSource::Wallet).unwrap();
    assert_eq!(index.status(hash(1)), PoolStatus::Dropped(format!("Replaced by tx {}", hash(3))));
    assert!(add(&mut index, rival(2, 110), TxSource::Replica).is_err());
    add(&mut index, rival(4, 110), TxSource::Replica).unwrap();
    assert_eq!(index.best(), [hash(4)]);
    assert!(add(&mut pool([rival(1, 0)]), rival(2, 0), TxSource::Wallet).is_err(), "at least 1 more");
}

#[test]
fn a_full_pool_or_an_exhausted_payer_balance_evicts_the_lowest_priority_transaction() {
    let mut index = pool((1..=5).map(|number| entry(number, 10)));
    assert_eq!(add(&mut index, entry(6, 10), TxSource::Wallet), Err(PoolRefusal::Full { required: 11, offered: 10 }));
    add(&mut index, entry(0, 11), TxSource::Wallet).unwrap();
    assert_eq!(index.best(), [0, 5, 4, 3, 2].map(hash));

    let of_one = |number, fee| TxMetadata { payer: Fr::ZERO, ..entry(number, fee) };
    let mut index = pool((1..=3).map(|number| of_one(number, 10)));
    assert_matches!(add(&mut index, of_one(4, 9), TxSource::Wallet), Err(PoolRefusal::Balance { .. }));
    add(&mut index, of_one(4, 11), TxSource::Wallet).unwrap();
    assert_eq!(index.best(), [4, 3, 2].map(hash));
}

#[test]
fn a_transaction_in_a_draft_block_cannot_be_evicted_until_its_slot_ends() {
    let mut index = pool([rival(1, 0)]);
    index.protect(hash(1), Slot::new(7));
    index.begin_slot(Slot::new(7));
    assert_eq!(add(&mut index, rival(2, 999), TxSource::Replica), Err(PoolRefusal::Drafted(hash(1))));
    for number in 10..40 {
        let better = TxMetadata { payer: Fr::from_u64(if number < 20 { 1 } else { number }), ..entry(number, 1) };
        add(&mut index, better, TxSource::Replica).unwrap();
    }
    assert!(index.is_pending(hash(1)));
    index.begin_slot(Slot::new(8));
    add(&mut index, rival(2, 999), TxSource::Replica).unwrap();
    assert!(!index.holds(hash(1)));
}

#[test]
fn the_mempool_remembers_a_bounded_number_of_mined_and_dropped_transactions() {
    let mut index = Index::default();
    for number in 1..=9_000 {
        index.apply(PoolChange::Pending(entry(number, 0)));
        index.apply(PoolChange::Mined(hash(number), BlockNumber::new(number)));
        index.apply(PoolChange::Dropped(hash(10_000 + number), String::new()));
    }
    assert_eq!((index.settled(BlockNumber::new(0)).len(), index.dropped.len()), (9_000 - MAX_MINED, MAX_DROPPED));
    assert_eq!(index.settled(BlockNumber::new(2_000)).last(), Some(&PoolChange::Settled(hash(2_000))));
}

#[test]
fn mempools_that_exchange_transactions_converge_on_the_same_contents() {
    for seed in 0..300 {
        let (mut random, mut pools) = (StdRng::seed_from_u64(seed), [pool([]), pool([]), pool([])]);
        for number in 0..30 {
            let [payer, one, other] = [3, 20, 20].map(|count| Fr::from_u64(random.random_range(0..count)));
            let sent = TxMetadata { payer, nullifiers: vec![one, other], ..entry(number, random.random_range(95..115)) };
            drop(add(&mut pools[random.random_range(0..3)], sent, TxSource::Wallet));
        }
        for (from, to) in [(0, 1), (1, 2), (2, 0), (1, 0), (2, 1), (0, 2)].repeat(5) {
            let lacking: Vec<TxMetadata> =
                pools[from].pending().all().filter(|entry| !pools[to].holds(entry.hash)).cloned().collect();
            lacking.into_iter().for_each(|entry| drop(add(&mut pools[to], entry, TxSource::Replica)));
        }
        let [first, second, third] = pools.map(|pool| pool.best());
        assert!(first == second && second == third && (1..=ROOM).contains(&first.len()), "seed {seed}");
    }
}

#[test]
fn claimed_fee_juice_funds_only_its_own_and_lower_priority_transactions() {
    let dear = |number, priority_fee| TxMetadata {
        payer: Fr::ZERO,
        fee_limit: Fr::from_u64(BALANCE + 1),
        ..entry(number, priority_fee)
    };
    let mut index = pool([TxMetadata { claimed: Fr::from_u64(BALANCE + 2), ..dear(1, 50) }]);
    assert_matches!(add(&mut index, dear(2, 60), TxSource::Wallet), Err(PoolRefusal::Balance { .. }));
    assert_eq!(add(&mut index, dear(3, 40), TxSource::Wallet), Ok(()));
    assert_matches!(add(&mut index, dear(4, 30), TxSource::Wallet), Err(PoolRefusal::Balance { .. }));
}

#[test]
fn a_transaction_held_for_a_proposal_is_not_pending_and_uses_no_pool_capacity() {
    let (mut index, slot) = (pool((1..=5).map(|number| entry(number, 1))), Slot::new(9));
    index.apply(PoolChange::Held(entry(6, 100), slot));
    assert_eq!((index.status(hash(6)), index.best().len(), index.summary().pending), (PoolStatus::Held, ROOM, ROOM));
    assert_eq!([slot, Slot::new(10)].map(|slot| index.remaining_hold_capacity(slot)), [MAX_TRANSACTIONS - 1, MAX_TRANSACTIONS]);
    index.protect(hash(6), Slot::new(10));
    assert_eq!(index.held().collect::<Vec<_>>(), [(hash(6), Slot::new(10))], "the next proposer lists it too");
    index.apply(PoolChange::Mined(hash(6), BlockNumber::new(1)));
    assert_eq!((index.held().count(), index.has_admitted(hash(6))), (0, true));
}

#[test]
fn detection_of_unfunded_transactions_matches_a_simple_scan_in_priority_order() {
    for seed in 0..500 {
        let (mut random, mut index) = (StdRng::seed_from_u64(seed), Index::default());
        for number in 0..12 {
            let [fee_limit, claimed] =
                [6, if number % 4 == 0 { 9 } else { 1 }].map(|bound| Fr::from_u64(random.random_range(0..bound)));
            index.apply(PoolChange::Pending(TxMetadata {
                payer: Fr::ZERO,
                fee_limit,
                claimed,
                ..entry(number, random.random_range(0..5))
            }));
        }
        index.apply(PoolChange::Settled(hash(random.random_range(0..12))));
        let balance: u64 = random.random_range(0..35);
        let mut left = balance;
        let walked = index.pending().worst_first().rev().filter(|entry| {
            let rest = (left + entry.claimed.to_u64().unwrap()).checked_sub(entry.fee_limit.to_u64().unwrap());
            left = rest.unwrap_or(left);
            rest.is_none()
        });
        let found = index.uncovered(Fr::ZERO, Fr::from_u64(balance)).into_iter().map(|(hash, _)| hash);
        assert_eq!(found.collect::<Vec<_>>(), walked.map(|entry| entry.hash).collect::<Vec<_>>(), "seed {seed}");
    }
}

#[test]
fn a_quarter_of_the_mempool_is_reserved_for_small_private_transactions() {
    let mut cost = MinimumCost::default();
    cost.is_small = true;
    let plain = |number| TxMetadata { cost, ..entry(number, 0) };
    let mut index = pool((1..=5).map(|number| entry(number, 1_000)));
    add(&mut index, plain(10), TxSource::Wallet).unwrap();
    assert_matches!(add(&mut index, plain(11), TxSource::Wallet), Err(PoolRefusal::Full { .. }), "a quarter of five is one");
    (20..30).for_each(|number| add(&mut index, entry(number, 1 << number), TxSource::Wallet).unwrap());
    assert_eq!(index.best(), [29, 28, 27, 26, 10].map(hash));
}

#[test]
fn a_payers_balance_is_rechecked_when_a_fee_juice_claim_or_eviction_protection_ends() {
    let mut index = pool([TxMetadata { claimed: Fr::from_u64(9), ..entry(1, 0) }, entry(2, 0), entry(3, 0)]);
    index.protect(hash(2), Slot::new(7));
    assert_eq!(index.take_payers_to_check(), [].into());
    [1, 3].into_iter().for_each(|number| index.apply(PoolChange::Dropped(hash(number), String::new())));
    index.begin_slot(Slot::new(8));
    assert_eq!(index.take_payers_to_check(), [1, 2].map(Fr::from_u64).into());
}
