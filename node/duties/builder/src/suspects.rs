//! Tracks the payers and transactions that recently wasted block-building time. This state is not replicated, so a new leader
//! starts without it.

use std::collections::{BTreeMap, BTreeSet};

use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::Slot;

/// The number of slots for which a payer or a transaction is remembered as having wasted block-building time.
const REMEMBERED_SLOTS: u64 = 32;
/// The maximum number of entries in each set of payers or transactions that wasted block-building time. The oldest entry is
/// evicted first.
const MAX_REMEMBERED: usize = 16_384;

/// The payers and transactions that recently wasted block-building time, and so are not tried in plain fee order.
#[derive(Debug, Default)]
pub(crate) struct Suspects {
    /// The fee payers whose transactions have used up block-building time and then failed without paying.
    pub(crate) failed_payers: ExpiringSet<Fr>,
    /// The fee payers whose transactions have used up block-building time without being included, because they failed or were
    /// rolled back.
    pub(crate) wasteful_payers: ExpiringSet<Fr>,
    /// Transactions whose public calls were rolled back for lack of time or block capacity.
    pub(crate) rolled_back: ExpiringSet<TxHash>,
    /// Transactions that were rolled back after running for a large part of a block's time.
    pub(crate) overlong: ExpiringSet<TxHash>,
}

/// A set whose entries expire after a number of slots.
#[derive(Debug, Default)]
pub(crate) struct ExpiringSet<K> {
    now: Slot,
    noted: BTreeMap<K, Slot>,
    by_slot: BTreeSet<(Slot, K)>,
}

impl Suspects {
    /// Sets the current slot and drops expired entries. Entries added from now on are stamped with `slot`.
    pub(crate) fn begin_slot(&mut self, slot: Slot) {
        self.failed_payers.advance(slot, REMEMBERED_SLOTS);
        self.wasteful_payers.advance(slot, REMEMBERED_SLOTS);
        self.rolled_back.advance(slot, REMEMBERED_SLOTS);
        self.overlong.advance(slot, REMEMBERED_SLOTS);
    }
}

impl<K: Copy + Ord> ExpiringSet<K> {
    pub(crate) fn note(&mut self, member: K) {
        if let Some(earlier) = self.noted.insert(member, self.now) {
            self.by_slot.remove(&(earlier, member));
        }
        self.by_slot.insert((self.now, member));
    }

    pub(crate) fn contains(&self, member: K) -> bool {
        self.noted.contains_key(&member)
    }

    /// Returns the slot in which `member` was last added, if it is still in the set.
    pub(crate) fn noted_in(&self, member: K) -> Option<Slot> {
        self.noted.get(&member).copied()
    }

    fn advance(&mut self, now: Slot, remembered_slots: u64) {
        self.now = now;
        while let Some(&(slot, member)) = self.by_slot.first()
            && (slot.saturating_add(remembered_slots) < now || self.noted.len() > MAX_REMEMBERED)
        {
            self.by_slot.pop_first();
            self.noted.remove(&member);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiring_set_evicts_entries_by_age_and_by_capacity() {
        let mut recent = ExpiringSet::default();
        for (member, slot) in [(0, 5), (1, 5), (0, 6)] {
            recent.advance(Slot::new(slot), 4);
            recent.note(member);
        }
        recent.advance(Slot::new(10), 4);
        assert_eq!([0, 1].map(|member| recent.contains(member)), [true, false]);
        (2..).take(MAX_REMEMBERED).for_each(|member| recent.note(member));
        recent.advance(Slot::new(10), 4);
        assert_eq!([0, 2].map(|member| recent.contains(member)), [false, true]);
    }
}
