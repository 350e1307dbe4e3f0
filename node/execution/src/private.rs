//! What a transaction without public calls does: all of it but the fee is in the kernel's output.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/tx/processed_tx.ts`.

use ollin_protocol::blob::{ContractClassLog, TxEffect};
use ollin_protocol::field::Fr;
use ollin_protocol::message::OutboxMessage;
use ollin_protocol::tx::{
    CONTRACT_CLASS_REGISTRY, ContractClass, ContractClassLogFields, ContractClassLogHash, ContractInstance, KernelEnd,
    L2ToL1Message, PrivateLog, Tx, TxConstants,
};

use crate::invalid::Invalid;
use crate::validation::FIXED_GAS;

const DA_GAS_PER_FIELD: u32 = 32;
/// By so many fields the kernels' count may exceed ours: it is their word, and only a gross lie does harm.
const SPARE_FIELDS: usize = 64;

/// The effect of a transaction, before its fee is paid.
///
/// # Errors
/// [`Invalid::PublicCalls`]; [`Invalid::Unprovable`] for what a proof would rule out, and what would harm the chain without one.
pub fn private_effect(tx: &Tx) -> Result<TxEffect, Invalid> {
    let KernelEnd::Rollup(end) = &tx.data.end else { return Err(Invalid::PublicCalls) };
    let (constants, gas_used) = (&tx.data.constants, &tx.data.gas_used);
    if FIXED_GAS.exceeds(gas_used) || gas_used.exceeds(&constants.gas_settings.gas_limits) {
        return Err(unprovable("it has used less gas than the fixed cost or more than its limit"));
    }
    // Nothing else keeps it from being included again.
    if end.nullifiers().next().is_none() {
        return Err(unprovable("it has no nullifier"));
    }
    // The validators read a log at its full width, the chain gets what is emitted: both must publish the same instance.
    let emitted = |log: &PrivateLog| {
        log.emitted()
            .filter(|emitted| ContractInstance::from_log(emitted) == ContractInstance::from_log(&log.fields))
            .map(<[Fr]>::to_vec)
    };
    let private_logs: Option<Vec<_>> = end.private_logs().map(emitted).collect();
    let class_logs = end.contract_class_logs().zip(&tx.contract_class_logs).map(|(hash, fields)| class_log(hash, fields));
    let effect = TxEffect {
        tx_hash: tx.hash.get(),
        note_hashes: end.note_hashes().collect(),
        nullifiers: end.nullifiers().collect(),
        l2_to_l1_messages: end.l2_to_l1_messages().map(|message| message_hash(message, constants)).collect::<Result<_, _>>()?,
        private_logs: private_logs.ok_or_else(|| unprovable("a private log is not as long as it says"))?,
        contract_class_logs: class_logs.collect::<Result<_, _>>()?,
        ..TxEffect::default()
    };
    // Data gas is free, and a block has only so much of it.
    let fields = effect.to_fields().map_err(unprovable)?.to_fields().len();
    if !usize::try_from(gas_used.da_gas / DA_GAS_PER_FIELD).is_ok_and(|billed| billed <= fields + SPARE_FIELDS) {
        return Err(unprovable("it has used more data gas than its effects take"));
    }
    Ok(effect)
}

fn message_hash(message: &L2ToL1Message, constants: &TxConstants) -> Result<Fr, Invalid> {
    let L2ToL1Message { recipient, content, contract_address: sender } = *message;
    let chain_id = constants.chain_id.to_u64().ok_or(Invalid::ChainId)?;
    let version = constants.rollup_version.to_u64().ok_or(Invalid::RollupVersion)?;
    Ok(OutboxMessage { sender, version, recipient, chain_id, content }.hash())
}

fn class_log(hash: &ContractClassLogHash, fields: &ContractClassLogFields) -> Result<ContractClassLog, Invalid> {
    let emitted = usize::try_from(hash.length).ok().and_then(|length| fields.first(length));
    let fields = emitted.ok_or_else(|| unprovable("a contract class log emits more fields than it has"))?;
    // An official archiver stops for good at a log of the registry that it cannot read, and only publications are checked here.
    let class = ContractClass::from_log(hash.contract_address, &fields).map_err(unprovable)?;
    if class.is_none() && hash.contract_address == CONTRACT_CLASS_REGISTRY {
        return Err(Invalid::FunctionBroadcast);
    }
    Ok(ContractClassLog { contract_address: hash.contract_address, fields })
}

pub(crate) fn unprovable(reason: impl ToString) -> Invalid {
    Invalid::Unprovable(reason.to_string())
}
