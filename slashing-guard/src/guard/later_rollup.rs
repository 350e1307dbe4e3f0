//! The creation of the guard for a rollup that an open cluster adds (safety rule R31).

use alloy_primitives::Address;
use ollin_units::Slot;

use super::state::GuardedRollup;
use super::{Guard, GuardState};
use crate::{AttesterState, SetupPhase};

impl Guard {
    /// Creates an open guard for another rollup on the same chain, with this guard's unreleased attesters and no duties. Returns
    /// `None` if this guard is not open, or has released all attesters.
    ///
    /// Floors and freezes carry over, because another signer of a key may serve both rollups. `convert` turns this guard's slots,
    /// including `floor`, into slots of the other rollup.
    pub fn for_later_rollup(&self, rollup: Address, floor: Slot, convert: impl Fn(Slot) -> Slot) -> Option<Self> {
        let chain = self.state.chain.filter(|_| self.phase() == SetupPhase::Open)?;
        let carry_over = |state: &AttesterState| AttesterState {
            floor: state.floor.map(&convert),
            frozen: state.frozen.map(|evidence| evidence.in_slot(convert(evidence.duty.slot))),
            thawed: None,
            ..*state
        };
        let state = GuardState {
            phase: SetupPhase::Open,
            chain: Some(GuardedRollup { rollup, ..chain }),
            floor: self.floor().max(Some(floor)).map(&convert),
            attesters: self.state.unreleased().map(|(address, state)| (*address, carry_over(state))).collect(),
            ..GuardState::new()
        };
        (!state.attesters.is_empty()).then_some(Self { state })
    }
}
