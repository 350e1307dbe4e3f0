//! Warns about attestations on L1 that this cluster did not permit, where they cannot justify a freeze (safety rule R29).
//!
//! Ollin cannot decode the headers of versions 5 and 6, so it takes a checkpoint's slot from an endpoint's block time. An endpoint
//! that showed an old checkpoint in a new block could otherwise freeze all its signers, and get them slashed for inactivity.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{Duty, ForeignSignature, RollupLog, SeenSignature, SetupPhase, SigningLog};
use ollin_guard::CommandRejection;
use ollin_l1::RollupBasics;
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::signature::Signature;
use ollin_schema::view::{StatusWarning, WarningCode};
use ollin_text::counted;
use tokio::sync::watch;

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
#[derive(Clone, Debug)]
pub struct OtherSigners {
    /// True if the operator has declared that nothing else signs with the keys, not even while a key is being admitted.
    is_only_signer: bool,
    /// The latest finding for each attester, by the rollup's address.
    findings: watch::Sender<BTreeMap<Address, BTreeMap<Address, OtherSignerFinding>>>,
}

#[derive(Clone, Copy, Debug)]
struct OtherSignerFinding {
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
    pub fn new(is_only_signer: bool) -> Self {
        Self { is_only_signer, findings: watch::Sender::default() }
    }

    /// Compares each checkpoint in a rollup's record of recent signers with the signing log, forever.
    pub async fn watch(self, log: SigningLog, rollup: RollupBasics, search: &SignerSearch) {
        let mut check = OtherSignerCheck::new(log.clone(), rollup.rollup().address, rollup.schedule(), self);
        let mut compared = 0;
        loop {
            let view = log.view();
            if view.phase == SetupPhase::Open && view.halted.is_none() {
                for checkpoint in search.added_after(&rollup, compared) {
                    compared = checkpoint.addition;
                    if let CheckpointSigners::Known(attestations) = checkpoint.signers {
                        check.queue_all(attestations).await;
                    }
                }
                check.report().await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks whether `attester` has a finding that is still recent at the Unix time `now`.
    pub fn has_recent_finding(&self, attester: &Address, now: u64) -> bool {
        self.findings.borrow().values().filter_map(|findings| findings.get(attester)).any(|finding| now < finding.expires_at)
    }

    /// Returns one warning for each rollup with findings that are still recent at the Unix time `now`.
    pub fn warnings(&self, now: u64) -> Vec<StatusWarning> {
        let warning = |(rollup, findings): (&Address, &BTreeMap<Address, OtherSignerFinding>)| {
            let recent = || findings.values().filter(|finding| now < finding.expires_at);
            let ForeignSignature { duty, seen, .. } = recent().max_by_key(|finding| finding.expires_at)?.evidence;
            let message = format!(
                "attester {} attested in slot {} of rollup {rollup} ({seen}) without this cluster's permission. This replica's log \
                 names {}. Two signers of one key cost its stake: stop the other signer, or run `ollin attester \
                 release`",
                duty.attester,
                duty.slot,
                counted(recent().count(), "such attester")
            );
            Some(StatusWarning { code: WarningCode::OtherSigner, message })
        };
        self.findings.borrow().iter().filter_map(warning).collect()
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
    pub(crate) fn new(log: SigningLog, rollup: Address, schedule: Schedule, results: OtherSigners) -> Self {
        Self { log, rollup, schedule, suspects: BTreeMap::new(), results }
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

    /// Catches up with the leader, and warns about the queued attestations that still have no claim. Without a leader, they stay
    /// queued.
    pub(crate) async fn report(&mut self) {
        let drop_in = self.log.drop_in();
        // Before a family is declared, the leader may run a release that does not know this request.
        if self.suspects.is_empty()
            || drop_in.family().is_none()
            || drop_in.catch_up(Instant::now() + CATCH_UP_TIMEOUT).await.is_err()
        {
            return;
        }
        for evidence in std::mem::take(&mut self.suspects).into_values().filter(|evidence| self.is_unexplained(evidence)) {
            let ForeignSignature { duty, root, seen } = evidence;
            tracing::error!(rollup = %self.rollup, %duty, %root, %seen, "a key of ours has attested elsewhere: stop the other signer");
            let expires_at = self.schedule.slot_end(duty.slot.saturating_add(RECENT_SLOTS));
            self.results.record(self.rollup, OtherSignerFinding { evidence, expires_at });
        }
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

#[cfg(test)]
mod tests;
