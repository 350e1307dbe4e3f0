//! What was last read of committees.

use std::collections::BTreeMap;

use alloy::primitives::{Address, B256};
use ollin_protocol::units::{Epoch, Slot};

/// Committee and proposers of one epoch, valid as long as the epoch is the current one on L1, or the head has not moved.
#[derive(Debug, Default)]
pub(crate) struct CommitteeCache {
    epoch: Option<Epoch>,
    basis: Option<Basis>,
    pub(crate) committee: Option<Vec<Address>>,
    pub(crate) proposers: BTreeMap<Slot, Option<Address>>,
}

/// Why a cached reading may be used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Basis {
    /// The epoch had begun on L1 when it was read: its seed and set are fixed.
    Current,
    /// The epoch lies ahead, where seed and set may still change: good for this head only.
    Head(B256),
}

impl CommitteeCache {
    /// Clears what was read for another epoch or on another basis.
    pub(crate) fn enter(&mut self, epoch: Epoch, basis: Basis) -> &mut Self {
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
    fn a_committee_read_ahead_of_its_epoch_is_forgotten_with_the_head() {
        let (epoch, head) = (Epoch::new(7), Basis::Head(B256::repeat_byte(1)));
        let mut cache = CommitteeCache::default();
        cache.enter(epoch, head).committee = Some(vec![Address::ZERO]);
        assert!(cache.enter(epoch, head).committee.is_some());
        assert_eq!(cache.enter(epoch, Basis::Head(B256::repeat_byte(2))).committee, None);
        cache.enter(epoch, Basis::Current).committee = Some(Vec::new());
        assert!(cache.enter(epoch, Basis::Current).committee.is_some());
        assert_eq!(cache.enter(Epoch::new(8), Basis::Current).committee, None);
    }
}
