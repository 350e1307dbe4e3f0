//! Tests block execution on a real world state, with blocks from an official local network and with synthetic blocks that reach
//! each limit.

use std::assert_matches;

use ollin_dev_l1::{FundedAccounts, test_transaction};
use ollin_execution::{
    AllowList, BlockCapacity, BlockConditions, BlockExecution, ExecutionRuntime, PublishedContracts, SkipReason,
};
use ollin_protocol::chain::{ChainState, CheckpointBuilder, CheckpointInputs};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::header::{BlockHeader, GasFees};
use ollin_protocol::tx::{
    CONTRACT_CLASS_REGISTRY, ContractClassLogHash, Expiry, KernelEnd, KernelOutput, Padded, PrivateLog, SideEffects, Tx,
};
use ollin_protocol::units::{BlockNumber, CheckpointNumber};
use ollin_world_state::Fork;

use crate::compact::expand_hex;
use crate::database::Database;
use crate::fixture::{Fixture, bytes, frs, genesis_settings, list};

const CONDITIONS: BlockConditions = BlockConditions {
    block: BlockNumber::new(2),
    timestamp: 1_000,
    gas_fees: GasFees { fee_per_da_gas: 0, fee_per_l2_gas: 10 },
    mana_limit: 200_000_000,
};

fn on(fork: Fork, conditions: BlockConditions) -> BlockExecution {
    BlockExecution::new(fork, conditions, ExecutionRuntime::new(PublishedContracts::default(), AllowList::default()))
}

fn begin(conditions: BlockConditions) -> (BlockExecution, Database) {
    let database = Database::begin(&FundedAccounts::TestAccounts.genesis());
    (on(database.state().fork().unwrap(), conditions), database)
}

fn changed(seed: u64, change: impl FnOnce(&mut KernelOutput)) -> Tx {
    let mut tx = test_transaction(7, seed);
    change(&mut tx.data);
    tx
}

fn end(tx: &mut KernelOutput) -> &mut SideEffects {
    let KernelEnd::Rollup(end) = &mut tx.end else { panic!("it has public calls") };
    end
}

fn logs(count: usize, emitted_length: u32) -> Padded<PrivateLog, 64> {
    Padded::new(vec![PrivateLog { fields: [Fr::from_u64(1); 16], emitted_length }; count]).unwrap()
}

#[test]
fn replaying_official_transactions_reproduces_their_effects_and_state_roots() {
    let (mut vectors, bodies) = (Fixture::open("execution.json"), Fixture::open("tx.json").at("transactions"));
    let database = Database::begin(&Genesis::new(&genesis_settings(&frs(&vectors.at("fundedAddresses")))).unwrap());
    vectors.each("blocks", |expected| {
        let header = BlockHeader::from_bytes(&bytes(&expected["header"])).unwrap();
        let (globals, fork) = (header.global_variables, database.state().fork().unwrap());
        let conditions = BlockConditions {
            block: globals.block_number,
            timestamp: globals.timestamp,
            gas_fees: globals.gas_fees,
            ..CONDITIONS
        };
        let (mut block, mut effects) = (on(fork, conditions), Vec::new());
        for entry in list(&expected["txs"]) {
            let body = list(&bodies).iter().find(|body| body["name"] == entry["name"]).unwrap();
            block.offer(&Tx::from_bytes(&expand_hex(&body["bytes"])).unwrap(), BlockCapacity::UNLIMITED, None).unwrap();
            effects.push(expand_hex(&entry["effect"]));
        }
        let (content, sealed) = block.seal().unwrap();
        assert_eq!(content.effects.iter().map(|effect| effect.to_bytes()).collect::<Vec<_>>(), effects);
        assert_eq!((content.state, Fr::from_u64(content.mana)), (header.state.partial, header.total_mana_used));
        database.commit(&[sealed.close(header.hash()).unwrap()]);
    });
    assert_eq!(database.state().tip().unwrap().block(), BlockNumber::new(4));
    vectors.finish(&["fundedAddresses"]);
}

#[test]
fn an_invalid_transaction_is_skipped_with_a_reason_and_leaves_the_block_unchanged() {
    let ((mut block, _one), (mut clean, _other)) = (begin(CONDITIONS), begin(CONDITIONS));
    let first = test_transaction(7, 0);
    block.offer(&first, BlockCapacity::UNLIMITED, None).and_then(|()| clean.add(&first)).unwrap();
    let of_registry = ContractClassLogHash { value: Fr::from_u64(1), length: 1, contract_address: CONTRACT_CLASS_REGISTRY };
    let mut broadcast = changed(1, |tx| end(tx).contract_class_logs = Padded::new(vec![of_registry]).unwrap());
    broadcast.contract_class_logs.push(Padded::default());
    let cases = [
        (first, "Existing nullifier"),
        (changed(1, |tx| tx.expiry = Expiry::new(999)), "Invalid expiration timestamp"),
        (changed(1, |tx| tx.constants.anchor.total_fees = Fr::from_u64(1)), "Block header not found"),
        (changed(1, |tx| tx.fee_payer = Fr::from_u64(9)), "Insufficient fee payer balance"),
        (changed(1, |tx| tx.constants.gas_settings.max_fees_per_gas.fee_per_l2_gas = 9), "Insufficient fee per gas"),
        (changed(1, |tx| tx.gas_used.l2_gas += 1), "more than its limit"),
        (changed(1, |tx| tx.gas_used.l2_gas = 0), "less gas than the fixed cost"),
        (
            changed(1, |tx| (tx.gas_used.da_gas, tx.constants.gas_settings.gas_limits.da_gas) = (700_000, 700_000)),
            "more data gas",
        ),
        (broadcast, "Broadcasts of functions"),
        (changed(1, |tx| end(tx).nullifiers = Padded::default()), "it has no nullifier"),
        (changed(1, |tx| end(tx).private_logs = logs(1, 17)), "not as long as it says"),
    ];
    for (tx, words) in cases {
        let left = block.offer(&tx, BlockCapacity::UNLIMITED, None).unwrap_err().to_string();
        assert!(left.contains(words), "{left}");
    }
    let in_time = changed(1, |tx| tx.expiry = Expiry::new(1_000));
    block.offer(&in_time, BlockCapacity::UNLIMITED, None).and_then(|()| clean.add(&in_time)).unwrap();
    assert_eq!(block.seal().unwrap().0, clean.seal().unwrap().0);
}

#[test]
fn block_capacity_counts_gas_used_rather_than_transaction_gas_limits() {
    let (mut block, _database) = begin(BlockConditions { mana_limit: 1_200_000, ..CONDITIONS });
    let generous = |seed| changed(seed, |tx| tx.constants.gas_settings.gas_limits.l2_gas = 1_000_000);
    block.offer(&generous(1), BlockCapacity::UNLIMITED, None).unwrap();
    assert_matches!(block.offer(&generous(2), BlockCapacity::of_checkpoint(1_000_000), None), Err(SkipReason::NoRoom));
    block.offer(&generous(2), BlockCapacity::UNLIMITED, None).unwrap();
    assert_matches!(block.add(&generous(3)), Err(SkipReason::NoRoom));
}

#[test]
fn a_block_is_limited_by_blob_space_regardless_of_declared_gas() {
    let (mut block, _database) = begin(CONDITIONS);
    let taken = (0..30)
        .filter(|seed| {
            block.offer(&changed(*seed, |tx| end(tx).private_logs = logs(64, 16)), BlockCapacity::UNLIMITED, None).is_ok()
        })
        .count();
    assert_eq!(taken, 22, "1,098 fields each");
    // The blobs have 412 fields left, and a transaction needs 10 fields besides its logs.
    assert_matches!(
        block.offer(&changed(30, |tx| end(tx).private_logs = logs(31, 12)), BlockCapacity::UNLIMITED, None),
        Err(SkipReason::NoRoom)
    );
    block.offer(&changed(31, |tx| end(tx).private_logs = logs(39, 9)), BlockCapacity::UNLIMITED, None).unwrap();
    block.offer(&changed(32, |tx| end(tx).private_logs = logs(1, 1)), BlockCapacity::UNLIMITED, None).unwrap();
    let inputs = CheckpointInputs {
        checkpoint: CheckpointNumber::new(1),
        first_block: BlockNumber::new(1),
        ..CheckpointInputs::default()
    };
    let mut builder = CheckpointBuilder::begin(&ChainState::genesis(), inputs).unwrap();
    builder.add(&block.seal().unwrap().0).unwrap();
    assert_eq!(builder.finish().unwrap().blob_fields.len(), 24_576);
}

#[test]
fn a_block_gets_only_the_blob_space_and_mana_left_by_earlier_blocks_of_its_checkpoint() {
    let inputs = CheckpointInputs {
        checkpoint: CheckpointNumber::new(1),
        first_block: BlockNumber::new(1),
        ..CheckpointInputs::default()
    };
    let mut builder = CheckpointBuilder::begin(&ChainState::genesis(), inputs).unwrap();
    let (mut first, _database) = begin(CONDITIONS);
    (0..22).for_each(|seed| {
        first.offer(&changed(seed, |tx| end(tx).private_logs = logs(64, 16)), BlockCapacity::UNLIMITED, None).unwrap()
    });
    let (content, sealed) = first.seal().unwrap();
    let closed = sealed.close(builder.add(&content).unwrap().hash).unwrap();
    let second = |mana_limit| {
        let mut block = on(closed.fork(), CONDITIONS);
        block.limit_capacity(BlockCapacity::of_checkpoint(mana_limit).after(&content.effects, content.mana));
        block
    };
    let mana = u128::from(content.mana) / 22;
    assert_matches!(second(23 * mana - 1).add(&test_transaction(7, 30)), Err(SkipReason::NoRoom));

    // The end marker of the second block takes six of the 412 remaining fields.
    let mut block = second(23 * mana);
    assert_matches!(block.add(&changed(30, |tx| end(tx).private_logs = logs(40, 9))), Err(SkipReason::NoRoom));
    block.add(&changed(31, |tx| end(tx).private_logs = logs(36, 10))).unwrap();
    builder.add(&block.seal().unwrap().0).unwrap();
    assert_eq!(builder.finish().unwrap().blob_fields.len(), 24_576);
}
