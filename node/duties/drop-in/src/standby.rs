//! Decides which official nodes are on standby, so that a healthy node builds the slot even if an unhealthy one is faster.
//!
//! A node on standby attests as usual, and its claims for block 0 and for votes wait for another node (`delay`). The decision
//! rests on the signing log and on the requests that the replicas have received and exchanged (`sightings`), and on what has
//! reached L1 (`landing`). A single claim also waits if it seems to build on an outdated parent (`parent`). A wrong decision
//! costs building time only.

mod delay;
mod landing;
#[cfg(test)]
mod model;
mod parent;
mod sightings;
#[cfg(test)]
mod tests;

use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::{DropIn, Duty, DutyKind, DutyRecord, NodeId};
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;

pub use delay::NodeTimetable;
pub(crate) use delay::{ClaimDelay, DelayStep};
pub(crate) use landing::{LandingFacts, Landings};
pub(crate) use parent::FirstBlockClaim;
pub(crate) use sightings::{AttestationRecord, NodeIdentity, Sightings};

/// The number of past slots in which a node must have completed an attestation, if there was one to complete.
const ATTESTATION_SLOTS: u64 = 4;
/// The number of past slots that are searched for the last slot that a node has built.
const BUILDING_SLOTS: u64 = 64;
/// The maximum number of first blocks that are read for a slot. Honest nodes claim one.
const MAX_FIRST_BLOCKS: usize = 8;

/// The state of one rollup at one moment, from which its nodes are judged.
pub(crate) struct StandbyCheck<'a, H> {
    pub(crate) history: &'a H,
    pub(crate) schedule: Schedule,
    pub(crate) family: Family,
    pub(crate) timetable: NodeTimetable,
    /// The time since the Unix epoch.
    pub(crate) now: Duration,
}

/// The reason why an official node is on standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StandbyReason {
    #[error("it is drained: `ollin node drain NAME --undo` ends that")]
    Drained,
    #[error("it has completed no recent attestation, although another node attested in slot {0}: check its peers and its sync")]
    NotAttesting(Slot),
    #[error("slot {0}, which it built last, has ended without a signed bundle: check its peers and its log")]
    UnfinishedSlot(Slot),
    #[error(
        "slot {0}, which it built last, did not reach L1: check its log, its L1 endpoints, and its publishers' funds and nonces"
    )]
    NotLanded(Slot),
    #[error(transparent)]
    CannotWork(crate::NodeProblem),
    /// This reason applies to one claim of block 0, so the status never shows it.
    #[error("it seems to have missed the checkpoint of slot {0}, and to build on an older one")]
    OutdatedParent(Slot),
}

/// The queries of one rollup's signing log that decide on standby.
pub(crate) trait DutyHistory {
    fn is_drained(&self, node: &NodeId) -> bool;
    fn record(&self, duty: &Duty) -> Option<DutyRecord>;
    fn first_blocks(&self, slot: Slot) -> Vec<(Duty, DutyRecord)>;
    fn has_proposed_checkpoint(&self, slot: Slot) -> bool;

    /// Checks whether the slot has a proposer outside this cluster. Only then does an attestation show that a node is healthy:
    /// in our own slots, the builder attests without having received anything, and the other nodes do not attest.
    fn has_other_proposer(&self, slot: Slot) -> bool {
        self.first_blocks(slot).is_empty()
    }
}

impl<H: DutyHistory> StandbyCheck<'_, H> {
    /// Returns the reason why `node` is on standby for the duties of `proposer`, if there is one.
    pub(crate) fn reason(
        &self,
        node: &NodeIdentity,
        proposer: Address,
        seen: Option<AttestationRecord>,
    ) -> Option<StandbyReason> {
        if self.history.is_drained(&node.id) {
            return Some(StandbyReason::Drained);
        }
        let building = self.schedule.slot_of_next_block(self.now.as_secs())?.saturating_add(self.family.slots_ahead());
        let missed = seen.and_then(|seen| self.missed_attestation(building, proposer, seen)).map(StandbyReason::NotAttesting);
        missed.or_else(|| self.unfinished_slot(building, node).map(StandbyReason::UnfinishedSlot))
    }

    /// Returns a recent slot in which another node has attested, if the node has completed no attestation recently.
    ///
    /// Only the attestations of `proposer` count, because the node may not hold the cluster's other keys. A proposer is in the
    /// committee, so it attests in every slot of its epoch.
    fn missed_attestation(&self, building: Slot, proposer: Address, seen: AttestationRecord) -> Option<Slot> {
        let earliest = building.saturating_sub(ATTESTATION_SLOTS);
        if seen.last_completed >= Some(earliest) {
            return None;
        }
        // A node need not have attested before it started, and a slower node gets a third of a slot to follow the fastest.
        let latest = self.now.saturating_sub(Duration::from_secs(self.schedule.slot_duration) / 3);
        let due_ms = seen.first_heard.as_millis()..=latest.as_millis();
        (earliest.get()..building.get()).rev().map(Slot::new).find(|&slot| {
            let record = self.history.record(&Duty { slot, kind: DutyKind::Attestation, attester: proposer });
            let holder = record.filter(|record| record.signature.is_some()).and_then(|record| record.holder);
            holder.is_some_and(|holder| due_ms.contains(&u128::from(holder.since_ms))) && self.history.has_other_proposer(slot)
        })
    }

    /// Returns the last slot that the node has built, if it has ended without a signed bundle. A slot that the node may still
    /// finish is passed over.
    fn unfinished_slot(&self, building: Slot, node: &NodeIdentity) -> Option<Slot> {
        let slots = (building.saturating_sub(BUILDING_SLOTS).get()..=building.get()).rev().map(Slot::new);
        let first_blocks = slots.flat_map(|slot| self.history.first_blocks(slot));
        for (block, _) in first_blocks.filter(|(_, record)| record.holder.as_ref().is_some_and(|holder| node.is(holder))) {
            if self.has_bundle(block) {
                return None;
            }
            if self.schedule.slot_end(block.slot) <= self.now.as_secs() {
                return Some(block.slot);
            }
        }
        None
    }
}

impl StandbyReason {
    pub(crate) const fn is_shown_by_log(self) -> bool {
        match self {
            Self::Drained | Self::NotAttesting(_) | Self::UnfinishedSlot(_) | Self::NotLanded(_) | Self::OutdatedParent(_) => {
                true
            }
            Self::CannotWork(_) => false,
        }
    }

    /// Returns the code under which the status and the metrics show this reason.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Drained => "drained",
            Self::NotAttesting(_) => "not_attesting",
            Self::UnfinishedSlot(_) => "unfinished_slot",
            Self::NotLanded(_) => "not_landed",
            Self::CannotWork(_) => "cannot_work",
            Self::OutdatedParent(_) => "outdated_parent",
        }
    }
}

impl DutyHistory for DropIn {
    fn is_drained(&self, node: &NodeId) -> bool {
        Self::is_drained(self, node)
    }

    fn record(&self, duty: &Duty) -> Option<DutyRecord> {
        Self::record(self, duty)
    }

    fn first_blocks(&self, slot: Slot) -> Vec<(Duty, DutyRecord)> {
        self.records_of(slot, DutyKind::FIRST_BLOCK, MAX_FIRST_BLOCKS)
    }

    fn has_proposed_checkpoint(&self, slot: Slot) -> bool {
        DutyKind::ALL.into_iter().any(|kind| kind.shows_proposed_checkpoint() && !self.records_of(slot, kind, 1).is_empty())
    }
}
