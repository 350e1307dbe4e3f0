//! The guard's setup commands, which must be applied in the order `Bind`, at most one `Import`, `Open` (safety rule R9).

use std::collections::BTreeMap;

use ollin_units::{SigningRoot, Slot};

use super::GuardState;
use super::state::GuardedRollup;
use crate::{AttesterState, Binding, CommandRejection, Duty, SetupPhase, Usage, limit};

impl GuardState {
    pub(super) fn bind(&mut self, binding: &Binding) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Unbound])?;
        let Binding { chain_id, rollup, attesters } = binding;
        if attesters.is_empty() {
            return Err(CommandRejection::NoAttesters);
        }
        if attesters.len() > limit::MAX_ATTESTERS {
            return Err(CommandRejection::TooManyAttesters { count: attesters.len(), limit: limit::MAX_ATTESTERS });
        }
        self.chain = Some(GuardedRollup { chain_id: *chain_id, rollup: *rollup });
        let bound = |usage: &Usage| AttesterState { usage: *usage, ..AttesterState::default() };
        self.attesters = attesters.iter().map(|(address, usage)| (*address, bound(usage))).collect();
        self.phase = SetupPhase::Bound;
        Ok(())
    }

    /// Imports an earlier signer's records and sets the floor to `stop_line`. All records are validated before any is stored, so
    /// a rejected import changes nothing.
    pub(super) fn import(&mut self, records: &[(Duty, SigningRoot)], stop_line: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Bound])?;
        if records.len() > limit::MAX_IMPORTED_DUTIES {
            return Err(CommandRejection::ImportTooLarge { count: records.len(), limit: limit::MAX_IMPORTED_DUTIES });
        }
        let mut imported = BTreeMap::new();
        for (duty, root) in records {
            if !self.attesters.contains_key(&duty.attester) {
                return Err(CommandRejection::Unbound { attester: duty.attester });
            }
            if duty.slot > stop_line {
                return Err(CommandRejection::ImportBeyondStopLine { duty: *duty, stop_line });
            }
            let first = *imported.entry(*duty).or_insert(*root);
            if first != *root {
                return Err(CommandRejection::ImportConflict { duty: *duty, first, second: *root });
            }
        }
        self.register.import(imported);
        self.floor = Some(stop_line);
        self.phase = SetupPhase::Imported;
        Ok(())
    }

    pub(super) fn open(&mut self, floor: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Bound, SetupPhase::Imported])?;
        // Keep an import's stop line if it is higher. The stop line is reliable, whereas the requested floor comes from a clock
        // that may be wrong.
        self.floor = self.floor.max(Some(floor));
        self.phase = SetupPhase::Open;
        Ok(())
    }
}
