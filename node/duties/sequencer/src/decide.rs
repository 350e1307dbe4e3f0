//! Decides whether the sequencer starts building a slot, continues from the slot's claims in the log, waits, or does no more work
//! on the slot. The decision is a pure function of [`SlotFacts`], such as the elapsed time and what is already claimed.

use std::time::Duration;

use ollin_protocol::units::Slot;

/// The inputs for deciding what to do about the slot that is due to be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotFacts {
    pub slot: Slot,
    /// The time since building for the slot could begin, which is one L1 slot before the slot itself.
    pub elapsed: Duration,
    /// The latest time at which a proposer may start building. It is counted from one L1 slot before the slot begins.
    pub initialize_deadline: Duration,
    /// The end of the slot, counted from one L1 slot before the slot begins. No later L1 block can include the checkpoint.
    pub slot_end: Duration,
    /// True if the slot's proposer is one of our attesters.
    pub ours: bool,
    /// True if enough transactions are pending for a first block, or if an empty block is allowed.
    pub has_enough: bool,
    /// True if the log has bound a block or checkpoint proposal for the slot.
    pub claimed: bool,
    /// True if the log has bound the slot's bundle.
    pub bundle_claimed: bool,
    /// The slot of the latest checkpoint on L1, if there is any.
    pub tip_slot: Option<Slot>,
    /// True if the archiver has read the last L1 block that could contain the previous slot's checkpoint.
    pub synced: bool,
}

/// The sequencer's next step for a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotDecision {
    /// The sequencer starts building, because nothing is claimed yet and there is still time.
    Start,
    /// The sequencer continues from the claims in the log, whichever leader made them.
    Finish,
    /// The sequencer checks again shortly.
    Wait(WaitReason),
    /// The sequencer does no more work on this slot.
    Leave(LeaveReason),
}

/// The reason why the sequencer waits before working on a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitReason {
    /// The archiver has not synced L1 up to the start of the slot.
    NotSynced,
    /// Too few transactions are pending, and more may arrive.
    Transactions,
}

/// The reason why the sequencer does no more work on a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum LeaveReason {
    #[error("the slot belongs to another proposer")]
    NotOurs,
    /// The bundle is claimed, so the publisher takes over.
    #[error("the bundle is already claimed")]
    BundleClaimed,
    /// L1 already has a checkpoint for this slot or a later slot.
    #[error("L1 already has a checkpoint for this slot or a later one")]
    Landed,
    /// Nothing was claimed before the deadline for starting the slot.
    #[error("the deadline for starting the slot has passed")]
    TooLateToStart,
    #[error("the slot is over")]
    SlotOver,
    /// Too few transactions arrived, and empty checkpoints are disabled.
    #[error("too few transactions arrived, and empty checkpoints are off")]
    NothingToBuild,
}

/// Decides what to do about the slot. A new slot must be started before `initialize_deadline`. A slot with claims in the log may
/// be finished until the slot ends.
///
/// Source: npm @aztec/sequencer-client 4.1.2, `src/sequencer/{sequencer,timetable}.ts`.
pub fn decide(facts: &SlotFacts) -> SlotDecision {
    if !facts.ours {
        return SlotDecision::Leave(LeaveReason::NotOurs);
    }
    if facts.tip_slot.is_some_and(|tip| tip >= facts.slot) {
        return SlotDecision::Leave(LeaveReason::Landed);
    }
    if facts.elapsed >= facts.slot_end {
        return SlotDecision::Leave(LeaveReason::SlotOver);
    }
    if facts.bundle_claimed {
        return SlotDecision::Leave(LeaveReason::BundleClaimed);
    }
    if !facts.claimed && facts.elapsed >= facts.initialize_deadline {
        return SlotDecision::Leave(if facts.has_enough { LeaveReason::TooLateToStart } else { LeaveReason::NothingToBuild });
    }
    if !facts.claimed && !facts.has_enough {
        return SlotDecision::Wait(WaitReason::Transactions);
    }
    if !facts.synced {
        return SlotDecision::Wait(WaitReason::NotSynced);
    }
    if facts.claimed { SlotDecision::Finish } else { SlotDecision::Start }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts() -> SlotFacts {
        SlotFacts {
            slot: Slot::new(9),
            elapsed: Duration::from_secs(1),
            initialize_deadline: Duration::from_secs(8),
            slot_end: Duration::from_secs(13),
            ours: true,
            has_enough: true,
            claimed: false,
            bundle_claimed: false,
            tip_slot: Some(Slot::new(8)),
            synced: true,
        }
    }

    #[test]
    fn the_sequencer_starts_its_slot_only_once_l1_is_synced() {
        assert_eq!(decide(&facts()), SlotDecision::Start);
        assert_eq!(decide(&SlotFacts { synced: false, ..facts() }), SlotDecision::Wait(WaitReason::NotSynced));
    }

    #[test]
    fn after_the_start_deadline_only_an_already_claimed_slot_continues() {
        let late = SlotFacts { elapsed: Duration::from_secs(8), ..facts() };
        assert_eq!(decide(&late), SlotDecision::Leave(LeaveReason::TooLateToStart));
        assert_eq!(decide(&SlotFacts { claimed: true, ..late }), SlotDecision::Finish);
    }

    #[test]
    fn an_unclaimed_slot_with_too_few_transactions_waits_and_is_then_skipped() {
        let switched_off = SlotFacts { has_enough: false, ..facts() };
        assert_eq!(decide(&switched_off), SlotDecision::Wait(WaitReason::Transactions));
        assert_eq!(
            decide(&SlotFacts { elapsed: Duration::from_secs(8), ..switched_off }),
            SlotDecision::Leave(LeaveReason::NothingToBuild)
        );
        assert_eq!(decide(&SlotFacts { claimed: true, ..switched_off }), SlotDecision::Finish);
    }

    #[test]
    fn a_claimed_slot_is_dropped_once_it_is_over_or_its_checkpoint_has_landed() {
        let claimed = SlotFacts { claimed: true, ..facts() };
        assert_eq!(
            decide(&SlotFacts { elapsed: Duration::from_secs(13), ..claimed }),
            SlotDecision::Leave(LeaveReason::SlotOver)
        );
        assert_eq!(decide(&SlotFacts { tip_slot: Some(Slot::new(9)), ..claimed }), SlotDecision::Leave(LeaveReason::Landed));
    }

    #[test]
    fn the_sequencer_skips_other_proposers_slots_and_slots_with_a_claimed_bundle() {
        assert_eq!(decide(&SlotFacts { bundle_claimed: true, ..facts() }), SlotDecision::Leave(LeaveReason::BundleClaimed));
        assert_eq!(decide(&SlotFacts { ours: false, ..facts() }), SlotDecision::Leave(LeaveReason::NotOurs));
    }
}
