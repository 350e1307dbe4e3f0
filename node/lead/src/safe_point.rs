//! Moments in a slot at which leadership may go over without anything half done.

use ollin_clock::slot_to_build;
use ollin_consensus::{DutyKind, SigningLog};

use crate::chain::Chain;

/// What is known of the slot that is being worked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SlotFacts {
    /// The log binds its checkpoint.
    claimed: bool,
    /// The checkpoint waits for the attestations of peers, which every replica hears.
    collecting: bool,
    /// The log holds an attempt for it: it is on its way to L1, and the successor finds it by its nonce.
    attempted: bool,
    /// L1 holds its checkpoint.
    landed: bool,
}

/// Between the checkpoint's claim and the recorded attempt a hand-over would make the successor take those steps again. Before, it
/// holds the claimed blocks and no further one is begun (starts are forbidden meanwhile); after, L1 does the rest. Collecting
/// may last for most of the slot, and a successor goes on with it at once.
fn safe(facts: SlotFacts) -> bool {
    !facts.claimed || facts.collecting || facts.attempted || facts.landed
}

/// Whether now is such a moment. The slot is that of the next L1 block, as the sequencer counts: a claimed slot that is not
/// finished stops being in the way when it is over.
pub(super) fn is_safe(log: &SigningLog, chain: Option<&Chain>) -> bool {
    // A replica that does not build begins nothing.
    let Some(Chain { outline, archiver: Some(archiver), peers, .. }) = chain else { return true };
    let Some(slot) = slot_to_build(&outline.schedule()) else {
        return true;
    };
    let duties = log.duties_in_slot(slot);
    let is_bound = |kind| duties.iter().any(|duty| duty.kind == kind && !log.is_drop_in(&duty.attester));
    let attempts = log
        .publishers()
        .into_iter()
        .map(|publisher| log.publisher_state(publisher))
        .flat_map(|state| state.open.into_iter().chain(state.mined.into_iter().flat_map(|mined| mined.attempts)));
    safe(SlotFacts {
        claimed: is_bound(DutyKind::CheckpointProposal),
        collecting: peers.is_some() && is_bound(DutyKind::Attestation) && !is_bound(DutyKind::AttestationsAndSigners),
        attempted: attempts.into_iter().any(|attempt| attempt.request.slot == slot),
        landed: archiver.view().borrow().tip.slot.is_some_and(|tip| tip >= slot),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_in_the_way_from_the_claim_of_its_checkpoint_to_its_recorded_attempt() {
        let facts = |claimed, attempted, landed| SlotFacts { claimed, collecting: false, attempted, landed };
        assert!(safe(facts(false, false, false)), "before a block, or between two");
        assert!(!safe(facts(true, false, false)));
        assert!(safe(SlotFacts { collecting: true, ..facts(true, false, false) }));
        assert!(safe(facts(true, true, false)));
        assert!(safe(facts(true, false, true)), "another replica's attempt landed");
    }
}
