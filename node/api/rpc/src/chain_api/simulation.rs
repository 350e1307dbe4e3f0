//! Simulates a transaction's public calls as if they ran in the next block.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/tx/public_simulation_output.ts`, `src/errors/simulation_error.ts`.

use alloy_primitives::Address;
use ollin_archiver::LatestState;
use ollin_avm::{CallEnd, CalledFunction, DebugLog, ExceptionalHalt};
use ollin_execution::{BlockConditions, BlockExecution, ExecutedTx, Payment, PhaseRevert, SkipReason};
use ollin_mempool::PoolError;
use ollin_protocol::field::Fr;
use ollin_protocol::header::{GasFees, GlobalVariables};
use ollin_protocol::tx::{Gas, KernelEnd, Tx};
use ollin_protocol::units::Slot;
use serde_json::{Value, json};

use super::{ChainApi, json};
use crate::call::{MethodError, MethodResult, Params, result};

/// The maximum L2 gas of a simulation, which bounds its time and memory. This is the limit that wallets set for gas estimation,
/// twice what a transaction may use in a block.
///
/// Source: npm @aztec/constants 4.1.2, `GAS_ESTIMATION_L2_GAS_LIMIT`.
const MAX_L2_GAS: u32 = 13_080_000;

impl ChainApi {
    pub(super) async fn simulate_public_calls(&self, params: Params) -> MethodResult {
        let (head, schedule) = (self.archiver.view().borrow().synced_at.ok_or(PoolError::NotSynced)?, self.l1.schedule());
        let slot = schedule.slot_of_next_block(head.timestamp).unwrap_or_default();
        let (this, gas_fees) = (self.clone(), self.mempool.fees_at(schedule.slot_start(slot)).await?);
        self.workers.run_long(move || this.simulate(&params, slot, gas_fees)).await?
    }

    fn simulate(&self, params: &Params, slot: Slot, gas_fees: GasFees) -> MethodResult {
        let ((mut tx, payment), LatestState { state, proposed }, rollup) =
            (read(params)?, self.archiver.latest()?, self.l1.constants());
        let (block, timestamp) = (state.block().saturating_add(1), self.l1.schedule().slot_start(slot));
        let [chain_id, version] = [rollup.chain_id, rollup.rollup_version].map(Fr::from_u64);
        // Overwrite the transaction's chain id and rollup version. They have not been validated, and contracts must see the
        // chain's real values.
        (tx.data.constants.chain_id, tx.data.constants.rollup_version) = (chain_id, version);
        let conditions = BlockConditions { block, timestamp, gas_fees, mana_limit: rollup.mana_limit };
        let executed = match BlockExecution::new(state.fork(), conditions, self.runtime.clone())
            .with_published(proposed.published().clone())
            .preview(&tx, payment)
        {
            Ok(executed) => executed,
            Err(SkipReason::State(error)) => return Err(error.into()),
            Err(left) => return Err(MethodError::Refused(format!("AVM simulation failed: {left}"))),
        };
        let (coinbase, fee_recipient) = (Address::ZERO, Fr::ZERO);
        let globals =
            GlobalVariables { chain_id, version, block_number: block, slot, timestamp, coinbase, fee_recipient, gas_fees };
        result(output(&executed, &globals))
    }
}

fn read(params: &Params) -> Result<(Tx, Payment), MethodError> {
    let (tx, skips_fee): (Tx, Option<bool>) = (params.get(0)?, params.get(1)?);
    // This limit also covers the teardown phase, because execution rejects a transaction whose limit does not include its
    // teardown gas.
    let limit = tx.data.constants.gas_settings.gas_limits.l2_gas;
    if limit > MAX_L2_GAS {
        let words = format!("Transaction total gas limit {limit} exceeds maximum gas limit {MAX_L2_GAS} for simulation");
        return Err(MethodError::Refused(words));
    }
    // Official nodes never waive the fee of a transaction without public calls.
    let is_waived = skips_fee == Some(true) && matches!(tx.data.end, KernelEnd::Public(_));
    Ok((tx, if is_waived { Payment::Waived } else { Payment::Enforced }))
}

fn output(executed: &ExecutedTx, globals: &GlobalVariables) -> Value {
    let gas = |gas: Gas| json!({ "daGas": gas.da_gas, "l2Gas": gas.l2_gas });
    let returned = executed.calls[executed.application.clone()].iter().map(|call| json!({ "values": call.output, "nested": [] }));
    json::without_nulls(json!({
        "revertReason": executed.revert.as_ref().map(revert_reason),
        "globalVariables": json::globals(globals),
        "txEffect": json::effect(&executed.effect),
        "publicReturnValues": returned.collect::<Value>(),
        "gasUsed": {
            "totalGas": gas(executed.total_gas),
            "teardownGas": gas(executed.teardown_gas),
            "publicGas": gas(executed.public_gas),
            "billedGas": gas(executed.billed_gas),
        },
        "debugLogs": executed.calls.iter().flat_map(|call| &call.debug_logs).map(debug_log).collect::<Value>(),
    }))
}

fn revert_reason(revert: &PhaseRevert) -> Value {
    let function = |called: &CalledFunction| {
        json::without_nulls(
            json!({ "contractAddress": called.contract, "functionSelector": called.selector.map(json::selector) }),
        )
    };
    // A wallet needs at least one function in the error stack, so an empty stack gets a placeholder.
    let nobody = revert.cause.stack.is_empty().then_some(CalledFunction { contract: Fr::ZERO, selector: None });
    json!({
        "originalMessage": message(revert),
        "functionErrorStack": revert.cause.stack.iter().rev().chain(&nobody).map(function).collect::<Value>(),
        "noirErrorStack": revert.cause.offsets.iter().map(|offset| format!("0.{offset}")).collect::<Value>(),
        "revertData": revert.cause.output,
    })
}

/// Returns the message for a simulated transaction's revert. For errors that compiled contracts can hit, it uses the official
/// node's wording, because applications match on that text.
fn message(PhaseRevert { cause, duplicate }: &PhaseRevert) -> String {
    // The wallet decodes the revert data and appends the assertion's text to this prefix.
    let CallEnd::Halted(halt) = cause.end else { return "Assertion failed: ".to_owned() };
    match (halt, cause.stack.first().map(|failed| failed.contract), duplicate) {
        (ExceptionalHalt::DuplicateNullifier, None, Some(nullifier)) => {
            format!("Attempted to emit duplicate siloed nullifier {nullifier}.")
        }
        (ExceptionalHalt::DuplicateNullifier, Some(contract), Some(nullifier)) => {
            format!("EMITNULLIFIER: Attempted to emit duplicate nullifier {nullifier} (contract address: {contract}).")
        }
        (ExceptionalHalt::NoContract, Some(contract), _) => format!("Contract {:#x} is not deployed", contract.to_u256()),
        (ExceptionalHalt::OutOfGas, ..) => "Out of gas".to_owned(),
        (ExceptionalHalt::Static, ..) => "Static call cannot update the state".to_owned(),
        _ => format!("Exceptional halt: {halt}"),
    }
}

fn debug_log(log: &DebugLog) -> Value {
    let message = String::from_utf8_lossy(&log.message);
    json!({ "contractAddress": log.contract, "level": log.level, "message": message, "fields": log.fields })
}
