//! Safety rule R28, which lets only one official node of version 5 or 6 build a slot.
//!
//! Those versions slash a proposer that signs a checkpoint and also signs a block that comes after the checkpoint's last block in
//! the same slot. Binding each duty to one root does not prevent this, because the block and the checkpoint are different duties.
//!
//! The leader checks this rule before it proposes a claim. Applying an entry never checks it. A node is known by the id that it
//! states and, from rules version 5 on, also by the login that it has proved with its secret.
//!
//! Claims that are in flight at the same time are not checked against each other. That is harmless, because they all come from
//! the holder of block 0 and could have arrived in an order that the rule allows.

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
        (!takes_over || self.allows_take_over(hold.duty.kind)) && self.builder_refusal(key, hold).is_none()
    }
}

/// Returns the holder record of block 0 in the duty's slot, unless that block was given back.
fn first_block_holding<'a>(holders: &'a HolderRegister, duty: &Duty) -> Option<&'a HolderRecord> {
    let first = Duty { kind: DutyKind::FIRST_BLOCK, ..*duty };
    holders.of(&first).filter(|_| !holders.is(&first, HolderProgress::GivenBack))
}

#[cfg(test)]
mod tests;
