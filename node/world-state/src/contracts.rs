//! The part of the state that no tree holds: the trees know of a published contract only its nullifier.

use std::collections::BTreeMap;
use std::fmt::Debug;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{ContractClass, ContractInstance, ContractUpdate};
use ollin_protocol::units::BlockNumber;

use crate::error::ReadError;

/// The classes, instances and upgrades that transactions have published, kept by whoever keeps the blocks.
pub trait Contracts: Debug + Send + Sync {
    /// The instance at an address.
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, ReadError>;

    /// A class with its code.
    fn class(&self, id: Fr) -> Result<Option<ContractClass>, ReadError>;

    /// Whether there is such a class, without the cost of reading its code.
    fn has_class(&self, id: Fr) -> Result<bool, ReadError>;

    /// Returns the announcement of an upgrade that counts for a contract in `block`. Those of that block and of later ones do not.
    fn update(&self, address: Fr, block: BlockNumber) -> Result<Option<ContractUpdate>, ReadError>;
}

/// Contracts that are not on disk: those of a transaction, or of blocks that L1 does not hold yet.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// By id.
    pub classes: BTreeMap<Fr, ContractClass>,
    /// By address.
    pub instances: BTreeMap<Fr, ContractInstance>,
    /// The announced upgrade that counts for each contract, with its [rank](ContractUpdate::ranked). Only whole blocks add to it.
    pub updates: BTreeMap<Fr, (u32, ContractUpdate)>,
}

impl Published {
    /// Returns what the effects of one block publish. A log whose id or address is not that of its contents publishes nothing.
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

    /// Tells whether nothing is published.
    pub fn is_empty(&self) -> bool {
        self.classes.is_empty() && self.instances.is_empty() && self.updates.is_empty()
    }

    /// Adds what was published later in the same checkpoint.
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

    fn update(&self, address: Fr, _: BlockNumber) -> Result<Option<ContractUpdate>, ReadError> {
        Ok(self.updates.get(&address).map(|(_, update)| *update))
    }
}
