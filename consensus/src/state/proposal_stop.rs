//! The stop of an attester's proposals after another signer has used its key on a rollup of version 5 or 6 (safety rule R29).
//!
//! Two honest signers attest to the same checkpoint, and differ only in the blocks that they build. Stopping the proposals
//! therefore removes the danger, and false evidence cannot get the key slashed for inactivity.

use alloy_primitives::Address;
use ollin_guard::limit::MAX_REASON_BYTES;
use ollin_guard::{CommandRejection, Duty, DutyKind, ForeignSignature};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::ReplicatedState;
use super::audit::AuditEvent;
use super::rollup_state::RollupKey;
use crate::primitives::rules::RulesVersion;

/// An attestation on L1 by one of the cluster's keys, for which the log has no claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignAttestation {
    pub rollup: Address,
    /// The attestation. Its slot is one of `rollup`.
    pub evidence: ForeignSignature,
}

/// The latest foreign attestation of one attester, and whether it still stops the attester's proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ProposalStop {
    cause: ForeignAttestation,
    /// True once an operator has ended the stop. The record stays, because the replicas find the same attestation again after
    /// each restart.
    is_lifted: bool,
}

impl ReplicatedState {
    /// Returns the attestation that stops the proposals of `attester`, if they are stopped.
    pub(crate) fn proposal_stop(&self, attester: &Address) -> Option<ForeignAttestation> {
        self.proposal_stops.get(attester).filter(|stop| !stop.is_lifted).map(|stop| stop.cause)
    }

    /// Returns the cause of each stop that an operator must still attend to. A release settles a stop, although the key proposes
    /// nothing in its last slots either, because the other signer is at work in them.
    pub(crate) fn unsettled_stops(&self) -> Vec<ForeignAttestation> {
        let is_unreleased = |attester: &&Address| self.guard().attester(attester).is_some_and(|state| state.released.is_none());
        self.proposal_stops.keys().filter(is_unreleased).filter_map(|attester| self.proposal_stop(attester)).collect()
    }

    /// Checks whether a stop refuses `duty`. A slot whose first block is bound may finish, because its blocks are out already.
    pub(super) fn is_stopped_proposal(&self, key: RollupKey, duty: &Duty) -> bool {
        let has_begun = || self.rollup(key).guard.bound(&Duty { kind: DutyKind::FIRST_BLOCK, ..*duty }).is_some();
        let is_stopped = self.proposal_stop(&duty.attester).is_some() && !planted(Fault::ProposesBesideOtherSigner);
        duty.kind.is_proposal() && is_stopped && !has_begun()
    }

    /// Checks whether `attestation` would stop its attester's proposals, or replace the cause of their stop.
    pub(crate) fn is_cause_for_stop(&self, attestation: &ForeignAttestation) -> bool {
        let Some(key) = self.key_of(attestation.rollup) else { return false };
        let (rollup, evidence) = (self.rollup(key), &attestation.evidence);
        let attester = evidence.duty.attester;
        // If the root is claimed in another slot, the signature is ours and the endpoint's block time is wrong.
        let is_foreign =
            rollup.guard.no_evidence(evidence).is_none() && rollup.holders.duty_of(attester, *evidence.root.get()).is_none();
        let is_new = self.proposal_stops.get(&attester).is_none_or(|stop| self.is_later(attestation, &stop.cause));
        self.rules >= RulesVersion::PROPOSAL_STOPS && is_foreign && is_new
    }

    /// Checks whether an operator has lifted a stop for `attestation`, or for a later attestation of the same key.
    pub(crate) fn is_lifted(&self, attestation: &ForeignAttestation) -> bool {
        let stop = self.proposal_stops.get(&attestation.evidence.duty.attester);
        stop.is_some_and(|stop| stop.is_lifted && !self.is_later(attestation, &stop.cause))
    }

    pub(super) fn stop_proposals(&mut self, cause: &ForeignAttestation, index: u64) {
        if self.is_cause_for_stop(cause) {
            let ForeignSignature { duty, root, seen } = cause.evidence;
            self.proposal_stops.insert(duty.attester, ProposalStop { cause: *cause, is_lifted: false });
            self.audit.push(AuditEvent::ProposalsStopped { rollup: cause.rollup, duty, root, seen }, index);
        }
    }

    /// Ends a stop at an operator's request. It sets no floor, because the cluster has claimed no block in the stopped slots.
    pub(super) fn resume_proposals(
        &mut self,
        attester: Address,
        last_seen: Slot,
        reason: &str,
        index: u64,
    ) -> Result<(), CommandRejection> {
        if reason.trim().is_empty() || reason.len() > MAX_REASON_BYTES {
            return Err(CommandRejection::Reason { bytes: reason.len(), limit: MAX_REASON_BYTES });
        }
        let cause = self.proposal_stop(&attester).ok_or(CommandRejection::NotFrozen { attester })?;
        let slot = cause.evidence.duty.slot;
        if slot != last_seen {
            return Err(CommandRejection::OtherEvidence { attester, slot, answered: last_seen });
        }
        self.proposal_stops.insert(attester, ProposalStop { cause, is_lifted: true });
        self.audit.push(AuditEvent::ProposalsResumed { attester, reason: reason.to_owned() }, index);
        Ok(())
    }

    /// Ends the stops whose cause is in a closed slot. The cluster may have made such a signature itself, and forgotten the claim.
    pub(super) fn end_obsolete_stops(&mut self) {
        let mut stops = std::mem::take(&mut self.proposal_stops);
        stops.retain(|_, stop| !self.is_obsolete(&stop.cause));
        self.proposal_stops = stops;
    }

    /// Checks whether some sequence of commands could have produced the stops.
    pub(super) fn has_consistent_stops(&self) -> bool {
        let is_valid = |(attester, stop): (&Address, &ProposalStop)| {
            *attester == stop.cause.evidence.duty.attester && !self.is_obsolete(&stop.cause)
        };
        self.proposal_stops.iter().all(is_valid)
    }

    fn is_obsolete(&self, cause: &ForeignAttestation) -> bool {
        let Duty { attester, slot, .. } = cause.evidence.duty;
        self.guard_of(cause.rollup).is_none_or(|guard| guard.attester(&attester).is_none() || Some(slot) <= guard.closed())
    }

    fn is_later(&self, one: &ForeignAttestation, other: &ForeignAttestation) -> bool {
        // Only a cluster with a single rollup may lack the parameters, and the slots then decide.
        let moment = |attestation: &ForeignAttestation| {
            let slot = attestation.evidence.duty.slot;
            let parameters = self.key_of(attestation.rollup).and_then(|key| self.rollup(key).parameters);
            (parameters.map(|parameters| parameters.first_second_of(slot)), slot)
        };
        moment(one) > moment(other)
    }
}

#[cfg(test)]
pub(crate) mod tests;
