//! The published contracts, which are the part of the state that no tree holds. For each published contract, the trees contain
//! only a nullifier.

use std::collections::BTreeMap;
use std::fmt::Debug;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{ContractClass, ContractInstance, ContractUpdate};
use ollin_protocol::units::BlockNumber;

use crate::error::StateReadError;

/// Lookups of the contract classes, instances and upgrades that transactions have published. The component that stores the blocks
/// implements this trait.
pub trait ContractSource: Debug + Send + Sync {
    /// Returns the contract instance at an address, if it has been published.
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, StateReadError>;

    /// Returns a contract class with its code, if it has been published.
    fn class(&self, id: Fr) -> Result<Option<ContractClass>, StateReadError>;

    /// Checks whether a contract class has been published, without the cost of reading its code.
    fn has_class(&self, id: Fr) -> Result<bool, StateReadError>;

    /// Returns the announcement of a change of contract class that applies to the contract at `address` in `block`. Announcements
    /// made in `block` or later are ignored.
    fn update(&self, address: Fr, block: BlockNumber) -> Result<Option<ContractUpdate>, StateReadError>;
}

/// An in-memory set of published contracts, from one transaction or from blocks that are not on L1 yet.
#[derive(Clone, Debug, Default)]
pub struct PublishedContracts {
    pub classes: BTreeMap<Fr, ContractClass>,
    pub instances: BTreeMap<Fr, ContractInstance>,
    /// The upgrade announcement that applies to each contract, with its [rank](ContractUpdate::ranked), which orders competing
    /// announcements. Entries are added only for whole blocks.
    pub updates: BTreeMap<Fr, (u32, ContractUpdate)>,
}

impl PublishedContracts {
    /// Collects the contracts that the effects of one block publish. A log whose class id or address does not match its contents
    /// is ignored.
    pub fn of(effects: &[TxEffect]) -> Self {
        let class_logs = effects.iter().flat_map(|effect| &effect.contract_class_logs);
        let classes = class_logs.filter_map(|log| ContractClass::from_log(log.contract_address, &log.fields).ok()?);
        let private_logs = effects.iter().flat_map(|effect| &effect.private_logs);
        let instances = private_logs.filter_map(|log| ContractInstance::from_log(log).ok()?);
        let derived = instances.filter(|instance| instance.derive_address() == Some(instance.address));
        Self {
            classes: classes.map(|class| (class.id, class)).collect(),
            instances: derived.map(|instance| (instance.address, instance)).collect(),
            updates: ContractUpdate::ranked(effects).map(|(rank, update)| (update.address, (rank, update))).collect(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.classes.is_empty() && self.instances.is_empty() && self.updates.is_empty()
    }

    /// Adds `more`, which must have been published later in the same checkpoint. If both sets announce an upgrade of one
    /// contract, the higher rank wins, and `more` wins a tie.
    pub fn extend(&mut self, more: Self) {
        self.classes.extend(more.classes);
        self.instances.extend(more.instances);
        for (address, (rank, update)) in more.updates {
            if self.updates.get(&address).is_none_or(|(earlier, _)| *earlier <= rank) {
                self.updates.insert(address, (rank, update));
            }
        }
    }
}

impl ContractSource for PublishedContracts {
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, StateReadError> {
        Ok(self.instances.get(&address).copied())
    }

    fn class(&self, id: Fr) -> Result<Option<ContractClass>, StateReadError> {
        Ok(self.classes.get(&id).cloned())
    }

    fn has_class(&self, id: Fr) -> Result<bool, StateReadError> {
        Ok(self.classes.contains_key(&id))
    }

    fn update(&self, address: Fr, _: BlockNumber) -> Result<Option<ContractUpdate>, StateReadError> {
        Ok(self.updates.get(&address).map(|(_, update)| *update))
    }
}
