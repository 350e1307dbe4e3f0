//! Reports the problems that keep the sequencer from finishing a slot, for the recorder of missed duties.

use ollin_builder::Unavailable;
use ollin_consensus::ClaimError;
use ollin_guard::Refusal;
use ollin_protocol::units::Slot;

use crate::decide::LeaveReason;
use crate::outcome::{Retry, SlotOutcome};

/// A report of one problem in one slot. A later report for the same slot replaces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotReport {
    /// The slot in which the problem occurred.
    pub slot: Slot,
    /// The category of the problem.
    pub hindrance: Hindrance,
    /// A description of the problem for the operator, with the values involved.
    pub detail: String,
}

/// The reason why the sequencer could not finish a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hindrance {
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
    /// L1's inputs changed after the claim.
    InputChanged,
    /// The checkpoint got fewer attestations than L1 requires.
    TooFewAttestations,
    /// A signer failed to sign.
    SignerFailed,
}

impl SlotReport {
    /// Creates a report for a temporary problem. Returns `None` if the retry is routine and indicates no problem.
    pub(crate) fn waiting(slot: Slot, retry: &Retry) -> Option<Self> {
        let hindrance = match retry {
            Retry::Unavailable(Unavailable::NotSynced | Unavailable::Archiver(_)) => Hindrance::L1Behind,
            Retry::Unavailable(Unavailable::OutOfTime) => Hindrance::Late,
            Retry::Collecting(_) => Hindrance::TooFewAttestations,
            Retry::HandingOver => Hindrance::HandingOver,
            Retry::Unavailable(Unavailable::NotProposable(_)) => Hindrance::NotProposable,
            Retry::Unavailable(Unavailable::L1(_)) => Hindrance::L1Down,
            Retry::Claim(ClaimError::NotLeader { .. } | ClaimError::Unknown { .. }) => Hindrance::NoQuorum,
            Retry::Claim(ClaimError::Halted { .. }) => Hindrance::Halted,
            Retry::Claim(_) | Retry::Unavailable(Unavailable::Interrupted(_) | Unavailable::State(_) | Unavailable::Pool(_)) => {
                Hindrance::NotBuilt
            }
            Retry::Unavailable(Unavailable::TooFewTransactions) => Hindrance::NothingToBuild,
            // If the bound payload can be adopted, the retry is routine. If not, this conflict is the reason why the slot is
            // missed.
            Retry::Adopt(conflict) => Hindrance::Refused(Refusal::clone(conflict)),
            Retry::Signer(_) => Hindrance::SignerFailed,
            Retry::Unanswered | Retry::NextBlock => return None,
        };
        Some(Self { slot, hindrance, detail: retry.to_string() })
    }

    /// Creates a report for a slot that was given up. Returns `None` if the slot was not ours, or if its checkpoint is with the
    /// publisher or on L1.
    pub(crate) fn concluded(slot: Slot, outcome: &SlotOutcome) -> Option<Self> {
        let hindrance = match outcome {
            SlotOutcome::BundleClaimed
            | SlotOutcome::Left(LeaveReason::NotOurs | LeaveReason::BundleClaimed | LeaveReason::Landed) => return None,
            SlotOutcome::Left(LeaveReason::TooLateToStart | LeaveReason::SlotOver) => Hindrance::Late,
            SlotOutcome::Left(LeaveReason::NothingToBuild) => Hindrance::NothingToBuild,
            SlotOutcome::Abandoned(_) => Hindrance::InputChanged,
            SlotOutcome::Refused(refusal) => Hindrance::Refused(refusal.clone()),
            SlotOutcome::NoBundle(_) => Hindrance::TooFewAttestations,
            SlotOutcome::NotBuilt(_) => Hindrance::NotBuilt,
            SlotOutcome::NotSigned(_) => Hindrance::SignerFailed,
        };
        Some(Self { slot, hindrance, detail: outcome.to_string() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT: Slot = Slot::new(7);

    #[test]
    fn only_what_hinders_is_reported() {
        for reason in [LeaveReason::NotOurs, LeaveReason::BundleClaimed, LeaveReason::Landed] {
            assert_eq!(SlotReport::concluded(SLOT, &SlotOutcome::Left(reason)), None);
        }
        assert_eq!(SlotReport::concluded(SLOT, &SlotOutcome::BundleClaimed), None);
        assert_eq!(SlotReport::waiting(SLOT, &Retry::Unanswered), None);
        let late = SlotReport::concluded(SLOT, &SlotOutcome::Left(LeaveReason::TooLateToStart));
        assert_eq!(late.map(|report| report.hindrance), Some(Hindrance::Late));
        let refused = SlotReport::concluded(SLOT, &SlotOutcome::Refused(Refusal::Sealed));
        assert_eq!(refused.map(|report| report.hindrance), Some(Hindrance::Refused(Refusal::Sealed)));
        let lost = Retry::Claim(ClaimError::Unknown { waited_ms: 2_000 });
        let lost = SlotReport::waiting(SLOT, &lost).map(|report| (report.hindrance, report.detail));
        assert_eq!(lost, Some((Hindrance::NoQuorum, "no quorum answered within 2000 ms".to_owned())));
    }
}
