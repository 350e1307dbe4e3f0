//! The transaction checks that depend on the world state or the block: expiry, setup calls, anchor block, double spends and gas.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/msg_validators/tx_validator`.

use std::collections::BTreeSet;

use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::tx::{ContractInstance, Gas, KernelEnd, KernelOutput, PublicCallRequest, Tx};
use ollin_world_state::{Fork, StateReadError, Tree};

use crate::invalid::{InvalidReason, InvalidReasons};
use crate::protocol_contract::{self, FEE_JUICE, INCREASE_PUBLIC_BALANCE};
use crate::state::ExecutionState;

/// The fixed gas cost of a transaction without public calls.
const FIXED_GAS: Gas = Gas { da_gas: 96, l2_gas: 440_000 };
/// The fixed gas cost of a transaction with public calls.
const FIXED_PUBLIC_GAS: Gas = Gas { da_gas: 96, l2_gas: 540_000 };
/// The highest gas limits that a transaction may set. The DA gas equals the capacity of a whole checkpoint.
pub(crate) const MAX_GAS: Gas = Gas { da_gas: 786_432, l2_gas: 6_540_000 };

/// Returns the fee juice that a transaction's setup phase claims from L1 for its own fee payer. Validation counts this amount
/// towards the payer's balance.
pub fn claimed_fee_juice(tx: &Tx) -> Fr {
    let is_own = |call: &&PublicCallRequest| [call.contract_address, call.msg_sender] == [FEE_JUICE; 2] && !call.is_static_call;
    let head = [Fr::from_u64(INCREASE_PUBLIC_BALANCE.into()), tx.data.fee_payer];
    let amount = setup_calls(tx).filter(is_own).find_map(|call| tx.calldata_of(call.calldata_hash).strip_prefix(&head)?.first());
    amount.copied().unwrap_or_default()
}

pub(crate) fn validate(tx: &Tx, state: &ExecutionState) -> Result<InvalidReasons, StateReadError> {
    let reasons = [
        state.conditions.has_expired(tx.data.expiry).then_some(InvalidReason::Expired),
        setup(tx, state)?,
        state
            .fork
            .parent()
            .find(Tree::Archive, tx.data.constants.anchor.hash())?
            .is_none()
            .then_some(InvalidReason::UnknownAnchor),
        double_spend(&tx.data, &state.fork)?,
        gas(tx, state)?,
    ];
    Ok(reasons.into_iter().flatten().collect())
}

pub(crate) const fn fixed_gas(end: &KernelEnd) -> Gas {
    match end {
        KernelEnd::Rollup(_) => FIXED_GAS,
        KernelEnd::Public(_) => FIXED_PUBLIC_GAS,
    }
}

fn setup_calls(tx: &Tx) -> impl Iterator<Item = &PublicCallRequest> {
    let part = if let KernelEnd::Public(part) = &tx.data.end { Some(part) } else { None };
    part.into_iter().flat_map(|part| part.non_revertible.calls())
}

fn setup(tx: &Tx, state: &ExecutionState) -> Result<Option<InvalidReason>, StateReadError> {
    let judge = |call: &PublicCallRequest| {
        state
            .runtime
            .allow_list
            .check_call(call, tx.calldata_of(call.calldata_hash), || class_of(call.contract_address, tx, state))
    };
    setup_calls(tx).map(judge).find_map(Result::transpose).transpose()
}

/// Returns the current class of the contract at `address`. The contract may be one that `tx` itself publishes.
fn class_of(address: Fr, tx: &Tx, state: &ExecutionState) -> Result<Option<Fr>, StateReadError> {
    if let Some(instance) = protocol_contract::instance(address) {
        return Ok(Some(instance.class_id));
    }
    let mut own = tx.data.private_logs().filter_map(|log| ContractInstance::from_log(&log.fields).ok()?);
    let instance = state.instance(address)?.or_else(|| own.find(|instance| instance.address == address));
    instance.map(|instance| state.current_class(&instance)).transpose()
}

fn double_spend(tx: &KernelOutput, fork: &Fork) -> Result<Option<InvalidReason>, StateReadError> {
    let mut nullifiers = BTreeSet::new();
    if !tx.nullifiers().all(|nullifier| nullifiers.insert(nullifier)) {
        return Ok(Some(InvalidReason::DuplicateNullifier));
    }
    for nullifier in nullifiers {
        if fork.has_nullifier(nullifier)? {
            return Ok(Some(InvalidReason::ExistingNullifier));
        }
    }
    Ok(None)
}

fn gas(tx: &Tx, ExecutionState { fork, conditions, .. }: &ExecutionState) -> Result<Option<InvalidReason>, StateReadError> {
    let settings = &tx.data.constants.gas_settings;
    Ok(if fixed_gas(&tx.data.end).exceeds(&settings.gas_limits) {
        Some(InvalidReason::GasLimitTooLow)
    } else if settings.gas_limits.exceeds(&MAX_GAS) || u128::from(settings.gas_limits.l2_gas) > conditions.mana_limit {
        Some(InvalidReason::GasLimitTooHigh)
    } else if settings.effective_fees(&conditions.gas_fees).is_err() {
        Some(InvalidReason::FeePerGas)
    } else {
        let balance = fork.public_data(fee_juice_balance_slot(tx.data.fee_payer))?;
        (balance.to_u256() + claimed_fee_juice(tx).to_u256() < settings.fee_limit().to_u256()).then_some(InvalidReason::Balance)
    })
}
