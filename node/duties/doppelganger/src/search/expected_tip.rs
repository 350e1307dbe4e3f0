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
        let newest = self
            .record
            .chain_up_to(self.pending)
            .find(|checkpoint| is_due(checkpoint) && self.has_enough_attestations(checkpoint))?;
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

    /// Checks whether more than two thirds of a committee are known to have signed. Nodes skip a checkpoint with fewer signatures.
    fn has_enough_attestations(&self, checkpoint: &RecordedCheckpoint) -> bool {
        let signatures = match &checkpoint.signers {
            CheckpointSigners::Known(attestations) => attestations.len(),
            CheckpointSigners::Hidden { .. } => 0,
        };
        self.committee_size == 0 || usize::try_from(self.committee_size).is_ok_and(|size| signatures >= required_signatures(size))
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
