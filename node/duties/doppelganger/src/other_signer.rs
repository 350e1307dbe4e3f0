//! Finds attestations on L1 that this cluster did not permit, where they cannot justify a freeze (safety rule R29).
//!
//! Ollin cannot decode the headers of versions 5 and 6, so it takes a checkpoint's slot from an endpoint's block time. An endpoint
//! that showed an old checkpoint in a new block could otherwise freeze all its signers, and get them slashed for inactivity. A
//! finding therefore causes a warning, and at most stops the key's proposals.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{Duty, ForeignAttestation, ForeignSignature, RollupLog, SeenSignature, SetupPhase, SigningLog};
use ollin_guard::CommandRejection;
use ollin_l1::RollupBasics;
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::signature::Signature;
use ollin_schema::view::{StatusWarning, WarningCode};
use ollin_text::counted;
use tokio::sync::watch;

use crate::proposal_stop::{OpenFindings, ProposalStopper, WatchedRollups};
use crate::record::{CheckpointSigners, RECENT_SLOTS};
use crate::search::SignerSearch;

/// The number of slots, up to and including its floor, that a key can lose when it is admitted.
const ADMISSION_SLOTS: u64 = 4;
/// The maximum number of attestations that wait for this replica to catch up with the leader. The oldest are dropped.
const MAX_SUSPECTS: usize = 1_024;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval at which the record of recent signers is checked for new checkpoints.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The attesters whose keys have recently attested outside this cluster. The scans write to it, and the status reads it.
#[derive(Clone)]
pub struct OtherSigners {
    log: SigningLog,
    /// True if the operator has declared that nothing else signs with the keys, not even while a key is being admitted.
    is_only_signer: bool,
    /// The latest finding for each attester, by the rollup's address.
    findings: watch::Sender<BTreeMap<Address, BTreeMap<Address, OtherSignerFinding>>>,
    open: OpenFindings,
    rollups: WatchedRollups,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct OtherSignerFinding {
    evidence: ForeignSignature,
    /// The Unix time, in seconds, at which the warning ends.
    expires_at: u64,
}

/// An attestation whose slot may be wrong. Its signature is private, so no other module can turn it into grounds for a freeze.
#[derive(Clone, Copy, Debug)]
pub struct UnprovenAttestation {
    pub(crate) evidence: ForeignSignature,
    signature: Signature,
}

/// The comparison of one rollup's attestations with the signing log.
pub(crate) struct OtherSignerCheck {
    log: SigningLog,
    rollup: Address,
    schedule: Schedule,
    /// The attestations for which this replica's log has no claim. The leader's log may have one.
    suspects: BTreeMap<Duty, ForeignSignature>,
    results: OtherSigners,
}

impl OtherSigners {
    /// Creates an empty record. `is_only_signer` is the value of `OLLIN_AUTO_ADMIT`.
    pub fn new(log: SigningLog, is_only_signer: bool) -> Self {
        Self {
            log,
            is_only_signer,
            findings: watch::Sender::default(),
            open: OpenFindings::default(),
            rollups: WatchedRollups::default(),
        }
    }

    /// Compares the findings of [`Self::watch`] with those of the other replicas, and stops the proposals of their keys, forever.
    /// `l1` is any of the cluster's rollups.
    pub async fn stop_proposals(&self, l1: &RollupBasics) -> ! {
        let endpoints = l1.endpoints().into_iter().map(|endpoint| endpoint.url_redacted).collect();
        ProposalStopper::run(self.log.clone(), self.open.clone(), &self.rollups, endpoints).await
    }

    /// Compares each checkpoint in a rollup's record of recent signers with the signing log, forever.
    pub async fn watch(self, rollup: RollupBasics, search: &SignerSearch) {
        let address = rollup.rollup().address;
        let mut check = OtherSignerCheck::new(address, rollup.schedule(), self.clone());
        self.rollups.add(&rollup);
        let mut compared = 0;
        loop {
            let view = self.log.view();
            if view.phase == SetupPhase::Open && view.halted.is_none() {
                for checkpoint in search.added_after(&rollup, compared) {
                    compared = checkpoint.addition;
                    if let CheckpointSigners::Known(attestations) = checkpoint.signers {
                        check.queue_all(attestations).await;
                    }
                }
                for OtherSignerFinding { evidence, expires_at } in check.report().await {
                    self.open.add(ForeignAttestation { rollup: address, evidence }, expires_at);
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks whether the proposals of `attester` are stopped, or it has a finding that is still recent at the Unix time `now`.
    pub fn has_recent_finding(&self, attester: &Address, now: u64) -> bool {
        let is_recent = |(rollup, findings): (&Address, &BTreeMap<Address, OtherSignerFinding>)| {
            findings.get(attester).is_some_and(|finding| self.needs_warning(*rollup, finding, now))
        };
        let is_in_use = || self.log.attester(attester).is_some_and(|state| state.released.is_none());
        (self.log.proposal_stop(attester).is_some() && is_in_use()) || self.findings.borrow().iter().any(is_recent)
    }

    /// Returns one warning for each stopped attester, and one for each rollup with other findings that are still recent at the Unix
    /// time `now`.
    pub fn warnings(&self, now: u64) -> Vec<StatusWarning> {
        let warning = |(rollup, findings): (&Address, &BTreeMap<Address, OtherSignerFinding>)| {
            let recent = || findings.values().filter(|finding| self.needs_warning(*rollup, finding, now));
            let ForeignSignature { duty, seen, .. } = recent().max_by_key(|finding| finding.expires_at)?.evidence;
            let message = format!(
                "attester {} attested in slot {} of rollup {rollup} ({seen}) without this cluster's permission. This replica's log \
                 names {}. Two signers of one key cost its stake: stop the other signer, or run `ollin attester release`",
                duty.attester,
                duty.slot,
                counted(recent().count(), "such attester")
            );
            Some(message)
        };
        let provisional = self.log.provisional_stops();
        let describe = |cause: &ForeignAttestation| stop_message(cause, provisional.iter().any(|(other, _)| other == cause));
        let mut messages = Vec::from_iter(self.log.unsettled_stops().iter().map(describe));
        messages.extend(self.findings.borrow().iter().filter_map(warning));
        messages.into_iter().map(|message| StatusWarning { code: WarningCode::OtherSigner, message }).collect()
    }

    /// Checks whether a finding is recent, and is covered neither by a stop nor by an operator's lifting of one.
    fn needs_warning(&self, rollup: Address, finding: &OtherSignerFinding, now: u64) -> bool {
        let evidence = finding.evidence;
        now < finding.expires_at
            && self.log.proposal_stop(&evidence.duty.attester).is_none()
            && !self.log.is_stop_lifted(&ForeignAttestation { rollup, evidence })
    }

    fn record(&self, rollup: Address, finding: OtherSignerFinding) {
        self.findings.send_modify(|findings| {
            let latest = findings.entry(rollup).or_default().entry(finding.evidence.duty.attester).or_insert(finding);
            *latest = std::cmp::max_by_key(*latest, finding, |finding| finding.expires_at);
        });
    }
}

impl UnprovenAttestation {
    pub(crate) const fn new(evidence: ForeignSignature, signature: Signature) -> Self {
        Self { evidence, signature }
    }
}

impl OtherSignerCheck {
    pub(crate) fn new(rollup: Address, schedule: Schedule, results: OtherSigners) -> Self {
        Self { log: results.log.clone(), rollup, schedule, suspects: BTreeMap::new(), results }
    }

    /// Queues those of a checkpoint's attestations that our attesters have made, and that this replica's log does not account for.
    pub(crate) async fn queue_all(&mut self, attestations: Vec<UnprovenAttestation>) {
        for UnprovenAttestation { evidence, signature } in attestations {
            if self.log.attester(&evidence.duty.attester).is_none() {
                continue;
            }
            if planted(Fault::UnprovenSlotFreezes)
                && let Some(seen) = SeenSignature::verified(evidence, signature)
            {
                drop(self.log.report_signature(seen).await);
            }
            self.queue(evidence);
        }
    }

    pub(crate) fn queue(&mut self, attestation: ForeignSignature) {
        if self.is_unexplained(&attestation) {
            self.suspects.insert(attestation.duty, attestation);
        }
        if self.suspects.len() > MAX_SUSPECTS {
            self.suspects.pop_first();
        }
    }

    /// Catches up with the leader, and records and returns the queued attestations that still have no claim. Without a leader,
    /// they stay queued.
    pub(crate) async fn report(&mut self) -> Vec<OtherSignerFinding> {
        let drop_in = self.log.drop_in();
        // Before a family is declared, the leader may run a release that does not know this request.
        if self.suspects.is_empty()
            || drop_in.family().is_none()
            || drop_in.catch_up(Instant::now() + drop_in.pace().stretch(CATCH_UP_TIMEOUT)).await.is_err()
        {
            return Vec::new();
        }
        let mut findings = Vec::new();
        for evidence in std::mem::take(&mut self.suspects).into_values().filter(|evidence| self.is_unexplained(evidence)) {
            let ForeignSignature { duty, root, seen } = evidence;
            tracing::error!(rollup = %self.rollup, %duty, %root, %seen, "a key of ours has attested elsewhere: stop the other signer");
            let expires_at = self.schedule.slot_end(duty.slot.saturating_add(RECENT_SLOTS));
            let finding = OtherSignerFinding { evidence, expires_at };
            self.results.record(self.rollup, finding);
            findings.push(finding);
        }
        findings
    }

    fn is_unexplained(&self, attestation: &ForeignSignature) -> bool {
        let Some(log) = self.log.on_rollup(self.rollup) else { return false };
        let is_unpermitted = log.evidence_rejection(attestation).is_none_or(|rejection| {
            let is_below_floor = matches!(rejection, CommandRejection::NoEvidence { .. });
            is_below_floor && self.results.is_only_signer && self.is_refused_by_admission(&log, &attestation.duty)
        });
        // If the root is claimed in another slot, the signature is ours and the endpoint's block time is wrong.
        is_unpermitted && log.drop_in().duty_of(attestation.duty.attester, *attestation.root.get()).is_none()
    }

    /// Checks whether `duty` is in one of the slots that the floor of its attester's admission has refused. That floor does not
    /// stop another signer that keeps running (safety rule R30).
    fn is_refused_by_admission(&self, log: &RollupLog, duty: &Duty) -> bool {
        // The floor is measured in slots of the first rollup, so it spans more slots of a rollup whose slots are shorter.
        let first = self.log.first_rollup().view().and_then(|first| first.parameters);
        let first = first.map_or(self.schedule, |parameters| parameters.schedule(self.schedule.ethereum_slot_duration));
        let slots =
            ADMISSION_SLOTS.saturating_mul(first.slot_duration).div_ceil(self.schedule.slot_duration).max(ADMISSION_SLOTS);
        // Unfreezing replaces the floor of the admission.
        let floor = log.attester(&duty.attester).filter(|state| state.thawed.is_none()).and_then(|state| state.floor);
        floor.is_some_and(|floor| duty.slot <= floor && floor < duty.slot.saturating_add(slots))
    }
}

fn stop_message(ForeignAttestation { rollup, evidence }: &ForeignAttestation, is_provisional: bool) -> String {
    let Duty { attester, slot, .. } = evidence.duty;
    let doubt = if is_provisional { " Only one L1 endpoint answers, so the stop ends if a second one refutes that." } else { "" };
    format!(
        "attester {attester} attested in slot {slot} of rollup {rollup} ({}) without this cluster's permission, so it proposes \
         nothing and only attests.{doubt} When the other signer is gone for good: `ollin attester unfreeze {attester} --last-seen {slot} \
         --reason TEXT`",
        evidence.seen
    )
}

#[cfg(test)]
mod tests;
