//! Stores contract classes, instances and upgrades, in the form of the logs that published them.

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::{Fr, fields_from_bytes, fields_to_bytes};
use ollin_protocol::tx::{ContractClass, ContractInstance, ContractUpdate};
use ollin_protocol::units::BlockNumber;
use rocksdb::{IteratorMode, PrefixRange, ReadOptions};

use super::{ArchiverStore, ArchiverTable, key};
use crate::error::ArchiverError;
use crate::record::StoredBlock;
use crate::tx_position::TxPosition;

impl ArchiverStore {
    pub(crate) fn contract_class(&self, id: Fr) -> Result<Option<ContractClass>, ArchiverError> {
        // The class id is not computed again. It was checked before the class was stored, and RocksDB's checksums have protected
        // the row since.
        self.published(ArchiverTable::CLASS, id, |log| ContractClass::from_checked_log(log).ok())
    }

    pub(crate) fn has_contract_class(&self, id: Fr) -> Result<bool, ArchiverError> {
        Ok(self.find(ArchiverTable::CLASS, id, IteratorMode::Start)?.is_some())
    }

    pub(crate) fn contract_instance(&self, address: Fr) -> Result<Option<ContractInstance>, ArchiverError> {
        self.published(ArchiverTable::INSTANCE, address, |log| ContractInstance::from_log(log).ok()?)
    }

    /// Returns the upgrade announcement that applies to a contract, considering only blocks before `before`.
    pub(crate) fn contract_update(&self, address: Fr, before: BlockNumber) -> Result<Option<ContractUpdate>, ArchiverError> {
        let mut options = ReadOptions::default();
        options.set_iterate_range(PrefixRange(key(ArchiverTable::UPDATE, &address.to_be_bytes())));
        for row in self.db.iterator_opt(IteratorMode::End, options) {
            let (key, value) = row.map_err(|source| self.database_error(source))?;
            if key.last_chunk().is_some_and(|block| u64::from_be_bytes(*block) < before.get()) {
                return self.decode(&value, "contract update").map(Some);
            }
        }
        Ok(None)
    }

    fn published<T>(&self, table: ArchiverTable, name: Fr, read: fn(&[Fr]) -> Option<T>) -> Result<Option<T>, ArchiverError> {
        let Some(found) = self.find(table, name, IteratorMode::Start)? else { return Ok(None) };
        let published = fields_from_bytes(&found.value).ok().and_then(|log| read(&log));
        published.map(Some).ok_or_else(|| self.corrupt(format!("the publication of {name}")))
    }
}

/// Returns the database rows for the contract classes and instances that a transaction publishes. A log whose class id or address
/// does not match its contents is skipped. The state trees are the same either way, so the archiver need not treat such a log as
/// a fault.
pub(super) fn rows(effect: &TxEffect, place: TxPosition) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let classes = effect.contract_class_logs.iter().filter_map(move |log| {
        let class = ContractClass::from_log(log.contract_address, &log.fields).ok()??;
        Some((ArchiverTable::CLASS.row(class.id, place), fields_to_bytes(&log.fields)))
    });
    let instances = effect.private_logs.iter().filter_map(move |log| {
        let instance = ContractInstance::from_log(log).ok()??;
        (instance.derive_address()? == instance.address)
            .then(|| (ArchiverTable::INSTANCE.row(instance.address, place), fields_to_bytes(log)))
    });
    classes.chain(instances)
}

/// Returns the database rows for the contract upgrades that a block announces. For each contract, the row with the highest key
/// applies.
pub(super) fn update_rows(block: &StoredBlock, effects: &[TxEffect]) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    ContractUpdate::ranked(effects).map(|(rank, update)| {
        let key = update_key(update.address, (block.header.global_variables.timestamp, rank), block.number());
        (key, postcard::to_vec(&update).expect("numbers can be written"))
    })
}

pub(super) fn update_key(address: Fr, (timestamp, rank): (u64, u32), block: BlockNumber) -> Vec<u8> {
    key(
        ArchiverTable::UPDATE,
        &[&address.to_be_bytes()[..], &timestamp.to_be_bytes(), &rank.to_be_bytes(), &block.get().to_be_bytes()].concat(),
    )
}
