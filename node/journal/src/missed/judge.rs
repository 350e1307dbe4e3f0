//! Determines which of our duties in a slot were missed, and why. It is a pure function of the facts collected about the slot.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_guard::{AttesterState, Duty, DutyKind, Usage};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::{DutyWord, MissReason, MissedDuty};

use super::seen::SlotSeen;

/// Everything known about a finished slot that is needed to find its missed duties.
#[derive(Clone, Debug)]
pub(super) struct SlotFacts {
    pub(super) slot: Slot,
    pub(super) replica: ReplicaId,
    /// The slot's proposer.
    pub(super) proposer: Option<Address>,
    /// The members of the slot's committee.
    pub(super) committee: Vec<Address>,
    /// The attesters whose keys are in this replica's keystore.
    pub(super) keys: BTreeSet<Address>,
    /// The state of every attester that was ever bound to the cluster.
    pub(super) standings: BTreeMap<Address, AttesterState>,
    pub(super) floor: Option<Slot>,
    pub(super) closed: Option<Slot>,
    /// The duties that the signing log has bound in this slot.
    pub(super) bound: BTreeSet<Duty>,
    /// The signers of the slot's checkpoint on L1, or `None` if L1 has no checkpoint for the slot.
    pub(super) signers: Option<Vec<Address>>,
    /// True if the archiver no longer has L1's history for this slot. `signers` is then meaningless.
    pub(super) is_pruned: bool,
    /// True if the signing log has already dropped its records of this slot.
    pub(super) is_forgotten: bool,
    /// True if p2p is enabled on this replica.
    pub(super) has_p2p: bool,
    pub(super) seen: SlotSeen,
}

/// Returns the duties that our native attesters missed in the slot.
///
/// If the slot has no checkpoint, only its proposer missed a duty, because there was nothing to attest. Otherwise a committee
/// member missed its attestation if it is neither on L1 nor bound in the log.
pub(super) fn judge(facts: &SlotFacts) -> Vec<MissedDuty> {
    let ours = |attester: &Address| facts.is_ours(attester);
    match (&facts.signers, facts.proposer.filter(ours)) {
        (None, None) => Vec::new(),
        (None, Some(proposer)) if facts.is_pruned => {
            let detail = "it is further back than L1's history is kept here: ask a replica that ran".to_owned();
            vec![facts.missed(DutyWord::CheckpointProposal, vec![proposer], MissReason::NotKept, detail)]
        }
        (None, Some(proposer)) => {
            let (reason, detail) = facts.why(&proposer, DutyKind::CheckpointProposal);
            vec![facts.missed(DutyWord::CheckpointProposal, vec![proposer], reason, detail)]
        }
        // The checkpoint has as many attestations as L1 requires. Only the log could show whether our other attesters signed, and
        // it has dropped this slot.
        (Some(_), Some(_)) if facts.is_forgotten => Vec::new(),
        (Some(signers), proposer) => {
            let attestation = |attester: &Address| Duty { slot: facts.slot, kind: DutyKind::Attestation, attester: *attester };
            let missing = facts
                .committee
                .iter()
                .filter(|member| ours(member) && !signers.contains(member) && !facts.bound.contains(&attestation(member)));
            let mut by_reason: BTreeMap<(MissReason, String), Vec<Address>> = BTreeMap::new();
            for member in missing {
                by_reason.entry(facts.why_not_attested(member, proposer.is_some())).or_default().push(*member);
            }
            let missed = |((reason, detail), attesters)| facts.missed(DutyWord::Attestation, attesters, reason, detail);
            by_reason.into_iter().map(missed).collect()
        }
    }
}

/// Returns the reason's name as it appears in JSON, metrics and text output.
pub(super) fn word(reason: MissReason) -> String {
    serde_json::to_value(reason).ok().and_then(|word| word.as_str().map(str::to_owned)).unwrap_or_default()
}

impl SlotFacts {
    /// Returns the record to write if a reorg removes the slot's checkpoint, or `None` if the proposer is not our attester.
    pub(super) fn lost_to_reorg(&self) -> Option<MissedDuty> {
        let proposer = self.proposer.filter(|proposer| self.is_ours(proposer))?;
        let detail = "its checkpoint had landed, and L1 took it back after the slot".to_owned();
        Some(self.missed(DutyWord::CheckpointProposal, vec![proposer], MissReason::LostToReorg, detail))
    }

    /// Checks whether Ollin itself is expected to sign for `attester`. This is true if it is bound as native, or if its key is in
    /// the keystore but it was never bound.
    fn is_ours(&self, attester: &Address) -> bool {
        self.is_used(attester, Usage::Native) || (!self.standings.contains_key(attester) && self.keys.contains(attester))
    }

    /// Checks whether `attester` is bound with this `usage` (native or drop-in) and was not released before the slot.
    pub(super) fn is_used(&self, attester: &Address, usage: Usage) -> bool {
        self.standings
            .get(attester)
            .is_some_and(|state| state.usage == usage && state.released.is_none_or(|last_slot| self.slot <= last_slot))
    }

    pub(super) fn missed(&self, kind: DutyWord, attesters: Vec<Address>, reason: MissReason, detail: String) -> MissedDuty {
        let count = u64::try_from(attesters.len()).unwrap_or(u64::MAX);
        MissedDuty { slot: self.slot, until: self.slot, count, kind, attesters, reason, detail }
    }

    fn why_not_attested(&self, attester: &Address, ours_proposed: bool) -> (MissReason, String) {
        if let Some(reason) = self.not_permitted(attester, DutyKind::Attestation) {
            return reason;
        }
        if ours_proposed {
            return self.circumstances();
        }
        if !self.has_p2p {
            let detail = "the proposal is another proposer's, and those reach us by p2p only: set P2P_ENABLED=true".to_owned();
            return (MissReason::NoP2p, detail);
        }
        let late = || (MissReason::Late, "this replica led, and the slot ended before its attestation was claimed".to_owned());
        self.seen.unattested.clone().or_else(|| self.surroundings()).unwrap_or_else(late)
    }

    /// Returns the most specific reason for a missed duty. It prefers a rule that made the log refuse the duty, then a report
    /// from the sequencer or publisher, then the observed state of the cluster and L1.
    fn why(&self, attester: &Address, kind: DutyKind) -> (MissReason, String) {
        self.not_permitted(attester, kind).unwrap_or_else(|| self.circumstances())
    }

    pub(super) fn not_permitted(&self, attester: &Address, kind: DutyKind) -> Option<(MissReason, String)> {
        let Some(state) = self.standings.get(attester) else {
            // A replica that has not received the cluster's log yet cannot tell whether the attester is bound.
            if self.standings.is_empty() && self.seen.sealed > 0 {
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
        let was_seen = self.seen.looks > 0;
        if let Some(closed) = self.closed.filter(|closed| self.slot <= *closed && was_seen) {
            return Some((MissReason::Closed, format!("slots up to {closed} are closed: the memory of a replica had a gap")));
        }
        let floor = self.floor.filter(|_| was_seen).max(state.floor).filter(|floor| self.slot <= *floor)?;
        Some((MissReason::Floor, format!("nothing new is signed up to the floor {floor}")))
    }

    /// Returns a reason for a missed duty based on the state of the cluster and L1 that this process observed, if there is one.
    fn surroundings(&self) -> Option<(MissReason, String)> {
        let seen = &self.seen;
        if seen.looks == 0 {
            return Some((MissReason::NotRunning, "this replica was started after the slot".to_owned()));
        }
        let mostly = |looks: u32| looks.saturating_mul(2) > seen.looks;
        if mostly(seen.sealed) {
            let detail = seen.halted.clone().unwrap_or_else(|| "the cluster was not open".to_owned());
            return Some((MissReason::Sealed, detail));
        }
        let others_led = seen.leaders.iter().any(|leader| *leader != self.replica);
        if mostly(seen.unfit) && !others_led {
            return Some((MissReason::Unfit, format!("this replica could not lead, and no other one did: {}", seen.unfit_for)));
        }
        if mostly(seen.leaderless) {
            return Some((MissReason::NoQuorum, format!("no leader in {} of {} looks", seen.leaderless, seen.looks)));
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
            return Some((MissReason::L1Down, format!("L1 did not answer in {} of {} looks", seen.l1_silent, seen.looks)));
        }
        None
    }

    fn circumstances(&self) -> (MissReason, String) {
        if let Some(known) = self.seen.hindrance.clone().or_else(|| self.surroundings()) {
            return known;
        }
        let claimed = self.bound.iter().any(|duty| duty.kind == DutyKind::AttestationsAndSigners);
        match claimed {
            true => (MissReason::NotMined, "its bundle was claimed, and no block of the slot took it".to_owned()),
            false => (MissReason::Late, "this replica led, and the slot ended before its bundle was claimed".to_owned()),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use ollin_guard::{Evidence, Sighting};
    use ollin_protocol::units::{L1BlockNumber, SigningRoot};

    use super::*;

    pub(crate) const OURS: Address = Address::repeat_byte(0xa1);
    pub(crate) const ALSO_OURS: Address = Address::repeat_byte(0xa2);
    const THEIRS: Address = Address::repeat_byte(0xee);
    const SLOT: Slot = Slot::new(20);
    const ME: ReplicaId = ReplicaId::new(1);

    /// Returns the facts of a slot in which we were the proposer and this replica led throughout, but nothing was signed or
    /// reached L1.
    pub(in crate::missed) fn facts() -> SlotFacts {
        SlotFacts {
            slot: SLOT,
            replica: ME,
            proposer: Some(OURS),
            committee: vec![OURS, ALSO_OURS, THEIRS],
            keys: [OURS, ALSO_OURS].into(),
            standings: [(OURS, AttesterState::default()), (ALSO_OURS, AttesterState::default())].into(),
            floor: Some(Slot::new(5)),
            closed: None,
            bound: BTreeSet::new(),
            signers: None,
            is_pruned: false,
            is_forgotten: false,
            has_p2p: false,
            seen: SlotSeen { looks: 100, leaders: vec![ME], ..SlotSeen::default() },
        }
    }

    pub(crate) fn duty(kind: DutyKind, attester: Address) -> Duty {
        Duty { slot: SLOT, kind, attester }
    }

    fn reasons(facts: &SlotFacts) -> Vec<(DutyWord, MissReason)> {
        judge(facts).into_iter().map(|missed| (missed.kind, missed.reason)).collect()
    }

    #[test]
    fn a_landed_slot_with_all_our_attestations_is_not_missed() {
        let landed = SlotFacts { signers: Some(vec![OURS, ALSO_OURS]), ..facts() };
        assert_eq!(judge(&landed), []);
        // L1 includes only as many attestations as it needs. An attestation that was signed but left out does not count as
        // missed.
        let left_out = SlotFacts { signers: Some(vec![OURS]), bound: [duty(DutyKind::Attestation, ALSO_OURS)].into(), ..facts() };
        assert_eq!(judge(&left_out), []);
    }

    #[test]
    fn a_slot_of_another_proposer_without_checkpoint_asks_nothing_of_us() {
        assert_eq!(judge(&SlotFacts { proposer: Some(THEIRS), ..facts() }), []);
        assert_eq!(judge(&SlotFacts { proposer: None, ..facts() }), []);
    }

    #[test]
    fn attestations_to_another_proposers_checkpoint_are_missed_for_want_of_p2p() {
        let theirs = SlotFacts { proposer: Some(THEIRS), signers: Some(vec![THEIRS]), ..facts() };
        let missed = judge(&theirs);
        assert_eq!(reasons(&theirs), [(DutyWord::Attestation, MissReason::NoP2p)]);
        let mut with_p2p = SlotFacts { has_p2p: true, ..theirs.clone() };
        with_p2p.seen.unattested = Some((MissReason::NotHeard, String::new()));
        assert_eq!(reasons(&with_p2p), [(DutyWord::Attestation, MissReason::NotHeard)]);
        assert_eq!(missed[0].attesters, [OURS, ALSO_OURS]);
    }

    #[test]
    fn every_missed_proposal_has_the_most_telling_reason() {
        let zero = alloy_primitives::B256::ZERO;
        let seen_at = Sighting::L1 { block: L1BlockNumber::new(7), transaction: zero };
        let frozen = Evidence { duty: duty(DutyKind::Attestation, OURS), root: SigningRoot::new(zero), seen: seen_at };
        let of = |state: AttesterState| [(OURS, state)].into();
        let seen = |seen: SlotSeen| SlotFacts { seen, ..facts() };
        let looks = SlotSeen { looks: 100, leaders: vec![ME], ..SlotSeen::default() };
        let said = Some((MissReason::FeesAboveCap, "fees".to_owned()));
        let cases = [
            (SlotFacts { standings: BTreeMap::new(), ..facts() }, MissReason::Unbound),
            (
                SlotFacts { standings: BTreeMap::new(), ..seen(SlotSeen { sealed: 100, leaderless: 100, ..looks.clone() }) },
                MissReason::Sealed,
            ),
            (
                SlotFacts { standings: of(AttesterState { frozen: Some(frozen), ..AttesterState::default() }), ..facts() },
                MissReason::Frozen,
            ),
            (
                SlotFacts {
                    standings: of(AttesterState { thawed: Some(SLOT), floor: Some(SLOT), ..AttesterState::default() }),
                    ..facts()
                },
                MissReason::Frozen,
            ),
            (SlotFacts { floor: Some(SLOT), ..facts() }, MissReason::Floor),
            (
                SlotFacts { standings: of(AttesterState { floor: Some(SLOT), ..AttesterState::default() }), ..facts() },
                MissReason::Floor,
            ),
            (SlotFacts { closed: Some(SLOT), floor: Some(SLOT), ..facts() }, MissReason::Closed),
            (seen(SlotSeen { hindrance: said, leaderless: 90, ..looks.clone() }), MissReason::FeesAboveCap),
            (seen(SlotSeen::default()), MissReason::NotRunning),
            (SlotFacts { closed: Some(SLOT), floor: Some(SLOT), ..seen(SlotSeen::default()) }, MissReason::NotRunning),
            (seen(SlotSeen { sealed: 60, ..looks.clone() }), MissReason::Sealed),
            (seen(SlotSeen { unfit: 60, leaderless: 60, unfit_for: "disk".to_owned(), ..looks.clone() }), MissReason::Unfit),
            (seen(SlotSeen { unfit: 60, leaders: vec![ReplicaId::new(2)], ..looks.clone() }), MissReason::LedElsewhere),
            (seen(SlotSeen { leaderless: 60, ..looks.clone() }), MissReason::NoQuorum),
            (seen(SlotSeen { leaders: vec![ReplicaId::new(2), ME], ..looks.clone() }), MissReason::Failover),
            (seen(SlotSeen { leaders: vec![ReplicaId::new(2)], ..looks.clone() }), MissReason::LedElsewhere),
            (seen(SlotSeen { halted: Some("disk".to_owned()), ..looks.clone() }), MissReason::Halted),
            (seen(SlotSeen { l1_silent: 60, ..looks.clone() }), MissReason::L1Down),
            (SlotFacts { bound: [duty(DutyKind::AttestationsAndSigners, OURS)].into(), ..facts() }, MissReason::NotMined),
            (seen(looks), MissReason::Late),
        ];
        for (facts, reason) in cases {
            assert_eq!(reasons(&facts), [(DutyWord::CheckpointProposal, reason)]);
            assert!(judge(&facts).iter().all(|missed| !missed.detail.is_empty()));
        }
    }

    #[test]
    fn what_is_no_longer_known_is_said_and_not_guessed() {
        let pruned = SlotFacts { is_pruned: true, ..facts() };
        assert_eq!(reasons(&pruned), [(DutyWord::CheckpointProposal, MissReason::NotKept)]);
        assert_eq!(judge(&SlotFacts { proposer: Some(THEIRS), ..pruned }), []);
        // L1 has one of our two attestations. The second may have been signed too, but the log no longer shows it.
        let forgotten = SlotFacts { signers: Some(vec![OURS]), is_forgotten: true, ..facts() };
        assert_eq!(judge(&forgotten), []);
        assert_eq!(reasons(&SlotFacts { is_forgotten: false, ..forgotten.clone() }), [(DutyWord::Attestation, MissReason::Late)]);
        let theirs = SlotFacts { proposer: Some(THEIRS), ..forgotten };
        assert_eq!(reasons(&theirs), [(DutyWord::Attestation, MissReason::NoP2p)]);
    }

    #[test]
    fn what_was_bound_under_an_earlier_floor_is_not_missed_because_of_it() {
        let bound = [duty(DutyKind::CheckpointProposal, OURS)].into();
        let raised = SlotFacts { floor: Some(SLOT), bound, ..facts() };
        assert_eq!(reasons(&raised), [(DutyWord::CheckpointProposal, MissReason::Late)]);
    }

    #[test]
    fn a_released_attesters_later_slots_are_no_longer_ours() {
        let released = |last: u64| AttesterState { released: Some(Slot::new(last)), ..AttesterState::default() };
        let after = SlotFacts { standings: [(OURS, released(19))].into(), ..facts() };
        assert_eq!(judge(&after), []);
        let within = SlotFacts { standings: [(OURS, released(20))].into(), ..facts() };
        assert_eq!(reasons(&within), [(DutyWord::CheckpointProposal, MissReason::Late)]);
    }
}
