//! Derives from a rollup's record which checkpoint a healthy node has.
//!
//! Source: npm @aztec/archiver 4.1.2, `src/modules/l1_synchronizer.ts`; npm @aztec/l1-artifacts 4.1.2, `STFLib.canPruneAtTime`.

use ollin_l1::ExpectedTip;
use ollin_protocol::attestations::required_signatures;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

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
        // A node looks ahead to the slot that is being built.
        let slot_being_built = schedule.slot_of_next_block(now)?.saturating_add(1);
        let may_be_pruned = self.may_proof_be_overdue(schedule, newest, slot_being_built);
        // The chain may have grown again in the slots that the record does not cover yet.
        let unseen_slots = now.saturating_sub(self.record.covered().end).div_ceil(schedule.slot_duration);
        let proven = self.proven.get();
        let after_prune = may_be_pruned.then_some(proven..=proven.saturating_add(unseen_slots));
        Some(ExpectedTip { newest: newest.event.checkpoint.get(), after_prune })
    }

    /// Checks whether the proof of the oldest unproven checkpoint may be overdue in `slot`. `newest` is a checkpoint of the chain.
    fn may_proof_be_overdue(&self, schedule: &Schedule, newest: &RecordedCheckpoint, slot: Slot) -> bool {
        let epoch = schedule.epoch_of(slot).get();
        let is_overdue_for = |own_epoch: u64| epoch > own_epoch.saturating_add(self.proof_submission_epochs);
        match self.record.chain_up_to(self.pending).find(|one| one.event.checkpoint == self.proven.saturating_add(1)) {
            Some(oldest) => is_overdue_for(schedule.epoch_of(oldest.slot).get()),
            // The checkpoint is older than the record, so its epoch is unknown. Its proof was not overdue in the epoch of `newest`,
            // whose proposal would have pruned it.
            None => self.proven < self.pending && is_overdue_for(0) && epoch > schedule.epoch_of(newest.slot).get(),
        }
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
    use ollin_protocol::units::CheckpointNumber;

    use super::*;
    use crate::record::tests::proposal;
    use crate::search::mock_chain::SCHEDULE;

    /// Returns the state of a rollup that has no committee, and a checkpoint in each of the slots 1 to 40. An epoch has 32 slots.
    /// The record begins with the checkpoint `first_recorded`.
    fn rollup(proven: u64, proof_submission_epochs: u64, first_recorded: u64) -> RecordState {
        let mut state = RecordState {
            pending: CheckpointNumber::new(40),
            proven: CheckpointNumber::new(proven),
            proof_submission_epochs,
            ..RecordState::new(SCHEDULE)
        };
        for number in first_recorded..=40 {
            state.record.add(proposal(number, 0), Slot::new(number), CheckpointSigners::Known(Vec::new()));
        }
        state
    }

    /// Returns the numbers that a node may have in the middle of `slot`.
    fn allowed(mut state: RecordState, slot: u64, unseen_slots: u64) -> Vec<u64> {
        let now = SCHEDULE.slot_start(Slot::new(slot)) + SCHEDULE.slot_duration / 2;
        state.record.cover(0..now - unseen_slots * SCHEDULE.slot_duration);
        let expected = state.expected_tip(&SCHEDULE, now).unwrap();
        (0..=40).filter(|number| expected.allows(*number)).collect()
    }

    #[test]
    fn a_healthy_node_is_at_the_tip_or_at_the_proven_checkpoint_once_a_prune_may_be_due() {
        let allowed = |slot, unseen_slots| allowed(rollup(10, 1, 1), slot, unseen_slots);
        assert_eq!(allowed(40, 0), [38, 39, 40], "the last slot has not ended");
        assert_eq!(allowed(60, 0), [39, 40], "the rollup stands still");
        assert_eq!(allowed(63, 0), [10, 39, 40], "the next epoch is about to begin");
        assert_eq!(allowed(66, 2), [10, 11, 12, 39, 40], "this replica's L1 lags");
    }

    #[test]
    fn the_start_of_an_epoch_excuses_no_node_unless_a_proof_is_overdue() {
        assert_eq!(allowed(rollup(31, 1, 1), 63, 0), [39, 40], "epoch 0 is proven, and epoch 1 has another epoch for its proof");
        assert_eq!(allowed(rollup(31, 1, 1), 95, 0), [31, 39, 40], "that epoch is about to end");
        assert_eq!(allowed(rollup(30, 1, 1), 63, 0), [30, 39, 40], "the last checkpoint of epoch 0 is not proven");
        assert_eq!(allowed(rollup(10, 2, 1), 66, 2), [39, 40], "the rollup allows two epochs for a proof");
        assert_eq!(allowed(rollup(0, 10_000, 1), 63, 0), [39, 40], "nothing is proven, and nothing has to be");
    }

    #[test]
    fn a_checkpoint_from_before_the_record_excuses_a_node_only_when_its_proof_can_be_overdue() {
        assert_eq!(allowed(rollup(10, 1, 20), 63, 0), [10, 39, 40]);
        assert_eq!(allowed(rollup(10, 0, 20), 60, 0), [39, 40], "a proposal in this epoch has pruned nothing");
        assert_eq!(allowed(rollup(10, 2, 20), 63, 0), [39, 40], "not even the proof of epoch 0 is overdue");
    }
}
