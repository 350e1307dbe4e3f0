//! Collects this process's observations during recent slots, which later explain why a duty was missed.

use std::collections::BTreeMap;

use ollin_drop_in::ExceededCeiling;
use ollin_guard::Refusal;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_publisher::{PublishMissCause, PublishReport};
use ollin_schema::view::MissReason;
use ollin_sequencer::{MissCause, SlotReport};
use ollin_validator::{AttestationMissCause, UnattestedSlot};

/// The maximum number of slots whose observations are kept separately until they are checked for missed duties. Observations of
/// older slots are merged into one total.
const MAX_TRACKED_SLOTS: usize = 128;

/// One sample of the state of the cluster and L1.
#[derive(Clone, Debug)]
pub(super) struct ClusterObservation {
    pub(super) leader: Option<ReplicaId>,
    pub(super) unfit: Option<String>,
    pub(super) halted: Option<String>,
    pub(super) exceeded_ceiling: Option<ExceededCeiling>,
    pub(super) open: bool,
    pub(super) l1_answers: bool,
}

/// The observations collected during one slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SlotObservations {
    /// The number of times that the state of the cluster and L1 was sampled during the slot. It is zero if this process was not
    /// running.
    pub(super) samples: u32,
    /// The number of samples in which the cluster had no leader.
    pub(super) leaderless: u32,
    /// The number of samples in which this replica was unable to lead.
    pub(super) unfit: u32,
    /// The latest reasons why this replica was unable to lead.
    pub(super) unfit_for: String,
    /// The number of samples in which L1 was not responding.
    pub(super) l1_silent: u32,
    /// The number of samples in which the cluster was sealed.
    pub(super) sealed: u32,
    /// The replicas that led during the slot, in order.
    pub(super) leaders: Vec<ReplicaId>,
    /// The reason why this replica had stopped issuing grants, if it had.
    pub(super) halted: Option<String>,
    /// The fee ceiling that kept all official nodes from publishing at the last sample, if one did.
    pub(super) exceeded_ceiling: Option<ExceededCeiling>,
    /// The latest problem that the sequencer or the publisher reported for the slot.
    pub(super) reported_cause: Option<(MissReason, String)>,
    /// The reason why the validator did not attest another proposer's checkpoint.
    pub(super) unattested: Option<(MissReason, String)>,
}

/// The observations of all slots that have not been checked for missed duties yet.
#[derive(Debug, Default)]
pub(super) struct ObservationLog {
    slots: BTreeMap<Slot, SlotObservations>,
    /// The merged observations of the slots that are too old to be kept separately, after the first and last of those slots. This
    /// is needed only when a long L1 outage delays the check for missed duties.
    earlier: Option<(Slot, Slot, SlotObservations)>,
}

impl SlotObservations {
    fn add(&mut self, later: Self) {
        let Self {
            samples: looks,
            leaderless,
            unfit,
            unfit_for,
            l1_silent,
            sealed,
            leaders,
            halted,
            exceeded_ceiling,
            reported_cause: miss_cause,
            unattested,
        } = later;
        self.samples = self.samples.saturating_add(looks);
        self.leaderless = self.leaderless.saturating_add(leaderless);
        self.unfit = self.unfit.saturating_add(unfit);
        self.l1_silent = self.l1_silent.saturating_add(l1_silent);
        self.sealed = self.sealed.saturating_add(sealed);
        if !unfit_for.is_empty() {
            self.unfit_for = unfit_for;
        }
        for leader in leaders {
            if !self.leaders.contains(&leader) {
                self.leaders.push(leader);
            }
        }
        self.halted = halted;
        self.exceeded_ceiling = exceeded_ceiling;
        self.reported_cause = miss_cause.or(self.reported_cause.take());
        self.unattested = unattested.or(self.unattested.take());
    }
}

impl ObservationLog {
    pub(super) fn observe(&mut self, slot: Slot, look: &ClusterObservation) {
        let seen = self.slot(slot);
        seen.samples += 1;
        if let Some(reasons) = &look.unfit {
            seen.unfit += 1;
            seen.unfit_for.clone_from(reasons);
        }
        seen.l1_silent += u32::from(!look.l1_answers);
        seen.sealed += u32::from(!look.open);
        seen.halted.clone_from(&look.halted);
        seen.exceeded_ceiling = look.exceeded_ceiling;
        match look.leader {
            None => seen.leaderless += 1,
            Some(leader) if seen.leaders.last() != Some(&leader) => seen.leaders.push(leader),
            Some(_) => {}
        }
    }

    pub(super) fn sequencer(&mut self, report: SlotReport) {
        let reason = match report.cause {
            MissCause::L1Behind => MissReason::L1Behind,
            MissCause::L1Down => MissReason::L1Down,
            MissCause::NotProposable => MissReason::NotProposable,
            MissCause::HandingOver => MissReason::Failover,
            MissCause::NoQuorum => MissReason::NoQuorum,
            MissCause::Halted => MissReason::Halted,
            MissCause::Late => MissReason::Late,
            MissCause::NothingToBuild => MissReason::NothingToBuild,
            MissCause::NotBuilt => MissReason::NotBuilt,
            MissCause::InputChanged => MissReason::InputChanged,
            MissCause::TooFewAttestations => MissReason::TooFewAttestations,
            MissCause::SignerFailed => MissReason::SignerFailed,
            MissCause::Refused(refusal) => of_refusal(&refusal),
        };
        self.record_cause(report.slot, reason, report.detail);
    }

    pub(super) fn validator(&mut self, UnattestedSlot { slot, cause: obstacle }: UnattestedSlot) {
        let reason = match &obstacle {
            AttestationMissCause::CommitteeUnread => MissReason::L1Down,
            AttestationMissCause::HatchOpen => MissReason::NotProposable,
            AttestationMissCause::CheckpointNotHeard { .. } | AttestationMissCause::BlockNotHeard(_) => MissReason::NotHeard,
            AttestationMissCause::TransactionsMissing(_) => MissReason::TransactionsMissing,
            AttestationMissCause::ParentUnknown(_) => MissReason::L1Behind,
            AttestationMissCause::NotExecuted { .. } => MissReason::Late,
            AttestationMissCause::Invalid(_) => MissReason::InvalidProposal,
            AttestationMissCause::NoQuorum(_) => MissReason::NoQuorum,
            AttestationMissCause::Refused(refusal) => of_refusal(refusal),
            AttestationMissCause::SignerFailed(_) => MissReason::SignerFailed,
        };
        self.slot(slot).unattested = Some((reason, obstacle.to_string()));
    }

    pub(super) fn publisher(&mut self, report: PublishReport) {
        let reason = match report.cause {
            PublishMissCause::NotMined => MissReason::NotMined,
            PublishMissCause::L1Down => MissReason::L1Down,
            PublishMissCause::FeesAboveCap => MissReason::FeesAboveCap,
            PublishMissCause::Failed | PublishMissCause::Refused => MissReason::PublishFailed,
            PublishMissCause::NoQuorum => MissReason::NoQuorum,
            PublishMissCause::SignerFailed => MissReason::SignerFailed,
            PublishMissCause::Late => MissReason::Late,
        };
        self.record_cause(report.slot, reason, report.detail);
    }

    /// Records a reported problem for `slot`. A `Late` report does not overwrite an earlier report, because the earlier problem
    /// is what caused the delay.
    fn record_cause(&mut self, slot: Slot, reason: MissReason, detail: String) {
        let seen = self.slot(slot);
        if reason != MissReason::Late || seen.reported_cause.is_none() {
            seen.reported_cause = Some((reason, detail));
        }
    }

    pub(super) fn of(&self, slot: Slot) -> SlotObservations {
        let earlier = self.earlier.as_ref().filter(|(first, last, _)| (*first..=*last).contains(&slot)).map(|(.., seen)| seen);
        self.slots.get(&slot).or(earlier).cloned().unwrap_or_default()
    }

    /// Drops the observations of `slot` and all earlier slots.
    pub(super) fn forget(&mut self, slot: Slot) {
        self.slots.retain(|seen, _| *seen > slot);
        self.earlier = self.earlier.take().filter(|(_, last, _)| *last > slot);
    }

    fn slot(&mut self, slot: Slot) -> &mut SlotObservations {
        while self.slots.len() >= MAX_TRACKED_SLOTS && !self.slots.contains_key(&slot) {
            let Some((oldest, seen)) = self.slots.pop_first() else { break };
            let (_, last, all) = self.earlier.get_or_insert_with(|| (oldest, oldest, SlotObservations::default()));
            *last = (*last).max(oldest);
            all.add(seen);
        }
        self.slots.entry(slot).or_default()
    }
}

pub(super) fn of_refusal(refusal: &Refusal) -> MissReason {
    match refusal {
        Refusal::Conflict { .. } => MissReason::Conflict,
        Refusal::BelowFloor { .. } | Refusal::BelowWatermark { .. } => MissReason::Floor,
        Refusal::Unbound { .. } | Refusal::Released { .. } | Refusal::OtherUsage { .. } => MissReason::Unbound,
        Refusal::Frozen { .. } | Refusal::Thawed { .. } => MissReason::Frozen,
        Refusal::Sealed => MissReason::Sealed,
        Refusal::Closed { .. } => MissReason::Closed,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops where it fails")]
mod tests {
    use alloy_primitives::{Address, B256};
    use ollin_guard::{Duty, DutyKind, Usage};
    use ollin_protocol::units::SigningRoot;

    use super::*;

    const SLOT: Slot = Slot::new(20);

    #[test]
    fn sequencer_and_publisher_miss_causes_map_to_the_expected_miss_reasons() {
        let duty = Duty { slot: SLOT, kind: DutyKind::CheckpointProposal, attester: Address::ZERO };
        let root = SigningRoot::new(B256::ZERO);
        let refused = |refusal| MissCause::Refused(refusal);
        let of_sequencer = [
            (MissCause::L1Behind, MissReason::L1Behind),
            (MissCause::L1Down, MissReason::L1Down),
            (MissCause::NotProposable, MissReason::NotProposable),
            (MissCause::HandingOver, MissReason::Failover),
            (MissCause::NoQuorum, MissReason::NoQuorum),
            (MissCause::Halted, MissReason::Halted),
            (MissCause::Late, MissReason::Late),
            (MissCause::NothingToBuild, MissReason::NothingToBuild),
            (MissCause::NotBuilt, MissReason::NotBuilt),
            (MissCause::InputChanged, MissReason::InputChanged),
            (MissCause::TooFewAttestations, MissReason::TooFewAttestations),
            (MissCause::SignerFailed, MissReason::SignerFailed),
            (refused(Refusal::Conflict { duty, bound: root, requested: root, payload: None }), MissReason::Conflict),
            (refused(Refusal::BelowFloor { duty, floor: SLOT }), MissReason::Floor),
            (refused(Refusal::BelowWatermark { duty, watermark: SLOT }), MissReason::Floor),
            (refused(Refusal::Unbound { attester: Address::ZERO }), MissReason::Unbound),
            (refused(Refusal::Frozen { attester: Address::ZERO }), MissReason::Frozen),
            (refused(Refusal::Thawed { duty, thawed: SLOT }), MissReason::Frozen),
            (
                refused(Refusal::OtherUsage { attester: Address::ZERO, bound: Usage::DropIn, requested: Usage::Native }),
                MissReason::Unbound,
            ),
            (refused(Refusal::Released { attester: Address::ZERO, last_slot: SLOT }), MissReason::Unbound),
            (refused(Refusal::Sealed), MissReason::Sealed),
            (refused(Refusal::Closed { duty, closed: SLOT }), MissReason::Closed),
        ];
        for (miss_cause, reason) in of_sequencer {
            let mut seen = ObservationLog::default();
            seen.sequencer(SlotReport { slot: SLOT, cause: miss_cause, detail: "why".to_owned() });
            assert_eq!(seen.of(SLOT).reported_cause, Some((reason, "why".to_owned())));
        }
        let of_publisher = [
            (PublishMissCause::NotMined, MissReason::NotMined),
            (PublishMissCause::L1Down, MissReason::L1Down),
            (PublishMissCause::FeesAboveCap, MissReason::FeesAboveCap),
            (PublishMissCause::Failed, MissReason::PublishFailed),
            (PublishMissCause::Refused, MissReason::PublishFailed),
            (PublishMissCause::NoQuorum, MissReason::NoQuorum),
            (PublishMissCause::SignerFailed, MissReason::SignerFailed),
            (PublishMissCause::Late, MissReason::Late),
        ];
        for (miss_cause, reason) in of_publisher {
            let mut seen = ObservationLog::default();
            seen.publisher(PublishReport { slot: SLOT, cause: miss_cause, detail: "why".to_owned() });
            assert_eq!(seen.of(SLOT).reported_cause, Some((reason, "why".to_owned())));
        }
    }

    #[test]
    fn the_observation_log_stays_bounded_during_a_long_l1_outage() {
        let mut seen = ObservationLog::default();
        let silent = ClusterObservation {
            leader: Some(ReplicaId::new(1)),
            unfit: None,
            halted: None,
            exceeded_ceiling: None,
            open: true,
            l1_answers: false,
        };
        for slot in 1..=1_000 {
            seen.observe(Slot::new(slot), &silent);
        }
        assert_eq!(seen.slots.len(), MAX_TRACKED_SLOTS);
        let first = seen.of(Slot::new(1));
        assert_eq!((first.samples, first.l1_silent, first.leaders.len()), (872, 872, 1));
        assert_eq!((seen.of(Slot::new(872)), seen.of(Slot::new(0)).samples, seen.of(Slot::new(873)).samples), (first, 0, 1));
        seen.forget(Slot::new(872));
        assert_eq!((seen.of(Slot::new(872)).samples, seen.of(Slot::new(873)).samples), (0, 1));
    }

    #[test]
    fn a_report_of_lateness_does_not_overwrite_a_more_specific_miss_cause() {
        let mut seen = ObservationLog::default();
        let report = |miss_cause| SlotReport { slot: SLOT, cause: miss_cause, detail: String::new() };
        seen.sequencer(report(MissCause::Late));
        seen.sequencer(report(MissCause::L1Down));
        seen.sequencer(report(MissCause::Late));
        assert_eq!(seen.of(SLOT).reported_cause.unwrap().0, MissReason::L1Down);
        let published = |miss_cause| PublishReport { slot: SLOT, cause: miss_cause, detail: String::new() };
        seen.publisher(published(PublishMissCause::NotMined));
        seen.publisher(published(PublishMissCause::Late));
        seen.sequencer(report(MissCause::Late));
        assert_eq!(seen.of(SLOT).reported_cause.unwrap().0, MissReason::NotMined, "it was sent");
    }
}
