//! The side effects of one transaction while it runs. All are appended, so that a revert is a cut.
//!
//! The lists are searched from end to end: gas pays for fewer than 200 writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use ollin_avm::{Halt, Host, Instance, Limit, Program, Trap};
use ollin_protocol::blob::{PublicDataWrite, PublicLog, TxEffect};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::{fee_juice_balance_slot, public_data_slot};
use ollin_protocol::tx::{L2ToL1Message, MAX_L2_TO_L1_MESSAGES, MAX_NOTE_HASHES, MAX_NULLIFIERS, Tx};

use crate::invalid::Invalid;
use crate::left::{Failure, Left};
use crate::private::{Half, message_hash};
use crate::purpose::Purpose;
use crate::state::{State, stored_class};
use crate::{protocol_contract, silo};

/// Slots that contracts may write (`MAX_PUBLIC_DATA_UPDATE_REQUESTS_PER_TX`).
const MAX_SLOTS: usize = 63;
/// Fields of all public logs, each with two for its length and its contract.
const MAX_LOG_FIELDS: usize = 4096;
/// Classes whose code is run (`MAX_PUBLIC_CALLS_TO_UNIQUE_CONTRACT_CLASS_IDS`).
const MAX_CLASSES: usize = 21;

/// A transaction on top of a state that it does not touch.
pub(crate) struct Journal<'a> {
    state: &'a State,
    tx: &'a Tx,
    pub(crate) purpose: Purpose,
    halves: Vec<&'a Half>,
    note_hashes: Vec<Fr>,
    nullifiers: Vec<Fr>,
    messages: Vec<Fr>,
    writes: Vec<PublicDataWrite>,
    /// The written slots, in the order of their first writes.
    slots: Vec<Fr>,
    logs: Vec<PublicLog>,
    log_fields: usize,
    /// By class id. No revert takes one back: a prover has to hash its code all the same.
    programs: BTreeMap<Fr, Arc<Program>>,
    /// The last nullifier that was refused as a duplicate, as its sender gave it.
    pub(crate) duplicate: Option<Fr>,
}

/// The lengths of a journal's lists.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    halves: usize,
    note_hashes: usize,
    nullifiers: usize,
    messages: usize,
    writes: usize,
    slots: usize,
    logs: usize,
    log_fields: usize,
}

impl<'a> Journal<'a> {
    /// Begins with what no revert takes back. Its nullifiers are looked up by the validators, and again when the fork takes them.
    pub(crate) fn begin(state: &'a State, tx: &'a Tx, non_revertible: &'a Half, purpose: Purpose) -> Self {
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

    /// Its note hashes become unique only here: their places depend on what the setup has emitted.
    pub(crate) fn insert_revertible(&mut self, half: &'a Half) -> Result<(), Trap<Left>> {
        half.effect.nullifiers.iter().try_for_each(|nullifier| self.push_nullifier(*nullifier, *nullifier))?;
        half.effect.note_hashes.iter().try_for_each(|siloed| self.push_note_hash(*siloed))?;
        half.effect.l2_to_l1_messages.iter().try_for_each(|hash| self.push_message(*hash))?;
        self.halves.push(half);
        Ok(())
    }

    /// Takes the fee, and gives the effect: each slot once, at the place of its first write and with its last value.
    pub(crate) fn finish(mut self, revert_code: u8, transaction_fee: Fr) -> Result<TxEffect, Left> {
        self.pay(transaction_fee)?;
        // The protocol has a 64th place for the fee. The official C++ simulator refuses to fill it, and would not attest such a block.
        if self.slots.len() > MAX_SLOTS {
            return Err(Failure::Writes(self.slots.len()).into());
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

    fn pay(&mut self, fee: Fr) -> Result<(), Left> {
        let (payer, is_waived) = (self.tx.data.fee_payer, self.purpose.waives_payment());
        if is_waived && payer.is_zero() {
            return Ok(());
        }
        let balance = fee_juice_balance_slot(payer);
        let rest = self.read(balance)?.to_u256().checked_sub(fee.to_u256()).and_then(|rest| Fr::from_u256(rest).ok());
        self.write(balance, rest.or(is_waived.then_some(Fr::ZERO)).ok_or(Invalid::Balance)?);
        Ok(())
    }

    fn last_write(&self, leaf_slot: Fr) -> Option<PublicDataWrite> {
        self.writes.iter().rfind(|write| write.leaf_slot == leaf_slot).copied()
    }

    fn read(&self, leaf_slot: Fr) -> Result<Fr, Left> {
        Ok(self.last_write(leaf_slot).map_or_else(|| self.state.fork.public_data(leaf_slot), |write| Ok(write.value))?)
    }

    /// Whether it is the first write to the slot.
    fn write(&mut self, leaf_slot: Fr, value: Fr) -> bool {
        let is_first = !self.slots.contains(&leaf_slot);
        self.slots.extend(is_first.then_some(leaf_slot));
        self.writes.push(PublicDataWrite { leaf_slot, value });
        is_first
    }

    fn push_nullifier(&mut self, given: Fr, siloed: Fr) -> Result<(), Trap<Left>> {
        if self.has_nullifier(siloed).map_err(Trap::Host)? {
            self.duplicate = Some(given);
            return Err(Halt::DuplicateNullifier.into());
        }
        self.nullifiers.push(siloed);
        Ok(within(self.nullifiers.len(), MAX_NULLIFIERS, Limit::Nullifiers)?)
    }

    fn push_note_hash(&mut self, siloed: Fr) -> Result<(), Halt> {
        let first_nullifier = *self.nullifiers.first().expect("a non-revertible half without a nullifier is refused");
        self.note_hashes.push(silo::unique_note_hash(first_nullifier, self.note_hashes.len(), siloed));
        within(self.note_hashes.len(), MAX_NOTE_HASHES, Limit::NoteHashes)
    }

    fn push_message(&mut self, hash: Fr) -> Result<(), Halt> {
        self.messages.push(hash);
        within(self.messages.len(), MAX_L2_TO_L1_MESSAGES, Limit::Messages)
    }

    fn load(&self, contract: Fr, class_id: Fr) -> Result<Arc<Program>, Left> {
        Ok(match self.halves.iter().find_map(|half| half.published.classes.get(&class_id)) {
            Some(class) => self.state.runtime.decoded(class_id, &class.packed_bytecode),
            None => self.state.program(class_id)?.ok_or(Failure::Unpublished(contract))?,
        })
    }
}

impl Host for Journal<'_> {
    type Error = Left;
    type Mark = Mark;

    fn mark(&self) -> Mark {
        Mark {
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

    fn undo(&mut self, to: Mark) {
        self.halves.truncate(to.halves);
        self.note_hashes.truncate(to.note_hashes);
        self.nullifiers.truncate(to.nullifiers);
        self.messages.truncate(to.messages);
        self.writes.truncate(to.writes);
        self.slots.truncate(to.slots);
        self.logs.truncate(to.logs);
        self.log_fields = to.log_fields;
    }

    fn proceed(&self) -> Result<(), Left> {
        if self.purpose.is_overdue() { Err(Left::NoTime) } else { Ok(()) }
    }

    fn program(&mut self, contract: Fr) -> Result<Arc<Program>, Trap<Left>> {
        let class_id = self.instance(contract).map_err(Trap::Host)?.ok_or(Halt::NoContract)?.class_id;
        if let Some(program) = self.programs.get(&class_id) {
            return Ok(Arc::clone(program));
        }
        within(self.programs.len() + 1, MAX_CLASSES, Limit::Classes)?;
        let program = self.load(contract, class_id).map_err(Trap::Host)?;
        self.programs.insert(class_id, Arc::clone(&program));
        Ok(program)
    }

    fn instance(&self, address: Fr) -> Result<Option<Instance>, Left> {
        if protocol_contract::is_reserved(address) {
            return Ok(protocol_contract::instance(address));
        }
        if !self.has_nullifier(silo::deployment_nullifier(address))? {
            return Ok(None);
        }
        let (instance, class_id) = match self.halves.iter().find_map(|half| half.published.instances.get(&address)) {
            Some(own) => (*own, own.original_class_id),
            None => {
                let instance = self.state.instance(address)?.ok_or(Failure::Unpublished(address))?;
                (instance, self.state.current_class(&instance)?)
            }
        };
        // One transaction without a proof would have its whole epoch pruned. Official validators attest it all the same, and so do we.
        if matches!(self.purpose, Purpose::Build(_))
            && stored_class(&instance, self.state.conditions.timestamp, |slot| self.read(slot))? != class_id
        {
            return Err(Failure::DisputedClass(address).into());
        }
        Ok(Some(Instance { deployer: instance.deployer, class_id, initialization_hash: instance.initialization_hash }))
    }

    fn storage(&self, contract: Fr, slot: Fr) -> Result<Fr, Left> {
        self.read(public_data_slot(contract, slot))
    }

    fn note_hash(&self, index: u64) -> Result<Fr, Left> {
        Ok(match index.checked_sub(self.state.fork.next_note_hash_index()) {
            Some(own) => usize::try_from(own).ok().and_then(|own| self.note_hashes.get(own)).copied().unwrap_or_default(),
            None => self.state.fork.note_hash(index)?,
        })
    }

    fn message(&self, index: u64) -> Result<Fr, Left> {
        Ok(self.state.fork.message(index)?)
    }

    fn has_nullifier(&self, nullifier: Fr) -> Result<bool, Left> {
        Ok(self.nullifiers.contains(&nullifier) || self.state.fork.has_nullifier(nullifier)?)
    }

    fn store(&mut self, contract: Fr, slot: Fr, value: Fr) -> Result<bool, Halt> {
        let is_first = self.write(public_data_slot(contract, slot), value);
        within(self.slots.len(), MAX_SLOTS, Limit::Slots).map(|()| is_first)
    }

    fn emit_note_hash(&mut self, contract: Fr, note_hash: Fr) -> Result<(), Halt> {
        self.push_note_hash(silo::note_hash(contract, note_hash))
    }

    fn emit_nullifier(&mut self, contract: Fr, nullifier: Fr) -> Result<(), Trap<Left>> {
        self.push_nullifier(nullifier, silo::nullifier(contract, nullifier))
    }

    fn emit_log(&mut self, log: PublicLog) -> Result<(), Halt> {
        self.log_fields += log.fields.len() + 2;
        self.logs.push(log);
        within(self.log_fields, MAX_LOG_FIELDS, Limit::LogFields)
    }

    fn send_message(&mut self, message: L2ToL1Message) -> Result<(), Trap<Left>> {
        let hash = message_hash(&message, &self.tx.data.constants).map_err(|reason| Trap::Host(reason.into()))?;
        Ok(self.push_message(hash)?)
    }
}

/// What went over the limit leaves with the revert that follows every halt.
const fn within(count: usize, most: usize, limit: Limit) -> Result<(), Halt> {
    if count <= most { Ok(()) } else { Err(Halt::Limit(limit)) }
}
