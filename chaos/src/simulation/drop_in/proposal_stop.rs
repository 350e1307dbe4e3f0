//! Runs the real comparison of the replicas' findings of other signers on the simulated endpoints (safety rule R29).

use std::collections::BTreeSet;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use futures::future::join;
use ollin_clock::TimeSources;
use ollin_consensus::{Duty, DutyKind, ForeignAttestation, ForeignSignature, Sighting};
use ollin_doppelganger::{OpenFindings, ProposalStopper, Testifier, Testimonies, Testimony, name_hash};
use ollin_protocol::units::{L1BlockNumber, SigningRoot};

use super::endpoints::{ENDPOINT_COUNT, HostTimeSources};
use super::replica::SigningReplica;
use super::rollup::FIRST;
use crate::simulation::process::pause;
use crate::simulation::trace::SimulationEvent;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl SigningReplica {
    /// Finds the first attestation of each other signer, has the replicas compare it, and records the stops, forever.
    pub(super) async fn watch_other_signers(self) {
        let findings = OpenFindings::default();
        let watch = async {
            let (mut found, mut recorded) = (BTreeSet::new(), (Vec::new(), 0));
            loop {
                pause(POLL_INTERVAL).await;
                for (key, time) in self.sources.shown_other_signers().into_iter().filter(|shown| found.insert(*shown)) {
                    findings.add(self.attestation_at(key, time), u64::MAX);
                }
                let stopped = Vec::from_iter(self.log.unsettled_stops().iter().map(|cause| cause.evidence.duty.attester));
                let stops = (stopped, self.log.provisional_stops().len());
                if std::mem::replace(&mut recorded, stops.clone()) != stops {
                    self.site.record(SimulationEvent::StopsProposals {
                        host: self.site.host,
                        keys: stops.0,
                        provisional: stops.1,
                    });
                }
            }
        };
        let endpoints = (0..ENDPOINT_COUNT).map(endpoint_name).collect();
        join(ProposalStopper::run(self.log.clone(), findings.clone(), &self.sources, endpoints), watch).await;
    }

    /// Returns the attestation of `key` in the L1 block with this Unix time, which is also the block's number.
    fn attestation_at(&self, key: Address, time: u64) -> ForeignAttestation {
        let duty =
            Duty { attester: key, slot: self.sources.schedule().slot_at(time).unwrap_or_default(), kind: DutyKind::Attestation };
        let seen = Sighting::L1 { block: L1BlockNumber::new(time), transaction: B256::ZERO };
        ForeignAttestation { rollup: FIRST, evidence: ForeignSignature { duty, root: SigningRoot::new(B256::ZERO), seen } }
    }
}

impl Testifier for HostTimeSources {
    async fn testimonies(&self, attestation: ForeignAttestation, except: Option<B256>) -> Testimonies {
        let Sighting::L1 { block, .. } = attestation.evidence.seen else { return Testimonies::new() };
        let testify = |position| {
            let testimony = if self.view(position)?.logs_until >= block.get() { Testimony::Shows } else { Testimony::Undecided };
            Some((endpoint_name(position), testimony))
        };
        (0..ENDPOINT_COUNT).filter_map(testify).filter(|(name, _)| Some(name_hash(name)) != except).collect()
    }

    fn unix_time(&self) -> u64 {
        self.wall_clock().as_secs()
    }
}

/// Returns the name of an endpoint, which is the same provider at all hosts.
fn endpoint_name(position: usize) -> String {
    format!("endpoint {position}")
}
