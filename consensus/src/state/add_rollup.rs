//! The addition of a rollup to an open cluster, and safety rule R32, which says which rollups may share a cluster.
//!
//! In versions 5 and 6, the signature of every duty names its rollup. In 4.x, checkpoints, attestations and bundles do not. Two
//! honest attestations for the same slot number of two such rollups would look like equivocation on either.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_guard::{Guard, SetupPhase, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::official::Family;
use ollin_protocol::tx::{PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};
use ollin_protocol::units::Slot;

use super::ReplicatedState;
use super::audit::{AuditEvent, RollupEvent};
use super::rollup::RollupParameters;
use super::rollup_state::RollupState;
use crate::primitives::rules::RulesVersion;

/// The maximum number of rollups in a cluster, including the first. No rollup is ever removed.
pub const MAX_ROLLUPS: usize = 64;
/// The id of the development chain, where nodes of versions 5 and 6 are tested against rollups of 4.1.2.
const DEVELOPMENT_CHAIN: u64 = 31_337;

/// The reason why a cluster cannot add a rollup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RollupRefusal {
    #[error(
        "version {version} of the rules is in force, and several rollups need version {}: run `ollin cluster upgrade --all` first",
        RulesVersion::ROLLUPS
    )]
    Rules { version: RulesVersion },
    #[error("the cluster is not created: run `ollin cluster create` first")]
    Sealed,
    #[error(
        "only a cluster for official nodes of 5/6 serves several rollups, because the signatures of 4.x do not name their rollup: \
         create a second cluster"
    )]
    Family,
    #[error(
        "rollup {rollup} has the circuits of 4.1.2, whose signatures do not name their rollup: it needs a cluster of its own"
    )]
    Circuits { rollup: Address },
    #[error("the leader has not yet recorded the schedule of the cluster's first rollup: try again when it has reached L1")]
    NoSchedule,
    #[error("this cluster already serves rollup {rollup}")]
    Served { rollup: Address },
    #[error("this cluster already serves {MAX_ROLLUPS} rollups, which is the limit: create a second cluster")]
    TooMany,
    #[error("all attesters of this cluster are released: run `ollin attester add` first")]
    NoAttesters,
}

impl ReplicatedState {
    pub(crate) fn check_new_rollup(&self, rollup: Address, parameters: &RollupParameters) -> Result<(), RollupRefusal> {
        let first = self.first.view().filter(|_| self.guard().phase() == SetupPhase::Open).ok_or(RollupRefusal::Sealed)?;
        if self.key_of(rollup).is_some() {
            return Err(RollupRefusal::Served { rollup });
        }
        if !self.family.is_some_and(Family::allows_several_rollups) && !planted(Fault::UnnamedRollupShared) {
            return Err(RollupRefusal::Family);
        }
        if self.rules < RulesVersion::ROLLUPS {
            return Err(RollupRefusal::Rules { version: self.rules });
        }
        let first_parameters = first.parameters.ok_or(RollupRefusal::NoSchedule)?;
        for (rollup, parameters) in [(rollup, parameters), (first.address, &first_parameters)] {
            let is_unnamed = parameters.circuits == [VK_TREE_ROOT, PROTOCOL_CONTRACTS_HASH];
            if is_unnamed && first.chain_id != DEVELOPMENT_CHAIN && !planted(Fault::UnnamedRollupShared) {
                return Err(RollupRefusal::Circuits { rollup });
            }
        }
        if self.rollups().count() >= MAX_ROLLUPS {
            return Err(RollupRefusal::TooMany);
        }
        unreleased(self.guard()).next().map(drop).ok_or(RollupRefusal::NoAttesters)
    }

    pub(super) fn add_rollup(
        &mut self,
        rollup: Address,
        parameters: &RollupParameters,
        floor: Slot,
        index: u64,
    ) -> Result<(), RollupRefusal> {
        self.check_new_rollup(rollup, parameters)?;
        let convert = self.slot_conversion(*parameters).ok_or(RollupRefusal::NoSchedule)?;
        let guard = self.guard().for_later_rollup(rollup, floor, convert).ok_or(RollupRefusal::NoAttesters)?;
        let RollupParameters { genesis_time, slot_duration, .. } = *parameters;
        let event = RollupEvent::Opened { genesis_time, slot_duration, floor: guard.floor().unwrap_or_default() };
        self.audit.push(AuditEvent::OnRollup { rollup, event }, index);
        self.later.push(RollupState { guard, parameters: Some(*parameters), ..RollupState::default() });
        Ok(())
    }

    /// Checks whether commands could have produced the later rollups of a decoded snapshot.
    pub(super) fn has_consistent_rollups(&self) -> bool {
        let chain_id = |guard: &Guard| guard.chain_and_rollup().map(|(chain_id, _)| chain_id);
        let agrees_with_first = |RollupState { guard, parameters, .. }: &RollupState| {
            parameters.is_some()
                && guard.phase() == SetupPhase::Open
                && chain_id(guard) == chain_id(self.guard())
                && guard.attesters().all(|(attester, _)| self.guard().attester(attester).is_some())
                && (unreleased(guard).eq(unreleased(self.guard())) || planted(Fault::ReleasedOnFirstRollupOnly))
        };
        let addresses: BTreeSet<_> = self.rollups().map(RollupState::address).collect();
        let are_distinct = addresses.len() == self.rollups().count() && addresses.len() <= MAX_ROLLUPS;
        self.later.is_empty()
            || are_distinct && self.family.is_some_and(Family::allows_several_rollups) && self.rollups().all(agrees_with_first)
    }
}

/// Returns each unreleased attester with its mode, and whether it is frozen. These are the same on all rollups.
fn unreleased(guard: &Guard) -> impl Iterator<Item = (&Address, Usage, bool)> {
    let unreleased = guard.attesters().filter(|(_, state)| state.released.is_none());
    unreleased.map(|(attester, state)| (attester, state.usage, state.frozen.is_some()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use ollin_guard::{Binding, GuardCommand};

    use super::*;
    use crate::state::all_rollups::tests::{FASTER, SECOND_ROLLUP, one_rollup, two_rollups};
    use crate::state::drop_in::tests::binding;

    const OF_4_1_2: RollupParameters = RollupParameters { circuits: [VK_TREE_ROOT, PROTOCOL_CONTRACTS_HASH], ..FASTER };

    /// Returns the refusal to add the second rollup after `prepare`, and checks that a refusal changes nothing.
    fn refusal(parameters: &RollupParameters, prepare: impl FnOnce(&mut ReplicatedState)) -> Option<RollupRefusal> {
        let mut state = one_rollup();
        prepare(&mut state);
        let before = state.clone();
        state.add_rollup(SECOND_ROLLUP, parameters, Slot::new(5), 0).err().inspect(|_| assert_eq!(state, before))
    }

    #[test]
    fn only_rollups_whose_signatures_name_the_rollup_share_a_cluster() {
        for family in [None, Some(Family::V4)] {
            assert_eq!(
                refusal(&FASTER, |state| state.family = family),
                Some(RollupRefusal::Family),
                "a 4.x cluster has two rollups"
            );
        }
        assert_eq!(refusal(&OF_4_1_2, |_| {}), Some(RollupRefusal::Circuits { rollup: SECOND_ROLLUP }));
        let of_first = refusal(&FASTER, |state| state.first.parameters = Some(OF_4_1_2));
        assert_eq!(of_first, Some(RollupRefusal::Circuits { rollup: binding().rollup }));
        let mut development = Guard::new();
        development.apply(&GuardCommand::Bind(Binding { chain_id: DEVELOPMENT_CHAIN, ..binding() }));
        development.apply(&GuardCommand::Open { floor: Slot::new(3) });
        assert_eq!(refusal(&OF_4_1_2, |state| state.first.guard = development), None);
    }

    #[test]
    fn a_rollup_is_refused_if_the_cluster_is_not_ready_is_full_or_already_serves_it() {
        let release =
            GuardCommand::ReleaseAttesters { attesters: binding().attesters.into_keys().collect(), last_slot: Slot::new(9) };
        let fill = |state: &mut ReplicatedState| {
            for number in 1..MAX_ROLLUPS {
                state.add_rollup(Address::left_padding_from(&number.to_be_bytes()), &FASTER, Slot::new(5), 0).unwrap();
            }
        };
        let refusals = [
            refusal(&FASTER, |state| state.first.guard = Guard::new()),
            refusal(&FASTER, |state| state.rules = RulesVersion::LOGINS_AND_TIME),
            refusal(&FASTER, |state| state.first.parameters = None),
            refusal(&FASTER, |state| drop(state.first.guard.apply(&release))),
            refusal(&FASTER, fill),
            refusal(&FASTER, |state| *state = two_rollups()),
        ];
        use RollupRefusal::{NoAttesters, NoSchedule, Rules, Sealed, Served, TooMany};
        let refusals = refusals.map(Option::unwrap);
        assert_matches!(refusals, [Sealed, Rules { .. }, NoSchedule, NoAttesters, TooMany, Served { .. }]);
    }
}
