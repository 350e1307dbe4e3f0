//! Extracts the effects of a transaction's private functions from the kernel circuit's output, and checks that they are
//! plausible.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/tx/processed_tx.ts`.

use ollin_protocol::blob::{ContractClassLog, TxEffect};
use ollin_protocol::field::Fr;
use ollin_protocol::message::OutboxMessage;
use ollin_protocol::tx::{
    CONTRACT_CLASS_REGISTRY, ContractClass, ContractClassLogFields, ContractClassLogHash, ContractInstance, Gas, KernelEnd,
    L2ToL1Message, PrivateLog, PublicPart, SideEffects, Tx, TxConstants,
};
use ollin_world_state::PublishedContracts;

use crate::invalid::{InvalidReason, unprovable};
use crate::validation::fixed_gas;

pub(crate) const DA_GAS_PER_FIELD: u32 = 32;
/// The amount, in blob fields, by which the DA gas that a transaction reports may exceed the actual size of its effects. Without
/// proof verification the reported gas could be anything, but only a large overstatement does harm.
const DA_TOLERANCE_FIELDS: usize = 64;

/// The private effects of a transaction. If it has no public calls, all of them are non-revertible.
#[derive(Debug)]
pub(crate) struct PrivateEffects {
    pub(crate) non_revertible: PrivateEffectsPart,
    pub(crate) revertible: PrivateEffectsPart,
    /// The number of blob fields that the non-revertible and revertible effects take together.
    pub(crate) fields: usize,
}

/// The non-revertible or the revertible part of a transaction's private effects. Each part is applied completely or not at all.
#[derive(Debug, Default)]
pub(crate) struct PrivateEffectsPart {
    pub(crate) effect: TxEffect,
    pub(crate) published: PublishedContracts,
}

/// Rejects a transaction that could not have a valid proof and would harm the chain. Ollin does not verify proofs, so this check
/// is what keeps such transactions out of the pool and out of the blocks that Ollin builds.
///
/// # Errors
/// [`InvalidReason::Unprovable`], [`InvalidReason::FunctionBroadcast`].
pub fn check_provable(tx: &Tx) -> Result<(), InvalidReason> {
    PrivateEffects::of(tx)?.check_provable()
}

impl PrivateEffects {
    /// Rejects a transaction that publishes (broadcasts) a single function of a contract class.
    ///
    /// A malformed broadcast would stop official nodes' archivers permanently, and this crate cannot validate broadcasts, only
    /// logs that publish a whole class. Ollin therefore never puts a broadcast into its own blocks, although it executes
    /// broadcasts in other proposers' blocks.
    pub(crate) fn check_provable(&self) -> Result<(), InvalidReason> {
        let has_broadcast = |half: &PrivateEffectsPart| {
            let of_registry =
                half.effect.contract_class_logs.iter().filter(|log| log.contract_address == CONTRACT_CLASS_REGISTRY);
            of_registry.count() > half.published.classes.len()
        };
        if has_broadcast(&self.non_revertible) || has_broadcast(&self.revertible) {
            Err(InvalidReason::FunctionBroadcast)
        } else {
            Ok(())
        }
    }

    pub(crate) fn of(tx: &Tx) -> Result<Self, InvalidReason> {
        let (spent, mut class_logs) = (spent_gas(tx)?, tx.contract_class_logs.iter());
        let mut half = |effects| PrivateEffectsPart::of(effects, &mut class_logs, &tx.data.constants);
        let (non_revertible, revertible) = match &tx.data.end {
            KernelEnd::Rollup(end) => (half(&**end)?, PrivateEffectsPart::default()),
            KernelEnd::Public(part) => {
                check_public(part)?;
                (half(&part.non_revertible.side_effects)?, half(&part.revertible.side_effects)?)
            }
        };
        // Only a non-revertible nullifier prevents the transaction from being included twice.
        if non_revertible.effect.nullifiers.is_empty() {
            return Err(unprovable("it has no nullifier"));
        }
        // DA gas costs nothing but is limited per block, so overstating it would fill a block for free.
        let fields = blob_fields(&joined(&non_revertible.effect, &revertible.effect))?;
        if !usize::try_from(spent.da_gas / DA_GAS_PER_FIELD).is_ok_and(|billed| billed <= fields + DA_TOLERANCE_FIELDS) {
            return Err(unprovable("it has used more data gas than its effects take"));
        }
        Ok(Self { non_revertible, revertible, fields })
    }
}

impl PrivateEffectsPart {
    fn of<'a>(
        effects: &SideEffects,
        class_logs: impl Iterator<Item = &'a ContractClassLogFields>,
        constants: &TxConstants,
    ) -> Result<Self, InvalidReason> {
        let effect = TxEffect {
            note_hashes: effects.note_hashes().collect(),
            nullifiers: effects.nullifiers().collect(),
            l2_to_l1_messages: effects
                .l2_to_l1_messages()
                .map(|message| message_hash(message, constants))
                .collect::<Result<_, _>>()?,
            ..TxEffect::default()
        };
        let mut half = Self { effect, published: PublishedContracts::default() };
        effects.private_logs().try_for_each(|log| half.add_private_log(log))?;
        effects.contract_class_logs().zip(class_logs).try_for_each(|(hash, fields)| half.add_class_log(hash, fields))?;
        Ok(half)
    }

    fn add_private_log(&mut self, log: &PrivateLog) -> Result<(), InvalidReason> {
        // Validation reads a log at its full padded length, but only the emitted prefix goes on chain. Both must publish the same
        // contract instance.
        let instance = ContractInstance::from_log(&log.fields);
        let emitted = log.emitted().filter(|emitted| ContractInstance::from_log(emitted) == instance);
        self.effect.private_logs.push(emitted.ok_or_else(|| unprovable("a private log is not as long as it says"))?.to_vec());
        self.published.instances.extend(instance.map_err(unprovable)?.map(|instance| (instance.address, instance)));
        Ok(())
    }

    fn add_class_log(&mut self, hash: &ContractClassLogHash, fields: &ContractClassLogFields) -> Result<(), InvalidReason> {
        let emitted = usize::try_from(hash.length).ok().and_then(|length| fields.first(length));
        let fields = emitted.ok_or_else(|| unprovable("a contract class log emits more fields than it has"))?;
        let class = ContractClass::from_log(hash.contract_address, &fields).map_err(unprovable)?;
        self.effect.contract_class_logs.push(ContractClassLog { contract_address: hash.contract_address, fields });
        self.published.classes.extend(class.map(|class| (class.id, class)));
        Ok(())
    }
}

pub(crate) fn message_hash(message: &L2ToL1Message, constants: &TxConstants) -> Result<Fr, InvalidReason> {
    let L2ToL1Message { recipient, content, contract_address: sender } = *message;
    let chain_id = constants.chain_id.to_u64().ok_or(InvalidReason::ChainId)?;
    let version = constants.rollup_version.to_u64().ok_or(InvalidReason::RollupVersion)?;
    Ok(OutboxMessage { sender, version, recipient, chain_id, content }.hash())
}

pub(crate) fn blob_fields(effect: &TxEffect) -> Result<usize, InvalidReason> {
    Ok(effect.to_fields().map_err(unprovable)?.to_fields().len())
}

/// Subtracts `by` from `gas` in each dimension, saturating at zero.
pub(crate) const fn saturating_sub_gas(gas: Gas, by: Gas) -> Gas {
    Gas { da_gas: gas.da_gas.saturating_sub(by.da_gas), l2_gas: gas.l2_gas.saturating_sub(by.l2_gas) }
}

/// Returns the gas that a transaction's private functions used, which is the total that the transaction reports minus its
/// teardown gas limit. Fails if the result is below the fixed cost of a transaction, or if the total exceeds the gas limit. No
/// other check bounds the teardown gas limit.
pub(crate) fn spent_gas(tx: &Tx) -> Result<Gas, InvalidReason> {
    let (settings, counted) = (&tx.data.constants.gas_settings, tx.data.gas_used);
    let has_teardown = matches!(&tx.data.end, KernelEnd::Public(part) if !part.teardown.is_empty());
    let spent = if has_teardown { saturating_sub_gas(counted, settings.teardown_gas_limits) } else { counted };
    if fixed_gas(&tx.data.end).exceeds(&spent) || counted.exceeds(&settings.gas_limits) {
        return Err(unprovable("it has used less gas than the fixed cost or more than its limit"));
    }
    Ok(spent)
}

fn check_public(part: &PublicPart) -> Result<(), InvalidReason> {
    if part.calls().next().is_none() {
        return Err(unprovable("it has a public part and no public call"));
    }
    // A message without a sender is rejected, because the official simulator would count it towards the message limit and then
    // omit it.
    let mut messages =
        [&part.non_revertible, &part.revertible].into_iter().flat_map(|phase| phase.side_effects.l2_to_l1_messages.items());
    if messages.any(|message| message.contract_address.is_zero()) {
        return Err(unprovable("a message to L1 has no sender"));
    }
    Ok(())
}

fn joined(first: &TxEffect, second: &TxEffect) -> TxEffect {
    let mut both = first.clone();
    both.note_hashes.extend(&second.note_hashes);
    both.nullifiers.extend(&second.nullifiers);
    both.l2_to_l1_messages.extend(&second.l2_to_l1_messages);
    both.private_logs.extend_from_slice(&second.private_logs);
    both.contract_class_logs.extend_from_slice(&second.contract_class_logs);
    both
}
