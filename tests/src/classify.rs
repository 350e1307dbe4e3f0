//! Classifies each slot of a test run as published on L1, excusably missed during a failover, or lost.

use std::collections::{BTreeMap, BTreeSet};

use ollin_chaos::{Emitted, OutletHistory};

use crate::chain::LandedCheckpoint;
use crate::clock::SlotClock;

/// A period in which the cluster had no active leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderlessPeriod {
    /// The time at which the leader was killed or paused, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// The time at which another replica was first seen as the active leader, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

/// The facts about one slot that the harness can observe from L1, outlet records and failpoints.
#[derive(Clone, Copy, Debug)]
pub struct SlotEvidence {
    pub slot: u64,
    /// The number of the L1 block that contains the slot's checkpoint, if it was published.
    pub l1_block: Option<u64>,
    /// True if a duty of the slot is known to have been claimed. The evidence is either an entry in an outlet record or a replica
    /// reaching a failpoint that follows a claim.
    pub claimed: bool,
}

/// Returns a verdict (landed, excused or lost) for every slot from `first` to `last` inclusive. It is based on the outlet records
/// in `history`, the checkpoints on L1, and the periods without a leader (`gaps`).
pub fn verdicts(
    (first, last): (u64, u64),
    history: &OutletHistory,
    landed: &BTreeMap<u64, LandedCheckpoint>,
    gaps: &[LeaderlessPeriod],
    clock: &SlotClock,
) -> Vec<(u64, SlotVerdict)> {
    let claimed: BTreeSet<u64> = history.emissions.iter().map(|one| slot_of(&one.emitted)).collect();
    let judge = |slot| {
        let facts =
            SlotEvidence { slot, l1_block: landed.get(&slot).map(LandedCheckpoint::l1_block), claimed: claimed.contains(&slot) };
        (slot, SlotVerdict::of(facts, gaps, clock))
    };
    (first..=last).map(judge).collect()
}

pub fn slot_of(emitted: &Emitted) -> u64 {
    match emitted {
        Emitted::Signature(signature) => signature.key.duty.slot.get(),
        Emitted::Transaction(transaction) => transaction.slot.get(),
    }
}

/// The harness's verdict on whether the cluster published a slot's checkpoint when it should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotVerdict {
    /// The slot's checkpoint was published in the L1 block with this number.
    Landed(u64),
    /// The slot was missed, but excusably. Nothing was claimed for it, and no leader was active at the deadline for starting its
    /// checkpoint.
    Excused,
    /// The slot's checkpoint should be on L1 but is not.
    Lost,
}

impl SlotVerdict {
    /// Decides whether a slot landed on L1, was excusably missed, or was lost. `gaps` lists all periods of the test run without
    /// an active leader.
    pub fn of(facts: SlotEvidence, gaps: &[LeaderlessPeriod], clock: &SlotClock) -> Self {
        if let Some(l1_block) = facts.l1_block {
            return Self::Landed(l1_block);
        }
        let Some(deadline_ms) = clock.initialize_deadline_ms(facts.slot) else {
            return Self::Excused;
        };
        // A gap excuses the slot only if it spans the deadline. A leader that was killed after the deadline had time to claim the
        // slot.
        let leaderless = gaps.iter().any(|gap| gap.from_ms < deadline_ms && gap.until_ms > deadline_ms);
        if !facts.claimed && leaderless { Self::Excused } else { Self::Lost }
    }
}

impl std::fmt::Display for SlotVerdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Landed(l1_block) => write!(f, "landed in {l1_block}"),
            Self::Excused => f.write_str("not ours to keep"),
            Self::Lost => f.write_str("LOST"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLOCK: SlotClock = SlotClock { genesis_time: 1_000, slot_duration: 12, ethereum_slot_duration: 1 };

    fn verdict(l1_block: Option<u64>, claimed: bool, gap: Option<(u64, u64)>) -> SlotVerdict {
        let deadline = CLOCK.initialize_deadline_ms(5).unwrap();
        let gaps: Vec<LeaderlessPeriod> = gap
            .map(|(before, after)| LeaderlessPeriod { from_ms: deadline - before, until_ms: deadline + after })
            .into_iter()
            .collect();
        SlotVerdict::of(SlotEvidence { slot: 5, l1_block, claimed }, &gaps, &CLOCK)
    }

    #[test]
    fn a_slot_with_a_checkpoint_on_l1_counts_as_landed_even_during_a_failover() {
        assert_eq!(verdict(Some(77), false, Some((500, 500))), SlotVerdict::Landed(77));
    }

    #[test]
    fn a_slot_missed_without_a_failover_counts_as_lost() {
        assert_eq!(verdict(None, false, None), SlotVerdict::Lost);
    }

    #[test]
    fn an_unclaimed_slot_missed_with_no_leader_at_its_deadline_is_excused() {
        assert_eq!(verdict(None, false, Some((500, 500))), SlotVerdict::Excused);
    }

    #[test]
    fn a_claimed_slot_missed_with_no_leader_at_its_deadline_counts_as_lost() {
        assert_eq!(verdict(None, true, Some((500, 500))), SlotVerdict::Lost);
    }

    #[test]
    fn a_missed_slot_counts_as_lost_if_a_leader_returned_before_its_deadline() {
        let deadline = CLOCK.initialize_deadline_ms(5).unwrap();
        let gaps = [LeaderlessPeriod { from_ms: deadline - 900, until_ms: deadline - 1 }];
        let facts = SlotEvidence { slot: 5, l1_block: None, claimed: false };
        assert_eq!(SlotVerdict::of(facts, &gaps, &CLOCK), SlotVerdict::Lost);
    }
}
