//! Derives from a rollup's record which checkpoint a healthy node has.
//!
//! Source: npm @aztec/archiver 4.1.2, `src/modules/l1_synchronizer.ts`.

use ollin_l1::ExpectedTip;
use ollin_protocol::attestations::required_signatures;
use ollin_protocol::schedule::Schedule;

use super::RecordState;
use crate::record::{CheckpointSigners, RecordedCheckpoint};

/// The time that a node gets to read a checkpoint, and its companion to report that.
const READING_TIME_S: u64 = 20;

impl RecordState {
    pub(super) fn expected_tip(&self, schedule: &Schedule, now: u64) -> Option<ExpectedTip> {
        let is_due = |checkpoint: &RecordedCheckpoint| schedule.slot_end(checkpoint.slot) <= now.saturating_sub(READING_TIME_S);
        let quorum = if self.committee_size == 0 { 0 } else { required_signatures(self.committee_size.try_into().ok()?) };
        // Nodes skip a checkpoint without a quorum, and all that build on it. One without any known signature may be valid, because
        // its attestations may be hidden, and the escape hatch needs none.
        let is_invalid = |one: &&RecordedCheckpoint| one.event.checkpoint > self.proven && (1..quorum).contains(&signatures(one));
        let first_invalid = self.record.chain_up_to(self.pending).filter(is_invalid).map(|one| one.event.checkpoint).min();
        let is_valid = |one: &RecordedCheckpoint| {
            signatures(one) >= quorum && first_invalid.is_none_or(|first| one.event.checkpoint < first)
        };
        let newest = self.record.chain_up_to(self.pending).find(|one| is_due(one) && is_valid(one))?;
        // A prune becomes due only when an epoch begins, and any proposal in that epoch carries it out. A node looks ahead to the
        // slot that is being built.
        let slot_being_built = schedule.slot_of_next_block(now)?.saturating_add(1);
        let may_be_pruned = schedule.epoch_of(newest.slot) < schedule.epoch_of(slot_being_built);
        // The chain may have grown again in the slots that the record does not cover yet.
        let unseen_slots = now.saturating_sub(self.record.covered().end).div_ceil(schedule.slot_duration);
        let proven = self.proven.get();
        let after_prune = may_be_pruned.then_some(proven..=proven.saturating_add(unseen_slots));
        Some(ExpectedTip { newest: newest.event.checkpoint.get(), after_prune })
    }
}

/// Counts a checkpoint's known signatures. The record has each of them once for every possible root.
fn signatures(checkpoint: &RecordedCheckpoint) -> usize {
    match &checkpoint.signers {
        CheckpointSigners::Known(all) => all.iter().filter(|one| one.evidence.root == all[0].evidence.root).count(),
        CheckpointSigners::Hidden { .. } => 0,
    }
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::{CheckpointNumber, Slot};

    use super::*;
    use crate::record::tests::proposal;
    use crate::search::mock_chain::SCHEDULE;

    /// Returns the numbers that a node may have in the middle of `slot`. The rollup has no committee, and has a checkpoint in each
    /// of the slots 1 to 40. The first 10 are proven.
    fn allowed(slot: u64, unseen_slots: u64) -> Vec<u64> {
        let now = SCHEDULE.slot_start(Slot::new(slot)) + SCHEDULE.slot_duration / 2;
        let mut state =
            RecordState { pending: CheckpointNumber::new(40), proven: CheckpointNumber::new(10), ..RecordState::new(SCHEDULE) };
        for number in 1..=40 {
            state.record.add(proposal(number, 0), Slot::new(number), CheckpointSigners::Known(Vec::new()));
        }
        state.record.cover(0..now - unseen_slots * SCHEDULE.slot_duration);
        let expected = state.expected_tip(&SCHEDULE, now).unwrap();
        (0..=40).filter(|number| expected.allows(*number)).collect()
    }

    #[test]
    fn a_healthy_node_is_at_the_tip_or_at_the_proven_checkpoint_once_a_prune_may_be_due() {
        assert_eq!(allowed(40, 0), [38, 39, 40], "the last slot has not ended");
        assert_eq!(allowed(60, 0), [39, 40], "the rollup stands still");
        assert_eq!(allowed(63, 0), [10, 39, 40], "the next epoch is about to begin");
        assert_eq!(allowed(66, 2), [10, 11, 12, 39, 40], "this replica's L1 lags");
    }
}
