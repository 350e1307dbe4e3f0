//! Contract classes, instances and upgrades, kept as the logs that published them.

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::{Fr, fields_from_bytes, fields_to_bytes};
use ollin_protocol::tx::{CONTRACT_CLASS_REGISTRY, ContractClass, ContractInstance, ContractUpdate};
use rocksdb::IteratorMode;

use super::{Store, Table};
use crate::error::ArchiverError;
use crate::place::Place;

impl Store {
    pub(crate) fn contract_class(&self, id: Fr) -> Result<Option<ContractClass>, ArchiverError> {
        self.published(Table::CLASS, id, |log| ContractClass::from_log(CONTRACT_CLASS_REGISTRY, log).ok()?)
    }

    pub(crate) fn has_contract_class(&self, id: Fr) -> Result<bool, ArchiverError> {
        Ok(self.find(Table::CLASS, id, IteratorMode::Start)?.is_some())
    }

    pub(crate) fn contract_instance(&self, address: Fr) -> Result<Option<ContractInstance>, ArchiverError> {
        self.published(Table::INSTANCE, address, |log| ContractInstance::from_log(log).ok()?)
    }

    pub(crate) fn contract_update(&self, address: Fr) -> Result<Option<ContractUpdate>, ArchiverError> {
        let latest = self.find(Table::UPDATE, address, IteratorMode::End)?;
        latest.map(|found| self.decode(&found.value, "contract update")).transpose()
    }

    fn published<T>(&self, table: Table, name: Fr, read: fn(&[Fr]) -> Option<T>) -> Result<Option<T>, ArchiverError> {
        let Some(found) = self.find(table, name, IteratorMode::Start)? else { return Ok(None) };
        let published = fields_from_bytes(&found.value).ok().and_then(|log| read(&log));
        published.map(Some).ok_or_else(|| self.corrupt(format!("the publication of {name}")))
    }
}

/// Keys and values of what a transaction publishes. A log whose id or address is not that of its contents publishes nothing: no root
/// depends on it, so that it need not stop the archiver.
pub(super) fn rows(effect: &TxEffect, place: Place) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let classes = effect.contract_class_logs.iter().filter_map(move |log| {
        let class = ContractClass::from_log(log.contract_address, &log.fields).ok()??;
        Some((Table::CLASS.row(class.id, place), fields_to_bytes(&log.fields)))
    });
    let instances = effect.private_logs.iter().filter_map(move |log| {
        let instance = ContractInstance::from_log(log).ok()??;
        (instance.derive_address()? == instance.address)
            .then(|| (Table::INSTANCE.row(instance.address, place), fields_to_bytes(log)))
    });
    let updates = effect.public_logs.iter().filter_map(ContractUpdate::from_log).map(move |update| {
        (Table::UPDATE.row(update.address, place), postcard::to_stdvec(&update).expect("numbers can be written"))
    });
    classes.chain(instances).chain(updates)
}
