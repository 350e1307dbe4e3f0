//! The commands that add or release several attesters at once. Each checks the whole batch before it changes anything.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_units::Slot;

use super::GuardState;
use crate::{AttesterState, CommandRejection, SetupPhase, Usage, limit};

impl GuardState {
    pub(super) fn add_attesters(
        &mut self,
        attesters: &BTreeSet<Address>,
        usage: Usage,
        floor: Slot,
    ) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        attesters.iter().try_for_each(|attester| self.require_unknown(*attester))?;
        let count = self.unreleased().count() + attesters.len();
        if count > limit::MAX_ATTESTERS {
            return Err(CommandRejection::TooManyAttesters { count, limit: limit::MAX_ATTESTERS });
        }
        let count = self.attesters.len() + attesters.len();
        if count > limit::MAX_KNOWN_ATTESTERS {
            return Err(CommandRejection::TooManyKnownAttesters { count, limit: limit::MAX_KNOWN_ATTESTERS });
        }
        let added = AttesterState { usage, floor: Some(floor), ..AttesterState::default() };
        self.attesters.extend(attesters.iter().map(|attester| (*attester, added)));
        Ok(())
    }

    pub(super) fn release_attesters(&mut self, attesters: &BTreeSet<Address>, last_slot: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        for &attester in attesters {
            let state = self.attesters.get(&attester).ok_or(CommandRejection::Unbound { attester })?;
            if let Some(last_slot) = state.released.filter(|earlier| *earlier != last_slot) {
                return Err(CommandRejection::Released { attester, last_slot });
            }
        }
        if let Some(duty) = self.register.latest_duty_of(attesters).filter(|duty| duty.slot > last_slot) {
            return Err(CommandRejection::BoundLater { attester: duty.attester, bound_slot: duty.slot, last_slot });
        }
        for attester in attesters {
            self.attesters.entry(*attester).and_modify(|state| state.released = Some(last_slot));
        }
        Ok(())
    }
}
