//! Checks that no event is missing from a list of the changes of a rollup's tip (safety rule R37). This module does no IO.

use alloy_primitives::B256;
use ollin_l1::{PendingTip, TipChange};
use ollin_planted::{Fault, planted};

/// Checks whether `changes` lead from the tip `before` to the tip `after` without a gap. If `before` is unknown, the first change
/// is taken as it is, and an empty list explains any tip.
pub fn explains_tip(before: Option<PendingTip>, changes: &[TipChange], after: PendingTip) -> bool {
    let mut number: Option<u64> = before.map(|tip| tip.checkpoint.get());
    // An event that removes checkpoints does not state the root of the new tip.
    let mut archive: Option<B256> = before.map(|tip| tip.archive);
    let mut has_gap = false;
    for change in changes {
        let (follows, new_number, new_archive) = match change {
            TipChange::Proposed(event) => {
                let proposed = event.checkpoint.get();
                (number.is_none_or(|tip| tip.checked_add(1) == Some(proposed)), proposed, Some(event.archive))
            }
            TipChange::Invalidated(first) => (number.is_none_or(|tip| first.get() <= tip), first.get().saturating_sub(1), None),
            TipChange::Pruned { proven, pending } => (number.is_none_or(|tip| tip == pending.get()), proven.get(), None),
        };
        has_gap |= !follows;
        (number, archive) = (Some(new_number), new_archive);
    }
    let ends_at_tip =
        number.is_none_or(|number| number == after.checkpoint.get()) && archive.is_none_or(|archive| archive == after.archive);
    (!has_gap && ends_at_tip) || planted(Fault::IdleDespiteMissingLogs)
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::CheckpointNumber;

    use super::*;
    use crate::record::tests::proposal;

    fn tip(checkpoint: u64, archive: u8) -> PendingTip {
        PendingTip { checkpoint: CheckpointNumber::new(checkpoint), archive: B256::repeat_byte(archive) }
    }

    fn proposed(checkpoint: u64, archive: u8) -> TipChange {
        TipChange::Proposed(proposal(checkpoint, archive))
    }

    /// Returns a history from checkpoint 5 on, in which the numbers 6 and 7 are used more than once.
    fn history() -> Vec<TipChange> {
        let [five, seven] = [5, 7].map(CheckpointNumber::new);
        let pruned = TipChange::Pruned { proven: five, pending: seven };
        vec![
            proposed(6, 1),
            proposed(7, 2),
            TipChange::Invalidated(seven),
            proposed(7, 3),
            pruned,
            proposed(6, 4),
            proposed(7, 5),
        ]
    }

    #[test]
    fn a_whole_history_explains_the_tip_and_one_without_any_single_event_does_not() {
        assert!(explains_tip(Some(tip(5, 0)), &history(), tip(7, 5)) && explains_tip(None, &history(), tip(7, 5)));
        for missing in 0..history().len() {
            let mut changes = history();
            changes.remove(missing);
            assert!(!explains_tip(Some(tip(5, 0)), &changes, tip(7, 5)), "a gap at event {missing} goes unnoticed");
        }
    }

    #[test]
    fn logs_that_end_early_are_noticed_even_if_the_tip_has_the_same_number() {
        for shown in 1..history().len() {
            assert!(!explains_tip(None, &history()[..shown], tip(7, 5)), "{shown} events");
        }
        assert!(explains_tip(Some(tip(7, 3)), &[], tip(7, 3)) && !explains_tip(Some(tip(7, 3)), &[], tip(7, 5)));
    }
}
