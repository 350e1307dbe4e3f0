//! Safety rule R28, which lets only one official node of version 5 or 6 build a slot.
//!
//! Those versions slash a proposer that signs a checkpoint and also signs a block that comes after the checkpoint's last block in
//! the same slot. Binding each duty to one root does not prevent this, because the block and the checkpoint are different duties.
//!
//! The leader checks this rule before it proposes a claim. Applying an entry never checks it. A node is known by the id that it
//! states and, from rules version 5 on, also by the login that it has proved with its secret.
//!
//! The check sees only applied entries, and block 0 may be given back while claims are in flight. So another node's claim of block 0
//! is not proposed while that block is held, nor while one of the [`PendingLaterClaims`] may still commit. All other claims in flight
//! come from the holder of block 0, and could have arrived in an order that the rule allows.

use ollin_guard::{Duty, DutyKind};
use ollin_planted::{Fault, planted};
use ollin_protocol::official::Family;

use super::ReplicatedState;
use super::holder_register::{HolderRecord, HolderRegister};
use super::rollup_state::{RollupKey, RollupState};
use crate::state::holder::{HoldRequest, Holder, HolderProgress};

/// The reason why an official node may not continue to build a slot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BuilderRefusal {
    /// No node has claimed block 0 of the slot, or its holder has given it back.
    #[error("no node holds block 0 of this slot, and only its holder may sign later blocks and the checkpoint")]
    NoFirstBlock,
    /// Another official node has begun the slot, and only that node may build the rest of the slot.
    #[error("{builder} holds block 0 of this slot, and only that node may sign later blocks and the checkpoint")]
    OtherBuilder { builder: Holder },
    /// The slot's checkpoint is already bound, and the node does not already hold the requested block.
    #[error("the checkpoint of this slot is claimed, and no new block may follow it")]
    AfterCheckpoint,
}

impl ReplicatedState {
    /// Checks whether another official node may take over a duty of this kind from an unresponsive holder.
    ///
    /// In versions 5 and 6, blocks are never taken over. The holder may have signed the block and continued, and two nodes would
    /// then build the same slot.
    pub(crate) fn allows_take_over(&self, kind: DutyKind) -> bool {
        !(kind.is_block() && self.family.is_some_and(Family::has_one_builder)) || planted(Fault::BlockTakenOver)
    }

    /// Returns the reason why the claiming official node may not build the slot, if there is one.
    pub(crate) fn builder_refusal(&self, key: RollupKey, hold: &HoldRequest) -> Option<BuilderRefusal> {
        let RollupState { guard, holders, .. } = self.rollup(key);
        // A claim without a holder is exempt, because it only repeats a root that was already granted to a node.
        let holder = hold.holder.as_ref().filter(|_| self.family.is_some_and(Family::has_one_builder))?;
        if !hold.duty.kind.is_proposal() {
            return None;
        }
        // A claim with the holder's lock token is granted again, but the token does not replace the holder's login.
        if let Some(present) = holders.of(&hold.duty).filter(|_| holders.token(&hold.duty) == Some(&holder.token)) {
            let is_repeated = present.holder.admits_login(holder.login.as_ref());
            return (!is_repeated).then(|| BuilderRefusal::OtherBuilder { builder: present.holder.clone() });
        }
        let has_checkpoint = guard.bound(&Duty { kind: DutyKind::CheckpointProposal, ..hold.duty }).is_some();
        if hold.duty.kind.is_block() && has_checkpoint && !planted(Fault::BlockAfterCheckpoint) {
            return Some(BuilderRefusal::AfterCheckpoint);
        }
        if planted(Fault::SecondBuilder) {
            return None;
        }
        match first_block_holding(holders, &hold.duty) {
            // A node that has given block 0 back may still hold a later block.
            None if hold.duty.kind == DutyKind::FIRST_BLOCK => holders
                .block_holders(&hold.duty)
                .find(|other| !other.is_same_node(holder))
                .map(|other| BuilderRefusal::OtherBuilder { builder: other.clone() }),
            Some(_) if hold.duty.kind == DutyKind::FIRST_BLOCK => None,
            None => Some(BuilderRefusal::NoFirstBlock),
            Some(first) if first.holder.is_same_node(holder) => None,
            Some(first) => Some(BuilderRefusal::OtherBuilder { builder: first.holder.clone() }),
        }
    }

    /// Checks whether the leader may propose the claim without letting a second official node build the slot (safety rule R28).
    pub(crate) fn keeps_one_builder(&self, key: RollupKey, hold: &HoldRequest) -> bool {
        let takes_over = hold.holder.as_ref().zip(hold.replaces.as_ref()).is_some_and(|(holder, old)| holder.token != *old);
        let may_take = if takes_over { self.allows_take_over(hold.duty.kind) } else { !self.awaits_first_block(key, hold) };
        may_take && self.builder_refusal(key, hold).is_none()
    }

    /// Checks whether the claim would get a block 0 that another node holds, if that block were given back first.
    fn awaits_first_block(&self, key: RollupKey, hold: &HoldRequest) -> bool {
        let is_first_block = hold.duty.kind == DutyKind::FIRST_BLOCK && self.family.is_some_and(Family::has_one_builder);
        let present = first_block_holding(&self.rollup(key).holders, &hold.duty).filter(|_| is_first_block);
        present
            .zip(hold.holder.as_ref())
            .is_some_and(|(present, new)| present.hash == hold.hash && !present.holder.is_same_node(new))
    }
}

/// The claims of later blocks and checkpoints that the leader has proposed, and whose outcome it has not seen.
#[derive(Default)]
pub(crate) struct PendingLaterClaims(Vec<(RollupKey, Duty, Holder)>);

impl PendingLaterClaims {
    /// The number of slots after which a claim with an unknown outcome is forgotten. Nobody builds such an old slot.
    const KEPT_SLOTS: u64 = 64;

    pub(crate) fn add(&mut self, key: RollupKey, hold: &HoldRequest) {
        let is_later = hold.duty.kind.is_proposal() && hold.duty.kind != DutyKind::FIRST_BLOCK;
        if let Some(holder) = hold.holder.as_ref().filter(|_| is_later) {
            self.0.retain(|(rollup, duty, _)| *rollup != key || duty.slot.saturating_add(Self::KEPT_SLOTS) > hold.duty.slot);
            self.0.push((key, hold.duty, holder.clone()));
        }
    }

    /// Removes one copy of a claim that has been applied.
    pub(crate) fn remove(&mut self, key: RollupKey, hold: &HoldRequest) {
        let is_it = |(rollup, duty, holder): &(_, _, _)| (*rollup, *duty, Some(holder)) == (key, hold.duty, hold.holder.as_ref());
        if let Some(position) = self.0.iter().position(is_it) {
            self.0.swap_remove(position);
        }
    }

    /// Checks whether `hold` claims block 0 of a slot that another node may be about to continue.
    pub(crate) fn excludes(&self, key: RollupKey, hold: &HoldRequest) -> bool {
        let Some(new) = &hold.holder else { return false };
        self.0.iter().any(|(rollup, duty, holder)| {
            *rollup == key && Duty { kind: DutyKind::FIRST_BLOCK, ..*duty } == hold.duty && !holder.is_same_node(new)
        })
    }
}

/// Returns the holder record of block 0 in the duty's slot, unless that block was given back.
fn first_block_holding<'a>(holders: &'a HolderRegister, duty: &Duty) -> Option<&'a HolderRecord> {
    let first = Duty { kind: DutyKind::FIRST_BLOCK, ..*duty };
    holders.of(&first).filter(|_| !holders.is(&first, HolderProgress::GivenBack))
}

#[cfg(test)]
mod tests;
