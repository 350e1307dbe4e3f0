//! Decides for scenarios and drills whether a slot was published on L1, missed for a reason that the test accepts, or lost.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ollin_chaos::{Emitted, OutletHistory};

use crate::chain::LandedCheckpoint;
use crate::clock::SlotClock;
use crate::drop_in::SlotRoutine;

/// The length below which a disruption explains no slot, in milliseconds. A successor must then still finish the slot.
const HARMLESS_MS: u64 = 500;

/// A period in which the cluster had no active leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderlessPeriod {
    /// The time at which the leader was killed or paused, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// The time at which another replica was first seen as the active leader, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

/// A period in which an injected fault kept the cluster from working, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub struct Disruption {
    pub from_ms: u64,
    pub until_ms: u64,
}

/// The periods of a test run that can account for a missed slot.
#[derive(Clone, Copy, Debug)]
pub struct Outages<'a> {
    pub leaderless: &'a [LeaderlessPeriod],
    pub disruptions: &'a [Disruption],
}

impl<'a> Outages<'a> {
    /// Returns the outages of a test that accepts no disruption, so that every slot that a leader could start must land.
    pub const fn only_leaderless(leaderless: &'a [LeaderlessPeriod]) -> Self {
        Self { leaderless, disruptions: &[] }
    }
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

/// Returns a verdict for every slot from `first` to `last` inclusive, from the outlet records in `history` and the checkpoints on L1.
pub fn verdicts(
    (first, last): (u64, u64),
    history: &OutletHistory,
    landed: &BTreeMap<u64, LandedCheckpoint>,
    outages: Outages<'_>,
    clock: &SlotClock,
) -> Vec<(u64, SlotVerdict)> {
    let claimed: BTreeSet<u64> = history.emissions.iter().map(|one| slot_of(&one.emitted)).collect();
    let judge = |slot| {
        let facts =
            SlotEvidence { slot, l1_block: landed.get(&slot).map(LandedCheckpoint::l1_block), claimed: claimed.contains(&slot) };
        (slot, SlotVerdict::of(facts, outages, clock))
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
    /// A test node has signed all duties of the slot in time. Test nodes do not publish.
    Signed,
    /// The slot was missed, but excusably. Nothing was claimed for it, and no leader was active at the deadline for starting its
    /// checkpoint.
    Excused,
    /// The slot was missed during a disruption that overlaps the time in which it was built and published.
    Disrupted,
    /// The slot's checkpoint should be on L1 but is not.
    Lost,
}

impl SlotVerdict {
    /// Classifies one slot.
    pub fn of(facts: SlotEvidence, outages: Outages<'_>, clock: &SlotClock) -> Self {
        if let Some(l1_block) = facts.l1_block {
            return Self::Landed(l1_block);
        }
        let Some(deadline_ms) = clock.initialize_deadline_ms(facts.slot) else {
            return Self::Excused;
        };
        // A gap excuses the slot only if it spans the deadline. A leader that was killed after the deadline had time to claim the
        // slot.
        let leaderless = outages.leaderless.iter().any(|gap| gap.from_ms < deadline_ms && gap.until_ms > deadline_ms);
        if !facts.claimed && leaderless {
            return Self::Excused;
        }
        Self::of_missed_slot(clock.build_start_ms(facts.slot)..clock.slot_end(facts.slot) * 1000, outages)
    }

    /// Classifies one slot in drop-in mode, in which test nodes have signed the `completed` slots. Their claims wait for a new leader,
    /// so a time without one excuses nothing by itself.
    pub fn of_signed_slot(slot: u64, completed: &BTreeSet<u64>, outages: Outages<'_>, clock: &SlotClock) -> Self {
        let work_ms = SlotRoutine::start_ms(clock, slot)..SlotRoutine::deadline_ms(clock, slot);
        if completed.contains(&slot) { Self::Signed } else { Self::of_missed_slot(work_ms, outages) }
    }

    fn of_missed_slot(work_ms: Range<u64>, outages: Outages<'_>) -> Self {
        let is_disrupted = outages.disruptions.iter().any(|period| {
            period.from_ms < work_ms.end
                && period.until_ms > work_ms.start
                && period.until_ms.saturating_sub(period.from_ms) >= HARMLESS_MS
        });
        if is_disrupted { Self::Disrupted } else { Self::Lost }
    }
}

impl std::fmt::Display for SlotVerdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Landed(l1_block) => write!(f, "landed in {l1_block}"),
            Self::Signed => f.write_str("signed in time"),
            Self::Excused => f.write_str("missed while no replica led"),
            Self::Disrupted => f.write_str("lost to the injected fault"),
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
        SlotVerdict::of(SlotEvidence { slot: 5, l1_block, claimed }, Outages::only_leaderless(&gaps), &CLOCK)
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
        assert_eq!(SlotVerdict::of(facts, Outages::only_leaderless(&gaps), &CLOCK), SlotVerdict::Lost);
    }

    fn disrupted_slots(from_ms: u64, until_ms: u64) -> Vec<u64> {
        let clock = SlotClock { genesis_time: 0, slot_duration: 6, ethereum_slot_duration: 1 };
        let outages = Outages { leaderless: &[], disruptions: &[Disruption { from_ms, until_ms }] };
        let verdict = |slot| SlotVerdict::of(SlotEvidence { slot, l1_block: None, claimed: true }, outages, &clock);
        (1..10).filter(|slot| verdict(*slot) == SlotVerdict::Disrupted).collect()
    }

    #[test]
    fn a_disruption_explains_only_the_missed_slots_that_were_built_during_it() {
        assert_eq!(disrupted_slots(13_000, 14_000), [2]);
        assert_eq!(disrupted_slots(13_000, 17_500), [2, 3], "slot 3 is built from one L1 slot before its start");
    }

    #[test]
    fn a_disruption_of_150_ms_explains_no_missed_slot() {
        assert_eq!(disrupted_slots(13_000, 13_150), [0; 0]);
    }
}
