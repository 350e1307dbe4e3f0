//! Parses contract upgrades, which switch a contract to a new class at an announced time.

use crate::blob::{PublicLog, TxEffect};
use crate::field::Fr;

/// Address of the protocol contract that publishes instances. Source: npm @aztec/constants 4.1.2.
const CONTRACT_INSTANCE_REGISTRY: Fr = Fr::from_u64(2);

/// The first field of a log that announces a contract upgrade (`CONTRACT_INSTANCE_UPDATED_MAGIC_VALUE`).
const INSTANCE_UPDATED_MAGIC: &str = "0x2dcffa53cd0e71da7b4a22677b3342bfc3b9043f5081bea58368ad008eaa6f37";

/// A scheduled upgrade of a contract to a new class, as announced in a log of the contract instance registry.
///
/// Source: npm @aztec/protocol-contracts 4.1.2, `src/instance-registry/contract_instance_updated_event.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ContractUpdate {
    pub address: Fr,
    /// The contract's class id until the upgrade takes effect. Zero means the class with which the contract was created.
    pub previous_class_id: Fr,
    /// The contract's class id once the upgrade has taken effect.
    pub new_class_id: Fr,
    /// The time at which the upgrade takes effect, in Unix seconds.
    pub timestamp: u64,
}

impl ContractUpdate {
    /// Parses the upgrade that a public log announces, or returns `None` for any other log.
    pub fn from_log(log: &PublicLog) -> Option<Self> {
        let &[tag, address, previous_class_id, new_class_id, timestamp] = log.fields.first_chunk()?;
        if log.contract_address != CONTRACT_INSTANCE_REGISTRY || Ok(tag) != INSTANCE_UPDATED_MAGIC.parse() {
            return None;
        }
        Some(Self { address, previous_class_id, new_class_id, timestamp: timestamp.to_u64()? })
    }

    /// Returns the contract upgrades announced in one block, each with its rank, which is its position among that block's
    /// announcements.
    ///
    /// The rank breaks ties between announcements for one contract. The latest block timestamp wins, then the highest rank, and
    /// then the latest block. Blocks of one checkpoint share a timestamp, so the winner is not always the most recent
    /// announcement. Official nodes use the same order.
    ///
    /// Source: npm @aztec/archiver 4.1.2, `src/store/contract_instance_store.ts`, `src/store/kv_archiver_store.ts`.
    pub fn ranked(block: &[TxEffect]) -> impl Iterator<Item = (u32, Self)> {
        (0..).zip(block.iter().flat_map(|effect| &effect.public_logs).filter_map(Self::from_log))
    }

    /// Returns the contract's class id at `timestamp`, assuming that this is its latest announced upgrade. `None` means the
    /// contract's original class.
    pub fn class_at(&self, timestamp: u64) -> Option<Fr> {
        if timestamp < self.timestamp { Some(self.previous_class_id).filter(|id| !id.is_zero()) } else { Some(self.new_class_id) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contract_update_must_come_from_the_registry_and_takes_effect_at_its_timestamp() {
        let fields = [INSTANCE_UPDATED_MAGIC.parse().unwrap()].into_iter().chain([9, 0, 7, 100].map(Fr::from_u64)).collect();
        let log = PublicLog { contract_address: CONTRACT_INSTANCE_REGISTRY, fields };
        let update = ContractUpdate::from_log(&log).unwrap();
        assert_eq!((update.class_at(99), update.class_at(100)), (None, Some(Fr::from_u64(7))));
        assert_eq!(ContractUpdate::from_log(&PublicLog { contract_address: Fr::from_u64(9), ..log }), None);
    }
}
