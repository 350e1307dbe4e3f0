//! Determines which of our duties in a slot were missed, and why. It is a pure function of the facts collected about the slot.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_guard::{AttesterState, Duty, DutyKind, Usage};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::{DutyName, MissReason, MissedDuty};

use super::observation::SlotObservations;

/// Everything known about a finished slot that is needed to find its missed duties.
#[derive(Clone, Debug)]
pub(super) struct FinishedSlot {
    pub(super) slot: Slot,
    pub(super) replica: ReplicaId,
    pub(super) proposer: Option<Address>,
    pub(super) committee: Vec<Address>,
    /// The attesters whose keys are in this replica's keystore.
    pub(super) keys: BTreeSet<Address>,
    /// The state of every attester that was ever bound to the cluster.
    pub(super) attester_states: BTreeMap<Address, AttesterState>,
    pub(super) floor: Option<Slot>,
    pub(super) closed: Option<Slot>,
    /// The duties that the signing log has bound in this slot.
    pub(super) bound: BTreeSet<Duty>,
    /// The attesters whose attestation this replica claimed as the slot's last leader and failed to sign, each with the error.
    pub(super) unsigned: BTreeMap<Address, String>,
    /// The signers of the slot's checkpoint on L1, or `None` if L1 has no checkpoint for the slot.
    pub(super) signers: Option<Vec<Address>>,
    /// True if the archiver no longer has L1's history for this slot, so it is unknown whether the slot has a checkpoint and who
    /// signed it.
    pub(super) is_pruned: bool,
    /// True if the signing log has already dropped its records of this slot.
    pub(super) is_forgotten: bool,
    /// True if p2p is enabled on this replica.
    pub(super) has_p2p: bool,
    pub(super) seen: SlotObservations,
}

/// Returns the duties that our native attesters missed in the slot.
///
/// If the slot has no checkpoint, only its proposer missed a duty, because there was nothing to attest. Otherwise a committee
/// member missed its attestation if it is not on L1, and was either never bound in the log or could not be signed.
pub(super) fn missed_native_duties(facts: &FinishedSlot) -> Vec<MissedDuty> {
    let ours = |attester: &Address| facts.is_ours(attester);
    match (&facts.signers, facts.proposer.filter(ours)) {
        (None, None) => Vec::new(),
        (None, Some(proposer)) if facts.is_pruned => {
            let detail = "it is further back than L1's history is kept here: ask a replica that ran".to_owned();
            vec![facts.missed(DutyName::CheckpointProposal, vec![proposer], MissReason::NotKept, detail)]
        }
        (None, Some(proposer)) => {
            let (reason, detail) = facts.miss_reason(&proposer, DutyKind::CheckpointProposal);
            vec![facts.missed(DutyName::CheckpointProposal, vec![proposer], reason, detail)]
        }
        // The checkpoint has as many attestations as L1 requires. Only the log could show whether our other attesters signed, and
        // it has dropped this slot.
        (Some(_), Some(_)) if facts.is_forgotten => Vec::new(),
        (Some(signers), proposer) => {
            let attestation = |attester: &Address| Duty { slot: facts.slot, kind: DutyKind::Attestation, attester: *attester };
            let is_signed = |member: &Address| facts.bound.contains(&attestation(member)) && !facts.unsigned.contains_key(member);
            let missing = facts.committee.iter().filter(|member| ours(member) && !signers.contains(member) && !is_signed(member));
            let mut by_reason: BTreeMap<(MissReason, String), Vec<Address>> = BTreeMap::new();
            for member in missing {
                by_reason.entry(facts.why_not_attested(member, proposer.is_some())).or_default().push(*member);
            }
            let missed = |((reason, detail), attesters)| facts.missed(DutyName::Attestation, attesters, reason, detail);
            by_reason.into_iter().map(missed).collect()
        }
    }
}

/// Returns the name of a reason or of a kind of duty as it appears in JSON, metrics and text output.
pub(crate) fn json_name(value: impl serde::Serialize) -> String {
    serde_json::to_value(value).ok().and_then(|word| word.as_str().map(str::to_owned)).unwrap_or_default()
}

impl FinishedSlot {
    /// Returns the record to write if a reorg removes the slot's checkpoint, or `None` if the proposer is not our attester.
    pub(super) fn lost_to_reorg(&self) -> Option<MissedDuty> {
        let proposer = self.proposer.filter(|proposer| self.is_ours(proposer))?;
        let detail = "its checkpoint had landed, and L1 took it back after the slot".to_owned();
        Some(self.missed(DutyName::CheckpointProposal, vec![proposer], MissReason::LostToReorg, detail))
    }

    /// Checks whether Ollin itself is expected to sign for `attester`. This is true if it is bound as native, or if its key is in
    /// the keystore but it was never bound.
    pub(super) fn is_ours(&self, attester: &Address) -> bool {
        self.is_bound_as(attester, Usage::Native)
            || (!self.attester_states.contains_key(attester) && self.keys.contains(attester))
    }

    /// Checks whether `attester` is bound with this `usage` (native or drop-in) and was not released before the slot.
    pub(super) fn is_bound_as(&self, attester: &Address, usage: Usage) -> bool {
        self.attester_states
            .get(attester)
            .is_some_and(|state| state.usage == usage && state.released.is_none_or(|last_slot| self.slot <= last_slot))
    }

    /// Checks whether the log has bound a block or a checkpoint in the slot.
    pub(super) fn has_bound_proposal(&self) -> bool {
        self.bound.iter().any(|duty| duty.kind.is_proposal())
    }

    pub(super) fn missed(&self, kind: DutyName, attesters: Vec<Address>, reason: MissReason, detail: String) -> MissedDuty {
        let count = u64::try_from(attesters.len()).unwrap_or(u64::MAX);
        MissedDuty { slot: self.slot, until: self.slot, count, kind, attesters, reason, detail }
    }

    fn why_not_attested(&self, attester: &Address, ours_proposed: bool) -> (MissReason, String) {
        if let Some(reason) = self.not_permitted(attester, DutyKind::Attestation) {
            return reason;
        }
        if let Some(error) = self.unsigned.get(attester) {
            return (MissReason::SignerFailed, error.clone());
        }
        if ours_proposed {
            return self.reported_or_observed_reason();
        }
        if !self.has_p2p {
            let detail = "the proposal is another proposer's, and those reach us by p2p only: set P2P_ENABLED=true".to_owned();
            return (MissReason::NoP2p, detail);
        }
        let late = || (MissReason::Late, "this replica led, and the slot ended before its attestation was claimed".to_owned());
        self.seen.unattested.clone().or_else(|| self.observed_reason()).unwrap_or_else(late)
    }

    /// Returns the most specific reason for a missed duty. It prefers a rule that made the log refuse the duty, then a report
    /// from the sequencer or publisher, then the observed state of the cluster and L1.
    fn miss_reason(&self, attester: &Address, kind: DutyKind) -> (MissReason, String) {
        self.not_permitted(attester, kind).unwrap_or_else(|| self.reported_or_observed_reason())
    }

    pub(super) fn not_permitted(&self, attester: &Address, kind: DutyKind) -> Option<(MissReason, String)> {
        let Some(state) = self.attester_states.get(attester) else {
            // A replica that has not received the cluster's log yet cannot tell whether the attester is bound.
            if self.attester_states.is_empty() && self.seen.sealed > 0 {
                return None;
            }
            return Some((MissReason::Unbound, "its key is in the keystore, and the cluster does not sign for it".to_owned()));
        };
        if let Some(evidence) = state.frozen {
            return Some((MissReason::Frozen, format!("its key has signed elsewhere: {} ({})", evidence.duty, evidence.seen)));
        }
        if let Some(thawed) = state.thawed.filter(|thawed| self.slot <= *thawed) {
            return Some((
                MissReason::Frozen,
                format!("its key had signed elsewhere: nothing is signed for it up to slot {thawed}"),
            ));
        }
        if self.bound.contains(&Duty { slot: self.slot, kind, attester: *attester }) {
            return None;
        }
        // Blame the closed slot or the cluster's floor only if this process ran during the slot. Slots are closed after an
        // outage, so the current values may not have applied then.
        let was_seen = self.seen.samples > 0;
        if let Some(closed) = self.closed.filter(|closed| self.slot <= *closed && was_seen) {
            return Some((MissReason::Closed, format!("slots up to {closed} are closed: the memory of a replica had a gap")));
        }
        let floor = self.floor.filter(|_| was_seen).max(state.floor).filter(|floor| self.slot <= *floor)?;
        Some((MissReason::Floor, format!("nothing new is signed up to the floor {floor}")))
    }

    /// Returns a reason for a missed duty based on the state of the cluster and L1 that this process observed, if there is one.
    fn observed_reason(&self) -> Option<(MissReason, String)> {
        let seen = &self.seen;
        if seen.samples == 0 {
            return Some((MissReason::NotRunning, "this replica was started after the slot".to_owned()));
        }
        let mostly = |looks: u32| looks.saturating_mul(2) > seen.samples;
        if mostly(seen.sealed) {
            let detail = seen.halted.clone().unwrap_or_else(|| "the cluster was not open".to_owned());
            return Some((MissReason::Sealed, detail));
        }
        let others_led = seen.leaders.iter().any(|leader| *leader != self.replica);
        if mostly(seen.unfit) && !others_led {
            return Some((MissReason::Unfit, format!("this replica could not lead, and no other one did: {}", seen.unfit_for)));
        }
        if mostly(seen.leaderless) {
            return Some((MissReason::NoQuorum, format!("no leader in {} of {} looks", seen.leaderless, seen.samples)));
        }
        if seen.leaders.len() > 1 {
            let leaders: Vec<String> = seen.leaders.iter().map(ToString::to_string).collect();
            return Some((MissReason::Failover, format!("replicas {} led, one after the other", leaders.join(", "))));
        }
        if let Some(leader) = seen.leaders.first().filter(|leader| **leader != self.replica) {
            return Some((MissReason::LedElsewhere, format!("replica {leader} led: ask it")));
        }
        if let Some(reason) = &seen.halted {
            return Some((MissReason::Halted, reason.clone()));
        }
        if mostly(seen.l1_silent) {
            return Some((MissReason::L1Down, format!("L1 did not answer in {} of {} looks", seen.l1_silent, seen.samples)));
        }
        None
    }

    fn reported_or_observed_reason(&self) -> (MissReason, String) {
        let claimed = self.bound.iter().any(|duty| duty.kind == DutyKind::AttestationsAndSigners);
        // A wait for transactions explains nothing if a block was claimed after it, nor does a wait for L1 if the bundle was.
        let is_outdated = |reason| {
            (reason == MissReason::NothingToBuild && self.has_bound_proposal()) || (reason == MissReason::L1Behind && claimed)
        };
        let reported = self.seen.reported_cause.clone().filter(|(reason, _)| !is_outdated(*reason));
        if let Some(known) = reported.or_else(|| self.observed_reason()) {
            return known;
        }
        match claimed {
            true => (MissReason::NotMined, "its bundle was claimed, and no block of the slot took it".to_owned()),
            false => (MissReason::Late, "this replica led, and the slot ended before its bundle was claimed".to_owned()),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use ollin_guard::{ForeignSignature, Sighting};
    use ollin_protocol::units::{L1BlockNumber, SigningRoot};

    use super::*;

    pub(crate) const OURS: Address = Address::repeat_byte(0xa1);
    pub(crate) const ALSO_OURS: Address = Address::repeat_byte(0xa2);
    const THEIRS: Address = Address::repeat_byte(0xee);
    const SLOT: Slot = Slot::new(20);
    const ME: ReplicaId = ReplicaId::new(1);

    /// Returns a test slot in which our attester was the proposer and this replica led throughout, but nothing was signed or
    /// reached L1.
    pub(in crate::missed) fn facts() -> FinishedSlot {
        FinishedSlot {
            slot: SLOT,
            replica: ME,
            proposer: Some(OURS),
            committee: vec![OURS, ALSO_OURS, THEIRS],
            keys: [OURS, ALSO_OURS].into(),
            attester_states: [(OURS, AttesterState::default()), (ALSO_OURS, AttesterState::default())].into(),
            floor: Some(Slot::new(5)),
            closed: None,
            bound: BTreeSet::new(),
            unsigned: BTreeMap::new(),
            signers: None,
            is_pruned: false,
            is_forgotten: false,
            has_p2p: false,
            seen: SlotObservations { samples: 100, leaders: vec![ME], ..SlotObservations::default() },
        }
    }

    pub(crate) fn duty(kind: DutyKind, attester: Address) -> Duty {
        Duty { slot: SLOT, kind, attester }
    }

    fn reasons(facts: &FinishedSlot) -> Vec<(DutyName, MissReason)> {
        missed_native_duties(facts).into_iter().map(|missed| (missed.kind, missed.reason)).collect()
    }

    #[test]
    fn a_wait_for_l1_explains_nothing_once_the_bundle_is_claimed() {
        let seen = SlotObservations { reported_cause: Some((MissReason::L1Behind, String::new())), ..facts().seen };
        let waited = FinishedSlot { seen, ..facts() };
        assert_eq!(reasons(&waited), [(DutyName::CheckpointProposal, MissReason::L1Behind)]);
        let claimed = FinishedSlot { bound: [duty(DutyKind::AttestationsAndSigners, OURS)].into(), ..waited };
        assert_eq!(reasons(&claimed), [(DutyName::CheckpointProposal, MissReason::NotMined)]);
    }

    #[test]
    fn no_duty_is_missed_if_our_checkpoint_landed_and_all_our_attestations_were_signed() {
        let landed = FinishedSlot { signers: Some(vec![OURS, ALSO_OURS]), ..facts() };
        assert_eq!(missed_native_duties(&landed), []);
        // L1 includes only as many attestations as it needs. An attestation that was signed but left out does not count as
        // missed.
        let left_out =
            FinishedSlot { signers: Some(vec![OURS]), bound: [duty(DutyKind::Attestation, ALSO_OURS)].into(), ..facts() };
        assert_eq!(missed_native_duties(&left_out), []);
    }

    #[test]
    fn no_duty_is_missed_if_another_proposer_publishes_no_checkpoint() {
        assert_eq!(missed_native_duties(&FinishedSlot { proposer: Some(THEIRS), ..facts() }), []);
        assert_eq!(missed_native_duties(&FinishedSlot { proposer: None, ..facts() }), []);
    }

    #[test]
    fn missed_attestations_to_another_proposer_have_the_reason_no_p2p_or_not_heard() {
        let theirs = FinishedSlot { proposer: Some(THEIRS), signers: Some(vec![THEIRS]), ..facts() };
        let missed = missed_native_duties(&theirs);
        assert_eq!(reasons(&theirs), [(DutyName::Attestation, MissReason::NoP2p)]);
        let mut with_p2p = FinishedSlot { has_p2p: true, ..theirs.clone() };
        with_p2p.seen.unattested = Some((MissReason::NotHeard, String::new()));
        assert_eq!(reasons(&with_p2p), [(DutyName::Attestation, MissReason::NotHeard)]);
        assert_eq!(missed[0].attesters, [OURS, ALSO_OURS]);
    }

    #[test]
    fn a_missed_proposal_is_given_the_most_specific_reason() {
        let zero = alloy_primitives::B256::ZERO;
        let seen_at = Sighting::L1 { block: L1BlockNumber::new(7), transaction: zero };
        let frozen = ForeignSignature { duty: duty(DutyKind::Attestation, OURS), root: SigningRoot::new(zero), seen: seen_at };
        let of = |state: AttesterState| [(OURS, state)].into();
        let seen = |seen: SlotObservations| FinishedSlot { seen, ..facts() };
        let looks = SlotObservations { samples: 100, leaders: vec![ME], ..SlotObservations::default() };
        let said = Some((MissReason::FeesAboveCap, "fees".to_owned()));
        let cases = [
            (FinishedSlot { attester_states: BTreeMap::new(), ..facts() }, MissReason::Unbound),
            (
                FinishedSlot {
                    attester_states: BTreeMap::new(),
                    ..seen(SlotObservations { sealed: 100, leaderless: 100, ..looks.clone() })
                },
                MissReason::Sealed,
            ),
            (
                FinishedSlot {
                    attester_states: of(AttesterState { frozen: Some(frozen), ..AttesterState::default() }),
                    ..facts()
                },
                MissReason::Frozen,
            ),
            (
                FinishedSlot {
                    attester_states: of(AttesterState { thawed: Some(SLOT), floor: Some(SLOT), ..AttesterState::default() }),
                    ..facts()
                },
                MissReason::Frozen,
            ),
            (FinishedSlot { floor: Some(SLOT), ..facts() }, MissReason::Floor),
            (
                FinishedSlot { attester_states: of(AttesterState { floor: Some(SLOT), ..AttesterState::default() }), ..facts() },
                MissReason::Floor,
            ),
            (FinishedSlot { closed: Some(SLOT), floor: Some(SLOT), ..facts() }, MissReason::Closed),
            (seen(SlotObservations { reported_cause: said, leaderless: 90, ..looks.clone() }), MissReason::FeesAboveCap),
            (seen(SlotObservations::default()), MissReason::NotRunning),
            (FinishedSlot { closed: Some(SLOT), floor: Some(SLOT), ..seen(SlotObservations::default()) }, MissReason::NotRunning),
            (seen(SlotObservations { sealed: 60, ..looks.clone() }), MissReason::Sealed),
            (
                seen(SlotObservations { unfit: 60, leaderless: 60, unfit_for: "disk".to_owned(), ..looks.clone() }),
                MissReason::Unfit,
            ),
            (seen(SlotObservations { unfit: 60, leaders: vec![ReplicaId::new(2)], ..looks.clone() }), MissReason::LedElsewhere),
            (seen(SlotObservations { leaderless: 60, ..looks.clone() }), MissReason::NoQuorum),
            (seen(SlotObservations { leaders: vec![ReplicaId::new(2), ME], ..looks.clone() }), MissReason::Failover),
            (seen(SlotObservations { leaders: vec![ReplicaId::new(2)], ..looks.clone() }), MissReason::LedElsewhere),
            (seen(SlotObservations { halted: Some("disk".to_owned()), ..looks.clone() }), MissReason::Halted),
            (seen(SlotObservations { l1_silent: 60, ..looks.clone() }), MissReason::L1Down),
            (FinishedSlot { bound: [duty(DutyKind::AttestationsAndSigners, OURS)].into(), ..facts() }, MissReason::NotMined),
            (seen(looks), MissReason::Late),
        ];
        for (facts, reason) in cases {
            assert_eq!(reasons(&facts), [(DutyName::CheckpointProposal, reason)]);
            assert!(missed_native_duties(&facts).iter().all(|missed| !missed.detail.is_empty()));
        }
    }

    #[test]
    fn a_pruned_proposal_is_reported_as_not_kept_and_a_pruned_attestation_is_not_assumed_missed() {
        let pruned = FinishedSlot { is_pruned: true, ..facts() };
        assert_eq!(reasons(&pruned), [(DutyName::CheckpointProposal, MissReason::NotKept)]);
        assert_eq!(missed_native_duties(&FinishedSlot { proposer: Some(THEIRS), ..pruned }), []);
        // L1 has one of our two attestations. The second may have been signed too, but the log no longer shows it.
        let forgotten = FinishedSlot { signers: Some(vec![OURS]), is_forgotten: true, ..facts() };
        assert_eq!(missed_native_duties(&forgotten), []);
        assert_eq!(
            reasons(&FinishedSlot { is_forgotten: false, ..forgotten.clone() }),
            [(DutyName::Attestation, MissReason::Late)]
        );
        let theirs = FinishedSlot { proposer: Some(THEIRS), ..forgotten };
        assert_eq!(reasons(&theirs), [(DutyName::Attestation, MissReason::NoP2p)]);
    }

    #[test]
    fn a_floor_raised_after_a_duty_was_claimed_is_not_the_reason_for_the_miss() {
        let bound = [duty(DutyKind::CheckpointProposal, OURS)].into();
        let raised = FinishedSlot { floor: Some(SLOT), bound, ..facts() };
        assert_eq!(reasons(&raised), [(DutyName::CheckpointProposal, MissReason::Late)]);
    }

    #[test]
    fn slots_after_an_attesters_release_do_not_count_as_missed() {
        let released = |last: u64| AttesterState { released: Some(Slot::new(last)), ..AttesterState::default() };
        let after = FinishedSlot { attester_states: [(OURS, released(19))].into(), ..facts() };
        assert_eq!(missed_native_duties(&after), []);
        let within = FinishedSlot { attester_states: [(OURS, released(20))].into(), ..facts() };
        assert_eq!(reasons(&within), [(DutyName::CheckpointProposal, MissReason::Late)]);
    }
}
