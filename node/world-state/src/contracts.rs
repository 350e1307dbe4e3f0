//! The part of the state that no tree holds: the trees know of a published contract only its nullifier.

use std::collections::BTreeMap;
use std::fmt::Debug;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{ContractClass, ContractInstance};

use crate::error::ReadError;

/// The classes and instances that transactions have published, kept by whoever keeps the blocks.
pub trait Contracts: Debug + Send + Sync {
    /// The instance at an address.
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, ReadError>;

    /// A class with its code.
    fn class(&self, id: Fr) -> Result<Option<ContractClass>, ReadError>;

    /// Whether there is such a class, without the cost of checking its code against its id.
    fn has_class(&self, id: Fr) -> Result<bool, ReadError>;
}

/// Contracts that are not on disk: those of a transaction, or of blocks that L1 does not hold yet.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// By id.
    pub classes: BTreeMap<Fr, ContractClass>,
    /// By address.
    pub instances: BTreeMap<Fr, ContractInstance>,
}

impl Published {
    /// What these effects publish. A log whose id or address is not that of its contents publishes nothing.
    pub fn of(effects: &[TxEffect]) -> Self {
        let class_logs = effects.iter().flat_map(|effect| &effect.contract_class_logs);
        let classes = class_logs.filter_map(|log| ContractClass::from_log(log.contract_address, &log.fields).ok()?);
        let private_logs = effects.iter().flat_map(|effect| &effect.private_logs);
        let instances = private_logs.filter_map(|log| ContractInstance::from_log(log).ok()?);
        let derived = instances.filter(|instance| instance.derive_address() == Some(instance.address));
        Self {
            classes: classes.map(|class| (class.id, class)).collect(),
            instances: derived.map(|instance| (instance.address, instance)).collect(),
        }
    }

    /// Whether there is neither a class nor an instance.
    pub fn is_empty(&self) -> bool {
        self.classes.is_empty() && self.instances.is_empty()
    }

    /// Adds what was published later.
    pub fn extend(&mut self, more: Self) {
        self.classes.extend(more.classes);
        self.instances.extend(more.instances);
    }
}

impl Contracts for Published {
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, ReadError> {
        Ok(self.instances.get(&address).copied())
    }

    fn class(&self, id: Fr) -> Result<Option<ContractClass>, ReadError> {
        Ok(self.classes.get(&id).cloned())
    }

    fn has_class(&self, id: Fr) -> Result<bool, ReadError> {
        Ok(self.classes.contains_key(&id))
    }
}
