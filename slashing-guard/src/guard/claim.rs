//! The logic that grants or refuses a claim. It enforces the rule of one signing root for each duty.

use ollin_units::SigningRoot;

use super::GuardState;
use crate::{AttesterState, Claim, CommandRejection, Duty, GuardReply, Refusal, SetupPhase, Usage, Verdict, limit};

impl GuardState {
    /// Decides every duty of every claim, in order. Refusing one duty does not affect the other duties.
    pub(super) fn claim(&mut self, claims: &[Claim]) -> GuardReply {
        if let Err(rejection) = self.check_size(claims) {
            return GuardReply::Rejected(rejection);
        }
        let mut verdicts = Vec::new();
        for claim in claims {
            for duty in &claim.duties {
                verdicts.push(self.decide(duty, claim));
            }
        }
        GuardReply::Verdicts(verdicts)
    }

    fn decide(&mut self, duty: &Duty, claim: &Claim) -> Verdict {
        match self.refusal(duty, claim.usage, &claim.root) {
            Some(refusal) => Verdict::Refused(refusal),
            None => Verdict::Granted { newly_bound: self.register.bind(duty, &claim.root, &claim.payload) },
        }
    }

    /// Returns the reason to refuse `root` for `duty`, or `None` to grant it. The order of the checks matters, because it
    /// determines which refusal is returned when several apply.
    pub(super) fn refusal(&self, duty: &Duty, usage: Usage, root: &SigningRoot) -> Option<Refusal> {
        if self.phase != SetupPhase::Open {
            return Some(Refusal::Sealed);
        }
        let Some(attester) = self.attesters.get(&duty.attester) else {
            return Some(Refusal::Unbound { attester: duty.attester });
        };
        if attester.usage != usage {
            return Some(Refusal::OtherUsage { attester: duty.attester, bound: attester.usage, requested: usage });
        }
        if let Some(watermark) = self.watermark.filter(|watermark| duty.slot <= *watermark) {
            return Some(Refusal::BelowWatermark { duty: *duty, watermark });
        }
        if let Some(closed) = self.closed.filter(|closed| duty.slot <= *closed) {
            return Some(Refusal::Closed { duty: *duty, closed });
        }
        if attester.frozen.is_some() {
            // Refuse even a duty that is already bound. Its root may not have been signed yet, and the other copy of the key may
            // have signed the same duty with a different root. A grant would then produce the second signature.
            return Some(Refusal::Frozen { attester: duty.attester });
        }
        if let Some(thawed) = attester.thawed.filter(|thawed| duty.slot <= *thawed) {
            return Some(Refusal::Thawed { duty: *duty, thawed });
        }
        match self.register.bound(duty) {
            Some(bound) if bound.root == *root => None,
            Some(bound) => Some(Refusal::Conflict {
                duty: *duty,
                bound: bound.root,
                requested: *root,
                payload: bound.payload.map(<[u8]>::to_vec),
            }),
            None => self.refusal_to_bind(duty, attester),
        }
    }

    /// Returns the reason that the still unbound `duty` may not be bound, or `None` if it may. Its slot must be above the floor,
    /// and not after the last slot of a released attester.
    fn refusal_to_bind(&self, duty: &Duty, attester: &AttesterState) -> Option<Refusal> {
        if let Some(last_slot) = attester.released.filter(|last_slot| duty.slot > *last_slot) {
            return Some(Refusal::Released { attester: duty.attester, last_slot });
        }
        let floor = self.floor_of(attester).filter(|floor| duty.slot <= *floor)?;
        Some(Refusal::BelowFloor { duty: *duty, floor })
    }

    /// Rejects a malformed or oversized claim command before any duty is decided. Correct callers never send such a command. The
    /// limits keep the state's size and the work for each command bounded.
    fn check_size(&self, claims: &[Claim]) -> Result<(), CommandRejection> {
        if claims.is_empty() || claims.len() > limit::MAX_CLAIMS {
            return Err(CommandRejection::ClaimCount { count: claims.len(), limit: limit::MAX_CLAIMS });
        }
        for (position, claim) in claims.iter().enumerate() {
            check_claim(position, claim)?;
        }
        let bytes = claims.iter().map(|claim| claim.payload.len()).sum();
        if bytes > limit::MAX_COMMAND_PAYLOAD_BYTES {
            return Err(CommandRejection::CommandPayloadSize { bytes, limit: limit::MAX_COMMAND_PAYLOAD_BYTES });
        }
        let live = self.register.len();
        let asked = claims.iter().flat_map(|claim| &claim.duties).filter(|duty| self.register.bound(duty).is_none()).count();
        if asked > 0 && live + asked > limit::MAX_LIVE_DUTIES {
            return Err(CommandRejection::Full { live, asked, limit: limit::MAX_LIVE_DUTIES });
        }
        Ok(())
    }
}

fn check_claim(position: usize, claim: &Claim) -> Result<(), CommandRejection> {
    let Claim { usage: _, duties, root: _, payload } = claim;
    let (Some(first), true) = (duties.first(), duties.len() <= limit::MAX_CLAIM_DUTIES) else {
        return Err(CommandRejection::DutyCount { claim: position, count: duties.len(), limit: limit::MAX_CLAIM_DUTIES });
    };
    if payload.is_empty() || payload.len() > limit::MAX_PAYLOAD_BYTES {
        let bytes = payload.len();
        return Err(CommandRejection::PayloadSize { claim: position, bytes, limit: limit::MAX_PAYLOAD_BYTES });
    }
    match duties.iter().find(|duty| (duty.slot, duty.kind) != (first.slot, first.kind)) {
        None => Ok(()),
        Some(other) => Err(CommandRejection::MixedBatch { claim: position, first: *first, other: *other }),
    }
}
