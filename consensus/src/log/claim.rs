//! Turns this process's claims into grants. A claim is validated, committed through Raft, and checked against this replica's
//! applied state before a grant is made.

use std::sync::Arc;
use std::time::Instant;

use ollin_guard::{Claim, Duty, Refusal, Usage, Verdict};
use ollin_planted::{Fault, planted};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::units::SigningRoot;

use super::SigningLog;
use super::error::{ClaimError, ClaimRejection, InvalidClaim};
use crate::log::grant::Grant;
use crate::log::writer::MAX_COMMAND_BYTES;
use crate::log_error::LogError;
use crate::runtime;
use crate::state::ReplicatedState;
use crate::state::rollup_state::RollupKey;
use crate::state::submission;

/// A request to sign one payload for one or more duties. An attestation may list many duties, one for each attester. A proposer's
/// message has exactly one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimRequest {
    /// The duties to bind. Each must have the same slot and kind as the payload.
    pub duties: Vec<Duty>,
    /// The payload to sign. The signing log computes the signing root from it, and never accepts a root from the caller.
    pub payload: DutyPayload,
}

/// A validated claim, with the signing root computed from its payload.
struct ValidatedClaim {
    rollup: RollupKey,
    usage: Usage,
    duties: Vec<Duty>,
    root: SigningRoot,
    payload: Arc<DutyPayload>,
}

impl SigningLog {
    /// Claims duties for their payloads, all in one log entry. Returns a grant or a refusal for each duty, in the order of the
    /// requests and of their duties.
    ///
    /// A grant is made only after this process has applied the entry, and only if its own state binds the duty to the root. The
    /// grant carries the payload that the log holds. Claiming the same root again yields another grant, but also goes through the
    /// log.
    ///
    /// # Errors
    /// [`ClaimError`]. After [`LogError::Unknown`] the claim may still commit. The caller must then sign nothing, and claim the
    /// same payloads again.
    pub async fn claim(&self, requests: Vec<ClaimRequest>, deadline: Instant) -> Result<Vec<Result<Grant, Refusal>>, ClaimError> {
        let started = runtime::now();
        let asked = self.admit(requests)?;
        let verdicts = self.submit_claims(&asked, deadline).await?;
        let answers = self.grants(&asked, verdicts).ok_or_else(|| LogError::unknown(started))?;
        metrics::histogram!("ollin_claim_seconds").record(runtime::elapsed(started));
        Ok(answers)
    }

    fn admit(&self, requests: Vec<ClaimRequest>) -> Result<Vec<ValidatedClaim>, ClaimRejection> {
        if requests.is_empty() {
            return Err(InvalidClaim::Empty.into());
        }
        let horizon = self.claim_horizon().map(|next_block| next_block.slot);
        let admit = |request: ClaimRequest| {
            let slot = request.payload.slot();
            if Some(slot) > horizon && !planted(Fault::ClaimTooEarly) {
                return Err(ClaimRejection::TooEarly { slot, horizon });
            }
            Ok(validate_request(request)?)
        };
        requests.into_iter().map(admit).collect()
    }

    /// Submits the claims as one log entry, waits until this replica has applied it, and returns the guard's verdict for each
    /// duty.
    async fn submit_claims(&self, asked: &[ValidatedClaim], deadline: Instant) -> Result<Vec<Verdict>, ClaimError> {
        let claims: Vec<_> =
            asked.iter().map(|asked| Claim::native(asked.duties.clone(), asked.root, asked.payload.encode())).collect();
        check_size(&claims).map_err(ClaimRejection::Invalid)?;
        Ok(self.inner.writer.submit(submission::claims(claims), deadline).await?.map_err(ClaimRejection::Guard)?)
    }

    /// Returns the grant or refusal for an official node's claim that this replica has applied. Returns `None` if a demand to
    /// close slots is pending, or if the applied state does not bind the duty to the payload's root.
    pub(super) fn grant_drop_in(&self, rollup: RollupKey, duty: Duty, payload: DutyPayload) -> Option<Result<Grant, Refusal>> {
        let root = payload.signing_root();
        let asked = ValidatedClaim { rollup, usage: Usage::DropIn, duties: vec![duty], root, payload: Arc::new(payload) };
        self.grants(&[asked], vec![Verdict::Granted { newly_bound: false }])?.pop()
    }

    fn grants(&self, asked: &[ValidatedClaim], verdicts: Vec<Verdict>) -> Option<Vec<Result<Grant, Refusal>>> {
        let state = self.inner.state.read();
        let mut answers = grants(&state, self.closing_is_demanded(&state), asked, verdicts)?;
        answers.iter_mut().flatten().for_each(|grant| grant.record_by(&self.inner.writer));
        Some(answers)
    }
}

/// Converts the guard's verdicts into grants and refusals. A positive verdict alone is not enough: this replica's applied state
/// must bind the duty to the requested root, and no entry applied since may forbid signing it.
///
/// Returns `None` if the verdicts do not match the requests or the state, or if a demand to close slots is pending.
fn grants(
    state: &ReplicatedState,
    closing_is_demanded: bool,
    asked: &[ValidatedClaim],
    verdicts: Vec<Verdict>,
) -> Option<Vec<Result<Grant, Refusal>>> {
    if closing_is_demanded && !planted(Fault::GrantBeforeClosing) {
        // Since the claim was proposed, a replica has become doubtful and may have forgotten a claim. Nothing is granted until
        // the slots that have begun are closed (safety rule R7).
        return None;
    }
    let mut verdicts = verdicts.into_iter();
    let mut answers = Vec::new();
    for asked in asked {
        let (rollup, mut payload) = (state.rollup(asked.rollup), None);
        for duty in &asked.duties {
            answers.push(match verdicts.next()? {
                Verdict::Refused(refusal) => Err(refusal),
                Verdict::Granted { .. } => {
                    let bound = rollup.guard.bound(duty).filter(|bound| bound.root == asked.root)?;
                    match rollup.guard.refusal(duty, asked.usage, &asked.root) {
                        Some(refusal) => Err(refusal),
                        None => {
                            let payload = payload.get_or_insert_with(|| logged_payload(bound.payload, &asked.payload));
                            let recorded = rollup.signatures.of(duty).copied();
                            Ok(Grant::new((rollup.address()?, *duty), asked.root, Arc::clone(payload), recorded))
                        }
                    }
                }
            });
        }
    }
    verdicts.next().is_none().then_some(answers)
}

/// Returns the payload that the log holds for the duty, which may come from an earlier claim of the same root. Falls back to the
/// requested payload if the log has dropped its copy.
fn logged_payload(bound: Option<&[u8]>, asked: &Arc<DutyPayload>) -> Arc<DutyPayload> {
    let held = bound.and_then(|bytes| DutyPayload::decode(bytes).ok());
    held.map_or_else(|| Arc::clone(asked), Arc::new)
}

fn check_size(claims: &[Claim]) -> Result<(), InvalidClaim> {
    /// An upper bound on the encoded size of each small part of a claim: one duty, one root with its length fields, or the
    /// command's header.
    const MAX_ITEM_BYTES: usize = 48;
    let bytes = claims.iter().map(|claim| claim.payload.len() + MAX_ITEM_BYTES * (claim.duties.len() + 2)).sum();
    if bytes <= MAX_COMMAND_BYTES { Ok(()) } else { Err(InvalidClaim::TooLarge { bytes, limit: MAX_COMMAND_BYTES }) }
}

fn validate_request(request: ClaimRequest) -> Result<ValidatedClaim, InvalidClaim> {
    let ClaimRequest { duties, payload } = request;
    payload.check()?;
    if matches!(payload, DutyPayload::Opaque(_)) {
        return Err(InvalidClaim::Opaque);
    }
    let (kind, slot) = (payload.kind(), payload.slot());
    if let Some(duty) = duties.iter().find(|duty| duty.kind != kind || duty.slot != slot) {
        return Err(InvalidClaim::Mismatch { duty: *duty, kind, slot });
    }
    match duties.len() {
        0 => return Err(InvalidClaim::Empty),
        1 => {}
        count if kind.belongs_to_proposer() => return Err(InvalidClaim::ManyAttesters { count, kind }),
        _ => {}
    }
    let root = payload.signing_root();
    Ok(ValidatedClaim { rollup: RollupKey::First, usage: Usage::Native, duties, root, payload: Arc::new(payload) })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::{Address, B256};
    use bytes::Bytes;
    use ollin_guard::DutyKind;
    use ollin_guard::{Binding, GuardCommand, Sighting};
    use ollin_protocol::field::Fr;
    use ollin_protocol::header::CheckpointHeader;
    use ollin_protocol::payload::AttestationPayload;
    use ollin_protocol::signature::Signature;
    use ollin_protocol::units::{L1BlockNumber, Slot};

    use super::*;
    use crate::primitives::incarnation::tests::incarnation;
    use crate::state::command::{Command, CommandEnvelope, ProposalId};
    use crate::state::entry::{EntryBody, LogEntry};

    const ATTESTER: Address = Address::repeat_byte(1);
    const GRANTED: Verdict = Verdict::Granted { newly_bound: true };

    fn asked(variant: u64) -> ValidatedClaim {
        let proposer_signature = Signature::new([1; 32].into(), [2; 32].into(), 27).unwrap();
        let header = CheckpointHeader { slot: Slot::new(9), ..CheckpointHeader::default() };
        let archive = Fr::from_u64(variant);
        let payload = AttestationPayload { header, archive, fee_asset_price_modifier: 0, proposer_signature };
        let duty = Duty { slot: Slot::new(9), kind: DutyKind::Attestation, attester: ATTESTER };
        validate_request(ClaimRequest { duties: vec![duty], payload: DutyPayload::Attestation(payload) }).unwrap()
    }

    /// Returns a replicated state in which the test attester's attestation duty in slot 9 is bound to the root of the sample
    /// claim `asked(1)`.
    fn bound() -> ReplicatedState {
        bound_and([])
    }

    /// Returns a replicated state that has applied the sample attestation claim `asked(1)` for slot 9, and then the commands in
    /// `later`.
    fn bound_and(later: impl IntoIterator<Item = GuardCommand>) -> ReplicatedState {
        let asked = asked(1);
        let binding = Binding::native(1, Address::ZERO, [ATTESTER]);
        let claim = Claim::native(asked.duties, asked.root, asked.payload.encode());
        let commands =
            [GuardCommand::Bind(binding), GuardCommand::Open { floor: Slot::new(3) }, GuardCommand::Claim(vec![claim])];
        let mut state = ReplicatedState::default();
        for (index, command) in (0..).zip(commands.into_iter().chain(later)) {
            let origin = ProposalId { process: incarnation(1, 2), sequence: index };
            let command = Command::Guard(command);
            let body = EntryBody::Command(Bytes::from(CommandEnvelope { origin, command }.encode()));
            state.apply(&LogEntry { term: 1, index, body }, None).unwrap();
        }
        state
    }

    #[test]
    fn a_grant_requires_the_local_state_to_bind_the_claimed_signing_root() {
        let granted = grants(&bound(), false, &[asked(1)], vec![GRANTED]).unwrap();
        assert_eq!(granted[0].as_ref().map(|grant| *grant.root()), Ok(asked(1).root));
        assert_eq!(grants(&bound(), false, &[asked(2)], vec![GRANTED]), None, "another root is bound");
        assert_eq!(grants(&ReplicatedState::default(), false, &[asked(1)], vec![GRANTED]), None, "nothing is bound here");
        for verdicts in [vec![], vec![GRANTED, GRANTED]] {
            assert_eq!(grants(&bound(), false, &[asked(1)], verdicts), None, "an answer to another question");
        }
    }

    /// Checks that no grant is made if the slot is closed or the attester is frozen after the claim is applied, but before its
    /// verdict is turned into a grant. In both cases another payload may have been signed for the duty.
    #[test]
    fn a_grant_is_refused_if_the_slot_is_closed_or_the_attester_frozen_after_the_claim() {
        let refused = |later| grants(&bound_and([later]), false, &[asked(1)], vec![GRANTED]).unwrap().remove(0).err();
        let closed = refused(GuardCommand::Close { slot: Slot::new(9) });
        assert_matches!(closed, Some(Refusal::Closed { .. }), "granted in a closed slot");
        assert_eq!(refused(GuardCommand::Close { slot: Slot::new(8) }), None);
        let duty = asked(2).duties.remove(0);
        let seen = Sighting::L1 { block: L1BlockNumber::new(1), transaction: B256::ZERO };
        let frozen = refused(GuardCommand::Foreign { duty, root: asked(2).root, seen });
        assert_matches!(frozen, Some(Refusal::Frozen { .. }), "its key signs elsewhere");
    }

    #[test]
    fn no_claim_is_granted_while_a_demand_to_close_slots_is_pending() {
        assert_eq!(grants(&bound(), true, &[asked(1)], vec![GRANTED]), None, "its slot may be about to be closed");
    }
}
