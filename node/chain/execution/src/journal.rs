//! Records the side effects of one transaction while it runs. Effects are only appended to lists, so a revert just truncates the
//! lists.
//!
//! Lookups use linear search, because a transaction's gas pays for fewer than 200 writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use ollin_avm::{AvmHost, AvmProgram, ExceptionalHalt, Instance, Trap, TxLimit};
use ollin_protocol::blob::{PublicDataWrite, PublicLog, TxEffect};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::{fee_juice_balance_slot, public_data_slot};
use ollin_protocol::tx::{L2ToL1Message, MAX_L2_TO_L1_MESSAGES, MAX_NOTE_HASHES, MAX_NULLIFIERS, Tx};

use crate::invalid::InvalidReason;
use crate::mode::ExecutionMode;
use crate::private::{PrivateEffectsPart, message_hash};
use crate::skip_reason::{ExecutionFailure, SkipReason};
use crate::state::{ExecutionState, stored_class};
use crate::{protocol_contract, silo};

/// The maximum number of storage slots that one transaction may write (`MAX_PUBLIC_DATA_UPDATE_REQUESTS_PER_TX`).
const MAX_STORAGE_WRITES: usize = 63;
/// The maximum number of fields in all public logs of one transaction. Each log counts two extra fields, for its length and its
/// contract address.
const MAX_LOG_FIELDS: usize = 4096;
/// The maximum number of distinct contract classes whose code one transaction may run
/// (`MAX_PUBLIC_CALLS_TO_UNIQUE_CONTRACT_CLASS_IDS`).
const MAX_CLASSES: usize = 21;

/// The side effects of a running transaction, layered over a state that is only read.
pub(crate) struct TxJournal<'a> {
    state: &'a ExecutionState,
    tx: &'a Tx,
    pub(crate) purpose: ExecutionMode,
    halves: Vec<&'a PrivateEffectsPart>,
    note_hashes: Vec<Fr>,
    nullifiers: Vec<Fr>,
    messages: Vec<Fr>,
    writes: Vec<PublicDataWrite>,
    /// The storage slots written so far, in the order of their first write.
    slots: Vec<Fr>,
    logs: Vec<PublicLog>,
    log_fields: usize,
    /// The code that the transaction has run, by class id. A revert does not remove entries, because a prover must still hash the
    /// code of reverted calls.
    programs: BTreeMap<Fr, Arc<AvmProgram>>,
    /// The last nullifier that the transaction emitted although it already existed. If a public call emitted it, this is the
    /// value before siloing.
    pub(crate) duplicate: Option<Fr>,
}

/// A position to which a journal can be reverted, recorded as the lengths of its lists.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JournalMark {
    halves: usize,
    note_hashes: usize,
    nullifiers: usize,
    messages: usize,
    writes: usize,
    slots: usize,
    logs: usize,
    log_fields: usize,
}

impl<'a> TxJournal<'a> {
    /// Creates a journal that holds the transaction's non-revertible private effects. Their nullifiers are not checked for
    /// duplicates here. Validation checks them beforehand, and the fork checks them again when the transaction's effect is
    /// applied.
    pub(crate) fn begin(
        state: &'a ExecutionState,
        tx: &'a Tx,
        non_revertible: &'a PrivateEffectsPart,
        purpose: ExecutionMode,
    ) -> Self {
        Self {
            state,
            tx,
            purpose,
            halves: vec![non_revertible],
            note_hashes: non_revertible.effect.note_hashes.clone(),
            nullifiers: non_revertible.effect.nullifiers.clone(),
            messages: non_revertible.effect.l2_to_l1_messages.clone(),
            writes: Vec::new(),
            slots: Vec::new(),
            logs: Vec::new(),
            log_fields: 0,
            programs: BTreeMap::new(),
            duplicate: None,
        }
    }

    /// Adds the transaction's revertible private effects. Each note hash is made unique by hashing it with its index in the
    /// transaction. This cannot happen earlier, because the index depends on how many note hashes the setup phase emitted.
    pub(crate) fn insert_revertible(&mut self, half: &'a PrivateEffectsPart) -> Result<(), Trap<SkipReason>> {
        half.effect.nullifiers.iter().try_for_each(|nullifier| self.push_nullifier(*nullifier, *nullifier))?;
        half.effect.note_hashes.iter().try_for_each(|siloed| self.push_note_hash(*siloed))?;
        half.effect.l2_to_l1_messages.iter().try_for_each(|hash| self.push_message(*hash))?;
        self.halves.push(half);
        Ok(())
    }

    /// Charges the fee and returns the transaction's effect. Each storage slot appears once, at the position of its first write
    /// and with its last value.
    pub(crate) fn finish(mut self, revert_code: u8, transaction_fee: Fr) -> Result<TxEffect, SkipReason> {
        self.pay(transaction_fee)?;
        // The protocol allows a 64th storage write for the fee. The official C++ simulator rejects that write, so official
        // validators would not attest such a block.
        if self.slots.len() > MAX_STORAGE_WRITES {
            return Err(ExecutionFailure::Writes(self.slots.len()).into());
        }
        Ok(TxEffect {
            revert_code,
            tx_hash: self.tx.hash.get(),
            transaction_fee,
            public_data_writes: self.slots.iter().filter_map(|slot| self.last_write(*slot)).collect(),
            note_hashes: self.note_hashes,
            nullifiers: self.nullifiers,
            l2_to_l1_messages: self.messages,
            private_logs: self.halves.iter().flat_map(|half| half.effect.private_logs.clone()).collect(),
            public_logs: self.logs,
            contract_class_logs: self.halves.iter().flat_map(|half| half.effect.contract_class_logs.clone()).collect(),
        })
    }

    fn pay(&mut self, fee: Fr) -> Result<(), SkipReason> {
        let (payer, is_waived) = (self.tx.data.fee_payer, self.purpose.waives_payment());
        if is_waived && payer.is_zero() {
            return Ok(());
        }
        let balance = fee_juice_balance_slot(payer);
        let rest = self.read(balance)?.to_u256().checked_sub(fee.to_u256()).and_then(|rest| Fr::from_u256(rest).ok());
        self.write(balance, rest.or(is_waived.then_some(Fr::ZERO)).ok_or(InvalidReason::Balance)?);
        Ok(())
    }

    fn last_write(&self, leaf_slot: Fr) -> Option<PublicDataWrite> {
        self.writes.iter().rfind(|write| write.leaf_slot == leaf_slot).copied()
    }

    fn read(&self, leaf_slot: Fr) -> Result<Fr, SkipReason> {
        Ok(self.last_write(leaf_slot).map_or_else(|| self.state.fork.public_data(leaf_slot), |write| Ok(write.value))?)
    }

    /// Records a storage write, and returns true if it is the transaction's first write to that slot.
    fn write(&mut self, leaf_slot: Fr, value: Fr) -> bool {
        let is_first = !self.slots.contains(&leaf_slot);
        self.slots.extend(is_first.then_some(leaf_slot));
        self.writes.push(PublicDataWrite { leaf_slot, value });
        is_first
    }

    fn push_nullifier(&mut self, given: Fr, siloed: Fr) -> Result<(), Trap<SkipReason>> {
        if self.has_nullifier(siloed).map_err(Trap::Host)? {
            self.duplicate = Some(given);
            return Err(ExceptionalHalt::DuplicateNullifier.into());
        }
        self.nullifiers.push(siloed);
        Ok(check_limit(self.nullifiers.len(), MAX_NULLIFIERS, TxLimit::Nullifiers)?)
    }

    fn push_note_hash(&mut self, siloed: Fr) -> Result<(), ExceptionalHalt> {
        let first_nullifier = *self.nullifiers.first().expect("a non-revertible half without a nullifier is refused");
        self.note_hashes.push(silo::unique_note_hash(first_nullifier, self.note_hashes.len(), siloed));
        check_limit(self.note_hashes.len(), MAX_NOTE_HASHES, TxLimit::NoteHashes)
    }

    fn push_message(&mut self, hash: Fr) -> Result<(), ExceptionalHalt> {
        self.messages.push(hash);
        check_limit(self.messages.len(), MAX_L2_TO_L1_MESSAGES, TxLimit::Messages)
    }

    fn load(&self, contract: Fr, class_id: Fr) -> Result<Arc<AvmProgram>, SkipReason> {
        Ok(match self.halves.iter().find_map(|half| half.published.classes.get(&class_id)) {
            Some(class) => self.state.runtime.decoded(class_id, &class.packed_bytecode),
            None => self.state.program(class_id)?.ok_or(ExecutionFailure::Unpublished(contract))?,
        })
    }
}

impl AvmHost for TxJournal<'_> {
    type Error = SkipReason;
    type Mark = JournalMark;

    fn mark(&self) -> JournalMark {
        JournalMark {
            halves: self.halves.len(),
            note_hashes: self.note_hashes.len(),
            nullifiers: self.nullifiers.len(),
            messages: self.messages.len(),
            writes: self.writes.len(),
            slots: self.slots.len(),
            logs: self.logs.len(),
            log_fields: self.log_fields,
        }
    }

    fn undo(&mut self, to: JournalMark) {
        self.halves.truncate(to.halves);
        self.note_hashes.truncate(to.note_hashes);
        self.nullifiers.truncate(to.nullifiers);
        self.messages.truncate(to.messages);
        self.writes.truncate(to.writes);
        self.slots.truncate(to.slots);
        self.logs.truncate(to.logs);
        self.log_fields = to.log_fields;
    }

    fn proceed(&self) -> Result<(), SkipReason> {
        if self.purpose.is_overdue() { Err(SkipReason::NoTime) } else { Ok(()) }
    }

    fn program(&mut self, contract: Fr) -> Result<Arc<AvmProgram>, Trap<SkipReason>> {
        let class_id = self.instance(contract).map_err(Trap::Host)?.ok_or(ExceptionalHalt::NoContract)?.class_id;
        if let Some(program) = self.programs.get(&class_id) {
            return Ok(Arc::clone(program));
        }
        check_limit(self.programs.len() + 1, MAX_CLASSES, TxLimit::Classes)?;
        let program = self.load(contract, class_id).map_err(Trap::Host)?;
        self.programs.insert(class_id, Arc::clone(&program));
        Ok(program)
    }

    fn instance(&self, address: Fr) -> Result<Option<Instance>, SkipReason> {
        if protocol_contract::is_reserved(address) {
            return Ok(protocol_contract::instance(address));
        }
        if !self.has_nullifier(silo::deployment_nullifier(address))? {
            return Ok(None);
        }
        let (instance, class_id) = match self.halves.iter().find_map(|half| half.published.instances.get(&address)) {
            Some(own) => (*own, own.original_class_id),
            None => {
                let instance = self.state.instance(address)?.ok_or(ExecutionFailure::Unpublished(address))?;
                (instance, self.state.current_class(&instance)?)
            }
        };
        // A transaction cannot be proven if the registry announces one class but stores another, and its whole epoch would then
        // be pruned. The check runs only when building, because official validators attest such a transaction, and Ollin must do
        // the same.
        if matches!(self.purpose, ExecutionMode::Build(_))
            && stored_class(&instance, self.state.conditions.timestamp, |slot| self.read(slot))? != class_id
        {
            return Err(ExecutionFailure::DisputedClass(address).into());
        }
        Ok(Some(Instance { deployer: instance.deployer, class_id, initialization_hash: instance.initialization_hash }))
    }

    fn storage(&self, contract: Fr, slot: Fr) -> Result<Fr, SkipReason> {
        self.read(public_data_slot(contract, slot))
    }

    fn note_hash(&self, index: u64) -> Result<Fr, SkipReason> {
        Ok(match index.checked_sub(self.state.fork.next_note_hash_index()) {
            Some(own) => usize::try_from(own).ok().and_then(|own| self.note_hashes.get(own)).copied().unwrap_or_default(),
            None => self.state.fork.note_hash(index)?,
        })
    }

    fn message(&self, index: u64) -> Result<Fr, SkipReason> {
        Ok(self.state.fork.message(index)?)
    }

    fn has_nullifier(&self, nullifier: Fr) -> Result<bool, SkipReason> {
        Ok(self.nullifiers.contains(&nullifier) || self.state.fork.has_nullifier(nullifier)?)
    }

    fn store(&mut self, contract: Fr, slot: Fr, value: Fr) -> Result<bool, ExceptionalHalt> {
        let is_first = self.write(public_data_slot(contract, slot), value);
        check_limit(self.slots.len(), MAX_STORAGE_WRITES, TxLimit::Slots).map(|()| is_first)
    }

    fn emit_note_hash(&mut self, contract: Fr, note_hash: Fr) -> Result<(), ExceptionalHalt> {
        self.push_note_hash(silo::note_hash(contract, note_hash))
    }

    fn emit_nullifier(&mut self, contract: Fr, nullifier: Fr) -> Result<(), Trap<SkipReason>> {
        self.push_nullifier(nullifier, silo::nullifier(contract, nullifier))
    }

    fn emit_log(&mut self, log: PublicLog) -> Result<(), ExceptionalHalt> {
        self.log_fields += log.fields.len() + 2;
        self.logs.push(log);
        check_limit(self.log_fields, MAX_LOG_FIELDS, TxLimit::LogFields)
    }

    fn send_message(&mut self, message: L2ToL1Message) -> Result<(), Trap<SkipReason>> {
        let hash = message_hash(&message, &self.tx.data.constants).map_err(|reason| Trap::Host(reason.into()))?;
        Ok(self.push_message(hash)?)
    }
}

/// Returns the halt for `limit` if `count` exceeds `most`. The caller need not remove the side effect that exceeded the limit,
/// because a halt always reverts the call's side effects.
const fn check_limit(count: usize, most: usize, limit: TxLimit) -> Result<(), ExceptionalHalt> {
    if count <= most { Ok(()) } else { Err(ExceptionalHalt::Limit(limit)) }
}
