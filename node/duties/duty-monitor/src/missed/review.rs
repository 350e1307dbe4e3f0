//! Sums up a finished slot for the count of duties that were missed in a row. This module does no IO.
//!
//! The list of missed duties records every duty that was not performed. The count leaves out those that the cluster did not owe,
//! such as a slot that was left empty on purpose.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_guard::{Duty, DutyKind, Usage};
use ollin_schema::view::{DutyName, MissReason, MissedDuty};

use super::evaluation::FinishedSlot;
use crate::streak::{DutyCount, SecondOpinion, SlotAttesters, SlotReview, SlotTally};

/// The reasons for which a duty that was not performed does not count as missed. A slot up to a floor, or in a cluster that is
/// still sealed, belongs to the key's previous signer.
const NOT_OWED: [MissReason; 4] = [MissReason::NothingToBuild, MissReason::Floor, MissReason::Sealed, MissReason::NotKept];

/// The circumstances that show whether a slot without any proposal was left empty on purpose.
#[derive(Clone, Copy, Debug)]
pub(super) struct EmptySlotRules {
    /// True if this replica's settings make it propose a checkpoint even without transactions. Official nodes are taken to have
    /// the same settings.
    pub(super) builds_if_empty: bool,
    /// True if an official node has contacted this replica recently. Unless it builds empty checkpoints, a running node that asks
    /// for no proposal is taken to have had nothing to build, because it does not report its reason.
    pub(super) hears_official_node: bool,
}

/// Returns this replica's own review of a slot, given all duties that were recorded as `missed` in it.
pub(super) fn review(facts: &FinishedSlot, missed: &[MissedDuty], rules: EmptySlotRules) -> SlotReview {
    let is_untouched = !facts.has_bound_proposal();
    let may_be_idle =
        |duty: &MissedDuty| !rules.builds_if_empty && is_untouched && is_proposal(duty) && duty.reason == MissReason::NotAsked;
    let is_owed = |duty: &&MissedDuty| !(NOT_OWED.contains(&duty.reason) || rules.hears_official_node && may_be_idle(duty));
    let proposal = missed.iter().filter(is_owed).find(|duty| is_proposal(duty));
    let attestations: Vec<_> = missed.iter().filter(is_owed).filter(|duty| duty.kind == DutyName::Attestation).collect();
    let claimant = drop_in_duties(facts, DutyKind::CheckpointProposal).next().map(|duty| duty.attester);
    let attesters = SlotAttesters {
        proposer: proposal.and_then(|duty| duty.attesters.first().copied()).or(claimant).or(facts.proposer),
        attested: attested(facts, missed),
        unattested: attestations.iter().flat_map(|duty| &duty.attesters).copied().collect(),
    };
    let tally = SlotTally {
        proposals: DutyCount {
            done: has_proposed(facts, missed).into(),
            missed: proposal.is_some().into(),
            reason: proposal.map(|duty| duty.reason),
        },
        attestations: DutyCount {
            done: attesters.attested.len() as u64,
            missed: attestations.iter().map(|duty| duty.count).sum(),
            reason: attestations.first().map(|duty| duty.reason),
        },
    };
    let is_native_proposer = facts.proposer.is_some_and(|proposer| facts.is_ours(&proposer));
    let has_native_duty = is_native_proposer || facts.committee.iter().any(|member| facts.is_ours(member));
    let second_opinion = if proposal.is_some_and(may_be_idle) {
        SecondOpinion::Everybody
    } else if has_native_duty && tally != SlotTally::default() {
        let has_led_alone = facts.seen.leaders == [facts.replica];
        SecondOpinion::Leaders {
            latest_first: facts.seen.leaders.iter().rev().copied().collect(),
            may_be_empty_on_purpose: is_native_proposer
                && proposal.is_some()
                && is_untouched
                && !has_led_alone
                && !rules.builds_if_empty,
        }
    } else {
        SecondOpinion::Nobody
    };
    SlotReview { slot: facts.slot, tally, attesters, second_opinion }
}

fn is_proposal(duty: &MissedDuty) -> bool {
    matches!(duty.kind, DutyName::BlockProposal | DutyName::CheckpointProposal | DutyName::AttestationsAndSigners)
}

/// Checks whether one of our attesters has proposed the slot's checkpoint, and no step of that has failed.
fn has_proposed(facts: &FinishedSlot, missed: &[MissedDuty]) -> bool {
    let is_native = facts.signers.is_some() && facts.proposer.is_some_and(|proposer| facts.is_ours(&proposer));
    let is_drop_in = drop_in_duties(facts, DutyKind::CheckpointProposal).next().is_some();
    (is_native || is_drop_in) && !missed.iter().any(is_proposal)
}

/// Returns those of our attesters that have attested in the slot.
fn attested(facts: &FinishedSlot, missed: &[MissedDuty]) -> Vec<Address> {
    // After a change of leaders, nobody knows whether a claimed attestation was signed, unless it is on L1.
    let had_one_leader = facts.seen.leaders.len() <= 1;
    let is_known = |member: &Address| facts.signers.as_ref().is_some_and(|signers| had_one_leader || signers.contains(member));
    let native = facts.committee.iter().filter(|member| is_known(member) && facts.is_ours(member));
    let drop_in = drop_in_duties(facts, DutyKind::Attestation).map(|duty| &duty.attester);
    let failed: BTreeSet<_> =
        missed.iter().filter(|duty| duty.kind == DutyName::Attestation).flat_map(|duty| &duty.attesters).collect();
    native.chain(drop_in).filter(|attester| !failed.contains(attester)).copied().collect()
}

fn drop_in_duties(facts: &FinishedSlot, kind: DutyKind) -> impl Iterator<Item = &Duty> {
    facts.bound.iter().filter(move |duty| duty.kind == kind && facts.is_bound_as(&duty.attester, Usage::DropIn))
}

#[cfg(test)]
mod tests {
    use ollin_guard::AttesterState;
    use ollin_protocol::units::ReplicaId;

    use super::super::evaluation::missed_native_duties;
    use super::super::evaluation::tests::{ALSO_OURS, OURS, duty, facts};
    use super::super::official;
    use super::*;

    const RULES: EmptySlotRules = EmptySlotRules { builds_if_empty: false, hears_official_node: false };
    const THEIRS: Option<Address> = Some(Address::repeat_byte(0xee));

    /// Returns the numbers of proposals done and missed, then those of attestations, and then the reason.
    fn counts(review: &SlotReview) -> ([u64; 4], Option<MissReason>) {
        let SlotTally { proposals, attestations } = review.tally;
        ([proposals.done, proposals.missed, attestations.done, attestations.missed], review.tally.reason())
    }

    fn native(facts: &FinishedSlot) -> SlotReview {
        review(facts, &missed_native_duties(facts), RULES)
    }

    fn reported(reason: MissReason) -> FinishedSlot {
        let mut facts = facts();
        facts.seen.reported_cause = Some((reason, String::new()));
        facts
    }

    fn drop_in(bound: &[DutyKind]) -> FinishedSlot {
        let state = AttesterState { usage: Usage::DropIn, ..AttesterState::default() };
        let bound = bound.iter().map(|kind| duty(*kind, OURS)).collect();
        FinishedSlot { attester_states: [(OURS, state)].into(), keys: [OURS].into(), bound, ..facts() }
    }

    #[test]
    fn a_landed_checkpoint_counts_as_done_with_its_attestations_and_a_lost_one_as_one_miss() {
        assert_eq!(counts(&native(&FinishedSlot { signers: Some(vec![OURS, ALSO_OURS]), ..facts() })), ([1, 0, 2, 0], None));
        for reason in [MissReason::SignerFailed, MissReason::PublishFailed, MissReason::NotMined] {
            // Our own attestation to a checkpoint that never landed is no success.
            let lost = FinishedSlot { bound: [duty(DutyKind::Attestation, OURS)].into(), ..reported(reason) };
            assert_eq!(counts(&native(&lost)), ([0, 1, 0, 0], Some(reason)));
        }
    }

    #[test]
    fn an_attestation_that_was_claimed_and_not_signed_is_missed() {
        let bound = [OURS, ALSO_OURS].map(|attester| duty(DutyKind::Attestation, attester)).into();
        let left_out = FinishedSlot { proposer: THEIRS, signers: Some(Vec::new()), bound, ..facts() };
        assert_eq!(counts(&native(&left_out)), ([0, 0, 2, 0], None));
        let mut after_failover = left_out.clone();
        after_failover.seen.leaders = vec![ReplicaId::new(2), left_out.replica];
        assert_eq!(counts(&native(&after_failover)), ([0; 4], None));
        let refused = FinishedSlot { unsigned: [(OURS, "HTTP 403".to_owned())].into(), ..left_out };
        assert_eq!(counts(&native(&refused)), ([0, 0, 1, 1], Some(MissReason::SignerFailed)));
        assert_eq!(missed_native_duties(&refused)[0].detail, "HTTP 403");
    }

    #[test]
    fn slots_without_a_duty_due_count_as_neither_done_nor_missed() {
        let before_the_floor = FinishedSlot { floor: Some(facts().slot), ..facts() };
        let unattested = FinishedSlot { proposer: THEIRS, signers: Some(Vec::new()), ..before_the_floor.clone() };
        for facts in
            [reported(MissReason::NothingToBuild), before_the_floor, unattested, FinishedSlot { proposer: THEIRS, ..facts() }]
        {
            let review = native(&facts);
            assert_eq!((review.tally, review.second_opinion), (SlotTally::default(), SecondOpinion::Nobody));
        }
    }

    #[test]
    fn a_claimed_proposal_counts_as_missed_despite_an_earlier_nothing_to_build_report() {
        let begun =
            FinishedSlot { bound: [duty(DutyKind::CheckpointProposal, OURS)].into(), ..reported(MissReason::NothingToBuild) };
        assert_eq!(counts(&native(&begun)), ([0, 1, 0, 0], Some(MissReason::Late)));
    }

    #[test]
    fn a_followers_review_of_a_miss_lists_the_leaders_to_ask_and_flags_a_possibly_idle_slot() {
        let [two, three] = [2, 3].map(ReplicaId::new);
        let mut followed = facts();
        followed.seen.leaders = vec![two, three];
        let expected = |doubt| SecondOpinion::Leaders { latest_first: vec![three, two], may_be_empty_on_purpose: doubt };
        assert_eq!(native(&followed).second_opinion, expected(true));
        let always_builds = EmptySlotRules { builds_if_empty: true, ..RULES };
        assert_eq!(review(&followed, &missed_native_duties(&followed), always_builds).second_opinion, expected(false));
        followed.bound.insert(duty(DutyKind::CheckpointProposal, OURS));
        assert_eq!(native(&followed).second_opinion, expected(false));
    }

    #[test]
    fn without_empty_checkpoints_an_unrequested_proposal_is_missed_only_if_no_official_node_is_active_or_a_block_was_claimed() {
        let (idle, heard) = (drop_in(&[]), EmptySlotRules { hears_official_node: true, ..RULES });
        let missed = official::unrequested(&idle, DutyKind::CheckpointProposal, &[OURS]);
        let silent = review(&idle, &missed, RULES);
        assert_eq!(counts(&silent), ([0, 1, 0, 0], Some(MissReason::NotAsked)));
        assert_eq!(silent.second_opinion, SecondOpinion::Everybody);
        assert_eq!(review(&idle, &missed, heard).tally, SlotTally::default());
        let begun = drop_in(&[DutyKind::BlockProposal { index: ollin_protocol::units::BlockIndex::new(0) }]);
        assert_eq!(counts(&review(&begun, &missed, heard)), ([0, 1, 0, 0], Some(MissReason::NotAsked)));
        let unattested = official::unrequested(&idle, DutyKind::Attestation, &[OURS]);
        assert_eq!(counts(&review(&idle, &unattested, heard)), ([0, 0, 0, 1], Some(MissReason::NotAsked)));
    }

    #[test]
    fn with_empty_checkpoints_a_proposal_that_a_running_node_skips_is_missed_whatever_other_replicas_say() {
        let (skipped, rules) = (drop_in(&[]), EmptySlotRules { builds_if_empty: true, hears_official_node: true });
        let review = review(&skipped, &official::unrequested(&skipped, DutyKind::CheckpointProposal, &[OURS]), rules);
        assert_eq!(counts(&review), ([0, 1, 0, 0], Some(MissReason::NotAsked)));
        assert_eq!(review.second_opinion, SecondOpinion::Nobody);
    }

    #[test]
    fn an_official_nodes_checkpoint_counts_as_done_only_on_l1_and_votes_are_not_tallied() {
        let signed = drop_in(&[DutyKind::CheckpointProposal, DutyKind::Attestation, DutyKind::AttestationsAndSigners]);
        assert_eq!(counts(&review(&signed, &[], RULES)), ([1, 0, 1, 0], None));
        let lost = [official::unpublished(&signed, &official::claimed_checkpoint(&signed, None).unwrap(), None)];
        assert_eq!(counts(&review(&signed, &lost, RULES)), ([0, 1, 1, 0], Some(MissReason::NotMined)));
        let voted = drop_in(&[DutyKind::SlashingVote, DutyKind::GovernanceVote]);
        let unsigned = [voted.missed(DutyName::SlashingVote, vec![OURS], MissReason::NotSigned, String::new())];
        assert_eq!(review(&voted, &unsigned, RULES).tally, SlotTally::default());
    }
}
