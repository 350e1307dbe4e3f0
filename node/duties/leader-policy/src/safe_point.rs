//! Finds the moments in a slot at which leadership can be handed over without interrupting a step.

use ollin_clock::slot_to_build;
use ollin_consensus::{DutyKind, SigningLog};

use crate::chain_handles::ChainHandles;

/// The progress of the slot that is currently being built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SlotMilestones {
    /// True if the log has bound the slot's checkpoint.
    claimed: bool,
    /// True if the checkpoint is waiting for attestations from peers. Every replica receives those by gossip.
    collecting: bool,
    /// True if the log has recorded an L1 attempt for the slot, which a successor can find and continue.
    attempted: bool,
    /// True if the slot's checkpoint is on L1.
    landed: bool,
}

/// Checks whether a hand-over would interrupt no work in the slot.
///
/// It interrupts work only between the checkpoint's claim and the recorded L1 attempt, because the successor would have to redo
/// those steps. Before the claim, the successor already has the claimed blocks, and a pending hand-over prevents new blocks.
/// After the attempt, the rest is up to L1. A hand-over is also allowed while attestations are collected, because that can take
/// most of the slot and a successor resumes it immediately.
fn safe(facts: SlotMilestones) -> bool {
    !facts.claimed || facts.collecting || facts.attempted || facts.landed
}

/// Checks whether a hand-over now would interrupt no work in the slot being built. That is the slot of the next L1 block, so
/// unfinished work stops delaying a hand-over once its slot is over.
pub(super) fn is_safe(log: &SigningLog, chain: Option<&ChainHandles>) -> bool {
    // A replica that builds no blocks has no work to interrupt.
    let Some(ChainHandles { rollup: basics, archiver: Some(archiver), peers, .. }) = chain else { return true };
    let Some(slot) = slot_to_build(&basics.schedule()) else {
        return true;
    };
    let duties = log.duties_in_slot(slot);
    let is_bound = |kind| duties.iter().any(|duty| duty.kind == kind && !log.is_drop_in(&duty.attester));
    let attempts = log
        .publishers()
        .into_iter()
        .map(|publisher| log.publisher_state(publisher))
        .flat_map(|state| state.open.into_iter().chain(state.mined.into_iter().flat_map(|mined| mined.attempts)));
    safe(SlotMilestones {
        claimed: is_bound(DutyKind::CheckpointProposal),
        collecting: peers.is_some() && is_bound(DutyKind::Attestation) && !is_bound(DutyKind::AttestationsAndSigners),
        attempted: attempts
            .into_iter()
            .any(|attempt| attempt.request.slot == slot && attempt.request.calls().is_none_or(|calls| calls.has_bundle)),
        landed: archiver.view().borrow().tip.slot.is_some_and(|tip| tip >= slot),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leadership_transfer_is_unsafe_from_checkpoint_claim_to_l1_attempt_except_during_collection() {
        let facts = |claimed, attempted, landed| SlotMilestones { claimed, collecting: false, attempted, landed };
        assert!(safe(facts(false, false, false)), "before a block, or between two");
        assert!(!safe(facts(true, false, false)));
        assert!(safe(SlotMilestones { collecting: true, ..facts(true, false, false) }));
        assert!(safe(facts(true, true, false)));
        assert!(safe(facts(true, false, true)), "another replica's attempt landed");
    }
}
