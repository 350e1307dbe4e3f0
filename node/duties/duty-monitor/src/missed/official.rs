//! Finds the duties that official nodes missed in a slot. No node requested the duty, or a node requested it and never
//! reported a signature, or a signed checkpoint did not reach L1. This module does no IO.

use alloy_primitives::Address;
use ollin_consensus::DutyRecord;
use ollin_guard::{Duty, DutyKind, Usage};
use ollin_schema::view::{DutyName, MissReason, MissedDuty};

use super::evaluation::FinishedSlot;
use crate::list::duty_name;

/// Returns a missed duty of `kind` for each drop-in attester in `attesters` whose duty is not bound in the log.
pub(super) fn unrequested(facts: &FinishedSlot, kind: DutyKind, attesters: &[Address]) -> Vec<MissedDuty> {
    let is_bound = |attester| facts.bound.contains(&Duty { slot: facts.slot, kind, attester });
    let unbound = attesters.iter().filter(|attester| facts.is_bound_as(attester, Usage::DropIn) && !is_bound(**attester));
    let missed = |attester: &Address| {
        let (reason, detail) = facts.not_permitted(attester, kind).unwrap_or_else(|| unrequested_reason(facts));
        facts.missed(duty_name(kind).0, vec![*attester], reason, detail)
    };
    unbound.map(missed).collect()
}

/// Returns the duties of drop-in attesters that are bound in the log but have no recorded signature.
pub(super) fn unsigned(facts: &FinishedSlot, record: impl Fn(&Duty) -> Option<DutyRecord>) -> Vec<MissedDuty> {
    let missed = |duty: &Duty| {
        // A duty without a holder is skipped below. It was imported, and imports carry no signature.
        let record = record(duty).filter(|record| record.signature.is_none())?;
        let outcome = if record.given_back { "its signer failed" } else { "showed no signature" };
        let detail = format!("node {} asked for it, and {outcome}", record.holder?.node);
        Some(facts.missed(duty_name(duty.kind).0, vec![duty.attester], MissReason::NotSigned, detail))
    };
    facts.bound.iter().filter(|duty| facts.is_bound_as(&duty.attester, Usage::DropIn)).filter_map(missed).collect()
}

/// Returns the record to write if L1 has no checkpoint for the slot, or `None` unless a drop-in attester is the slot's proposer
/// and has claimed its checkpoint.
pub(super) fn unpublished(facts: &FinishedSlot) -> Option<MissedDuty> {
    let attester = facts.proposer.filter(|proposer| facts.is_bound_as(proposer, Usage::DropIn))?;
    let is_bound = |kind| facts.bound.contains(&Duty { slot: facts.slot, kind, attester });
    let (reason, detail) = if is_bound(DutyKind::AttestationsAndSigners) {
        (
            MissReason::NotMined,
            "its bundle was signed, and is not on L1: see the official nodes' logs and their publishers' funds",
        )
    } else {
        (
            MissReason::TooFewAttestations,
            "its checkpoint was signed, and no official node asked to sign its attestations: see their logs",
        )
    };
    is_bound(DutyKind::CheckpointProposal)
        .then(|| facts.missed(DutyName::CheckpointProposal, vec![attester], reason, detail.to_owned()))
}

/// Returns the reason why no official node's request is in the log. The nodes are not blamed if this replica was down or the
/// cluster had no leader, because their requests may have failed.
fn unrequested_reason(FinishedSlot { seen, .. }: &FinishedSlot) -> (MissReason, String) {
    if seen.samples == 0 {
        (MissReason::NotRunning, "no request for it is in the log, and this replica was started after the slot".to_owned())
    } else if seen.leaderless.saturating_mul(2) > seen.samples {
        (MissReason::NoQuorum, format!("no leader in {} of {} looks", seen.leaderless, seen.samples))
    } else {
        (MissReason::NotAsked, "no official node asked for it: see their logs, and the refusals in `ollin status`".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use ollin_guard::AttesterState;

    use super::super::evaluation::missed_native_duties;
    use super::super::evaluation::tests::{ALSO_OURS, OURS, duty, facts};
    use super::super::observation::SlotObservations;
    use super::*;

    /// Returns the facts of a slot whose proposer is a drop-in attester, with a native attester also on the committee.
    fn mixed() -> FinishedSlot {
        let drop_in = AttesterState { usage: Usage::DropIn, ..AttesterState::default() };
        FinishedSlot { attester_states: [(OURS, drop_in), (ALSO_OURS, AttesterState::default())].into(), ..facts() }
    }

    #[test]
    fn a_drop_in_attester_has_no_missed_native_duties() {
        assert_eq!(missed_native_duties(&mixed()), []);
    }

    #[test]
    fn an_unclaimed_drop_in_duty_is_reported_as_not_asked_unless_the_cluster_blocked_it() {
        let leaderless = SlotObservations { leaderless: 60, ..mixed().seen };
        for (facts, reason) in [
            (mixed(), Some(MissReason::NotAsked)),
            (FinishedSlot { floor: Some(mixed().slot), ..mixed() }, Some(MissReason::Floor)),
            (FinishedSlot { seen: leaderless, ..mixed() }, Some(MissReason::NoQuorum)),
            (FinishedSlot { seen: SlotObservations::default(), ..mixed() }, Some(MissReason::NotRunning)),
            (FinishedSlot { bound: [duty(DutyKind::Attestation, OURS)].into(), ..mixed() }, None),
        ] {
            let missed = unrequested(&facts, DutyKind::Attestation, &facts.committee);
            let found: Vec<_> = missed.into_iter().map(|missed| (missed.attesters, missed.reason)).collect();
            assert_eq!(found, Vec::from_iter(reason.map(|reason| (vec![OURS], reason))));
        }
    }
}
