//! The guard's state, and the consistency checks that a decoded snapshot must pass.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_units::Slot;
use serde::{Deserialize, Serialize};

use crate::register::Register;
use crate::{AttesterState, Binding, CommandRejection, SetupPhase, SnapshotError, limit};

/// The complete state of a guard. The order of the fields is part of the snapshot format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GuardState {
    pub(crate) phase: SetupPhase,
    pub(super) chain: Option<GuardedRollup>,
    pub(super) floor: Option<Slot>,
    pub(super) closed: Option<Slot>,
    pub(super) watermark: Option<Slot>,
    pub(super) attesters: BTreeMap<Address, AttesterState>,
    pub(crate) register: Register,
}

/// The L1 chain and the rollup contract that the cluster signs for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GuardedRollup {
    pub(super) chain_id: u64,
    pub(super) rollup: Address,
}

impl GuardState {
    pub(super) const fn new() -> Self {
        Self {
            phase: SetupPhase::Unbound,
            chain: None,
            floor: None,
            closed: None,
            watermark: None,
            attesters: BTreeMap::new(),
            register: Register::new(),
        }
    }

    pub(super) fn binding(&self) -> Option<Binding> {
        let GuardedRollup { chain_id, rollup } = self.chain?;
        let attesters = self.unreleased().map(|(address, state)| (*address, state.usage)).collect();
        Some(Binding { chain_id, rollup, attesters })
    }

    pub(super) fn unreleased(&self) -> impl Iterator<Item = (&Address, &AttesterState)> {
        self.attesters.iter().filter(|(_, state)| state.released.is_none())
    }

    /// Returns an attester's effective floor, which is the higher of the cluster's floor and the attester's own.
    pub(super) fn floor_of(&self, attester: &AttesterState) -> Option<Slot> {
        self.floor.max(attester.floor)
    }

    pub(super) fn require_phase(&self, allowed: &[SetupPhase]) -> Result<(), CommandRejection> {
        if allowed.contains(&self.phase) { Ok(()) } else { Err(CommandRejection::OutOfOrder { phase: self.phase }) }
    }

    /// Checks the invariants that hold after any sequence of commands. A snapshot that breaks any of them was not written by a
    /// guard.
    pub(crate) fn check(&self) -> Result<(), SnapshotError> {
        let Self { phase, chain, floor, closed, watermark, attesters, register } = self;
        let bound = *phase != SetupPhase::Unbound;
        let rules = [
            (bound == chain.is_some(), "a chain is bound in every phase but the first"),
            (bound != attesters.is_empty(), "attesters are bound in every phase but the first"),
            (
                matches!(phase, SetupPhase::Imported | SetupPhase::Open) == floor.is_some(),
                "there is a floor exactly after import or open",
            ),
            (watermark <= floor, "the watermark is not above the floor"),
            (closed <= floor, "the closed slot is not above the floor"),
            (self.unreleased().count() <= limit::MAX_ATTESTERS, "the number of unreleased attesters is bounded"),
            (attesters.len() <= limit::MAX_KNOWN_ATTESTERS, "the number of attesters is bounded"),
            (
                matches!(phase, SetupPhase::Imported | SetupPhase::Open) || register.is_empty(),
                "nothing is bound before import or open",
            ),
            (register.lowest_slot().is_none_or(|slot| Some(slot) > *watermark), "records are above the watermark"),
            (register.duties().all(|duty| self.may_hold(duty)), "every record is of a bound attester, not after its release"),
            (
                attesters.iter().all(|(address, state)| self.is_sound(address, state)),
                "evidence is the attester's own, and it thaws at or below its floor",
            ),
            (register.payloads_are_sound(), "every payload is of a bound root and within its limit"),
        ];
        match rules.into_iter().find(|(holds, _)| !holds) {
            None => Ok(()),
            Some((_, rule)) => Err(SnapshotError::Inconsistent { rule }),
        }
    }

    fn may_hold(&self, duty: &crate::Duty) -> bool {
        self.attesters.get(&duty.attester).is_some_and(|state| state.released.is_none_or(|last| duty.slot <= last))
    }

    fn is_sound(&self, address: &Address, state: &AttesterState) -> bool {
        let has_limits = state.released.is_some() || state.frozen.is_some() || state.floor.is_some();
        (self.phase == SetupPhase::Open || !has_limits)
            && state.thawed <= state.floor
            && state.frozen.is_none_or(|evidence| evidence.duty.attester == *address)
    }
}
