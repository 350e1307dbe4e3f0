//! The writes that a block under construction has made so far, kept as plain values without hashing.

use std::collections::{HashMap, HashSet};

use ollin_protocol::field::Fr;

use crate::error::ApplyEffectError;
use crate::tree::Tree;

/// The number of leaves that each transaction occupies in the note hash tree and in the nullifier tree. Unused leaves are padded
/// with zeros.
const LEAVES_PER_TRANSACTION: usize = 64;

/// A savepoint in a block under construction, to which [`crate::Fork::undo`] can roll back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForkSavepoint {
    transactions: usize,
    note_hashes: usize,
    nullifiers: usize,
    writes: usize,
}

/// The writes of a block under construction. They are recorded in append-only lists, so that an undo only has to truncate the
/// lists.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingWrites {
    /// The L1-to-L2 messages, padded with zeros to 1024 leaves.
    pub(crate) messages: Vec<Fr>,
    transactions: usize,
    /// The note hashes so far. Each finished transaction is padded with zeros to 64 leaves.
    note_hashes: Vec<Fr>,
    /// The nullifiers so far. Each finished transaction is padded with zeros to 64 leaves.
    nullifiers: Vec<Fr>,
    present_nullifiers: HashSet<Fr>,
    values: HashMap<Fr, Fr>,
    /// The public data slots written so far, in the order of their first write.
    slots: Vec<Fr>,
    /// The undo log of public data writes. Each entry has the slot and the value that this block had written there before, if
    /// any.
    writes: Vec<(Fr, Option<Fr>)>,
}

impl PendingWrites {
    pub(crate) const fn savepoint(&self) -> ForkSavepoint {
        ForkSavepoint {
            transactions: self.transactions,
            note_hashes: self.note_hashes.len(),
            nullifiers: self.nullifiers.len(),
            writes: self.writes.len(),
        }
    }

    pub(crate) fn undo(&mut self, to: ForkSavepoint) {
        self.transactions = self.transactions.min(to.transactions);
        self.note_hashes.truncate(to.note_hashes);
        for nullifier in self.nullifiers.drain(to.nullifiers.min(self.nullifiers.len())..) {
            self.present_nullifiers.remove(&nullifier);
        }
        while self.writes.len() > to.writes {
            match self.writes.pop() {
                Some((slot, Some(before))) => {
                    self.values.insert(slot, before);
                }
                Some((slot, None)) => {
                    self.values.remove(&slot);
                    self.slots.pop();
                }
                None => {}
            }
        }
    }

    pub(crate) fn note_hashes(&self) -> &[Fr] {
        &self.note_hashes
    }

    pub(crate) fn nullifiers(&self) -> &[Fr] {
        &self.nullifiers
    }

    /// Returns the written public data slots with their latest values, in the order of their first write.
    pub(crate) fn values(&self) -> impl Iterator<Item = (Fr, Fr)> {
        self.slots.iter().filter_map(|slot| Some((*slot, *self.values.get(slot)?)))
    }

    pub(crate) fn value(&self, slot: Fr) -> Option<Fr> {
        self.values.get(&slot).copied()
    }

    pub(crate) fn has_nullifier(&self, nullifier: Fr) -> bool {
        self.present_nullifiers.contains(&nullifier)
    }

    pub(crate) fn push_note_hash(&mut self, note_hash: Fr) -> Result<(), ApplyEffectError> {
        if self.note_hashes.len() >= self.leaf_limit() {
            return Err(ApplyEffectError::TooMany(Tree::NoteHash));
        }
        self.note_hashes.push(note_hash);
        Ok(())
    }

    /// Adds a nullifier. The caller must have checked that the parent state does not contain it.
    pub(crate) fn push_nullifier(&mut self, nullifier: Fr) -> Result<(), ApplyEffectError> {
        if self.nullifiers.len() >= self.leaf_limit() {
            return Err(ApplyEffectError::TooMany(Tree::Nullifier));
        }
        if !self.present_nullifiers.insert(nullifier) {
            return Err(ApplyEffectError::DuplicateNullifier(nullifier));
        }
        self.nullifiers.push(nullifier);
        Ok(())
    }

    pub(crate) fn write(&mut self, slot: Fr, value: Fr) {
        let before = self.values.insert(slot, value);
        if before.is_none() {
            self.slots.push(slot);
        }
        self.writes.push((slot, before));
    }

    pub(crate) fn end_transaction(&mut self) {
        let leaves = self.leaf_limit();
        self.note_hashes.resize(leaves, Fr::ZERO);
        self.nullifiers.resize(leaves, Fr::ZERO);
        self.transactions += 1;
    }

    /// Returns the number of leaves that the block will occupy in the note hash tree, and in the nullifier tree, once the current
    /// transaction ends.
    const fn leaf_limit(&self) -> usize {
        (self.transactions + 1) * LEAVES_PER_TRANSACTION
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Copy, Debug)]
    enum Step {
        Note(u64),
        Nullifier(u64),
        Write(u64, u64),
        End,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            (1..9u64).prop_map(Step::Note),
            (1..99u64).prop_map(Step::Nullifier),
            (0..5u64, 0..3u64).prop_map(|(slot, value)| Step::Write(slot, value)),
            Just(Step::End),
        ];
        prop::collection::vec(step, 0..40)
    }

    fn run(pending: &mut PendingWrites, steps: &[Step]) {
        for step in steps {
            match *step {
                Step::Note(hash) => drop(pending.push_note_hash(Fr::from_u64(hash))),
                Step::Nullifier(nullifier) => drop(pending.push_nullifier(Fr::from_u64(nullifier))),
                Step::Write(slot, value) => pending.write(Fr::from_u64(slot), Fr::from_u64(value)),
                Step::End => pending.end_transaction(),
            }
        }
    }

    proptest! {
        #[test]
        fn undoing_to_a_savepoint_discards_all_later_pending_writes(kept in steps(), undone in steps(), then in steps()) {
            let mut expected = PendingWrites::default();
            run(&mut expected, &kept);
            let mut found = expected.clone();
            let mark = found.savepoint();
            run(&mut found, &undone);
            found.undo(mark);
            run(&mut expected, &then);
            run(&mut found, &then);
            prop_assert_eq!(format!("{:?}", found.values().collect::<Vec<_>>()), format!("{:?}", expected.values().collect::<Vec<_>>()));
            prop_assert_eq!(found.note_hashes(), expected.note_hashes());
            prop_assert_eq!(found.nullifiers(), expected.nullifiers());
            prop_assert_eq!(&found.present_nullifiers, &expected.present_nullifiers);
            prop_assert_eq!(found.savepoint(), expected.savepoint());
        }
    }
}
