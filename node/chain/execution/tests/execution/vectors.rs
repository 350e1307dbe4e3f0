//! Compares execution with the official simulator's recorded results for 281 programs and 138 transactions.

use ollin_avm::{CallEnd, CallOutcome, ExceptionalHalt};
use ollin_dev_l1::FundedAccounts;
use ollin_execution::{
    AllowList, BlockConditions, BlockExecution, ExecutionFailure, ExecutionRuntime, PublishedContracts, SkipReason,
    deployment_nullifier,
};
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::header::StateReference;
use ollin_protocol::message::OutboxMessage;
use ollin_protocol::tx::{Gas, GasSettings, L2ToL1Message, SideEffects, Tx};
use ollin_protocol::units::BlockNumber;
use ollin_world_state::Fork;
use serde_json::{Value, json};

use crate::builders::{CONDITIONS, Call, deploy_at, padded, part, transaction};
use crate::database::Database;
use crate::fixture::{Fixture, address, bytes, count, fr, frs, gas_fees, integer, list, number, state, text, tx_effect};

#[test]
fn every_opcode_has_the_official_result_and_gas() {
    let (mut vectors, database) = (Fixture::open("avm-micro.json"), Database::begin(&FundedAccounts::TestAccounts.genesis()));
    let (globals, mut fork) = (vectors.at("globals"), database.state().fork().unwrap());
    let template = on_chain(transaction(0, &[], &[Call { is_static: true, ..Call::default() }], None), &globals);
    vectors.each("programs", |expected| {
        let (contract, available) = (fr(&expected["contractAddress"]), gas(&expected["gasAvailable"]));
        let (mut tx, mut contracts) = (template.clone(), PublishedContracts::default());
        deploy_at(&mut contracts, contract, expected.get("classId").map_or(Fr::ZERO, fr), &bytes(&expected["bytecode"]));
        let mut request = part(&mut tx).revertible.calls.items()[0];
        (request.contract_address, request.msg_sender) = (contract, fr(&expected["sender"]));
        (request.is_static_call, tx.calldata[0].values) = (expected["isStaticCall"] == true, frs(&expected["calldata"]));
        part(&mut tx).revertible.calls = padded([request]);
        part(&mut tx).non_revertible.side_effects.nullifiers = padded([fr(&expected["firstNullifier"])]);
        tx.data.constants.gas_settings.gas_limits = sum(tx.data.gas_used, available);
        fork.insert_nullifier(deployment_nullifier(contract)).unwrap();

        let block =
            BlockExecution::new(fork.clone(), conditions(&globals), ExecutionRuntime::new(contracts, AllowList::default()));
        let mut executed = block.simulate(&tx).unwrap();
        fork.apply(&executed.effect).unwrap();
        same_outcome(&executed.calls[0], expected);
        assert_eq!(executed.billed_gas, sum(tx.data.gas_used, gas(&expected["gasUsed"])));
        // These vectors omit the first nullifier and the fee write, and keep only the start of a long log.
        for (index, log) in executed.effect.public_logs.iter_mut().enumerate() {
            let recorded = &expected["publicLogs"][index];
            let head = list(&recorded["fields"]).len();
            assert_eq!(log.fields.len(), recorded.get("length").map_or(head, count));
            log.fields.truncate(head);
        }
        executed.effect.nullifiers.remove(0);
        executed.effect.public_data_writes.pop();
        let revert_code = (expected["reverted"] == true).into();
        assert_eq!(TxEffect { transaction_fee: Fr::ZERO, ..executed.effect }, TxEffect { revert_code, ..effect(expected, &tx) });
    });
    vectors.finish(&["globals"]);
}

#[test]
fn reverts_in_each_transaction_phase_match_the_official_vectors() {
    sequence("avm-phases.json");
}

#[test]
fn the_official_test_contracts_give_the_official_roots() {
    ["avm-test-functions.json", "avm-bulk.json", "avm-gadgets.json"].into_iter().for_each(sequence);
}

#[test]
fn token_and_amm_transactions_reproduce_the_official_state_roots() {
    ["avm-token.json", "avm-amm.json"].into_iter().for_each(sequence);
}

fn sequence(file: &'static str) {
    let (mut vectors, database) = (Fixture::open(file), Database::begin(&Genesis::default()));
    let (globals, runtime) =
        (vectors.at("globals"), ExecutionRuntime::new(contracts(&vectors.at("contracts")), AllowList::default()));
    vectors.each("txs", |entry| {
        commit(&database, |fork| list(&entry["preInsertions"]).iter().for_each(|leaf| insert(fork, leaf)));
        let (tx, expected) = (on_chain(tx(&entry["tx"]), &globals), &entry["result"]);
        let executed = BlockExecution::new(database.state().fork().unwrap(), conditions(&globals), runtime.clone()).simulate(&tx);
        let executed = match executed {
            Err(SkipReason::Failed(ExecutionFailure::Setup(contract))) => {
                return assert!(text(&entry["error"]).ends_with(&format!("{contract} failed")));
            }
            Err(SkipReason::Failed(ExecutionFailure::Writes(slots))) => {
                return assert!(text(&entry["error"]).ends_with(&format!("writes: {slots}")));
            }
            other => other.unwrap(),
        };
        assert_eq!(executed.effect, effect(expected, &tx));
        assert_eq!(
            [executed.billed_gas, executed.total_gas, executed.public_gas, executed.teardown_gas],
            ["billedGas", "totalGas", "publicGas", "teardownGas"].map(|kind| gas(&expected["gasUsed"][kind]))
        );
        let cause =
            executed.revert.as_ref().map(|revert| json!({ "depth": revert.cause.stack.len(), "exitPc": revert.cause.offsets }));
        assert_eq!(cause.as_ref(), expected.get("cause"));
        // The vectors list a failed insertion of private effects as a call to address 0, which is skipped here.
        let calls: Vec<_> = list(&expected["calls"]).iter().filter(|call| call["contractAddress"] != 0).collect();
        assert_eq!(executed.calls.len(), calls.len());
        executed.calls.iter().zip(calls).for_each(|(found, expected)| same_outcome(found, expected));
        assert_eq!(commit(&database, |fork| fork.apply(&executed.effect).unwrap()), state(&entry["endTreeSnapshots"]));
    });
    vectors.finish(&["globals", "contracts"]);
}

fn same_outcome(found: &CallOutcome, expected: &Value) {
    let output = frs(&expected["output"]);
    assert_eq!(found.end != CallEnd::Returned, expected["reverted"] == true, "{:?}", found.end);
    assert_eq!(found.output.len(), expected.get("outputLength").map_or(output.len(), count));
    assert_eq!(found.output[..output.len()], output);
    let message = expected["haltingMessage"].as_str().unwrap_or_default().to_lowercase();
    assert!(official_words(found.end).iter().any(|words| message.contains(words)), "{:?} for {message}", found.end);
}

/// Returns fragments of the messages that the official simulator gives for this outcome. Some official messages name only the
/// opcode.
const fn official_words(end: CallEnd) -> &'static [&'static str] {
    match end {
        CallEnd::Returned => &[""],
        CallEnd::Reverted => &["assertion failed"],
        CallEnd::Halted(ExceptionalHalt::OutOfGas) => &["out of gas"],
        CallEnd::Halted(ExceptionalHalt::Fetch) => &["instruction fetching"],
        CallEnd::Halted(ExceptionalHalt::Addressing) => &["addressing error"],
        CallEnd::Halted(ExceptionalHalt::Range) => &["out of bounds", "out of range"],
        CallEnd::Halted(ExceptionalHalt::Tag) => &["tag", "sub operation", "not operation"],
        CallEnd::Halted(ExceptionalHalt::Operand) => &["zero", "enum", "too large", "curve", "toradix"],
        CallEnd::Halted(ExceptionalHalt::InternalReturn) => &["internal return"],
        CallEnd::Halted(ExceptionalHalt::Static) => &["static"],
        CallEnd::Halted(ExceptionalHalt::Limit(_)) => &["maximum number", "too many"],
        CallEnd::Halted(ExceptionalHalt::DuplicateNullifier) => &["duplicate nullifier"],
        CallEnd::Halted(ExceptionalHalt::NoContract) => &["not deployed"],
    }
}

fn commit(database: &Database, write: impl FnOnce(&mut Fork)) -> StateReference {
    let mut fork = database.state().fork().unwrap();
    write(&mut fork);
    let block = fork.seal().unwrap().close(Fr::ZERO).unwrap();
    database.commit(std::slice::from_ref(&block));
    block.state().state
}

fn insert(fork: &mut Fork, leaf: &Value) {
    match leaf.get("leafSlot") {
        Some(slot) => fork.write_public_data(fr(slot), fr(&leaf["value"])),
        None => fork.insert_nullifier(fr(&leaf["value"])).unwrap(),
    }
}

fn contracts(entries: &Value) -> PublishedContracts {
    let (mut contracts, code) = (PublishedContracts::default(), Fixture::open("avm-bytecode.json"));
    for entry in list(entries) {
        let bytecode = bytes(&code.at(text(&entry["name"])));
        let instance = deploy_at(&mut contracts, fr(&entry["address"]), fr(&entry["originalContractClassId"]), &bytecode);
        (instance.deployer, instance.initialization_hash) = (fr(&entry["deployer"]), fr(&entry["initializationHash"]));
    }
    contracts
}

fn conditions(globals: &Value) -> BlockConditions {
    let (block, timestamp) = (BlockNumber::new(number(&globals["blockNumber"])), number(&globals["timestamp"]));
    BlockConditions { block, timestamp, gas_fees: gas_fees(&globals["gasFees"]), ..CONDITIONS }
}

fn on_chain(mut tx: Tx, globals: &Value) -> Tx {
    (tx.data.constants.chain_id, tx.data.constants.rollup_version) = (fr(&globals["chainId"]), fr(&globals["version"]));
    tx
}

fn tx(value: &Value) -> Tx {
    let calls = |phase: &str| list(&value[phase]).iter().map(call).collect::<Vec<_>>();
    let (teardown, settings) =
        (Some(&value["teardownEnqueuedCall"]).filter(|call| !call.is_null()).map(call), &value["gasSettings"]);
    let mut tx = transaction(0, &calls("setupEnqueuedCalls"), &calls("appLogicEnqueuedCalls"), teardown.as_ref());
    part(&mut tx).non_revertible.side_effects = side_effects(&value["nonRevertibleAccumulatedData"]);
    part(&mut tx).revertible.side_effects = side_effects(&value["revertibleAccumulatedData"]);
    (tx.data.gas_used, tx.data.fee_payer) = (gas(&value["gasUsedByPrivate"]), fr(&value["feePayer"]));
    tx.data.constants.gas_settings = GasSettings {
        gas_limits: gas(&settings["gasLimits"]),
        teardown_gas_limits: gas(&settings["teardownGasLimits"]),
        max_fees_per_gas: gas_fees(&settings["maxFeesPerGas"]),
        max_priority_fees_per_gas: gas_fees(&settings["maxPriorityFeesPerGas"]),
    };
    tx
}

fn call(value: &Value) -> Call {
    let (request, calldata) = (&value["request"], frs(&value["calldata"]));
    Call {
        contract: fr(&request["contractAddress"]),
        sender: fr(&request["msgSender"]),
        is_static: request["isStaticCall"] == true,
        calldata,
    }
}

fn side_effects(value: &Value) -> SideEffects {
    SideEffects {
        note_hashes: padded(frs(&value["noteHashes"])),
        nullifiers: padded(frs(&value["nullifiers"])),
        l2_to_l1_messages: padded(list(&value["l2ToL1Messages"]).iter().map(message)),
        ..SideEffects::default()
    }
}

fn message(value: &Value) -> L2ToL1Message {
    let (recipient, content) = (address(&value["message"]["recipient"]), fr(&value["message"]["content"]));
    L2ToL1Message { recipient, content, contract_address: fr(&value["contractAddress"]) }
}

/// Converts a recorded simulator result into a `TxEffect`. It fills in the empty fields that the simulator omits, and hashes the
/// L2-to-L1 messages.
fn effect(result: &Value, tx: &Tx) -> TxEffect {
    let mut whole = json!({
        "revertCode": 0, "txHash": tx.hash, "transactionFee": 0, "noteHashes": [], "nullifiers": [], "l2ToL1Msgs": [],
        "publicDataWrites": [], "privateLogs": [], "publicLogs": [], "contractClassLogs": [],
    });
    whole.as_object_mut().unwrap().extend(result.as_object().unwrap().clone());
    let [chain_id, version] = [tx.data.constants.chain_id, tx.data.constants.rollup_version].map(|field| field.to_u64().unwrap());
    for entry in whole["l2ToL1Msgs"].as_array_mut().unwrap() {
        let L2ToL1Message { recipient, content, contract_address: sender } = message(entry);
        *entry = json!(OutboxMessage { sender, version, recipient, chain_id, content }.hash());
    }
    tx_effect(&whole)
}

fn gas(value: &Value) -> Gas {
    Gas { da_gas: integer(&value["daGas"]).to(), l2_gas: integer(&value["l2Gas"]).to() }
}

const fn sum(one: Gas, other: Gas) -> Gas {
    Gas { da_gas: one.da_gas + other.da_gas, l2_gas: one.l2_gas + other.l2_gas }
}
