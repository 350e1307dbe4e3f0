//! The [`Guard`] type, with `apply` as the only method that changes it, and its read-only queries.

mod batch;
mod claim;
mod entry;
mod later_rollup;
mod line;
mod roster;
mod state;

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_units::{SigningRoot, Slot};

use crate::{
    AttesterState, Binding, BoundRoot, CommandRejection, Duty, ForeignSignature, GuardCommand, GuardReply, Refusal, SetupPhase,
    SnapshotError, Usage, snapshot,
};

pub(crate) use state::GuardState;

/// The replicated state that prevents double signing. It holds the root of each bound duty, the attesters, and the slot limits
/// (floor, closed slot and watermark).
///
/// The guard is deterministic. Equal command sequences produce equal guards, and equal guards encode to equal bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guard {
    state: GuardState,
}

impl Guard {
    /// Creates an empty guard. It is sealed, which means that it grants nothing until setup is complete.
    pub const fn new() -> Self {
        Self { state: GuardState::new() }
    }

    /// Applies one command. A rejected command changes nothing.
    pub fn apply(&mut self, command: &GuardCommand) -> GuardReply {
        let outcome = match command {
            GuardCommand::Bind(binding) => self.state.bind(binding),
            GuardCommand::Import { records, stop_line } => self.state.import(records, *stop_line),
            GuardCommand::Open { floor } => self.state.open(*floor),
            GuardCommand::Claim(claims) => return self.state.claim(claims),
            GuardCommand::RaiseFloor { slot } => self.state.raise_floor(*slot),
            GuardCommand::RaiseWatermark { slot } => self.state.raise_watermark(*slot),
            GuardCommand::DropPayloads { slot } => self.state.drop_payloads(*slot),
            GuardCommand::AddAttester { attester, usage, floor } => self.state.add_attester(*attester, *usage, *floor),
            GuardCommand::ReleaseAttester { attester, last_slot } => self.state.release_attester(*attester, *last_slot),
            GuardCommand::Foreign { duty, root, seen } => {
                self.state.freeze(ForeignSignature { duty: *duty, root: *root, seen: *seen })
            }
            GuardCommand::Close { slot } => self.state.close(*slot),
            GuardCommand::Unfreeze { attester, floor, last_seen, reason } => {
                self.state.unfreeze(*attester, *floor, *last_seen, reason)
            }
            GuardCommand::AddAttesters { attesters, usage, floor } => self.state.add_attesters(attesters, *usage, *floor),
            GuardCommand::ReleaseAttesters { attesters, last_slot } => self.state.release_attesters(attesters, *last_slot),
            GuardCommand::Freeze(evidence) => self.state.freeze_unchecked(*evidence),
        };
        match outcome {
            Ok(()) => GuardReply::Done,
            Err(rejection) => GuardReply::Rejected(rejection),
        }
    }

    /// Returns the root and payload that `duty` is bound to, if any. A frozen attester's duties are returned too, although they
    /// are not granted again.
    pub fn bound(&self, duty: &Duty) -> Option<BoundRoot<'_>> {
        self.state.register.bound(duty)
    }

    /// Returns the reason that a claim of `root` for `duty` would be refused now, or `None` if it would be granted. An earlier
    /// verdict can be out of date, because the slot may have been closed or the attester frozen since.
    pub fn refusal(&self, duty: &Duty, usage: Usage, root: &SigningRoot) -> Option<Refusal> {
        self.state.refusal(duty, usage, root)
    }

    /// Returns the bound duties of `slot` with their roots and payloads, sorted by duty.
    pub fn bound_in_slot(&self, slot: Slot) -> impl Iterator<Item = (&Duty, BoundRoot<'_>)> {
        self.state.register.bound_in_slot(slot)
    }

    /// Returns the number of bound duties in `slot`.
    pub fn count_in_slot(&self, slot: Slot) -> usize {
        self.state.register.count_in_slot(slot)
    }

    /// Returns all bound duties with their roots, sorted by duty.
    pub fn duties(&self) -> impl Iterator<Item = (&Duty, &SigningRoot)> {
        self.state.register.records()
    }

    /// Returns the reason that the signature in `evidence` does not prove use of the key outside this cluster. Returns `None` if
    /// it does, in which case reporting it would freeze the attester.
    pub fn no_evidence(&self, evidence: &ForeignSignature) -> Option<CommandRejection> {
        self.state.no_evidence(evidence)
    }

    pub fn phase(&self) -> SetupPhase {
        self.state.phase
    }

    /// Returns the chain, the rollup and the attesters that have not been released, or `None` before `Bind`.
    pub fn binding(&self) -> Option<Binding> {
        self.state.binding()
    }

    /// Returns the chain id and the rollup, or `None` before `Bind`. Unlike [`Self::binding`], this copies no attesters.
    pub fn chain_and_rollup(&self) -> Option<(u64, Address)> {
        self.state.chain.map(|chain| (chain.chain_id, chain.rollup))
    }

    /// Returns every attester that was ever added, including released attesters, each with its state.
    pub fn attesters(&self) -> impl Iterator<Item = (&Address, &AttesterState)> {
        self.state.attesters.iter()
    }

    /// Returns the state of one attester, or `None` if it was never added to the cluster.
    pub fn attester(&self, address: &Address) -> Option<&AttesterState> {
        self.state.attesters.get(address)
    }

    /// Returns the cluster's floor, or `None` before `Import` or `Open`. An attester's own floor may be higher.
    pub fn floor(&self) -> Option<Slot> {
        self.state.floor
    }

    /// Returns the highest closed slot, or `None` if no slot was ever closed. Nothing is granted at or below it, because the log
    /// may have lost claims for those slots.
    pub fn closed(&self) -> Option<Slot> {
        self.state.closed
    }

    /// Returns the watermark, or `None` if it has never been raised.
    pub fn watermark(&self) -> Option<Slot> {
        self.state.watermark
    }

    /// Returns the highest slot that has a bound duty.
    pub fn highest_slot(&self) -> Option<Slot> {
        self.state.register.highest_slot()
    }

    /// Returns the highest slot in which one of `attesters` has a bound duty.
    pub fn highest_slot_of(&self, attesters: &BTreeSet<Address>) -> Option<Slot> {
        self.state.register.latest_duty_of(attesters).map(|duty| duty.slot)
    }

    /// Returns the number of bound duties that are still stored, which are those above the watermark.
    pub fn live_duties(&self) -> usize {
        self.state.register.len()
    }

    /// Encodes the state as a version byte, a body and a checksum. Equal guards give equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        snapshot::encode(&self.state)
    }

    /// Decodes a snapshot, accepting only bytes that [`Guard::encode`] could have written.
    ///
    /// # Errors
    /// [`SnapshotError`] for an unsupported version, a wrong checksum, truncated or trailing bytes, a non-canonical encoding, or
    /// a state that no sequence of commands can produce.
    pub fn decode(bytes: &[u8]) -> Result<Self, SnapshotError> {
        snapshot::decode(bytes).map(|state| Self { state })
    }
}

/// A compile-time check that `Guard` contains no cell, lock or atomic, so that only `apply` can change it.
const _: &Guard = &Guard::new();

/// A compile-time check against interior mutability behind pointers in `Guard`, as far as auto traits can detect it. It also
/// ensures that the guard is `Send` and `Sync`.
const _: () = {
    const fn plain<T: Send + Sync + std::panic::UnwindSafe + std::panic::RefUnwindSafe>() {}
    plain::<Guard>();
};
