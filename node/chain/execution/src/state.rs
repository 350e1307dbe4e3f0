//! The state that the next transaction of a block executes against.

use std::collections::BTreeSet;
use std::sync::Arc;

use ollin_avm::AvmProgram;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::public_data_slot;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{ContractInstance, Expiry};
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{Fork, PublishedContracts, StateReadError};

use crate::protocol_contract::INSTANCE_REGISTRY;
use crate::runtime::ExecutionRuntime;
use crate::silo;

/// The storage slot of the map of contract upgrades in the instance registry, the protocol contract that records deployed
/// contracts. Each entry has four fields: the timing, the class before the upgrade, the class after it, and a hash of these
/// three.
const UPGRADES_MAP_SLOT: Fr = Fr::from_u64(1);

/// The chain state after the transactions that the block contains so far.
#[derive(Debug)]
pub(crate) struct ExecutionState {
    pub(crate) fork: Fork,
    /// The contracts published by this block and by earlier blocks that are not yet on disk.
    pub(crate) published: Arc<PublishedContracts>,
    /// The addresses of the contract instances that this block's transactions have published so far.
    pub(crate) new_instances: BTreeSet<Fr>,
    pub(crate) conditions: BlockConditions,
    pub(crate) runtime: Arc<ExecutionRuntime>,
}

impl ExecutionState {
    pub(crate) fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, StateReadError> {
        self.published.instances.get(&address).map_or_else(|| self.runtime.contracts.instance(address), |own| Ok(Some(*own)))
    }

    pub(crate) fn program(&self, class_id: Fr) -> Result<Option<Arc<AvmProgram>>, StateReadError> {
        match self.published.classes.get(&class_id) {
            Some(class) => Ok(Some(self.runtime.decoded(class_id, &class.packed_bytecode))),
            None => self.runtime.program(class_id),
        }
    }

    /// Returns the id of the class whose code a contract runs in this block. As on official nodes, only upgrades that were
    /// announced in earlier blocks are taken into account.
    ///
    /// Source: npm @aztec/simulator 4.1.2, `src/public/public_db_sources.ts`; npm @aztec/archiver 4.1.2,
    /// `src/store/contract_instance_store.ts`.
    pub(crate) fn current_class(&self, instance: &ContractInstance) -> Result<Fr, StateReadError> {
        if self.new_instances.contains(&instance.address) {
            return Ok(instance.original_class_id);
        }
        let update = match self.published.updates.get(&instance.address) {
            Some((_, update)) => Some(*update),
            None => self.runtime.contracts.update(instance.address, self.conditions.block)?,
        };
        Ok(update.and_then(|update| update.class_at(self.conditions.timestamp)).unwrap_or(instance.original_class_id))
    }
}

/// Returns a contract's class at `timestamp` according to the instance registry's storage. `read` reads a slot of the public data
/// tree.
///
/// The result can differ from the class that the registry announced, because the storage keeps only 32 bits of the upgrade time.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/delayed_public_mutable`.
pub(crate) fn stored_class<E>(instance: &ContractInstance, timestamp: u64, read: impl Fn(Fr) -> Result<Fr, E>) -> Result<Fr, E> {
    let entry = silo::map_slot(UPGRADES_MAP_SLOT, instance.address);
    let read = |offset| read(public_data_slot(INSTANCE_REGISTRY, [entry, Fr::from_u64(offset)].into_iter().sum()));
    if read(3)?.is_zero() {
        return Ok(instance.original_class_id);
    }
    let changes_at: u32 = read(0)?.to_u256().wrapping_to();
    let class_id = read(if timestamp < changes_at.into() { 1 } else { 2 })?;
    Ok(if class_id.is_zero() { instance.original_class_id } else { class_id })
}

/// The parameters of the block for which a transaction is validated and executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockConditions {
    pub block: BlockNumber,
    /// The block's timestamp, in seconds.
    pub timestamp: u64,
    pub gas_fees: GasFees,
    /// The maximum mana of a checkpoint.
    pub mana_limit: u128,
}

impl BlockConditions {
    /// Checks whether a transaction with this expiry has expired at the block's timestamp. Block 1 is exempt, because its
    /// transactions compute their expiry from the genesis block's timestamp of 0, and would all have expired.
    pub fn has_expired(&self, expiry: Expiry) -> bool {
        self.block != BlockNumber::new(1) && expiry.is_past(self.timestamp)
    }
}
