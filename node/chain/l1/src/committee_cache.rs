//! A cache of the most recently read committee and proposers.

use std::collections::BTreeMap;

use alloy::primitives::{Address, B256};
use ollin_protocol::units::{Epoch, Slot};

/// The cached committee and proposers of one epoch. If the epoch had not begun when they were read, they are valid only until the
/// L1 head changes.
#[derive(Debug, Default)]
pub(crate) struct CommitteeCache {
    epoch: Option<Epoch>,
    basis: Option<CacheValidity>,
    pub(crate) committee: Option<Vec<Address>>,
    pub(crate) proposers: BTreeMap<Slot, Option<Address>>,
}

/// The condition under which a cached committee remains valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CacheValidity {
    /// The epoch had already begun on L1 when it was read, so its seed and its attester set are fixed.
    Current,
    /// The epoch is in the future, so its seed and attester set may still change. The cached values are valid only for the L1
    /// head with this hash.
    Head(B256),
}

impl CommitteeCache {
    /// Prepares the cache for the committee of `epoch`. The cache is cleared if it holds another epoch, or if it was filled under
    /// a validity condition other than `basis`.
    pub(crate) fn select(&mut self, epoch: Epoch, basis: CacheValidity) -> &mut Self {
        if self.epoch != Some(epoch) || self.basis != Some(basis) {
            *self = Self { epoch: Some(epoch), basis: Some(basis), ..Self::default() };
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cached_committee_of_a_future_epoch_is_dropped_when_the_l1_head_changes() {
        let (epoch, head) = (Epoch::new(7), CacheValidity::Head(B256::repeat_byte(1)));
        let mut cache = CommitteeCache::default();
        cache.select(epoch, head).committee = Some(vec![Address::ZERO]);
        assert!(cache.select(epoch, head).committee.is_some());
        assert_eq!(cache.select(epoch, CacheValidity::Head(B256::repeat_byte(2))).committee, None);
        cache.select(epoch, CacheValidity::Current).committee = Some(Vec::new());
        assert!(cache.select(epoch, CacheValidity::Current).committee.is_some());
        assert_eq!(cache.select(Epoch::new(8), CacheValidity::Current).committee, None);
    }
}
