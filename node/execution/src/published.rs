//! Contracts that are not on disk: those of a transaction, or of a block under construction.

use std::collections::BTreeMap;

use ollin_protocol::field::Fr;
use ollin_protocol::tx::{ContractClass, ContractInstance};
use ollin_world_state::{Contracts, ReadError};

/// Classes and instances in memory.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// By id.
    pub classes: BTreeMap<Fr, ContractClass>,
    /// By address.
    pub instances: BTreeMap<Fr, ContractInstance>,
}

impl Published {
    pub(crate) fn extend(&mut self, more: Self) {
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
