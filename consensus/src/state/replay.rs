//! Replays official nodes' claims on a state in memory, to show which of them a cluster would have refused.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_guard::{Binding, CommandRejection, GuardCommand, GuardReply, Usage};
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;

use super::ReplicatedState;
use super::holder::{HoldRefusal, HoldRequest};
use super::one_builder::BuilderRefusal;
use super::rollup_state::RollupKey;
use super::slot_quota::QuotaRefusal;
use crate::primitives::rules::RulesVersion;

/// The state of a cluster that has signed for one rollup since its first slot. It belongs to no log, and so yields no grant.
pub struct ClaimReplay(ReplicatedState);

/// The reason why a cluster would have refused a claim.
#[derive(Debug, thiserror::Error)]
pub enum ReplayRefusal {
    #[error(transparent)]
    Quota(#[from] QuotaRefusal),
    #[error(transparent)]
    Builder(#[from] BuilderRefusal),
    #[error(transparent)]
    Hold(#[from] HoldRefusal),
}

impl ClaimReplay {
    /// Creates the state of a cluster that signs for these attesters of official nodes.
    ///
    /// # Errors
    /// [`CommandRejection`] if no cluster can have this number of attesters.
    pub fn new(family: Family, rollup: Address, attesters: &BTreeSet<Address>) -> Result<Self, Box<CommandRejection>> {
        let mut state = ReplicatedState { rules: RulesVersion::ROLLUPS, family: Some(family), ..ReplicatedState::default() };
        let attesters = attesters.iter().map(|attester| (*attester, Usage::DropIn)).collect();
        // No rule for claims reads the chain id.
        for command in
            [GuardCommand::Bind(Binding { chain_id: 1, rollup, attesters }), GuardCommand::Open { floor: Slot::new(0) }]
        {
            if let GuardReply::Rejected(rejection) = state.apply_to_rollup(RollupKey::First, &command, 0) {
                return Err(Box::new(rejection));
            }
        }
        Ok(Self(state))
    }

    /// Decides a claim as the leader would, apart from its time. Claims must come in the order of their slots, because old slots
    /// are dropped as the replay moves on.
    ///
    /// # Errors
    /// [`ReplayRefusal`] if the claim would not have been granted.
    pub fn claim(&mut self, hold: &HoldRequest) -> Result<(), ReplayRefusal> {
        let (state, slot) = (&mut self.0, hold.duty.slot);
        if state.guard().highest_slot().is_some_and(|highest| highest < slot) {
            state.apply_to_rollup(RollupKey::First, &GuardCommand::RaiseWatermark { slot }, 0);
        }
        state.quota_refusal(RollupKey::First, hold).map_or(Ok(()), Err)?;
        state.builder_refusal(RollupKey::First, hold).map_or(Ok(()), Err)?;
        Ok(state.hold(RollupKey::First, hold, 0)?)
    }
}
