//! Collects this process's observations during recent slots, which later explain why a duty was missed.

use std::collections::BTreeMap;

use ollin_guard::Refusal;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_publisher::{PublishHindrance, PublishReport};
use ollin_schema::view::MissReason;
use ollin_sequencer::{Hindrance, SlotReport};
use ollin_validator::{Obstacle, Unattested};

/// The maximum number of unevaluated slots whose observations are kept separately. Observations of older slots are merged into
/// one total.
const SLOTS: usize = 128;

/// One sample of the state of the cluster and L1.
#[derive(Clone, Debug)]
pub(super) struct Look {
    pub(super) leader: Option<ReplicaId>,
    pub(super) unfit: Option<String>,
    pub(super) halted: Option<String>,
    pub(super) open: bool,
    pub(super) l1_answers: bool,
}

/// The observations collected during one slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SlotSeen {
    /// The number of samples taken during the slot. It is zero if this process was not running.
    pub(super) looks: u32,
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
    /// The latest problem that the sequencer or the publisher reported for the slot.
    pub(super) hindrance: Option<(MissReason, String)>,
    /// The reason why the validator did not attest another proposer's checkpoint.
    pub(super) unattested: Option<(MissReason, String)>,
}

/// The observations of all slots that have not been evaluated yet.
#[derive(Debug, Default)]
pub(super) struct Seen {
    slots: BTreeMap<Slot, SlotSeen>,
    /// The first slot, last slot and merged observations of the slots evicted from `slots`. This is used only when a long L1
    /// outage delays evaluation.
    earlier: Option<(Slot, Slot, SlotSeen)>,
}

impl SlotSeen {
    fn add(&mut self, later: Self) {
        let Self { looks, leaderless, unfit, unfit_for, l1_silent, sealed, leaders, halted, hindrance, unattested } = later;
        self.looks = self.looks.saturating_add(looks);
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
        self.hindrance = hindrance.or(self.hindrance.take());
        self.unattested = unattested.or(self.unattested.take());
    }
}

impl Seen {
    pub(super) fn look(&mut self, slot: Slot, look: &Look) {
        let seen = self.slot(slot);
        seen.looks += 1;
        if let Some(reasons) = &look.unfit {
            seen.unfit += 1;
            seen.unfit_for.clone_from(reasons);
        }
        seen.l1_silent += u32::from(!look.l1_answers);
        seen.sealed += u32::from(!look.open);
        seen.halted.clone_from(&look.halted);
        match look.leader {
            None => seen.leaderless += 1,
            Some(leader) if seen.leaders.last() != Some(&leader) => seen.leaders.push(leader),
            Some(_) => {}
        }
    }

    pub(super) fn sequencer(&mut self, report: SlotReport) {
        let reason = match report.hindrance {
            Hindrance::L1Behind => MissReason::L1Behind,
            Hindrance::L1Down => MissReason::L1Down,
            Hindrance::NotProposable => MissReason::NotProposable,
            Hindrance::HandingOver => MissReason::Failover,
            Hindrance::NoQuorum => MissReason::NoQuorum,
            Hindrance::Halted => MissReason::Halted,
            Hindrance::Late => MissReason::Late,
            Hindrance::NothingToBuild => MissReason::NothingToBuild,
            Hindrance::NotBuilt => MissReason::NotBuilt,
            Hindrance::InputChanged => MissReason::InputChanged,
            Hindrance::TooFewAttestations => MissReason::TooFewAttestations,
            Hindrance::SignerFailed => MissReason::SignerFailed,
            Hindrance::Refused(refusal) => of_refusal(&refusal),
        };
        self.state(report.slot, reason, report.detail);
    }

    pub(super) fn validator(&mut self, Unattested { slot, obstacle }: Unattested) {
        let reason = match &obstacle {
            Obstacle::CommitteeUnread => MissReason::L1Down,
            Obstacle::HatchOpen => MissReason::NotProposable,
            Obstacle::CheckpointNotHeard { .. } | Obstacle::BlockNotHeard(_) => MissReason::NotHeard,
            Obstacle::TransactionsMissing(_) => MissReason::TransactionsMissing,
            Obstacle::ParentUnknown(_) => MissReason::L1Behind,
            Obstacle::NotExecuted { .. } => MissReason::Late,
            Obstacle::Invalid(_) => MissReason::InvalidProposal,
            Obstacle::NoQuorum(_) => MissReason::NoQuorum,
            Obstacle::Refused(refusal) => of_refusal(refusal),
            Obstacle::SignerFailed(_) => MissReason::SignerFailed,
        };
        self.slot(slot).unattested = Some((reason, obstacle.to_string()));
    }

    pub(super) fn publisher(&mut self, report: PublishReport) {
        let reason = match report.hindrance {
            PublishHindrance::NotMined => MissReason::NotMined,
            PublishHindrance::L1Down => MissReason::L1Down,
            PublishHindrance::FeesAboveCap => MissReason::FeesAboveCap,
            PublishHindrance::Failed | PublishHindrance::Refused => MissReason::PublishFailed,
            PublishHindrance::NoQuorum => MissReason::NoQuorum,
            PublishHindrance::SignerFailed => MissReason::SignerFailed,
            PublishHindrance::Late => MissReason::Late,
        };
        self.state(report.slot, reason, report.detail);
    }

    /// Records a reported problem for `slot`. A `Late` report does not overwrite an earlier report, because the earlier problem
    /// is what caused the delay.
    fn state(&mut self, slot: Slot, reason: MissReason, detail: String) {
        let seen = self.slot(slot);
        if reason != MissReason::Late || seen.hindrance.is_none() {
            seen.hindrance = Some((reason, detail));
        }
    }

    pub(super) fn of(&self, slot: Slot) -> SlotSeen {
        let earlier = self.earlier.as_ref().filter(|(first, last, _)| (*first..=*last).contains(&slot)).map(|(.., seen)| seen);
        self.slots.get(&slot).or(earlier).cloned().unwrap_or_default()
    }

    /// Drops the observations of `slot` and all earlier slots.
    pub(super) fn forget(&mut self, slot: Slot) {
        self.slots.retain(|seen, _| *seen > slot);
        self.earlier = self.earlier.take().filter(|(_, last, _)| *last > slot);
    }

    fn slot(&mut self, slot: Slot) -> &mut SlotSeen {
        while self.slots.len() >= SLOTS && !self.slots.contains_key(&slot) {
            let Some((oldest, seen)) = self.slots.pop_first() else { break };
            let (_, last, all) = self.earlier.get_or_insert_with(|| (oldest, oldest, SlotSeen::default()));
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
    fn every_obstacle_has_its_reason() {
        let duty = Duty { slot: SLOT, kind: DutyKind::CheckpointProposal, attester: Address::ZERO };
        let root = SigningRoot::new(B256::ZERO);
        let refused = |refusal| Hindrance::Refused(refusal);
        let of_sequencer = [
            (Hindrance::L1Behind, MissReason::L1Behind),
            (Hindrance::L1Down, MissReason::L1Down),
            (Hindrance::NotProposable, MissReason::NotProposable),
            (Hindrance::HandingOver, MissReason::Failover),
            (Hindrance::NoQuorum, MissReason::NoQuorum),
            (Hindrance::Halted, MissReason::Halted),
            (Hindrance::Late, MissReason::Late),
            (Hindrance::NothingToBuild, MissReason::NothingToBuild),
            (Hindrance::NotBuilt, MissReason::NotBuilt),
            (Hindrance::InputChanged, MissReason::InputChanged),
            (Hindrance::TooFewAttestations, MissReason::TooFewAttestations),
            (Hindrance::SignerFailed, MissReason::SignerFailed),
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
        for (hindrance, reason) in of_sequencer {
            let mut seen = Seen::default();
            seen.sequencer(SlotReport { slot: SLOT, hindrance, detail: "why".to_owned() });
            assert_eq!(seen.of(SLOT).hindrance, Some((reason, "why".to_owned())));
        }
        let of_publisher = [
            (PublishHindrance::NotMined, MissReason::NotMined),
            (PublishHindrance::L1Down, MissReason::L1Down),
            (PublishHindrance::FeesAboveCap, MissReason::FeesAboveCap),
            (PublishHindrance::Failed, MissReason::PublishFailed),
            (PublishHindrance::Refused, MissReason::PublishFailed),
            (PublishHindrance::NoQuorum, MissReason::NoQuorum),
            (PublishHindrance::SignerFailed, MissReason::SignerFailed),
            (PublishHindrance::Late, MissReason::Late),
        ];
        for (hindrance, reason) in of_publisher {
            let mut seen = Seen::default();
            seen.publisher(PublishReport { slot: SLOT, hindrance, detail: "why".to_owned() });
            assert_eq!(seen.of(SLOT).hindrance, Some((reason, "why".to_owned())));
        }
    }

    #[test]
    fn a_long_silence_of_l1_is_remembered_in_bounded_space() {
        let mut seen = Seen::default();
        let silent = Look { leader: Some(ReplicaId::new(1)), unfit: None, halted: None, open: true, l1_answers: false };
        for slot in 1..=1_000 {
            seen.look(Slot::new(slot), &silent);
        }
        assert_eq!(seen.slots.len(), SLOTS);
        let first = seen.of(Slot::new(1));
        assert_eq!((first.looks, first.l1_silent, first.leaders.len()), (872, 872, 1));
        assert_eq!((seen.of(Slot::new(872)), seen.of(Slot::new(0)).looks, seen.of(Slot::new(873)).looks), (first, 0, 1));
        seen.forget(Slot::new(872));
        assert_eq!((seen.of(Slot::new(872)).looks, seen.of(Slot::new(873)).looks), (0, 1));
    }

    #[test]
    fn what_kept_a_slot_waiting_is_told_and_not_that_it_then_was_late() {
        let mut seen = Seen::default();
        let report = |hindrance| SlotReport { slot: SLOT, hindrance, detail: String::new() };
        seen.sequencer(report(Hindrance::Late));
        seen.sequencer(report(Hindrance::L1Down));
        seen.sequencer(report(Hindrance::Late));
        assert_eq!(seen.of(SLOT).hindrance.unwrap().0, MissReason::L1Down);
        let published = |hindrance| PublishReport { slot: SLOT, hindrance, detail: String::new() };
        seen.publisher(published(PublishHindrance::NotMined));
        seen.publisher(published(PublishHindrance::Late));
        seen.sequencer(report(Hindrance::Late));
        assert_eq!(seen.of(SLOT).hindrance.unwrap().0, MissReason::NotMined, "it was sent");
    }
}
