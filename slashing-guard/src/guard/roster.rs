//! The commands that add, release, freeze and unfreeze attesters (safety rules R9 and R10).

use alloy_primitives::Address;
use ollin_units::Slot;

use super::GuardState;
use crate::{AttesterState, CommandRejection, ForeignSignature, SetupPhase, Usage, limit};

impl GuardState {
    pub(super) fn add_attester(&mut self, attester: Address, usage: Usage, floor: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        self.require_unknown(attester)?;
        if self.attesters.len() >= limit::MAX_ATTESTERS {
            let count = self.attesters.len() + 1;
            return Err(CommandRejection::TooManyAttesters { count, limit: limit::MAX_ATTESTERS });
        }
        self.attesters.insert(attester, AttesterState { usage, floor: Some(floor), ..AttesterState::default() });
        Ok(())
    }

    /// Checks that `attester` was never added to the cluster.
    pub(super) fn require_unknown(&self, attester: Address) -> Result<(), CommandRejection> {
        match self.attesters.get(&attester).map(|known| known.released) {
            None => Ok(()),
            Some(None) => Err(CommandRejection::AlreadyBound { attester }),
            Some(Some(last_slot)) => Err(CommandRejection::Released { attester, last_slot }),
        }
    }

    /// Permanently stops new duties for `attester` after `last_slot`. The key's next signer relies on this slot, so it can never
    /// be changed in either direction.
    pub(super) fn release_attester(&mut self, attester: Address, last_slot: Slot) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        let highest = self.register.highest_slot_of(&attester);
        let state = self.attesters.get_mut(&attester).ok_or(CommandRejection::Unbound { attester })?;
        match state.released {
            Some(earlier) if earlier == last_slot => return Ok(()),
            Some(last_slot) => return Err(CommandRejection::Released { attester, last_slot }),
            None => {}
        }
        if let Some(bound_slot) = highest.filter(|highest| *highest > last_slot) {
            return Err(CommandRejection::BoundLater { attester, bound_slot, last_slot });
        }
        state.released = Some(last_slot);
        Ok(())
    }

    /// Freezes an attester, because a verified signature from outside this cluster proves that a second copy of its key is in
    /// use. If the attester is already frozen, the evidence with the later slot is kept.
    pub(super) fn freeze(&mut self, evidence: ForeignSignature) -> Result<(), CommandRejection> {
        if let Some(rejection) = self.no_evidence(&evidence) {
            return Err(rejection);
        }
        self.freeze_unchecked(evidence)
    }

    /// Freezes an attester for evidence that is already checked. Does nothing if the attester is unknown.
    pub(super) fn freeze_unchecked(&mut self, evidence: ForeignSignature) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        if let Some(state) = self.attesters.get_mut(&evidence.duty.attester)
            && state.frozen.is_none_or(|known| known.duty.slot < evidence.duty.slot)
        {
            state.frozen = Some(evidence);
        }
        Ok(())
    }

    /// Returns the reason that a signature does not prove use of the key outside this cluster, or `None` if it does. A signature
    /// at or below the floor is not proof, because it may predate this cluster or belong to a claim that the log has lost.
    pub(super) fn no_evidence(&self, evidence: &ForeignSignature) -> Option<CommandRejection> {
        let ForeignSignature { duty, root, seen: _ } = *evidence;
        let attester = duty.attester;
        if let Err(rejection) = self.require_phase(&[SetupPhase::Open]) {
            return Some(rejection);
        }
        let Some(known) = self.attesters.get(&attester) else {
            return Some(CommandRejection::Unbound { attester });
        };
        if let Some(last_slot) = known.released.filter(|last_slot| duty.slot > *last_slot) {
            // After the release, the key's next signer is expected to sign in this slot.
            return Some(CommandRejection::Released { attester, last_slot });
        }
        if let Some(floor) = self.floor_of(known).filter(|floor| duty.slot <= *floor) {
            return Some(CommandRejection::NoEvidence { duty, floor });
        }
        let bound = self.register.bound(&duty).filter(|bound| bound.root == root);
        bound.map(|_| CommandRejection::NotForeign { duty })
    }

    /// Unfreezes an attester, but keeps refusing all its claims up to the highest of three slots: `floor`, the slot of the
    /// foreign signature, and the slot of its latest bound duty.
    ///
    /// Raising only its floor would still let bound duties be granted again. Such a duty may be unsigned here but already signed
    /// by the other copy of the key.
    pub(super) fn unfreeze(
        &mut self,
        attester: Address,
        floor: Slot,
        last_seen: Slot,
        reason: &str,
    ) -> Result<(), CommandRejection> {
        self.require_phase(&[SetupPhase::Open])?;
        let bytes = reason.len();
        if reason.trim().is_empty() || bytes > limit::MAX_REASON_BYTES {
            return Err(CommandRejection::Reason { bytes, limit: limit::MAX_REASON_BYTES });
        }
        let highest = self.register.highest_slot_of(&attester);
        let state = self.attesters.get_mut(&attester).ok_or(CommandRejection::Unbound { attester })?;
        let evidence = state.frozen.ok_or(CommandRejection::NotFrozen { attester })?;
        if evidence.duty.slot != last_seen {
            return Err(CommandRejection::OtherEvidence { attester, slot: evidence.duty.slot, answered: last_seen });
        }
        state.frozen = None;
        let line = Some(floor.max(evidence.duty.slot)).max(highest);
        state.thawed = state.thawed.max(line);
        state.floor = state.floor.max(line);
        Ok(())
    }
}
