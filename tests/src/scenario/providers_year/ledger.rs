//! Records which duties were due and what the nodes obtained, and checks the two against each other.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use alloy::primitives::{Address, B256};
use ollin_guard::Duty;

use crate::report::ScenarioOutcome;

/// The slots in which the cluster must sign, by rollup and attester. It must sign in no other slot, and for no other attester.
pub(super) type OpenSlots = BTreeMap<(Address, Address), RangeInclusive<u64>>;

/// Every duty that was due, by rollup.
#[derive(Debug, Default)]
pub(super) struct Ledger(BTreeMap<(Address, Duty), LedgerEntry>);

/// The nodes' results for one duty.
#[derive(Debug, Default)]
pub(super) struct LedgerEntry {
    /// The roots for which a node obtained a signature, through PostgreSQL or through the cluster.
    pub(super) roots: BTreeSet<B256>,
    pub(super) is_signed_by_cluster: bool,
    /// True if a node could send a signature before the slot's deadline.
    pub(super) is_done: bool,
    /// A description of each answer, for the report of a failure.
    pub(super) answers: Vec<String>,
}

impl Ledger {
    /// Returns the entry of a duty, which counts as due from then on.
    pub(super) fn entry(&mut self, rollup: Address, duty: Duty) -> &mut LedgerEntry {
        self.0.entry((rollup, duty)).or_default()
    }

    pub(super) fn check(&self, open_slots: &OpenSlots, outcome: &mut ScenarioOutcome) {
        let (open, closed): (Vec<_>, Vec<_>) = self.0.iter().partition(|((rollup, duty), _)| {
            open_slots.get(&(*rollup, duty.attester)).is_some_and(|slots| slots.contains(&duty.slot.get()))
        });
        let mut check_none = |what: &str, duties: Vec<(&(Address, Duty), &LedgerEntry)>, is_wrong: fn(&LedgerEntry) -> bool| {
            let wrong: Vec<_> = duties.iter().filter(|(_, entry)| is_wrong(entry)).collect();
            let examples: String =
                wrong.iter().take(8).map(|(duty, entry)| format!("\n    {duty:?}: {:?}", entry.answers)).collect();
            outcome
                .check(format!("{what}: {} of {}{examples}", wrong.len(), duties.len()), wrong.is_empty() && !duties.is_empty());
        };
        check_none("no duty has two roots at the nodes", self.0.iter().collect(), |entry| entry.roots.len() > 1);
        check_none("no duty is missed above the floors of the move, its key and its rollup", open, |entry| !entry.is_done);
        check_none("the cluster signs no duty at or below a floor, or after a release", closed, |entry| {
            entry.is_signed_by_cluster
        });
    }

    /// Returns the number of signed duties whose attester, slot and kind were also signed on another rollup.
    pub(super) fn repeated_on_another_rollup(&self) -> usize {
        let signed = || self.0.iter().filter(|(_, entry)| entry.is_signed_by_cluster).map(|((_, duty), _)| duty);
        signed().count() - signed().collect::<BTreeSet<_>>().len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drop_in::{TestDuty, TestDutyKind, attester};

    /// Returns the results of the three checks for duties in slots 1 to 3, of which only slot 2 is open.
    fn results(roots_by_slot: [u8; 3]) -> Vec<bool> {
        let (mut ledger, mut outcome, key) = (Ledger::default(), ScenarioOutcome::new("", &[]), attester(0));
        for (slot, roots) in (1..).zip(roots_by_slot) {
            let entry = ledger.entry(Address::ZERO, TestDuty::new(&key, slot, TestDutyKind::Attestation).key());
            entry.roots = (0..roots).map(B256::repeat_byte).collect();
            (entry.is_done, entry.is_signed_by_cluster) = (roots > 0, roots > 0);
        }
        ledger.check(&[((Address::ZERO, key.address), 2..=2)].into(), &mut outcome);
        outcome.checks.iter().map(|check| check.passed).collect()
    }

    #[test]
    fn the_ledger_finds_two_roots_a_missed_duty_and_a_signature_outside_the_open_slots() {
        assert_eq!(results([0, 1, 0]), [true, true, true]);
        assert_eq!(results([0, 2, 0]), [false, true, true]);
        assert_eq!(results([0, 0, 0]), [true, false, true]);
        assert_eq!(results([1, 1, 0]), [true, true, false]);
        assert_eq!(results([0, 1, 1]), [true, true, false]);
    }
}
