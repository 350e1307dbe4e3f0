//! The tally of one slot's duties, and the rules by which a replica weighs its own tally against those of other replicas. This
//! module does no IO.

use std::collections::BTreeMap;

use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::MissReason;
use serde::{Deserialize, Serialize};

use super::SlotAttesters;

/// The reasons which only say that the replica does not know the cause of a miss.
const VAGUE_REASONS: [MissReason; 3] = [MissReason::LedElsewhere, MissReason::Failover, MissReason::NotRunning];

/// The numbers of the duties that the cluster owed in one slot. Replicas send it to each other, so its fields never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlotTally {
    pub(crate) proposals: DutyCount,
    pub(crate) attestations: DutyCount,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DutyCount {
    pub(crate) done: u64,
    pub(crate) missed: u64,
    /// The reason for the first of the missed duties, or `None` if none was missed.
    pub(crate) reason: Option<MissReason>,
}

/// This replica's tally of a slot, with the replicas that are asked for their own tallies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SlotReview {
    pub(crate) slot: Slot,
    pub(crate) tally: SlotTally,
    pub(crate) attesters: SlotAttesters,
    pub(crate) second_opinion: SecondOpinion,
}

/// The replicas that are asked for their tally of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SecondOpinion {
    Nobody,
    /// The replicas that led during the slot are asked, because they performed the duties of native attesters.
    Leaders {
        latest_first: Vec<ReplicaId>,
        /// True if the missed proposal must not count unless one of those leaders confirms it.
        may_be_empty_on_purpose: bool,
    },
    /// All replicas are asked, because no official node requested the proposal, and any replica may have heard from a node.
    Everybody,
}

/// The tally of each replica that was asked, or `None` for a replica that gave none.
pub(super) type Opinions = BTreeMap<ReplicaId, Option<SlotTally>>;

impl SlotTally {
    pub(crate) fn missed_proposal(reason: MissReason) -> Self {
        Self { proposals: DutyCount { done: 0, missed: 1, reason: Some(reason) }, attestations: DutyCount::default() }
    }

    /// Returns the reason for the missed proposal, or else for the first missed attestation.
    pub(crate) fn reason(&self) -> Option<MissReason> {
        self.proposals.reason.or(self.attestations.reason)
    }

    fn without_proposal(self) -> Self {
        Self { proposals: DutyCount::default(), ..self }
    }
}

impl SlotReview {
    /// Returns the tally that counts, with the replica that made it. `own` is the replica that made this review.
    pub(super) fn conclude(&self, own: ReplicaId, opinions: &Opinions) -> (SlotTally, ReplicaId) {
        match &self.second_opinion {
            SecondOpinion::Nobody => (self.tally, own),
            SecondOpinion::Everybody => {
                let is_confirmed = opinions.values().all(|tally| tally.is_some_and(|tally| tally.proposals.missed > 0));
                (if is_confirmed { self.tally } else { self.tally.without_proposal() }, own)
            }
            SecondOpinion::Leaders { latest_first, may_be_empty_on_purpose } => {
                let tally_of = |leader| if leader == own { Some(self.tally) } else { opinions.get(&leader).copied().flatten() };
                let mut told = latest_first.iter().filter_map(|leader| Some((tally_of(*leader)?, *leader)));
                let conclusive = told.find(|(tally, _)| tally.reason().is_none_or(|reason| !VAGUE_REASONS.contains(&reason)));
                conclusive.unwrap_or((if *may_be_empty_on_purpose { self.tally.without_proposal() } else { self.tally }, own))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: ReplicaId = ReplicaId::new(1);
    const TWO: ReplicaId = ReplicaId::new(2);
    const THREE: ReplicaId = ReplicaId::new(3);

    fn review(reason: MissReason, second_opinion: SecondOpinion) -> SlotReview {
        SlotReview {
            slot: Slot::new(7),
            tally: SlotTally::missed_proposal(reason),
            attesters: SlotAttesters::default(),
            second_opinion,
        }
    }

    fn led_by(latest_first: &[ReplicaId], may_be_empty_on_purpose: bool) -> SecondOpinion {
        SecondOpinion::Leaders { latest_first: latest_first.to_vec(), may_be_empty_on_purpose }
    }

    #[test]
    fn a_follower_adopts_the_leaders_slot_tally() {
        let follower = review(MissReason::LedElsewhere, led_by(&[TWO], false));
        for told in [SlotTally::missed_proposal(MissReason::SignerFailed), SlotTally::default()] {
            assert_eq!(follower.conclude(ONE, &[(TWO, Some(told))].into()), (told, TWO));
        }
    }

    #[test]
    fn after_a_failover_the_tally_comes_from_the_latest_leader_that_knows_the_cause() {
        let [vague, known] = [MissReason::Failover, MissReason::NotMined].map(SlotTally::missed_proposal);
        let (free, third) = (SlotTally::default(), review(MissReason::Failover, led_by(&[THREE, TWO], false)));
        assert_eq!(third.conclude(ONE, &[(TWO, Some(free)), (THREE, Some(known))].into()), (known, THREE));
        assert_eq!(third.conclude(ONE, &[(TWO, Some(free)), (THREE, Some(vague))].into()), (free, TWO));
        let successor = review(MissReason::NotMined, led_by(&[ONE, TWO], true));
        assert_eq!(successor.conclude(ONE, &[(TWO, None)].into()), (known, ONE));
    }

    #[test]
    fn without_the_leaders_tally_a_miss_counts_unless_the_slot_may_be_empty_on_purpose() {
        let silent = [(TWO, None)].into();
        let sure = review(MissReason::LedElsewhere, led_by(&[TWO], false));
        assert_eq!(sure.conclude(ONE, &silent), (sure.tally, ONE));
        assert_eq!(review(MissReason::LedElsewhere, led_by(&[TWO], true)).conclude(ONE, &silent), (SlotTally::default(), ONE));
    }

    #[test]
    fn an_unrequested_proposal_counts_as_missed_only_if_every_replica_agrees() {
        let unasked = review(MissReason::NotAsked, SecondOpinion::Everybody);
        let concluded = |third| unasked.conclude(ONE, &[(TWO, Some(unasked.tally)), (THREE, third)].into()).0;
        assert_eq!(concluded(Some(unasked.tally)), unasked.tally);
        assert_eq!(concluded(Some(SlotTally::default())), SlotTally::default());
        assert_eq!(concluded(None), SlotTally::default());
    }

    #[test]
    fn a_missed_attestation_keeps_its_own_reason_when_the_slots_proposal_does_not_count() {
        let mut both = review(MissReason::NotAsked, SecondOpinion::Everybody);
        both.tally.attestations = DutyCount { done: 0, missed: 1, reason: Some(MissReason::NotSigned) };
        assert_eq!(both.conclude(ONE, &[(TWO, None)].into()).0.reason(), Some(MissReason::NotSigned));
    }
}
