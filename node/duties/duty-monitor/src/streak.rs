//! Counts the slots in a row in which the cluster has missed a duty, so that the status can warn of them.
//!
//! Every replica reviews each finished slot by itself. Only the slot's leader knows why a duty was missed, or that the slot was
//! left empty on purpose, so the other replicas ask for that leader's tally. All replicas therefore show the same warning, and a
//! failover does not reset the count. The count is kept in memory only, and starts from zero in each process.
//!
//! The next duty may be days away, so a count is no longer shown an epoch after its last miss. A further miss continues it.

mod by_attester;
mod tally;
mod tracker;

use std::collections::VecDeque;

use alloy_primitives::Address;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::{MissReason, SlotDuties, StatusWarning, WarningCode};
use tokio::sync::watch;

use crate::missed::json_name;
pub(crate) use by_attester::SlotAttesters;
pub use by_attester::{AttesterCounts, AttesterCountsFeed};
pub(crate) use tally::{DutyCount, SecondOpinion, SlotReview, SlotTally};
pub(crate) use tracker::{ReviewSender, StreakTracker};

/// The number of slots in a row with a missed duty from which the status warns.
const WARNING_THRESHOLD: u64 = 3;

/// The explanations of the reasons that tend to persist. A record's own detail is not shown in the warning, because it may name
/// hosts and the warning is public.
const EXPLANATIONS: [(MissReason, &str); 16] = [
    (MissReason::SignerFailed, "a key or a remote signer gave no signature"),
    (MissReason::PublishFailed, "L1 refuses the transaction, the publisher cannot pay for it, or Ollin refused to sign it"),
    (MissReason::NotBuilt, "building failed, or the official node that began it has stopped"),
    (MissReason::InputChanged, "the parent checkpoint was lost, or L1 has changed"),
    (MissReason::NotMined, "the checkpoint did not reach L1 within its slot"),
    (MissReason::FeesAboveCap, "L1's fees are above the caps"),
    (MissReason::TooFewAttestations, "too few members of the committee attested"),
    (MissReason::NotProposable, "the rollup contract would not accept a proposal"),
    (MissReason::NoQuorum, "the cluster had no quorum"),
    (MissReason::Late, "the deadline had passed"),
    (MissReason::Unbound, "a key in the keystore was never added to the cluster"),
    (MissReason::NoP2p, "P2P_ENABLED is off"),
    (MissReason::NotHeard, "no replica received the proposal"),
    (MissReason::NotAsked, "no official node asked for it"),
    (MissReason::NotSigned, "an official node claimed it and did not sign"),
    (MissReason::LedElsewhere, "the replica that led gave no reason"),
];

/// A watch channel with the longest current [`MissStreak`] of any rollup, or `None` if no duty was missed since the last success or
/// the start, or for an epoch. Each rollup has its own count, so that the duties done on one cannot hide those missed on another.
pub type StreakFeed = watch::Receiver<Option<MissStreak>>;

/// A watch channel with the latest slots in which the cluster owed a duty, oldest first.
pub type LastDutiesFeed = watch::Receiver<VecDeque<SlotDuties>>;

/// The slots with a missed duty since the last slot in which all duties were done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissStreak {
    /// The number of those slots. A slot counts once, however many attesters missed a duty in it.
    pub slots: u64,
    /// The rollup of those slots, or `None` for the cluster's first rollup.
    later_rollup: Option<Address>,
    latest_slot: Slot,
    /// True if the latest missed duty was a proposal, and false if it was an attestation.
    is_proposal: bool,
    reason: MissReason,
    /// The replica whose list of missed duties has the details of the latest miss.
    recorded_by: ReplicaId,
}

impl MissStreak {
    /// Returns the streak after a slot with this `tally`, which replica `recorded_by` has made.
    ///
    /// A slot with any missed duty extends the streak, so that the attesters that work cannot hide an attester that does not. A
    /// slot in which nothing was owed changes nothing.
    fn after(before: Option<Self>, slot: Slot, tally: &SlotTally, recorded_by: ReplicaId) -> Option<Self> {
        let Some(reason) = tally.reason() else { return before.filter(|_| *tally == SlotTally::default()) };
        let slots = before.map_or(0, |streak| streak.slots).saturating_add(1);
        Some(Self { slots, later_rollup: None, latest_slot: slot, is_proposal: tally.proposals.missed > 0, reason, recorded_by })
    }

    /// Checks whether less than an epoch of `epoch_slots` has passed between the latest miss and the end of slot `finished`.
    fn is_recent(&self, finished: Slot, epoch_slots: u64) -> bool {
        finished.get().saturating_sub(self.latest_slot.get()) < epoch_slots
    }

    /// Returns the code of the latest miss's reason, as the manual lists it.
    pub fn reason_code(&self) -> String {
        json_name(self.reason)
    }

    /// Returns the status warning, or `None` while the streak is too short for one.
    pub fn warning(&self) -> Option<StatusWarning> {
        let Self { slots, latest_slot, recorded_by, .. } = self;
        let duty = if self.is_proposal { "a proposal" } else { "an attestation" };
        let explanation = EXPLANATIONS.iter().find(|(reason, _)| *reason == self.reason);
        let explanation = explanation.map(|(_, text)| format!(" ({text})")).unwrap_or_default();
        let flag = self.later_rollup.map(|rollup| format!(" --rollup {rollup}")).unwrap_or_default();
        let message = format!(
            "duties were missed in {slots} slots in a row, last {duty} in slot {latest_slot} with the reason {}{explanation}: run \
             `ollin duties missed{flag}` at replica {recorded_by}, and see docs/trouble.md#missed-duties",
            self.reason_code()
        );
        (*slots >= WARNING_THRESHOLD).then_some(StatusWarning { code: WarningCode::MissedDuties, message })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DONE: SlotTally = SlotTally {
        proposals: DutyCount { done: 0, missed: 0, reason: None },
        attestations: DutyCount { done: 1, missed: 0, reason: None },
    };

    fn warning_after(tallies: &[SlotTally]) -> Option<String> {
        let step = |streak, (slot, tally)| MissStreak::after(streak, Slot::new(slot), tally, ReplicaId::new(2));
        (1..).zip(tallies).fold(None, step)?.warning().map(|warning| warning.message)
    }

    #[test]
    fn three_misses_in_a_row_warn_with_the_latest_reason_until_a_duty_succeeds() {
        let [late, refused] = [MissReason::Late, MissReason::SignerFailed].map(SlotTally::missed_proposal);
        assert_eq!(warning_after(&[late, late]), None);
        assert_eq!(warning_after(&[late, late, DONE, late, late]), None);
        assert_eq!(warning_after(&[late, late, late, DONE]), None);
        assert_eq!(
            warning_after(&[late, late, refused]).unwrap(),
            "duties were missed in 3 slots in a row, last a proposal in slot 3 with the reason signer_failed (a key or a remote \
             signer gave no signature): run `ollin duties missed` at replica 2, and see docs/trouble.md#missed-duties"
        );
    }

    #[test]
    fn a_miss_streak_is_recent_until_an_epoch_after_its_latest_miss() {
        let missed = SlotTally::missed_proposal(MissReason::NotAsked);
        let after = |before, slot| MissStreak::after(before, Slot::new(slot), &missed, ReplicaId::new(1));
        let streak = after(after(None, 90), 100).unwrap();
        assert_eq!([100, 131, 132].map(|slot| streak.is_recent(Slot::new(slot), 32)), [true, true, false]);
    }

    #[test]
    fn a_slot_without_duties_neither_extends_nor_ends_a_miss_streak() {
        let (missed, free) = (SlotTally::missed_proposal(MissReason::NotMined), SlotTally::default());
        assert_eq!(warning_after(&[missed, free, free, missed, free]), None);
        assert!(warning_after(&[missed, free, missed, free, missed, free]).is_some());
    }

    #[test]
    fn a_miss_streak_counts_each_slot_once_even_if_only_one_attester_misses() {
        let attested =
            |done, missed| SlotTally { attestations: DutyCount { done, missed, reason: Some(MissReason::Failover) }, ..DONE };
        assert_eq!(warning_after(&[attested(0, 48)]), None);
        assert!(warning_after(&[attested(47, 1); 3]).unwrap().contains("an attestation in slot 3 with the reason failover: run"));
    }
}
