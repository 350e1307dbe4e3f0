//! Records which processes have used a store (safety rules R6, R8).
//!
//! The vote and the log position cannot reveal a swap for an older store that holds more, such as the store of an earlier
//! cluster. The list of processes that used the store does reveal it.

use serde::{Deserialize, Serialize};

/// The maximum number of boot nonces in a store's list of the processes that have used it. Each start that other replicas may
/// have seen adds one nonce.
const MAX_BOOT_NONCES: usize = 4096;

/// The boot nonces of the processes that have been active in the cluster with this store, newest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreBootHistory(Vec<u64>);

impl StoreBootHistory {
    pub(crate) fn push(&mut self, boot: u64) {
        let surplus = (self.0.len() + 1).saturating_sub(MAX_BOOT_NONCES);
        self.0.drain(..surplus);
        self.0.push(boot);
    }

    /// Returns true if no process has been active with this store. Anything that other replicas know about its Raft id then
    /// concerns another store.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn last(&self) -> Option<u64> {
        self.0.last().copied()
    }

    pub(crate) fn has(&self, boot: u64) -> bool {
        self.0.contains(&boot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_keeps_only_its_newest_boot_nonces() {
        let mut store_boots = StoreBootHistory::default();
        (0..5000).for_each(|boot| store_boots.push(boot));
        assert_eq!((store_boots.0.len(), store_boots.last()), (MAX_BOOT_NONCES, Some(4999)));
        assert!(store_boots.has(5000 - 4096) && !store_boots.has(5000 - 4097));
    }
}
