//! Safety rule R31: the cluster has one clock, and each closing or change to an attester covers all rollups in one log entry.
//!
//! Commands state their slots in the first rollup's numbering, even after that rollup is retired. The first rollup's guard alone
//! accepts or rejects a command. Each later rollup then applies a converted command that its guard cannot reject.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_guard::{CommandRejection, ForeignSignature, Guard, GuardCommand, GuardReply, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;

use super::ReplicatedState;
use super::rollup::RollupParameters;
use super::rollup_state::{RollupKey, RollupState};
use crate::primitives::rules::RulesVersion;

impl ReplicatedState {
    /// Applies a command to the first rollup's guard. A floor, a closing or a change to attesters also reaches every later rollup.
    pub(super) fn apply_to_all_rollups(&mut self, command: &GuardCommand, index: u64) -> GuardReply {
        let needs_rollup_rules = matches!(
            command,
            GuardCommand::AddAttesters { .. } | GuardCommand::ReleaseAttesters { .. } | GuardCommand::Freeze(_)
        );
        if needs_rollup_rules && self.rules < RulesVersion::ROLLUPS {
            return GuardReply::Rejected(CommandRejection::OutOfOrder { phase: self.guard().phase() });
        }
        let reply = self.apply_to_rollup(RollupKey::First, command, index);
        if reply == GuardReply::Done {
            let converted: Vec<_> =
                self.later.iter().filter_map(|rollup| rollup.address().zip(self.convert_command(command, rollup))).collect();
            for (rollup, command) in converted {
                let reply = self.apply_to_rollup(RollupKey::Later(rollup), &command, index);
                if cfg!(any(test, feature = "simulation")) {
                    assert_eq!(reply, GuardReply::Done, "a later rollup accepts what the first rollup has accepted");
                }
            }
            self.end_obsolete_stops();
        }
        reply
    }

    /// Returns the function that converts a floor, closed slot or last slot of the first rollup into a slot of another rollup.
    /// Returns `None` if the first rollup's schedule is not recorded.
    ///
    /// Nodes build ahead by slots of their own rollup. The function therefore removes the look-ahead, finds the other rollup's
    /// slot in which the remaining slot ends, and adds the look-ahead again.
    pub(super) fn slot_conversion(&self, other: RollupParameters) -> Option<impl Fn(Slot) -> Slot + use<>> {
        let (first, lookahead) = (self.first.parameters?, self.with_lookahead(Slot::new(0), Usage::DropIn).get());
        Some(move |slot: Slot| {
            let begun = slot.saturating_sub(lookahead);
            let time =
                if planted(Fault::ConvertedBySlotStart) { first.first_second_of(begun) } else { first.last_second_of(begun) };
            other.slot_at(time).unwrap_or_default().saturating_add(lookahead)
        })
    }

    /// Returns a rollup's horizon without look-ahead, given the first rollup's horizon `latest` and the time of the next L1 block.
    /// A time beyond `latest` counts as the end of that slot, so that a closing of `latest` covers whatever was admitted.
    pub(crate) fn horizon_on(&self, key: RollupKey, latest: Slot, next_block_time: u64) -> Option<Slot> {
        if key == RollupKey::First {
            return Some(latest);
        }
        self.rollup(key).parameters?.slot_at(next_block_time.min(self.first.parameters?.last_second_of(latest)))
    }

    /// Returns the lowest horizon, as a slot of the first rollup, under which the bound duties of all rollups could be claimed.
    pub(crate) fn horizon_of_bound_duties(&self) -> Option<Slot> {
        let slots_ahead = self.family.map_or(0, Family::slots_ahead);
        let own_horizon = |rollup: &RollupState| Some(rollup.guard.highest_slot()?.saturating_sub(slots_ahead));
        let converted =
            |rollup: &RollupState| self.first.parameters?.slot_at(rollup.parameters?.first_second_of(own_horizon(rollup)?));
        own_horizon(&self.first).max(self.later.iter().filter_map(converted).max())
    }

    /// Returns the command for a later rollup after the first rollup has applied `command`, or `None` if there is nothing to do.
    fn convert_command(&self, command: &GuardCommand, rollup: &RollupState) -> Option<GuardCommand> {
        let (guard, convert) = (&rollup.guard, self.slot_conversion(rollup.parameters?)?);
        let freeze = |evidence: ForeignSignature| GuardCommand::Freeze(evidence.in_slot(convert(evidence.duty.slot)));
        match *command {
            GuardCommand::Close { .. } if planted(Fault::ClosesFirstRollupOnly) => None,
            GuardCommand::Close { slot } => {
                Some(GuardCommand::Close { slot: convert(slot).max(guard.highest_slot().unwrap_or_default()) })
            }
            GuardCommand::RaiseFloor { slot } => Some(GuardCommand::RaiseFloor { slot: convert(slot) }),
            GuardCommand::AddAttester { attester, usage, floor } => {
                Some(GuardCommand::AddAttesters { attesters: [attester].into(), usage, floor: convert(floor) })
            }
            GuardCommand::AddAttesters { ref attesters, usage, floor } => {
                Some(GuardCommand::AddAttesters { attesters: attesters.clone(), usage, floor: convert(floor) })
            }
            GuardCommand::ReleaseAttester { attester, last_slot } => release(guard, [attester].into(), convert(last_slot)),
            GuardCommand::ReleaseAttesters { ref attesters, last_slot } => release(guard, attesters.clone(), convert(last_slot)),
            GuardCommand::Foreign { duty, root, seen } => Some(freeze(ForeignSignature { duty, root, seen })),
            GuardCommand::Freeze(evidence) => Some(freeze(evidence)),
            GuardCommand::Unfreeze { attester, ref reason, .. } => {
                let floor = convert(self.guard().attester(&attester)?.thawed?);
                let last_seen = guard.attester(&attester)?.frozen?.duty.slot;
                Some(GuardCommand::Unfreeze { attester, floor, last_seen, reason: reason.clone() })
            }
            GuardCommand::Bind(_)
            | GuardCommand::Import { .. }
            | GuardCommand::Open { .. }
            | GuardCommand::Claim(_)
            | GuardCommand::RaiseWatermark { .. }
            | GuardCommand::DropPayloads { .. } => None,
        }
    }
}

/// Returns the command that releases those of `attesters` that `guard` still signs for. Its last slot covers their bound duties.
fn release(guard: &Guard, mut attesters: BTreeSet<Address>, last_slot: Slot) -> Option<GuardCommand> {
    attesters.retain(|attester| guard.attester(attester).is_some_and(|state| state.released.is_none()));
    let last_slot = last_slot.max(guard.highest_slot_of(&attesters).unwrap_or_default());
    (!planted(Fault::ReleasedOnFirstRollupOnly)).then_some(GuardCommand::ReleaseAttesters { attesters, last_slot })
}

#[cfg(test)]
pub(crate) mod tests;
