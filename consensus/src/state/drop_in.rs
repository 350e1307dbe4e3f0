//! The state machine's handling of the commands for official nodes, which rules version 2 adds (safety rule R26).

use ollin_guard::{Claim, GuardCommand, GuardReply, Usage, Verdict};
use ollin_planted::{Fault, planted};
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;

use super::ReplicatedState;
use super::rollup_state::RollupKey;
use crate::primitives::rules::RulesVersion;
use crate::state::holder::{DropInRefusal, HoldRefusal, HoldRequest, HolderProgress};

/// The look-ahead, which is the number of slots added to every floor and closed slot when the cluster signs for official nodes.
/// It equals the furthest that any official node builds ahead (safety rule R7).
const LOOKAHEAD_SLOTS: u64 = Family::MAX_SLOTS_AHEAD;

impl ReplicatedState {
    /// Returns the family of official nodes that the cluster signs for, if it has declared one.
    pub fn family(&self) -> Option<Family> {
        self.family
    }

    pub(crate) fn require_family(&self) -> Result<Family, DropInRefusal> {
        if self.rules < RulesVersion::DROP_IN {
            return Err(DropInRefusal::Rules { version: self.rules });
        }
        self.family.ok_or(DropInRefusal::NoFamily)
    }

    /// Checks that `requested` is the cluster's family of official nodes, or can still be declared as its family.
    pub(crate) fn admits_family(&self, requested: Family) -> Result<(), DropInRefusal> {
        match self.require_family() {
            Ok(bound) if bound != requested => Err(DropInRefusal::OtherFamily { bound, requested }),
            Ok(_) | Err(DropInRefusal::NoFamily) => Ok(()),
            Err(refusal) => Err(refusal),
        }
    }

    /// Adds the look-ahead to the slot `begun` if official nodes are involved, because they build one slot early. They are
    /// involved if the cluster already signs for them, or if `binding`, the mode of the attesters being bound, is drop-in.
    pub(crate) fn with_lookahead(&self, begun: Slot, binding: Usage) -> Slot {
        let leads = (self.family.is_some() || binding == Usage::DropIn) && !planted(Fault::FloorWithoutLead);
        if leads { begun.saturating_add(LOOKAHEAD_SLOTS) } else { begun }
    }

    pub(super) fn declare(&mut self, family: Family) -> Result<(), DropInRefusal> {
        self.admits_family(family)?;
        self.family = Some(family);
        Ok(())
    }

    pub(super) fn hold(&mut self, key: RollupKey, hold: &HoldRequest, index: u64) -> Result<(), HoldRefusal> {
        let HoldRequest { duty, hash, holder, replaces } = hold;
        if holder.is_none() && self.rollup(key).holders.of(duty).is_none() {
            return Err(HoldRefusal::Unclaimed);
        }
        if self.is_stopped_proposal(key, duty) {
            return Err(HoldRefusal::ProposalsStopped { attester: duty.attester });
        }
        if !(planted(Fault::ReleasedRootForgotten) && self.rollup(key).holders.is(duty, HolderProgress::GivenBack)) {
            self.bind(key, hold, index)?;
        }
        let holders = &self.rollup(key).holders;
        let holds = holders.token(duty);
        let Some(holder) = holder.as_ref().filter(|holder| Some(&holder.token) != holds) else { return Ok(()) };
        let is_free = holds.is_none() || holds == replaces.as_ref() || planted(Fault::TakeOverUnnamed) && replaces.is_some();
        // A companion sends a claim to several replicas. A copy that arrives after the node has given the duty back would make
        // that node the holder again, although it will never sign.
        let is_late_copy =
            self.rules >= RulesVersion::ROLLUPS && holders.of(duty).is_some_and(|last| last.holder.token == holder.token);
        if !is_free || is_late_copy || holders.is(duty, HolderProgress::Signed) {
            return Err(HoldRefusal::Held);
        }
        self.change_rollup(key, |rollup| rollup.holders.set_holder(*duty, *hash, holder.clone()));
        Ok(())
    }

    /// Binds the duty to the claim's root in the guard. Refuses if the same message hash is already bound to another duty of the
    /// attester.
    fn bind(&mut self, key: RollupKey, hold: &HoldRequest, index: u64) -> Result<(), HoldRefusal> {
        let (duty, payload) = (hold.duty, hold.payload(self.require_family()?));
        let root = payload.signing_root();
        if let Some(other) = self.rollup(key).holders.duty_of(duty.attester, hold.hash).filter(|other| *other != duty)
            && !planted(Fault::HashUnderTwoDuties)
        {
            let refusal = self.rollup(key).guard.refusal(&duty, Usage::DropIn, &root);
            return Err(refusal.map_or(HoldRefusal::SameHash { other }, HoldRefusal::from));
        }
        let claim = Claim { usage: Usage::DropIn, duties: vec![duty], root, payload: payload.encode() };
        let verdict = match self.apply_to_rollup(key, &GuardCommand::Claim(vec![claim]), index) {
            GuardReply::Rejected(rejection) => return Err(HoldRefusal::Rejected(Box::new(rejection))),
            GuardReply::Verdicts(mut verdicts) => verdicts.pop(),
            GuardReply::Done => None,
        };
        match verdict.ok_or(HoldRefusal::Unclaimed)? {
            Verdict::Granted { .. } => Ok(()),
            Verdict::Refused(refusal) => Err(refusal.into()),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
