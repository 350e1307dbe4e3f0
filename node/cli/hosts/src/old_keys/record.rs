//! The record of the attesters that each node's own files were last seen to have. The folder and the replicas' hosts keep it, and
//! it decides for a node that does not answer.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

pub(crate) type AttestersByNode = BTreeMap<String, BTreeSet<Address>>;

/// The record, which a host stores as JSON. Later releases must be able to read it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnKeysRecord {
    pub cluster_id: String,
    /// A number that grows with each change, because a host or a copy of the folder may miss some.
    pub version: u64,
    pub attesters: AttestersByNode,
}

impl OwnKeysRecord {
    /// Returns the newer of two records. If neither is, a node counts as having the attesters of both.
    pub(crate) fn merge(mut self, other: &Self) -> Self {
        if other.version > self.version {
            self.version = other.version;
            self.attesters.clone_from(&other.attesters);
        } else if other.version == self.version {
            other.attesters.iter().for_each(|(name, keys)| self.attesters.entry(name.clone()).or_default().extend(keys));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(version: u64, attesters: &[Address]) -> OwnKeysRecord {
        let attesters = [("a".to_owned(), attesters.iter().copied().collect())].into();
        OwnKeysRecord { version, attesters, ..OwnKeysRecord::default() }
    }

    #[test]
    fn an_outdated_record_neither_hides_nor_brings_back_a_nodes_keys() {
        let key = [Address::ZERO];
        for (old, new) in
            [(record(1, &[]), record(2, &key)), (record(1, &key), record(2, &[])), (record(2, &[]), record(2, &key))]
        {
            assert_eq!(old.clone().merge(&new), new);
            assert_eq!(new.clone().merge(&old), new);
        }
    }
}
