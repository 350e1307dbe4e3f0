//! Finds the duties that official nodes missed in a slot. No node requested the duty, or a node requested it and never
//! reported a signature, or a signed checkpoint did not reach L1. This module does no IO.

use alloy_primitives::Address;
use ollin_consensus::{DutyRecord, Holder};
use ollin_guard::{Duty, DutyKind, Usage};
use ollin_protocol::units::Slot;
use ollin_schema::view::{DutyName, MissReason, MissedDuty};

use super::evaluation::FinishedSlot;

/// A checkpoint that an official node has claimed for the slot's proposer.
pub(super) struct ClaimedCheckpoint<'a> {
    pub(super) proposer: Address,
    /// The node that has built it, or `None` if its claims were imported.
    pub(super) builder: Option<&'a Holder>,
    /// True if the node has also claimed the bundle, which it then sends to L1.
    pub(super) has_bundle: bool,
}

/// A known cause for a claimed checkpoint not reaching L1.
pub(super) enum LossCause {
    /// A replica has refused one of the builder's transactions, for this reason.
    RefusedTransaction(String),
    /// The checkpoint builds on that of this slot, which did not reach L1.
    LostParent(Slot),
}

/// Returns the official node that has claimed the blocks or the checkpoint of the slot's proposer.
pub(super) fn builder(facts: &FinishedSlot, record: impl Fn(&Duty) -> Option<DutyRecord>) -> Option<Holder> {
    let is_proposal = |duty: &&Duty| duty.kind.is_proposal();
    facts
        .bound
        .iter()
        .filter(|duty| Some(duty.attester) == facts.proposer)
        .filter(is_proposal)
        .find_map(|duty| record(duty)?.holder)
}

/// Returns the missed duty of a drop-in proposer whose checkpoint is not bound in the log. It names the `builder` that has begun
/// the slot, unless the cluster itself may have stopped that node.
pub(super) fn unproposed(facts: &FinishedSlot, builder: Option<&Holder>) -> Option<MissedDuty> {
    let missed = unrequested(facts, DutyKind::CheckpointProposal, facts.proposer.as_slice()).pop()?;
    if builder.is_none()
        && missed.reason == MissReason::NotAsked
        && let Some(exceeded) = facts.seen.exceeded_ceiling
    {
        return Some(MissedDuty {
            reason: MissReason::FeesAboveCap,
            detail: format!("no official node built it: {exceeded}"),
            ..missed
        });
    }
    let Some(Holder { node, .. }) = builder.filter(|_| [MissReason::NotAsked, MissReason::NotRunning].contains(&missed.reason))
    else {
        return Some(missed);
    };
    let detail = format!("node {node} began to build it, and stopped before the checkpoint: see that node's log");
    Some(MissedDuty { reason: MissReason::NotBuilt, detail, ..missed })
}

/// Returns a missed duty of `kind` for each drop-in attester in `attesters` whose duty is not bound in the log.
pub(super) fn unrequested(facts: &FinishedSlot, kind: DutyKind, attesters: &[Address]) -> Vec<MissedDuty> {
    let is_bound = |attester| facts.bound.contains(&Duty { slot: facts.slot, kind, attester });
    let unbound = attesters.iter().filter(|attester| facts.is_bound_as(attester, Usage::DropIn) && !is_bound(**attester));
    let missed = |attester: &Address| {
        let (reason, detail) = facts.not_permitted(attester, kind).unwrap_or_else(|| unrequested_reason(facts));
        facts.missed(kind.name(), vec![*attester], reason, detail)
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
        Some(facts.missed(duty.kind.name(), vec![duty.attester], MissReason::NotSigned, detail))
    };
    facts.bound.iter().filter(|duty| facts.is_bound_as(&duty.attester, Usage::DropIn)).filter_map(missed).collect()
}

/// Returns the slot's checkpoint if a drop-in attester is the slot's proposer and has claimed it.
pub(super) fn claimed_checkpoint<'a>(facts: &FinishedSlot, builder: Option<&'a Holder>) -> Option<ClaimedCheckpoint<'a>> {
    let proposer = facts.proposer.filter(|proposer| facts.is_bound_as(proposer, Usage::DropIn))?;
    let is_bound = |kind| facts.bound.contains(&Duty { slot: facts.slot, kind, attester: proposer });
    let has_bundle = is_bound(DutyKind::AttestationsAndSigners);
    is_bound(DutyKind::CheckpointProposal).then_some(ClaimedCheckpoint { proposer, builder, has_bundle })
}

/// Returns the missed duty for a claimed checkpoint that is not on L1.
pub(super) fn unpublished(facts: &FinishedSlot, checkpoint: &ClaimedCheckpoint<'_>, cause: Option<LossCause>) -> MissedDuty {
    let builder = checkpoint.builder.map_or_else(|| "its builder".to_owned(), |holder| format!("node {}", holder.node));
    let (reason, detail) = match (cause, checkpoint.has_bundle) {
        (Some(LossCause::LostParent(parent)), _) => (
            MissReason::InputChanged,
            format!("{builder} built it on its parent, the checkpoint of slot {parent}, which did not reach L1"),
        ),
        (Some(LossCause::RefusedTransaction(reason)), _) => {
            (MissReason::PublishFailed, format!("its bundle was signed, and Ollin refused a transaction of {builder}: {reason}"))
        }
        (None, true) => (
            MissReason::NotMined,
            format!("its bundle was signed, and is not on L1: see the log of {builder} and its publishers' funds"),
        ),
        (None, false) => (
            MissReason::TooFewAttestations,
            format!("{builder} signed its checkpoint, and then stopped or collected too few attestations: see that node's log"),
        ),
    };
    facts.missed(DutyName::CheckpointProposal, vec![checkpoint.proposer], reason, detail)
}

/// Returns the reason why no official node's request is in the log. The nodes are not blamed if this replica was down or the
/// cluster had no leader, because their requests may have failed.
fn unrequested_reason(FinishedSlot { seen, .. }: &FinishedSlot) -> (MissReason, String) {
    if seen.samples == 0 {
        (MissReason::NotRunning, "no request for it is in the log, and this replica was started after the slot".to_owned())
    } else if seen.leaderless.saturating_mul(2) > seen.samples {
        (MissReason::NoQuorum, format!("no leader in {} of {} looks", seen.leaderless, seen.samples))
    } else {
        (
            MissReason::NotAsked,
            "no official node asked for it: see their logs, and the refusals in `ollin status --verbose`".to_owned(),
        )
    }
}

#[cfg(test)]
mod tests {
    use ollin_drop_in::{ExceededCeiling, FeeCeiling};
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

    fn node_2() -> Holder {
        let name = || "node-2".to_owned();
        Holder { node: name().try_into().unwrap(), token: name().try_into().unwrap(), since_ms: 0, login: None }
    }

    #[test]
    fn a_slot_that_was_begun_names_its_builder_unless_the_cluster_had_no_leader() {
        let stopped = unproposed(&mixed(), Some(&node_2())).unwrap();
        assert_eq!(stopped.reason, MissReason::NotBuilt);
        assert!(stopped.detail.starts_with("node node-2 began to build it"), "{}", stopped.detail);
        assert_eq!(unproposed(&mixed(), None).unwrap().reason, MissReason::NotAsked);
        let leaderless = FinishedSlot { seen: SlotObservations { leaderless: 60, ..mixed().seen }, ..mixed() };
        assert_eq!(unproposed(&leaderless, Some(&node_2())).unwrap().reason, MissReason::NoQuorum);
    }

    #[test]
    fn a_price_above_the_ceiling_explains_only_a_slot_that_no_node_began() {
        let exceeded_ceiling = Some(ExceededCeiling { ceiling: FeeCeiling::BlobGas, price_wei: 2, ceiling_wei: 1 });
        let dear = FinishedSlot { seen: SlotObservations { exceeded_ceiling, ..mixed().seen }, ..mixed() };
        let skipped = unproposed(&dear, None).unwrap();
        assert_eq!(skipped.reason, MissReason::FeesAboveCap);
        assert!(skipped.detail.contains("L1_BLOB_FEE_PER_GAS_MAX"), "{}", skipped.detail);
        assert_eq!(unproposed(&dear, Some(&node_2())).unwrap().reason, MissReason::NotBuilt);
        assert_eq!(unrequested(&dear, DutyKind::Attestation, &dear.committee)[0].reason, MissReason::NotAsked);
    }

    #[test]
    fn a_checkpoint_that_is_not_on_l1_names_its_builder_and_the_known_cause() {
        let (proposal, builder) = (duty(DutyKind::CheckpointProposal, OURS), node_2());
        let proposed = FinishedSlot { bound: [proposal].into(), ..mixed() };
        let bundled = FinishedSlot { bound: [proposal, duty(DutyKind::AttestationsAndSigners, OURS)].into(), ..mixed() };
        let refused = Some(LossCause::RefusedTransaction("over the cap".to_owned()));
        for (facts, cause, reason, words) in [
            (&bundled, None, MissReason::NotMined, "publishers' funds"),
            (&bundled, refused, MissReason::PublishFailed, "over the cap"),
            (&bundled, Some(LossCause::LostParent(Slot::new(6))), MissReason::InputChanged, "slot 6"),
            (&proposed, Some(LossCause::LostParent(Slot::new(6))), MissReason::InputChanged, "slot 6"),
            (&proposed, None, MissReason::TooFewAttestations, "stopped"),
        ] {
            let missed = unpublished(facts, &claimed_checkpoint(facts, Some(&builder)).unwrap(), cause);
            assert_eq!(missed.reason, reason);
            assert!(missed.detail.contains("node node-2") && missed.detail.contains(words), "{}", missed.detail);
        }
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
