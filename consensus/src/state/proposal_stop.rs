//! The stop of an attester's proposals after another signer has used its key on a rollup of version 5 or 6 (safety rule R29).
//!
//! Two honest signers attest to the same checkpoint, and differ only in the blocks that they build. Stopping the proposals
//! therefore removes the danger, and false evidence cannot get the key slashed for inactivity.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256};
use ollin_guard::interchange::{ExportRefusal, Interchange};
use ollin_guard::limit::MAX_REASON_BYTES;
use ollin_guard::{CommandRejection, Duty, DutyKind, ForeignSignature, Guard};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::ReplicatedState;
use super::audit::AuditEvent;
use super::rollup_state::RollupKey;
use crate::primitives::rules::RulesVersion;

/// The number of slots after a stop's beginning in which a closing still ends it. A cluster that has forgotten a claim may take its
/// own signature for a foreign one, and notices its loss within that time.
const SLOTS_OF_DOUBT: u64 = 8;

/// An attestation on L1 by one of the cluster's keys, for which the log has no claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignAttestation {
    pub rollup: Address,
    /// The attestation. Its slot is one of `rollup`.
    pub evidence: ForeignSignature,
}

/// A change to a stop that rests on one L1 endpoint. The position of a variant is stored in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProvisionalChange {
    /// Only the endpoint whose name has the hash `endpoint` shows `cause`, and no other endpoint answers.
    Stop { cause: ForeignAttestation, endpoint: B256 },
    /// Another endpoint has the slot of the stop's cause, without that attestation.
    Refute(ForeignAttestation),
}

/// The latest foreign attestation of one attester, and whether it still stops the attester's proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ProposalStop {
    cause: ForeignAttestation,
    /// True once an operator has ended the stop. The record stays, because the replicas find the same attestation again after
    /// each restart.
    is_lifted: bool,
    /// The attestation with which the stop has begun. Before rules version 9 it is always `cause`.
    first_cause: ForeignAttestation,
    /// The hash of the name of the only endpoint that has shown the stop's causes, while the stop is provisional.
    only_endpoint: Option<B256>,
    /// The cause of the lifted stop that a provisional one has replaced. The operator's word holds again after a refutation.
    lifted_before: Option<ForeignAttestation>,
}

/// A stop as the snapshots of rules versions 7 and 8 store it: its cause, and whether it is lifted.
pub(super) type StopOfVersion7 = (ForeignAttestation, bool);

impl ProposalStop {
    pub(super) const fn from_version_7((cause, is_lifted): StopOfVersion7) -> Self {
        Self { cause, is_lifted, first_cause: cause, only_endpoint: None, lifted_before: None }
    }

    /// Returns the latest attestation whose signer an operator has declared gone, if that still matters.
    const fn lifted(&self) -> Option<ForeignAttestation> {
        if self.is_lifted { Some(self.cause) } else { self.lifted_before }
    }

    pub(super) const fn to_version_7(self) -> StopOfVersion7 {
        (self.cause, self.is_lifted)
    }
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

    /// Returns the cause of each provisional stop, with the hash of the name of the endpoint on which it rests.
    pub(crate) fn provisional_stops(&self) -> Vec<(ForeignAttestation, B256)> {
        self.proposal_stops.values().filter_map(|stop| Some((stop.cause, stop.only_endpoint?))).collect()
    }

    /// Returns the evidence against each attester of `guard` whose key signs elsewhere, which means that it is frozen or that its
    /// proposals are stopped. Such a key goes to no other signer without the operator's word. The slots are those of `guard`.
    pub fn signing_elsewhere(&self, guard: &Guard) -> BTreeMap<Address, ForeignSignature> {
        let rollup = guard.binding().and_then(|binding| self.key_of(binding.rollup)).unwrap_or(RollupKey::First);
        let of_stop = |attester| self.proposal_stop(attester).map(|cause| cause.evidence.in_slot(self.slot_on(rollup, &cause)));
        guard.attesters().filter_map(|(attester, state)| Some((*attester, state.frozen.or_else(|| of_stop(attester))?))).collect()
    }

    /// Exports the signing history of `guard`, in which a stopped key counts as frozen.
    pub(crate) fn export(&self, guard: &Guard, only: Option<&BTreeSet<Address>>) -> Result<Interchange, ExportRefusal> {
        let mut interchange = Interchange::of(guard, only)?;
        self.signing_elsewhere(guard).values().for_each(|evidence| interchange.note_other_signer(evidence));
        Ok(interchange)
    }

    /// Checks whether a stop refuses `duty`. A slot whose first block is bound may finish, because its blocks are out already.
    pub(super) fn is_stopped_proposal(&self, key: RollupKey, duty: &Duty) -> bool {
        let has_begun = || self.rollup(key).guard.bound(&Duty { kind: DutyKind::FIRST_BLOCK, ..*duty }).is_some();
        let is_stopped = self.proposal_stop(&duty.attester).is_some() && !planted(Fault::ProposesBesideOtherSigner);
        duty.kind.is_proposal() && is_stopped && !has_begun()
    }

    /// Checks whether `attestation` would stop its attester's proposals, replace the cause of their stop, or confirm a provisional one.
    pub(crate) fn is_cause_for_stop(&self, attestation: &ForeignAttestation) -> bool {
        let stop = self.proposal_stops.get(&attestation.evidence.duty.attester);
        let is_new = stop.is_none_or(|stop| stop.only_endpoint.is_some() || self.is_later(attestation, &stop.cause));
        self.rules >= RulesVersion::PROPOSAL_STOPS && is_new && !self.is_lifted(attestation) && self.is_foreign(attestation)
    }

    /// Checks whether `change` would have an effect. It has none on a stop that two endpoints have shown.
    pub(crate) fn is_provisional_change_due(&self, change: &ProvisionalChange) -> bool {
        let is_due = match change {
            ProvisionalChange::Stop { cause, .. } => {
                let gives_way =
                    |stop: &ProposalStop| (stop.is_lifted || stop.only_endpoint.is_some()) && self.is_later(cause, &stop.cause);
                self.proposal_stops.get(&cause.evidence.duty.attester).is_none_or(gives_way) && self.is_foreign(cause)
            }
            ProvisionalChange::Refute(cause) => self.is_provisional_cause(cause),
        };
        self.rules >= RulesVersion::LASTING_STOPS && is_due
    }

    fn is_foreign(&self, attestation: &ForeignAttestation) -> bool {
        let Some(key) = self.key_of(attestation.rollup) else { return false };
        let (rollup, evidence) = (self.rollup(key), &attestation.evidence);
        let attester = evidence.duty.attester;
        // If the root is claimed in another slot, the signature is ours and the endpoint's block time is wrong.
        rollup.guard.no_evidence(evidence).is_none() && rollup.holders.duty_of(attester, *evidence.root.get()).is_none()
    }

    /// Checks whether an operator has lifted a stop for `attestation`, or for a later attestation of the same key.
    pub(crate) fn is_lifted(&self, attestation: &ForeignAttestation) -> bool {
        let stop = self.proposal_stops.get(&attestation.evidence.duty.attester);
        stop.and_then(ProposalStop::lifted).is_some_and(|lifted| !self.is_later(attestation, &lifted))
    }

    /// Checks whether a stop for `cause` would change anything. A provisional stop is confirmed even if a closing has covered its
    /// cause since.
    pub(crate) fn is_stop_due(&self, cause: &ForeignAttestation) -> bool {
        self.is_cause_for_stop(cause) || self.is_provisional_cause(cause)
    }

    fn is_provisional_cause(&self, cause: &ForeignAttestation) -> bool {
        let stop = self.proposal_stops.get(&cause.evidence.duty.attester);
        stop.is_some_and(|stop| stop.only_endpoint.is_some() && stop.cause == *cause)
    }

    pub(super) fn stop_proposals(&mut self, cause: &ForeignAttestation, index: u64) {
        if self.is_stop_due(cause) {
            self.record_stop(*cause, None, index);
        }
    }

    pub(super) fn change_provisional_stop(&mut self, change: &ProvisionalChange, index: u64) {
        if !self.is_provisional_change_due(change) {
            return;
        }
        match *change {
            ProvisionalChange::Stop { cause, endpoint } => self.record_stop(cause, Some(endpoint), index),
            ProvisionalChange::Refute(cause) => {
                let (attester, reason) =
                    (cause.evidence.duty.attester, "a second L1 endpoint has refuted the attestation".to_owned());
                let lifted = self.proposal_stops.remove(&attester).and_then(|stop| stop.lifted_before);
                self.proposal_stops.extend(lifted.map(|cause| (attester, ProposalStop::from_version_7((cause, true)))));
                self.end_obsolete_stops();
                self.audit.push(AuditEvent::ProposalsResumed { attester, reason }, index);
            }
        }
    }

    fn record_stop(&mut self, cause: ForeignAttestation, only_endpoint: Option<B256>, index: u64) {
        let ForeignSignature { duty, root, seen } = cause.evidence;
        // A signer that keeps attesting renews the cause, which must not make an old stop look like a new one.
        let goes_on = |stop: &&ProposalStop| {
            self.rules >= RulesVersion::LASTING_STOPS && !stop.is_lifted && self.is_later(&cause, &stop.first_cause)
        };
        let first_cause = self.proposal_stops.get(&duty.attester).filter(goes_on).map_or(cause, |stop| stop.first_cause);
        let lifted_before = only_endpoint.and_then(|_| self.proposal_stops.get(&duty.attester)?.lifted());
        self.proposal_stops
            .insert(duty.attester, ProposalStop { cause, is_lifted: false, first_cause, only_endpoint, lifted_before });
        self.audit.push(AuditEvent::ProposalsStopped { rollup: cause.rollup, duty, root, seen }, index);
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
        let lift = |stop: &mut ProposalStop| (stop.is_lifted, stop.only_endpoint, stop.lifted_before) = (true, None, None);
        self.proposal_stops.entry(attester).and_modify(lift);
        self.audit.push(AuditEvent::ProposalsResumed { attester, reason: reason.to_owned() }, index);
        Ok(())
    }

    /// Ends the stops that have begun shortly before a closing. The cluster may have made such a signature itself, and forgotten the
    /// claim. Any other stop ends only by the operator's word, so that a reboot or a recovery does not let two signers propose.
    pub(super) fn end_obsolete_stops(&mut self) {
        let mut stops = std::mem::take(&mut self.proposal_stops);
        stops.retain(|_, stop| !self.is_obsolete(stop));
        self.proposal_stops = stops;
    }

    /// Checks whether some sequence of commands could have produced the stops.
    pub(super) fn has_consistent_stops(&self) -> bool {
        let is_valid = |(attester, stop): (&Address, &ProposalStop)| {
            [stop.cause, stop.first_cause]
                .iter()
                .chain(&stop.lifted_before)
                .all(|cause| cause.evidence.duty.attester == *attester)
                && if stop.only_endpoint.is_some() { !stop.is_lifted } else { stop.lifted_before.is_none() }
                && !self.is_obsolete(stop)
        };
        self.proposal_stops.iter().all(is_valid)
    }

    fn is_obsolete(&self, stop: &ProposalStop) -> bool {
        let Duty { attester, slot, .. } = stop.cause.evidence.duty;
        let last_slot_of_doubt = self.slot_on(RollupKey::First, &stop.first_cause).saturating_add(SLOTS_OF_DOUBT);
        let lasts = self.rules >= RulesVersion::LASTING_STOPS
            && self.guard().closed() > Some(last_slot_of_doubt)
            && !planted(Fault::LateClosingEndsStop);
        let is_covered = |guard: &Guard| Some(slot) <= guard.closed() && !lasts;
        self.guard_of(stop.cause.rollup).is_none_or(|guard| guard.attester(&attester).is_none() || is_covered(guard))
    }

    /// Returns the slot of `rollup` in which the slot of `attestation` begins.
    fn slot_on(&self, rollup: RollupKey, attestation: &ForeignAttestation) -> Slot {
        let converted = || self.rollup(rollup).parameters?.slot_at(self.first_second_of(attestation)?);
        converted().unwrap_or(attestation.evidence.duty.slot)
    }

    /// Returns the Unix time at which the slot of `attestation` begins. Only a cluster with a single rollup may lack the parameters.
    fn first_second_of(&self, attestation: &ForeignAttestation) -> Option<u64> {
        Some(self.rollup(self.key_of(attestation.rollup)?).parameters?.first_second_of(attestation.evidence.duty.slot))
    }

    fn is_later(&self, one: &ForeignAttestation, other: &ForeignAttestation) -> bool {
        let moment = |attestation: &ForeignAttestation| (self.first_second_of(attestation), attestation.evidence.duty.slot);
        moment(one) > moment(other)
    }
}

#[cfg(test)]
pub(crate) mod tests;
