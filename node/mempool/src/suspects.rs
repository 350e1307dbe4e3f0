//! Memory of transactions that took a proposer's time and paid nothing for it.

use std::collections::{BTreeMap, BTreeSet};

use ollin_protocol::units::Slot;

/// Number of slots for which a suspect is remembered.
const REMEMBERED_SLOTS: u64 = 32;
/// Most suspects that are remembered. The oldest is forgotten first.
const MAX_SUSPECTS: usize = 16_384;

/// Payers or hashes, each with the slot in which it was last noted.
#[derive(Debug, Default)]
pub(crate) struct Suspects<K> {
    noted: BTreeMap<K, Slot>,
    by_slot: BTreeSet<(Slot, K)>,
}

impl<K: Copy + Ord> Suspects<K> {
    pub(crate) fn note(&mut self, suspect: K, slot: Slot) {
        if let Some(earlier) = self.noted.insert(suspect, slot) {
            self.by_slot.remove(&(earlier, suspect));
        }
        self.by_slot.insert((slot, suspect));
        self.expire(slot);
    }

    /// Forgets those that were noted too long before `now`, and the oldest of too many.
    pub(crate) fn expire(&mut self, now: Slot) {
        while let Some(&(slot, suspect)) = self.by_slot.first()
            && (slot.saturating_add(REMEMBERED_SLOTS) < now || self.noted.len() > MAX_SUSPECTS)
        {
            self.by_slot.pop_first();
            self.noted.remove(&suspect);
        }
    }

    pub(crate) fn contains(&self, suspect: K) -> bool {
        self.noted.contains_key(&suspect)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = K> {
        self.noted.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspects_are_forgotten_by_age_and_by_number() {
        let mut suspects = Suspects::default();
        for (suspect, slot) in [(1, 5), (2, 5), (1, 6)] {
            suspects.note(suspect, Slot::new(slot));
        }
        suspects.expire(Slot::new(6 + REMEMBERED_SLOTS));
        assert_eq!(suspects.all().collect::<Vec<_>>(), [1]);
        (2..).take(MAX_SUSPECTS).for_each(|suspect| suspects.note(suspect, Slot::new(7)));
        assert_eq!((suspects.contains(1), suspects.all().count()), (false, MAX_SUSPECTS));
    }
}
