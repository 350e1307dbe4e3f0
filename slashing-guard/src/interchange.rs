//! The interchange file, which transfers a cluster's signing history to the next signer that uses its keys.
//!
//! The file contains the records above the watermark, and a *stop line* for each attester. The stop line is the highest slot in
//! which the exporting cluster may sign for that attester. The importing cluster binds nothing new at or below the highest stop
//! line. This alone prevents double signing, and the records are a second safeguard.
//!
//! A stop line is guaranteed only if the attester was released. Otherwise the exporting cluster could continue to sign, and the
//! operator must confirm on import that it will not (see [`ImportRisk`]).

mod document;
mod error;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_units::{SigningRoot, Slot};

use crate::{AttesterState, Binding, Duty, ForeignSignature, Guard, GuardCommand, SetupPhase, Usage};

pub use document::{FORMAT, MAX_BYTES, VERSION};
pub use error::{ExportRefusal, ImportRefusal, ImportRisk, InterchangeError};

/// The contents of an interchange file, which transfers signing history to another cluster. A value is exported from a guard,
/// built from another kind of signer's history, or parsed from a file. It cannot be constructed directly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interchange {
    chain_id: u64,
    rollup: Address,
    attesters: BTreeMap<Address, ExportedAttester>,
    duties: BTreeMap<Duty, SigningRoot>,
}

/// An attester's status at the time of the export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExportedAttester {
    /// The attester's mode (native or drop-in) in the exporting cluster, or `None` if the earlier signer was not an Ollin
    /// cluster.
    pub usage: Option<Usage>,
    /// The highest slot in which the exporting cluster may have signed for the attester.
    pub stop_line: Slot,
    /// True if the exporting cluster has released the attester. Otherwise that cluster may sign above the stop line after the
    /// export.
    pub released: bool,
    /// The duty and root of a signature that the key made outside the exporting cluster, if the attester is frozen.
    pub frozen: Option<(Duty, SigningRoot)>,
}

impl Interchange {
    /// Exports the guard's signing history for the attesters in `only`, or for all attesters if `only` is `None`.
    ///
    /// # Errors
    /// [`ExportRefusal`] if the cluster is not open, or if an attester in `only` was never added to it.
    pub fn of(guard: &Guard, only: Option<&BTreeSet<Address>>) -> Result<Self, ExportRefusal> {
        let phase = guard.phase();
        let binding = guard.binding().filter(|_| phase == SetupPhase::Open).ok_or(ExportRefusal::NotOpen { phase })?;
        let known: BTreeMap<_, _> = guard.attesters().collect();
        if let Some(attester) = only.into_iter().flatten().find(|attester| !known.contains_key(attester)) {
            return Err(ExportRefusal::Unbound { attester: *attester });
        }
        let wanted = |attester: &Address| only.is_none_or(|only| only.contains(attester));
        // Leave out bound duties that this guard would no longer grant, because the key has signed elsewhere or the slot was
        // closed. The importing cluster then refuses them too, as they are unbound there and at or below its stop line.
        let lost = |duty: &Duty| {
            let of_attester = |state: &&AttesterState| state.frozen.is_some() || state.thawed >= Some(duty.slot);
            guard.closed() >= Some(duty.slot) || known.get(&duty.attester).is_none_or(of_attester)
        };
        let duties: BTreeMap<Duty, SigningRoot> =
            guard.duties().filter(|(duty, _)| wanted(&duty.attester) && !lost(duty)).map(|(duty, root)| (*duty, *root)).collect();
        // Duties are sorted by slot, so each attester's last insertion is its highest slot.
        let mut highest = BTreeMap::new();
        highest.extend(guard.duties().map(|(duty, _)| (duty.attester, duty.slot)));
        let attesters = known
            .into_iter()
            .filter(|(attester, _)| wanted(attester))
            .map(|(attester, state)| (*attester, attester_entry(guard, state, highest.get(attester).copied())))
            .collect();
        Ok(Self { chain_id: binding.chain_id, rollup: binding.rollup, attesters, duties })
    }

    /// Builds an interchange file from the history of a signer that is not an Ollin cluster and has stopped for good.
    ///
    /// `lines` gives the last slot in which each attester may have signed, and `duties` gives the known roots. Signatures whose
    /// roots are unknown are covered by the stop lines.
    ///
    /// # Errors
    /// [`InterchangeError`] if `lines` is empty, or if a duty has an unlisted attester or is above its attester's stop line.
    pub fn handed_over(
        chain_id: u64,
        rollup: Address,
        lines: &BTreeMap<Address, Slot>,
        duties: BTreeMap<Duty, SigningRoot>,
    ) -> Result<Self, InterchangeError> {
        let attester_entry =
            |stop_line: &Slot| ExportedAttester { usage: None, stop_line: *stop_line, released: true, frozen: None };
        let attesters = lines.iter().map(|(attester, line)| (*attester, attester_entry(line))).collect();
        let handed_over = Self { chain_id, rollup, attesters, duties };
        handed_over.check()?;
        Ok(handed_over)
    }

    /// Returns the `Import` command that loads this file into a cluster with the given `binding`. The file is accepted completely
    /// or not at all.
    ///
    /// # Errors
    /// [`ImportRefusal`] for another chain or rollup, an attester that the cluster does not sign for, an unreleased attester with
    /// a different mode, or a risk that is not listed in `accepted`.
    pub fn command(&self, binding: &Binding, accepted: &BTreeSet<ImportRisk>) -> Result<GuardCommand, ImportRefusal> {
        if (self.chain_id, self.rollup) != (binding.chain_id, binding.rollup) {
            return Err(ImportRefusal::OtherRollup {
                chain_id: self.chain_id,
                rollup: self.rollup,
                bound_chain_id: binding.chain_id,
                bound_rollup: binding.rollup,
            });
        }
        for (attester, attester_entry) in &self.attesters {
            let Some(usage) = binding.attesters.get(attester) else {
                return Err(ImportRefusal::Unbound { attester: *attester });
            };
            // The mode may change after a release, because the old and the new cluster then never build payloads for the same
            // slot.
            if let Some(exported) = attester_entry.usage.filter(|exported| exported != usage && !attester_entry.released) {
                return Err(ImportRefusal::OtherUsage { attester: *attester, exported, bound: *usage });
            }
            if attester_entry.frozen.is_some() && !accepted.contains(&ImportRisk::Frozen) {
                return Err(ImportRefusal::Frozen { attester: *attester });
            }
            if !attester_entry.released && !accepted.contains(&ImportRisk::Unreleased) {
                return Err(ImportRefusal::Unreleased { attester: *attester });
            }
        }
        let records = self.duties.iter().map(|(duty, root)| (*duty, *root)).collect();
        Ok(GuardCommand::Import { records, stop_line: self.stop_line() })
    }

    /// Returns the highest stop line of all attesters. The importing cluster's floor will be at least this slot.
    pub fn stop_line(&self) -> Slot {
        self.attesters.values().map(|attester_entry| attester_entry.stop_line).max().unwrap_or_default()
    }

    /// Raises the stop line of every unreleased attester to at least `slot`. Use it when the exported state may lack some of the
    /// cluster's claims. A released attester's stop line is already final and is not changed.
    pub fn raise_stop_lines(&mut self, slot: Slot) {
        for attester_entry in self.attesters.values_mut().filter(|attester_entry| !attester_entry.released) {
            attester_entry.stop_line = attester_entry.stop_line.max(slot);
        }
    }

    /// Marks the attester of `evidence` as frozen, if the file has it, and raises its stop line to cover that signature.
    pub fn note_other_signer(&mut self, evidence: &ForeignSignature) {
        if let Some(exported) = self.attesters.get_mut(&evidence.duty.attester) {
            exported.frozen = Some((evidence.duty, evidence.root));
            exported.stop_line = exported.stop_line.max(evidence.duty.slot);
        }
    }

    pub const fn chain_id(&self) -> u64 {
        self.chain_id
    }

    pub const fn rollup(&self) -> Address {
        self.rollup
    }

    /// Returns the attesters, each with its status at the time of the export.
    pub const fn attesters(&self) -> &BTreeMap<Address, ExportedAttester> {
        &self.attesters
    }

    /// Returns the duties, each with the root that was signed or may have been signed for it.
    pub const fn duties(&self) -> &BTreeMap<Duty, SigningRoot> {
        &self.duties
    }

    /// Rejects an interchange file that no export can produce, such as one with a duty of an unlisted attester or a duty above
    /// its stop line.
    fn check(&self) -> Result<(), InterchangeError> {
        if self.attesters.is_empty() {
            return Err(InterchangeError::NoAttesters);
        }
        for duty in self.duties.keys() {
            let Some(attester_entry) = self.attesters.get(&duty.attester) else {
                return Err(InterchangeError::UnlistedAttester { duty: *duty });
            };
            if duty.slot > attester_entry.stop_line {
                return Err(InterchangeError::BeyondStopLine { duty: *duty, stop_line: attester_entry.stop_line });
            }
        }
        let misplaced = |(attester, attester_entry): (&Address, &ExportedAttester)| {
            let (duty, _) = attester_entry.frozen?;
            (duty.attester != *attester || duty.slot > attester_entry.stop_line).then_some(duty)
        };
        match self.attesters.iter().find_map(misplaced) {
            None => Ok(()),
            Some(duty) => Err(InterchangeError::MisplacedEvidence { duty }),
        }
    }
}

/// Computes an attester's status for an export.
///
/// The stop line of a released attester is its last slot. For any other attester it is the higher of the floor and the attester's
/// `highest` bound slot. In both cases it is raised to cover slots in which the key signed outside this cluster.
fn attester_entry(guard: &Guard, state: &AttesterState, highest: Option<Slot>) -> ExportedAttester {
    let own = state.released.or(guard.floor().max(state.floor).max(highest));
    let elsewhere = state.frozen.map(|evidence| evidence.duty.slot).max(state.thawed);
    let frozen = state.frozen.map(|evidence| (evidence.duty, evidence.root));
    let (usage, released) = (Some(state.usage), state.released.is_some());
    ExportedAttester { usage, stop_line: own.max(elsewhere).unwrap_or_default(), released, frozen }
}
