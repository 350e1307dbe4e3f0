//! Reports the problems that keep the sequencer from finishing a slot, for the recorder of missed duties.

use ollin_builder::TransientError;
use ollin_consensus::ClaimError;
use ollin_guard::Refusal;
use ollin_protocol::units::Slot;

use crate::decide::LeaveReason;
use crate::outcome::{Retry, SlotOutcome};

/// A report of one problem in one slot. A later report for the same slot replaces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotReport {
    pub slot: Slot,
    pub cause: MissCause,
    /// A description of the problem for the operator, with the values involved.
    pub detail: String,
}

/// The reason why the sequencer could not finish a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MissCause {
    /// The archiver had not synced L1 up to the slot.
    L1Behind,
    /// L1 did not respond.
    L1Down,
    /// The rollup contract would not accept a proposal for the slot.
    NotProposable,
    /// A hand-over was pending, so this replica started no new block.
    HandingOver,
    /// No quorum responded to a claim, or this replica is no longer the leader.
    NoQuorum,
    /// This replica halted and stopped issuing grants.
    Halted,
    /// The log refused a claim.
    Refused(Refusal),
    /// The deadline for starting the slot passed, or the slot ended.
    Late,
    /// Too few transactions were pending, and empty checkpoints are disabled.
    NothingToBuild,
    /// The checkpoint could not be built or claimed.
    NotBuilt,
    /// The L1 data that a payload was built from changed after the payload was claimed.
    InputChanged,
    /// The checkpoint got fewer attestations than L1 requires.
    TooFewAttestations,
    SignerFailed,
}

impl SlotReport {
    /// Creates a report for a temporary problem. Returns `None` if the retry is routine and indicates no problem.
    pub(crate) fn waiting(slot: Slot, retry: &Retry) -> Option<Self> {
        let miss_cause = match retry {
            Retry::Unavailable(TransientError::NotSynced | TransientError::Archiver(_)) => MissCause::L1Behind,
            Retry::Unavailable(TransientError::OutOfTime) => MissCause::Late,
            Retry::Collecting(_) => MissCause::TooFewAttestations,
            Retry::HandingOver => MissCause::HandingOver,
            Retry::Unavailable(TransientError::NotProposable(_)) => MissCause::NotProposable,
            Retry::Unavailable(TransientError::L1(_)) => MissCause::L1Down,
            Retry::Claim(ClaimError::NotLeader { .. } | ClaimError::Unknown { .. }) => MissCause::NoQuorum,
            Retry::Claim(ClaimError::Halted { .. }) => MissCause::Halted,
            Retry::Claim(_)
            | Retry::Unavailable(TransientError::Interrupted(_) | TransientError::State(_) | TransientError::Pool(_)) => {
                MissCause::NotBuilt
            }
            Retry::Unavailable(TransientError::TooFewTransactions) => MissCause::NothingToBuild,
            // If the bound payload can be adopted, the retry is routine. If not, this conflict is the reason why the slot is
            // missed.
            Retry::Adopt(conflict) => MissCause::Refused(Refusal::clone(conflict)),
            Retry::Signer(_) => MissCause::SignerFailed,
            Retry::Unanswered | Retry::NextBlock => return None,
        };
        Some(Self { slot, cause: miss_cause, detail: retry.to_string() })
    }

    /// Creates a report for a slot that was given up. Returns `None` if the slot was not ours, or if its checkpoint is with the
    /// publisher or on L1.
    pub(crate) fn concluded(slot: Slot, outcome: &SlotOutcome) -> Option<Self> {
        let miss_cause = match outcome {
            SlotOutcome::BundleClaimed
            | SlotOutcome::Left(LeaveReason::NotOurs | LeaveReason::BundleClaimed | LeaveReason::Landed) => return None,
            SlotOutcome::Left(LeaveReason::TooLateToStart | LeaveReason::SlotOver) => MissCause::Late,
            SlotOutcome::Left(LeaveReason::NothingToBuild) => MissCause::NothingToBuild,
            SlotOutcome::Abandoned(_) => MissCause::InputChanged,
            SlotOutcome::Refused(refusal) => MissCause::Refused(refusal.clone()),
            SlotOutcome::NoBundle(_) => MissCause::TooFewAttestations,
            SlotOutcome::NotBuilt(_) => MissCause::NotBuilt,
            SlotOutcome::NotSigned(_) => MissCause::SignerFailed,
        };
        Some(Self { slot, cause: miss_cause, detail: outcome.to_string() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT: Slot = Slot::new(7);

    #[test]
    fn a_slot_report_is_produced_only_for_outcomes_that_block_our_proposal() {
        for reason in [LeaveReason::NotOurs, LeaveReason::BundleClaimed, LeaveReason::Landed] {
            assert_eq!(SlotReport::concluded(SLOT, &SlotOutcome::Left(reason)), None);
        }
        assert_eq!(SlotReport::concluded(SLOT, &SlotOutcome::BundleClaimed), None);
        assert_eq!(SlotReport::waiting(SLOT, &Retry::Unanswered), None);
        let late = SlotReport::concluded(SLOT, &SlotOutcome::Left(LeaveReason::TooLateToStart));
        assert_eq!(late.map(|report| report.cause), Some(MissCause::Late));
        let refused = SlotReport::concluded(SLOT, &SlotOutcome::Refused(Refusal::Sealed));
        assert_eq!(refused.map(|report| report.cause), Some(MissCause::Refused(Refusal::Sealed)));
        let lost = Retry::Claim(ClaimError::Unknown { waited_ms: 2_000 });
        let lost = SlotReport::waiting(SLOT, &lost).map(|report| (report.cause, report.detail));
        assert_eq!(lost, Some((MissCause::NoQuorum, "no quorum answered within 2000 ms".to_owned())));
    }
}
