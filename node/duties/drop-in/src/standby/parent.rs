//! Recognises a claim of block 0 that builds on an outdated parent. Nodes of versions 5 and 6 build on the checkpoint that was
//! proposed in the slot before. A node that has missed that proposal gives its own checkpoint the same number, and loses the slot.
//!
//! The number alone is no evidence, because it also goes back after a prune or an invalidation. The node that has noticed such an
//! event first must not be delayed. So a claim waits only if its node may really have missed the proposal.

use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::{Duty, DutyKind, Holder};
use ollin_protocol::units::Slot;

use super::{AttestationRecord, DutyHistory, NodeIdentity, StandbyCheck, StandbyReason};
use crate::node_events::NodeEvents;

/// The number of slots after its start in which a node may have missed a proposal, because it was down or had no peers yet.
const STARTING_SLOTS: u32 = 2;

/// A node's claim of a slot's first block.
pub(crate) struct FirstBlockClaim<'a> {
    pub(crate) node: &'a NodeIdentity,
    pub(crate) rollup: Address,
    pub(crate) duty: Duty,
    /// The number that the node gives to the checkpoint that it builds.
    pub(crate) checkpoint_number: u64,
}

impl<H: DutyHistory> StandbyCheck<'_, H> {
    /// Returns a reason for `claim` to wait if its checkpoint does not follow that of the slot before, which its node may have
    /// missed.
    pub(crate) fn outdated_parent(
        &self,
        claim: &FirstBlockClaim<'_>,
        seen: Option<AttestationRecord>,
        events: &NodeEvents,
    ) -> Option<StandbyReason> {
        let parent = claim.duty.slot.previous().filter(|_| claim.duty.kind == DutyKind::FIRST_BLOCK)?;
        let follows_parent = claim.checkpoint_number > events.checkpoint_number(claim.rollup, parent)?;
        let has_attested = seen.is_some_and(|seen| seen.last_completed >= Some(parent));
        if follows_parent || has_attested {
            return None;
        }
        let attestation = Duty { slot: parent, kind: DutyKind::Attestation, ..claim.duty };
        let should_have_attested = self.history.has_other_proposer(parent) && self.history.record(&attestation).is_some();
        let started = events.last_start(claim.node.login.as_ref()).filter(|started| self.is_recent_start(*started));
        let is_starting = started.is_some_and(|started| !self.has_built_since(claim.node, parent, started));
        (should_have_attested || is_starting).then_some(StandbyReason::OutdatedParent(parent))
    }

    fn is_recent_start(&self, started: Duration) -> bool {
        self.now.saturating_sub(started) < Duration::from_secs(self.schedule.slot_duration).saturating_mul(STARTING_SLOTS)
    }

    fn has_built_since(&self, node: &NodeIdentity, slot: Slot, started: Duration) -> bool {
        let is_this_process = |holder: &Holder| node.is(holder) && u128::from(holder.since_ms) >= started.as_millis();
        self.history.first_blocks(slot).iter().any(|(_, record)| record.holder.as_ref().is_some_and(is_this_process))
    }
}
