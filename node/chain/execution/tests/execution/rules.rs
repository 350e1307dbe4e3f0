//! Tests the rules that the official test vectors do not cover: validation, block limits, contract publication and upgrades.

use std::assert_matches;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_avm::{Assembler, CallEnd, ExceptionalHalt, Opcode, Tag, TxLimit};
use ollin_dev_l1::FundedAccounts;
use ollin_execution::{
    AllowList, BlockCapacity, BlockConditions, BlockExecution, ExecutionFailure, ExecutionRuntime, InvalidReason, Payment,
    PublishedContracts, SkipReason, check_provable, deployment_nullifier,
};
use ollin_protocol::field::Fr;
use ollin_protocol::hash::{poseidon2_hash_bytes, poseidon2_hash_with_separator};
use ollin_protocol::tx::{CONTRACT_CLASS_REGISTRY, ContractClass, ContractClassLogHash, PrivateLog, Tx};
use ollin_world_state::Fork;

use crate::builders::{CONDITIONS, Call, TEARDOWN_GAS, call, deploy, endless, padded, part, returning, transaction};
use crate::database::Database;

const ONE: Fr = Fr::from_u64(1);
const FEE_JUICE: Fr = Fr::from_u64(5);
const NOBODY: Fr = Fr::from_u64(99);

struct RulesFixture {
    fork: Fork,
    runtime: Arc<ExecutionRuntime>,
    _database: Database,
}

impl RulesFixture {
    fn with<const N: usize>(programs: [Vec<u8>; N], allow_list: &str) -> (Self, [Fr; N]) {
        let (database, mut contracts) = (Database::begin(&FundedAccounts::TestAccounts.genesis()), PublishedContracts::default());
        let (mut fork, addresses) = (database.state().fork().unwrap(), programs.map(|code| deploy(&mut contracts, &code)));
        addresses.iter().for_each(|address| fork.insert_nullifier(deployment_nullifier(*address)).unwrap());
        fork.end_transaction();
        (Self { fork, runtime: ExecutionRuntime::new(contracts, allow_list.parse().unwrap()), _database: database }, addresses)
    }

    fn block(&self, conditions: BlockConditions) -> BlockExecution {
        BlockExecution::new(self.fork.clone(), conditions, Arc::clone(&self.runtime))
    }
}

fn constant(value: u64) -> Vec<u8> {
    returning(|code| code.set(1, Tag::Field, value))
}

fn calling(seed: u64, contract: Fr) -> Tx {
    transaction(seed, &[], &[call(contract, &[])], None)
}

fn answer(block: &BlockExecution, contract: Fr) -> u64 {
    block.simulate(&calling(999, contract)).unwrap().calls[0].output[0].to_u64().unwrap()
}

fn class_of(contract: u64) -> Fr {
    Fr::from_u64(contract << 32)
}

fn selector(signature: &str) -> Fr {
    Fr::from_u64(poseidon2_hash_bytes(signature.as_bytes()).to_u256().wrapping_to::<u32>().into())
}

/// Makes `tx` publish a class in its revertible part, and returns the class id. The bytecode may be at most 31 bytes long.
fn publish_class(tx: &mut Tx, bytecode: &[u8]) -> Fr {
    let class = ContractClass { id: ONE, artifact_hash: ONE, private_functions_root: ONE, packed_bytecode: bytecode.to_vec() };
    let (id, mut chunk) = (class.compute_id().unwrap(), [0; 32]);
    chunk[1..=bytecode.len()].copy_from_slice(bytecode);
    let tag = "0x20f5895a4e837356c2d551743df6bf642756dcd93cd31cbd37c556c90bf7f244".parse().unwrap();
    tx.contract_class_logs.push(padded([
        tag,
        id,
        ONE,
        ONE,
        ONE,
        Fr::from_u64(bytecode.len() as u64),
        Fr::from_be_bytes(&chunk).unwrap(),
    ]));
    let hash = ContractClassLogHash { value: ONE, length: 7, contract_address: CONTRACT_CLASS_REGISTRY };
    part(tx).revertible.side_effects.contract_class_logs = padded([hash]);
    id
}

/// Makes `tx` publish a contract instance in its revertible part.
fn publish_instance(tx: &mut Tx, address: Fr, class_id: Fr) {
    let (mut fields, effects) = ([ONE; 16], &mut part(tx).revertible.side_effects);
    fields[0] = "0x1a7e1badb79abdd38c684b3c8306ffe7ecb33c69e3380d9855730aaaa83a21a8".parse().unwrap();
    (fields[1], fields[4]) = (address, class_id);
    effects.private_logs = padded([PrivateLog { fields, emitted_length: 16 }]);
    effects.nullifiers = padded([deployment_nullifier(address)]);
}

#[test]
fn a_reverted_contract_publication_is_undone_even_though_its_bytecode_is_cached() {
    let ((chain, []), contract) = (RulesFixture::with([], ""), Fr::from_u64(200));
    let (mut block, mut reverting) =
        (chain.block(CONDITIONS), transaction(1, &[], &[call(contract, &[]), call(NOBODY, &[])], None));
    let class = publish_class(&mut reverting, &constant(7));
    publish_instance(&mut reverting, contract, class);
    assert_eq!(block.simulate(&reverting).unwrap().calls[0].output, [Fr::from_u64(7)]);
    block.add(&reverting).unwrap();

    let mut again = calling(2, contract);
    assert_eq!(block.simulate(&again).unwrap().calls[0].end, CallEnd::Halted(ExceptionalHalt::NoContract));
    publish_instance(&mut again, contract, class);
    assert_matches!(block.add(&again), Err(SkipReason::Failed(ExecutionFailure::Unpublished(_))));
    publish_class(&mut again, &constant(7));
    block.add(&again).unwrap();
    assert_eq!(answer(&block, contract), 7);
    let effects = block.seal().unwrap().0.effects;
    let logs: Vec<_> = effects.iter().map(|effect| (effect.private_logs.len(), effect.contract_class_logs.len())).collect();
    assert_eq!(logs, [(0, 0), (1, 1)]);
}

/// Sets up a chain with a pending contract upgrade. It deploys two contracts that return 1 and 2. The first contract then sets
/// its upgrade delay to `delay`, and schedules an upgrade to the second contract's class.
fn upgraded(delay: u64) -> (RulesFixture, Fr, Arc<PublishedContracts>) {
    let (mut chain, [contract, _]) = RulesFixture::with([constant(1), constant(2)], "");
    let ask = |function, argument| Call { sender: contract, ..call(Fr::from_u64(2), &[selector(function), argument]) };
    let calls = [ask("set_update_delay(u64)", Fr::from_u64(delay)), ask("update((Field))", class_of(101))];
    let class_nullifier = poseidon2_hash_with_separator(&[CONTRACT_CLASS_REGISTRY, class_of(101)], 57_496_191);
    chain.fork.insert_nullifier(class_nullifier).unwrap();
    let effect = chain.block(CONDITIONS).simulate(&transaction(1, &[], &calls, None)).unwrap().effect;
    chain.fork.apply(&effect).unwrap();
    (chain, contract, Arc::new(PublishedContracts::of(&[effect])))
}

#[test]
fn a_contract_upgrade_takes_effect_exactly_at_its_scheduled_timestamp() {
    // The registry keeps only 32 bits of a delay.
    for (asked, delay) in [(100_000, 100_000), ((1 << 32) + 24, 24)] {
        let (chain, contract, published) = upgraded(asked);
        let announced = published.updates[&contract].1.timestamp;
        assert_eq!(announced, CONDITIONS.timestamp + delay);
        for (timestamp, expected) in [(announced - 1, 1), (announced, 2), (announced + 1, 2)] {
            let mut block = chain.block(BlockConditions { timestamp, ..CONDITIONS }).with_published(Arc::clone(&published));
            assert_eq!(answer(&block, contract), expected);
            block.offer(&calling(2, contract), BlockCapacity::UNLIMITED, None).unwrap();
        }
    }
}

#[test]
fn a_contract_whose_upgrade_time_overflows_runs_its_old_class_and_is_skipped_when_proposing() {
    let (chain, contract, published) = upgraded(u32::MAX.into());
    let mut block = chain.block(CONDITIONS).with_published(published);
    assert_eq!(answer(&block, contract), 1);
    let left = block.offer(&calling(2, contract), BlockCapacity::UNLIMITED, None).unwrap_err();
    assert_matches!(left, SkipReason::Failed(ExecutionFailure::DisputedClass(address)) if address == contract);
    block.add(&calling(2, contract)).unwrap();
}

#[test]
fn fee_juice_claimed_in_the_setup_phase_pays_for_the_same_transaction() {
    let (chain, []) = RulesFixture::with([], "");
    let claiming = |owner, amount| {
        let calldata = [selector("_increase_public_balance((Field),u128)"), owner, Fr::from_u128(amount)];
        let mut tx = transaction(1, &[Call { sender: FEE_JUICE, ..call(FEE_JUICE, &calldata) }], &[], None);
        tx.data.fee_payer = NOBODY;
        tx
    };
    let (mut block, limit) = (chain.block(CONDITIONS), claiming(NOBODY, 0).data.constants.gas_settings.fee_limit());
    let enough: u128 = limit.to_u256().to();
    for short in [claiming(NOBODY, enough - 1), claiming(ONE, enough)] {
        assert_eq!(block.validate(&short).unwrap().all(), [InvalidReason::Balance]);
    }
    block.offer(&claiming(NOBODY, enough), BlockCapacity::UNLIMITED, None).unwrap();
    let effect = block.seal().unwrap().0.effects.remove(0);
    assert_eq!(effect.public_data_writes.iter().map(|write| write.value).chain([effect.transaction_fee]).sum::<Fr>(), limit);
}

#[test]
fn the_setup_phase_accepts_only_calls_on_the_allow_list() {
    let list = format!("I:{}:0x00000001:os+cl=1, C:{}:0x00000001:rn", Fr::from_u64(100), class_of(101));
    let (chain, [by_address, by_class, unlisted]) = RulesFixture::with([1, 2, 3].map(constant), &list);
    let null = "0x30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000000".parse().unwrap();
    for (setup, verdict) in [
        (Call { sender: by_address, ..call(by_address, &[ONE]) }, None),
        (call(by_class, &[ONE, ONE]), None),
        (call(by_address, &[ONE]), Some(InvalidReason::SetupSender)),
        (call(by_address, &[ONE, ONE]), Some(InvalidReason::SetupCalldata)),
        (Call { sender: null, ..call(by_class, &[ONE]) }, Some(InvalidReason::SetupNullSender)),
        (call(by_class, &[NOBODY]), Some(InvalidReason::SetupFunction)),
        (call(unlisted, &[ONE]), Some(InvalidReason::SetupFunction)),
        (call(NOBODY, &[ONE]), Some(InvalidReason::SetupContract)),
        (call(by_class, &[]), Some(InvalidReason::Unreadable)),
    ] {
        assert_eq!(chain.block(CONDITIONS).validate(&transaction(1, &[setup], &[], None)).unwrap().all(), verdict.as_slice());
    }
    for wrong in [format!("I:{ONE}"), format!("X:{ONE}:0x00000001"), format!("I:{ONE}:0x01"), format!("C:{ONE}:0x00000001:cl=-1")]
    {
        assert!(format!("{list},{wrong}").parse::<AllowList>().unwrap_err().to_string().contains("entry 3"));
    }
}

#[test]
fn a_deadline_during_execution_rolls_back_only_the_running_transaction() {
    let slow = endless(Assembler::default().op(Opcode::Sstore, &[1, 1]), |code| code.op(Opcode::Poseidon2, &[1, 1]));
    let (chain, [quick, slow]) = RulesFixture::with([constant(1), slow], "");
    let (mut built, mut repeated, late) = (chain.block(CONDITIONS), chain.block(CONDITIONS), calling(2, slow));
    built.offer(&calling(1, quick), BlockCapacity::UNLIMITED, None).unwrap();
    assert_matches!(
        built.offer(&late, BlockCapacity::UNLIMITED, Some(Instant::now() + Duration::from_millis(5))),
        Err(SkipReason::NoTime)
    );
    repeated.add(&calling(1, quick)).unwrap();
    assert_eq!(built.seal().unwrap().0, repeated.seal().unwrap().0);
}

#[test]
fn teardown_gas_that_is_not_used_counts_as_mana() {
    let (chain, [contract]) = RulesFixture::with([constant(1)], "");
    let (mut block, teardown) = (chain.block(BlockConditions { mana_limit: 6_540_000, ..CONDITIONS }), call(contract, &[]));
    assert_eq!((0..6).filter(|seed| block.add(&transaction(*seed, &[], &[], Some(&teardown))).is_ok()).count(), 4);
    assert_eq!(block.seal().unwrap().0.mana, 4 * u64::from(540_000 + TEARDOWN_GAS.l2_gas));
}

#[test]
fn a_teardown_gas_limit_above_the_billed_gas_makes_a_transaction_unprovable() {
    let mut tx = transaction(1, &[], &[], Some(&call(NOBODY, &[])));
    assert_eq!(check_provable(&tx), Ok(()));
    tx.data.constants.gas_settings.teardown_gas_limits.l2_gas += 1;
    assert_matches!(check_provable(&tx), Err(InvalidReason::Unprovable(_)));
}

#[test]
fn reverted_calls_count_towards_the_contract_class_limit_of_a_transaction() {
    let (chain, contracts) = RulesFixture::with([1; 22].map(constant), "");
    let calls = contracts.map(|contract| call(contract, &[]));
    let ends = |teardown| {
        let executed = chain.block(CONDITIONS).simulate(&transaction(1, &[], &calls, Some(teardown))).unwrap();
        [20, 21, 22].map(|index| executed.calls[index].end)
    };
    let over = CallEnd::Halted(ExceptionalHalt::Limit(TxLimit::Classes));
    assert_eq!(ends(&calls[0]), [CallEnd::Returned, over, CallEnd::Returned]);
    assert_eq!(ends(&calls[21]), [CallEnd::Returned, over, over]);
}

#[test]
fn return_data_of_four_billion_cells_is_not_copied() {
    let callee = Assembler::default().set(1, Tag::U32, u32::MAX).op(Opcode::Return, &[1, 0]).bytecode.clone();
    let caller = returning(|code| {
        code.set(2, Tag::U32, u32::MAX).set(3, Tag::Field, 100);
        (0..500).fold(code, |code, _| code.op(Opcode::Call, &[2, 2, 3, 2, 0])).op(Opcode::ReturndataSize, &[1])
    });
    let (chain, contracts) = RulesFixture::with([callee, caller], "");
    assert_eq!(contracts.map(|contract| answer(&chain.block(CONDITIONS), contract)), [0, u32::MAX.into()]);
}

#[test]
fn a_new_note_hash_is_visible_to_its_own_and_later_transactions() {
    let exists = returning(|code| code.set(2, Tag::Field, 1).set(3, Tag::U64, 64).op(Opcode::NoteHashExists, &[2, 3, 1]));
    let (chain, [contract]) = RulesFixture::with([exists], "");
    let (mut block, mut tx) = (chain.block(CONDITIONS), calling(1, contract));
    part(&mut tx).non_revertible.side_effects.note_hashes = padded([ONE]);
    assert_eq!((answer(&block, contract), block.simulate(&tx).unwrap().calls[0].output[0]), (0, ONE));
    block.add(&tx).unwrap();
    assert_eq!(answer(&block, contract), 1);
}

#[test]
fn simulation_needs_a_funded_fee_payer_unless_payment_is_waived() {
    let (chain, [contract]) = RulesFixture::with([constant(7)], "");
    let (block, mut tx) = (chain.block(CONDITIONS), calling(1, contract));
    for (payer, balances) in [(NOBODY, vec![Fr::ZERO]), (Fr::ZERO, vec![])] {
        tx.data.fee_payer = payer;
        assert!(block.preview(&tx, Payment::Enforced).is_err() && block.simulate(&tx).is_err());
        let writes = block.preview(&tx, Payment::Waived).unwrap().effect.public_data_writes;
        assert_eq!(writes.iter().map(|write| write.value).collect::<Vec<_>>(), balances);
    }
}

#[test]
fn debug_logs_are_collected_only_in_previews_and_share_one_limit_across_calls() {
    let printing = returning(|code| {
        code.set(3, Tag::U8, 4).set(4, Tag::U8, b'x').set(5, Tag::U32, 50_000).set(6, Tag::Field, 1);
        code.with(Opcode::DebugLog, &[3, 4, 6, 5], 1)
    });
    let (chain, [contract]) = RulesFixture::with([printing], "");
    let (block, tx) = (chain.block(CONDITIONS), transaction(1, &[], &vec![call(contract, &[]); 3], None));
    let (previewed, executed) = (block.preview(&tx, Payment::Enforced).unwrap(), block.simulate(&tx).unwrap());
    assert_eq!([0, 1, 2].map(|index| previewed.calls[index].debug_logs.len()), [1, 1, 0]);
    let log = &previewed.calls[0].debug_logs[0];
    assert_eq!((log.contract, log.level, &log.message[..], log.fields[0]), (contract, "info", &b"x"[..], ONE));
    assert_eq!((executed.calls[0].debug_logs.len(), executed.effect), (0, previewed.effect));
}
