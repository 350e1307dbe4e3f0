#![allow(dead_code, unreachable_pub, reason = "helpers of other crates' tests, of which not all is needed")]

#[path = "../../../../chain/execution/tests/builders/mod.rs"]
mod builders;
#[path = "../../../../chain/world-state/tests/database/mod.rs"]
mod database;

use ollin_avm::{Assembler, Opcode, Tag};
use ollin_dev_l1::{FundedAccounts, test_transaction};
use ollin_execution::{AllowList, BlockCapacity, ExecutionRuntime, MinimumCost, PublishedContracts, deployment_nullifier};
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::tx::{Gas, KernelEnd, PrivateLog, SideEffects};

use self::builders::{CONDITIONS, VERSION, call, deploy, endless, padded, transaction};
use self::database::Database;
use super::*;

/// The id of a test contract that hashes until it runs out of gas.
const HASHER: Fr = Fr::from_u64(100);
/// The id of a test contract whose transactions waste time and then fail without paying. It hashes for a while, and then writes
/// to storage so often that the write that pays the fee exceeds the transaction's limit.
const WRITER: Fr = Fr::from_u64(101);
/// The id of a test contract that returns immediately.
const QUICK: Fr = Fr::from_u64(102);

fn roomy() -> BlockBudget {
    BlockBudget {
        limit: BlockCapacity::UNLIMITED,
        min_transactions: 1,
        max_transactions: usize::MAX,
        share: BlockCapacity::of_checkpoint(CONDITIONS.mana_limit),
        time: Duration::from_secs(3_600),
    }
}

fn calling(seed: u64, contract: Fr) -> Tx {
    transaction(seed, &[], &[call(contract, &[])], None)
}

/// Gives the transaction a fee payer that no other transaction uses.
fn with_own_payer(mut tx: Tx) -> Tx {
    tx.data.fee_payer = tx.hash.get();
    tx
}

fn side_effects(tx: &mut Tx) -> &mut SideEffects {
    let KernelEnd::Rollup(end) = &mut tx.data.end else { panic!("it has public calls") };
    end
}

fn transfer(seed: u64) -> Tx {
    let mut tx = test_transaction(VERSION, seed);
    tx.data.constants.gas_settings.max_fees_per_gas.fee_per_da_gas = 10;
    tx
}

/// Fills a block from `offered`. Returns the indices of the included transactions and of the failed transactions.
fn filled(offered: &[Tx], budget: &BlockBudget) -> (Vec<usize>, Vec<usize>) {
    filled_with(offered, budget, &mut Suspects::default())
}

/// Fills a block from `offered`, and returns the indices of the included and of the failed transactions. `suspects` carries the
/// payers and transactions that wasted time from one block to the next. The last transaction in `offered` has the lowest priority
/// and is the oldest.
fn filled_with(offered: &[Tx], budget: &BlockBudget, suspects: &mut Suspects) -> (Vec<usize>, Vec<usize>) {
    let (database, mut contracts) = (Database::begin(&FundedAccounts::TestAccounts.genesis()), PublishedContracts::default());
    let hashing = endless(&Assembler::default(), |code| code.op(Opcode::Poseidon2, &[0, 0]));
    let writing = builders::returning(|code| {
        (1..=63).fold((0..2_000).fold(code, |code, _| code.op(Opcode::Poseidon2, &[8, 8])), |code, slot| {
            code.set(1, Tag::Field, slot).op(Opcode::Sstore, &[1, 1])
        })
    });
    let mut fork = database.state().fork().unwrap();
    for code in [hashing, writing, builders::returning(|code| code)] {
        fork.insert_nullifier(deployment_nullifier(deploy(&mut contracts, &code))).unwrap();
    }
    offered.iter().for_each(|tx| fork.write_public_data(fee_juice_balance_slot(tx.data.fee_payer), Fr::from_u128(u128::MAX)));
    fork.end_transaction();
    let mut block = BlockExecution::new(fork, CONDITIONS, ExecutionRuntime::new(contracts, AllowList::default()));
    let place = |hash: TxHash| offered.iter().position(|tx| tx.hash == hash).unwrap();
    let candidate = |tx: &Tx| TxCandidate {
        hash: tx.hash,
        payer: tx.data.fee_payer,
        cost: MinimumCost::of(tx),
        received_ms: (offered.len() - place(tx.hash)) as u64,
    };
    let best = offered.iter().map(candidate).collect();
    let filled = Filler::new(&mut block, budget, suspects).fill(best, &|hash| Some(offered[place(hash)].clone())).unwrap();
    (filled.included.iter().map(|tx| place(tx.hash)).collect(), filled.failed.iter().map(|(hash, _)| place(*hash)).collect())
}

/// Updates `suspects` as if `tx` had run for `took` and had then been rolled back, in a block with the generous [`roomy`] budget.
fn note_taken_back(tx: &Tx, took: TimeSpent, suspects: &mut Suspects) {
    let database = Database::begin(&FundedAccounts::TestAccounts.genesis());
    let runtime = ExecutionRuntime::new(PublishedContracts::default(), AllowList::default());
    let mut block = BlockExecution::new(database.state().fork().unwrap(), CONDITIONS, runtime);
    let candidate = TxCandidate { hash: tx.hash, payer: tx.data.fee_payer, cost: MinimumCost::of(tx), received_ms: 0 };
    Filler::<Tx>::new(&mut block, &roomy(), suspects).note_attempt(
        &candidate,
        FillRound::ByPriority,
        Some(&SkipReason::NoTime),
        took,
    );
}

#[test]
fn block_filling_stops_at_the_time_limit_even_with_gas_left() {
    let slow = [0, 1].map(|seed| calling(seed, HASHER));
    assert_eq!(filled(&slow, &roomy()).0, [0, 1]);
    // Each transaction runs about 16,000 permutations, which no machine finishes in a millisecond.
    assert_eq!(filled(&slow, &BlockBudget { time: Duration::from_millis(1), ..roomy() }), (vec![0], vec![]));
}

#[test]
fn only_the_first_transaction_may_exceed_a_blocks_share_of_the_checkpoint_capacity() {
    let budget = BlockBudget { share: BlockCapacity::of_checkpoint(1_200_000), ..roomy() };
    assert_eq!(filled(&[calling(0, HASHER), transfer(1)], &budget).0, [0]);
    assert_eq!(filled(&[transfer(0), calling(1, HASHER), transfer(2), transfer(3)], &budget).0, [0, 2]);
    let limit = BlockCapacity::UNLIMITED.with_gas(Some(1), None);
    assert!(filled(&[transfer(0)], &BlockBudget { limit, ..budget }).0.is_empty(), "the operator's limit has no exception");
    assert_eq!(filled(&[transfer(0), transfer(1)], &BlockBudget { max_transactions: 1, ..budget }).0, [0]);
}

#[test]
fn a_payers_public_calls_are_deprioritized_after_one_fails_without_paying() {
    let (mut suspects, instant) = (Suspects::default(), BlockBudget { time: Duration::from_millis(1), ..roomy() });
    let offered = [calling(1, QUICK), transfer(2), with_own_payer(calling(3, QUICK))];
    assert_eq!(filled_with(&offered, &roomy(), &mut suspects).0, [0, 1, 2]);
    assert_eq!(filled_with(&[calling(0, WRITER)], &instant, &mut suspects), (vec![], vec![0]));
    assert_eq!(filled_with(&offered, &roomy(), &mut suspects).0, [1, 2, 0]);
}

#[test]
fn a_slow_transaction_that_was_rolled_back_goes_first_in_the_next_block() {
    let (mut suspects, offered) = (Suspects::default(), [transfer(0), calling(1, HASHER)]);
    assert_eq!(filled_with(&offered, &roomy(), &mut suspects).0, [0, 1]);
    note_taken_back(&offered[1], TimeSpent { elapsed: roomy().time / 2, processor: roomy().time / 2 }, &mut suspects);
    assert_eq!(filled_with(&offered, &roomy(), &mut suspects).0, [1, 0]);
}

#[test]
fn an_untried_transaction_gets_reserved_block_space_before_a_rolled_back_one() {
    let (mut suspects, budget) = (Suspects::default(), BlockBudget { max_transactions: 2, ..roomy() });
    let offered = [transfer(0), calling(1, QUICK), calling(2, QUICK)];
    assert_eq!(filled_with(&offered, &budget, &mut suspects).0, [0, 1]);
    note_taken_back(&offered[1], TimeSpent { elapsed: Duration::ZERO, processor: Duration::ZERO }, &mut suspects);
    assert_eq!(filled_with(&offered, &budget, &mut suspects).0, [0, 2]);
}

#[test]
fn a_fee_payer_is_marked_wasteful_by_cpu_time_rather_than_elapsed_time() {
    let (mut suspects, tx, elapsed) = (Suspects::default(), calling(0, QUICK), roomy().time / 10);
    for (processor, is_blamed) in [(Duration::from_millis(1), false), (elapsed, true)] {
        note_taken_back(&tx, TimeSpent { elapsed, processor }, &mut suspects);
        assert_eq!(suspects.wasteful_payers.contains(tx.data.fee_payer), is_blamed);
    }
}

#[test]
fn a_zero_time_budget_tries_only_one_transaction_even_if_it_does_not_fit() {
    let (database, mut suspects) = (Database::begin(&FundedAccounts::TestAccounts.genesis()), Suspects::default());
    let mut block = BlockExecution::new(
        database.state().fork().unwrap(),
        CONDITIONS,
        ExecutionRuntime::new(PublishedContracts::default(), AllowList::default()),
    );
    block.limit_capacity(BlockCapacity::of_fields(1));
    let (tx, read, budget) = (transfer(0), std::cell::Cell::new(0), BlockBudget { time: Duration::ZERO, ..roomy() });
    let candidate = TxCandidate { hash: tx.hash, payer: tx.data.fee_payer, cost: MinimumCost::of(&tx), received_ms: 0 };
    let bodies = |_| Some(tx.clone()).inspect(|_| read.update(|count| count + 1));
    Filler::new(&mut block, &budget, &mut suspects).fill(vec![candidate; 100], &bodies).unwrap();
    assert_eq!(read.get(), 1);
}

#[test]
fn expensive_higher_priority_transactions_cannot_keep_a_transfer_out_of_a_block() {
    let with_logs = |seed| {
        let mut tx = transfer(seed);
        side_effects(&mut tx).private_logs = padded(vec![PrivateLog { fields: [Fr::from_u64(1); 16], emitted_length: 16 }; 64]);
        tx
    };
    let with_nullifiers = |seed: u64| {
        let mut tx = transfer(seed);
        side_effects(&mut tx).nullifiers = padded((0..64).map(|place| Fr::from_u64((seed + 1) << 32 | place)));
        tx
    };
    let short = BlockBudget { time: Duration::from_millis(200), ..roomy() };
    type Hostile<'a> = &'a dyn Fn(u64) -> Tx;
    let attacks: [(&str, BlockBudget, Hostile<'_>); 6] = [
        ("fails unpaid with the transfer's own payer", short, &|seed| calling(seed, WRITER)),
        ("fails unpaid with a new payer each time", short, &|seed| with_own_payer(calling(seed, WRITER))),
        ("pays for the slowest instruction", short, &|seed| with_own_payer(calling(seed, HASHER))),
        ("fills the trees", short, &with_nullifiers),
        ("fills the count", BlockBudget { max_transactions: 4, ..roomy() }, &with_nullifiers),
        ("fills the blobs", roomy(), &with_logs),
    ];
    for (attack, budget, hostile) in attacks {
        let offered: Vec<Tx> = (0..30).map(hostile).chain([transfer(30)]).collect();
        let (included, failed) = filled(&offered, &budget);
        assert!(included.contains(&30), "behind one that {attack}: {included:?}");
        assert!(included.len() + failed.len() < offered.len(), "one that {attack} does not fill the block");
    }
}

#[test]
fn transfers_fill_a_block_by_gas_used_rather_than_by_gas_limit() {
    let default = |seed| {
        let mut tx = transfer(seed);
        tx.data.constants.gas_settings.gas_limits = Gas { da_gas: 196_608, l2_gas: 6_540_000 };
        tx
    };
    let offered: Vec<Tx> = (0..50).map(default).collect();
    for sub_slots in [10, 24, 72] {
        let share = BlockCapacity::of_checkpoint(CONDITIONS.mana_limit).share(sub_slots, 120);
        let fitting = CONDITIONS.mana_limit * 120 / 100 / u128::from(sub_slots) / u128::from(offered[0].data.gas_used.l2_gas);
        let included = filled(&offered, &BlockBudget { share, ..roomy() }).0;
        assert_eq!(included, (0..usize::try_from(fitting).unwrap()).collect::<Vec<_>>(), "with {sub_slots} sub-slots");
    }
}
