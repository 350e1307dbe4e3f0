//! Judges each node by whether the last checkpoint that it has built is on L1. A node with a stuck nonce, or with an endpoint that
//! drops blobs, signs all duties of its slots and lands none.
//!
//! The record does not expire, because an operator may propose only once a day. It stays empty until a slot is lost.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_consensus::{Duty, DutyKind, LoginName};
use ollin_link::ServiceId;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::{DutyHistory, NodeIdentity, StandbyCheck, StandbyReason};
use crate::exchange::SharedRecord;
use crate::node_events::NodeEvents;

/// The number of past slots that are judged again and again, so that an endpoint that lags only delays the verdict.
const JUDGED_SLOTS: u64 = 16;
/// The maximum number of entries. A limit is needed because nodes choose their own ids.
const MAX_BUILDERS: usize = 256;

/// The last slot of each node that has ever lost one. The encoding is stored and is sent between replicas, so a change needs a new
/// version of both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Landings(BTreeSet<BuiltSlot>);

/// A slot that a node has built. Of two entries for one node, the greater stays. So one replica that has seen the checkpoint on L1
/// overrules the others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct BuiltSlot {
    slot: Slot,
    has_landed: bool,
    rollup: Address,
    node: NodeIdentity,
}

/// What the replica knows of one rollup's slots beyond the signing log.
pub(crate) struct LandingFacts<'a> {
    pub(crate) rollup: Address,
    /// A function that tells whether L1 has a checkpoint in a slot, or returns `None` while that is not certain.
    pub(crate) has_checkpoint: &'a dyn Fn(Slot) -> Option<bool>,
    pub(crate) events: &'a NodeEvents,
}

impl Landings {
    /// Returns the last slot that `node` has built, if its checkpoint did not land.
    fn lost_slot(&self, rollup: Address, node: &NodeIdentity) -> Option<Slot> {
        self.last_of(rollup, node).filter(|built| !built.has_landed).map(|built| built.slot)
    }

    /// Returns the reason why `node` is on standby, given each node's `own_fault` apart from this record. A slot that the node has lost
    /// or left unfinished counts until each of its `rivals` has lost a later one, or is unfit for another reason.
    pub(crate) fn standby_reason(
        &self,
        (rollup, node): (Address, &NodeIdentity),
        rivals: &[NodeIdentity],
        own_fault: impl Fn(&NodeIdentity) -> Option<StandbyReason>,
    ) -> Option<StandbyReason> {
        let reason = own_fault(node).or_else(|| self.lost_slot(rollup, node).map(StandbyReason::NotLanded))?;
        let (StandbyReason::NotLanded(failed) | StandbyReason::UnfinishedSlot(failed)) = reason else { return Some(reason) };
        let has_failed_too = |rival| {
            self.lost_slot(rollup, rival) > Some(failed)
                || !matches!(own_fault(rival), None | Some(StandbyReason::UnfinishedSlot(_)))
        };
        (rivals.is_empty() || !rivals.iter().all(has_failed_too)).then_some(reason)
    }

    pub(crate) fn has_loss_after(&self, rollup: Address, slot: Slot) -> bool {
        self.0.iter().any(|built| built.rollup == rollup && !built.has_landed && built.slot > slot)
    }

    /// Forgets the nodes whose login `exists` no longer.
    pub(crate) fn prune(&mut self, exists: impl Fn(Option<&LoginName>) -> bool) {
        self.0.retain(|built| exists(built.node.login.as_ref()));
    }

    fn last_of(&self, rollup: Address, node: &NodeIdentity) -> Option<&BuiltSlot> {
        self.0.iter().find(|built| built.rollup == rollup && built.node == *node)
    }

    pub(crate) fn has_loss_on(&self, rollup: Address) -> bool {
        self.has_loss_after(rollup, Slot::new(0))
    }

    fn add(&mut self, new: BuiltSlot) {
        let known = self.last_of(new.rollup, &new.node).cloned();
        if known.as_ref() < Some(&new) {
            known.iter().for_each(|known| _ = self.0.remove(known));
            self.0.insert(new);
        }
        if self.0.len() > MAX_BUILDERS {
            self.0.pop_first();
        }
    }
}

impl SharedRecord for Landings {
    const SERVICE: ServiceId = ServiceId::NodeLandings;

    fn merge(&mut self, other: Self) {
        other.0.into_iter().for_each(|built| self.add(built));
    }
}

impl<H: DutyHistory> StandbyCheck<'_, H> {
    /// Records what has become of the recent slots that our nodes have built.
    pub(crate) fn judge_landings(&self, facts: &LandingFacts<'_>, landings: &mut Landings) {
        let current = self.schedule.slot_at(self.now.as_secs()).unwrap_or_default();
        for slot in (current.saturating_sub(JUDGED_SLOTS).get()..current.get()).map(Slot::new) {
            for (block, record) in self.history.first_blocks(slot) {
                let Some((holder, has_landed)) = record.holder.filter(|_| !record.given_back).zip((facts.has_checkpoint)(slot))
                else {
                    continue;
                };
                let node = NodeIdentity { id: holder.node, login: holder.login };
                let counts = if has_landed {
                    landings.lost_slot(facts.rollup, &node).is_some()
                } else {
                    // A slot without a bundle has its own reason for standby. Here it counts so that the other node gets its turn again.
                    (self.has_bundle(block) || landings.has_loss_on(facts.rollup)) && !self.may_have_lost_parent(slot, facts)
                };
                if counts {
                    landings.add(BuiltSlot { slot, has_landed, rollup: facts.rollup, node });
                }
            }
        }
    }

    /// Checks whether the checkpoint of `slot` may have been built on a proposal that never landed.
    fn may_have_lost_parent(&self, slot: Slot, facts: &LandingFacts<'_>) -> bool {
        let Some(parent) = slot.previous().filter(|_| self.family.builds_on_proposed_parent()) else { return false };
        // The proposer attests to the slot before, so the log has that proposal. At an epoch's start, another committee has attested.
        let may_have_been_proposed =
            self.history.has_proposed_checkpoint(parent) || self.schedule.epoch_of(parent) != self.schedule.epoch_of(slot);
        may_have_been_proposed
            && (facts.has_checkpoint)(parent) != Some(true)
            && !facts.events.has_passed_over_parent(facts.rollup, slot)
    }

    pub(super) fn has_bundle(&self, first_block: Duty) -> bool {
        let bundle = self.history.record(&Duty { kind: DutyKind::AttestationsAndSigners, ..first_block });
        bundle.is_some_and(|bundle| bundle.signature.is_some())
    }
}

#[cfg(test)]
mod tests;
