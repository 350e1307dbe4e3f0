//! Stops a key's proposals once enough replicas and L1 endpoints show that it has attested outside the cluster (safety rule R29).
//!
//! Only an endpoint's word gives the slot of such an attestation. So each replica with a finding asks all its endpoints about it,
//! and all other full replicas for their findings. One faulty host or endpoint can then stop nothing.

mod agreement;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use futures::future::join_all;
use ollin_consensus::{ForeignAttestation, MemberKind, ServiceLink, Sighting, SigningLog};
use ollin_l1::{L1, L1Error, LogCheck, RollupBasics};
use ollin_link::{Audience, Service, ServiceRequest};
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::checkpoint::possible_roots;
use agreement::{ReplicaFindings, SOURCES_NEEDED, has_enough_sources};

/// The service between replicas. A request is empty, and the response is [`ReplicaFindings`].
const FINDINGS: Service = Service { number: 21, version: 1, audience: Audience::FullMembers, queue: 16 };
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a replica without findings asks those whose endpoints it does not know yet.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// The number of rounds after which a replica that has never answered is no longer expected to name a further endpoint.
const ROUNDS_FOR_SILENT_REPLICAS: u32 = 5;
/// The maximum number of findings that wait for further sources. Those of the earliest slots are dropped.
const MAX_FINDINGS: usize = 1_024;

/// This replica's findings that have not stopped their key yet. The handle is cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct OpenFindings(watch::Sender<BTreeMap<FindingKey, OpenFinding>>);

/// The identity of a finding: its slot, its rollup, its signing root and its attester. All but the last identify the checkpoint.
type FindingKey = (Slot, Address, B256, Address);

#[derive(Clone)]
struct OpenFinding {
    attestation: ForeignAttestation,
    rollup: RollupBasics,
    /// The Unix time, in seconds, at which the finding is given up.
    expires_at: u64,
    /// The endpoints of this replica that have shown the checkpoint in the finding's slot.
    shown_by: BTreeSet<String>,
    found_at: Instant,
    next_query: Instant,
}

/// The task that compares this replica's findings with those of the others. Each full replica runs one.
pub(crate) struct ProposalStopper {
    log: SigningLog,
    link: ServiceLink,
    findings: OpenFindings,
    /// The scheme, host and port of each L1 endpoint of this replica.
    endpoints: BTreeSet<String>,
    clients: BTreeMap<Address, L1>,
    /// The latest response of each other replica. A replica that falls silent still has its endpoints.
    responses: BTreeMap<ReplicaId, ReplicaFindings>,
    /// The number of rounds since this replica last had no finding.
    rounds: u32,
}

impl OpenFindings {
    pub(crate) fn add(&self, attestation: ForeignAttestation, rollup: &RollupBasics, expires_at: u64) {
        let now = Instant::now();
        let finding = OpenFinding {
            attestation,
            rollup: rollup.clone(),
            expires_at,
            shown_by: BTreeSet::new(),
            found_at: now,
            next_query: now,
        };
        self.0.send_modify(|findings| {
            findings.insert(key(&attestation), finding);
            if findings.len() > MAX_FINDINGS {
                findings.pop_first();
            }
        });
    }

    fn to_response(&self, endpoints: &BTreeSet<String>) -> ReplicaFindings {
        let findings = self.0.borrow().iter().map(|(key, finding)| (*key, finding.shown_by.clone())).collect();
        ReplicaFindings { endpoints: endpoints.clone(), findings }
    }
}

impl ProposalStopper {
    /// Answers the other replicas, and stops the keys for which enough sources agree, forever. `l1` has this replica's endpoints.
    pub(crate) async fn run(log: SigningLog, findings: OpenFindings, l1: &RollupBasics) -> ! {
        let (link, requests) = log.link(FINDINGS);
        let endpoints = BTreeSet::from_iter(l1.endpoints().into_iter().map(|endpoint| endpoint.url_redacted));
        let answering = answer(findings.clone(), endpoints.clone(), requests);
        let stopper = Self { log, link, findings, endpoints, clients: BTreeMap::new(), responses: BTreeMap::new(), rounds: 0 };
        tokio::join!(stopper.compare_in_rounds(), answering).0
    }

    async fn compare_in_rounds(mut self) -> ! {
        let mut changes = self.findings.0.subscribe();
        loop {
            if !self.keep_open_findings() {
                self.rounds = 0;
                let is_idle = timeout(IDLE_INTERVAL, changes.wait_for(|findings| !findings.is_empty())).await.is_err();
                if is_idle {
                    self.learn_endpoints().await;
                }
                continue;
            }
            self.query_endpoints().await;
            self.stop_agreed_keys().await;
            tokio::time::sleep(ROUND_INTERVAL).await;
        }
    }

    /// Drops the findings that have expired or that can no longer stop anything. Returns true if any remain.
    fn keep_open_findings(&self) -> bool {
        let now = ollin_clock::now().as_secs();
        let is_open = |one: &OpenFinding| now < one.expires_at && self.log.is_cause_for_stop(&one.attestation);
        self.findings.0.send_modify(|findings| findings.retain(|_, finding| is_open(finding)));
        !self.findings.0.borrow().is_empty()
    }

    /// Asks each endpoint about the findings that too few have shown. An endpoint may lag, so the query is repeated, each time
    /// after as long again as the finding has waited.
    async fn query_endpoints(&mut self) {
        let wanted = self.endpoints.len().min(SOURCES_NEEDED);
        let is_due = |finding: &&OpenFinding| finding.shown_by.len() < wanted && finding.next_query <= Instant::now();
        let due = Vec::from_iter(self.findings.0.borrow().values().rev().filter(is_due).cloned());
        let mut by_checkpoint = BTreeMap::new();
        for finding in due {
            let (slot, rollup, root, _) = key(&finding.attestation);
            let shown_by = match by_checkpoint.entry((slot, rollup, root)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(self.endpoints_showing(&finding).await),
            };
            self.findings.0.send_modify(|findings| {
                if let Some(finding) = findings.get_mut(&key(&finding.attestation)) {
                    finding.shown_by.extend(shown_by.iter().cloned());
                    finding.next_query = Instant::now() + finding.found_at.elapsed();
                }
            });
        }
    }

    async fn endpoints_showing(&mut self, finding: &OpenFinding) -> BTreeSet<String> {
        let l1 = match self.clients.entry(finding.attestation.rollup) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => match L1::from_basics(finding.rollup.clone()).await {
                Ok(l1) => unknown.insert(l1),
                Err(error) => {
                    tracing::warn!(%error, "cannot ask L1 about another signer of our keys, retrying");
                    return BTreeSet::new();
                }
            },
        };
        let responses = l1.query_each_endpoint(|endpoint| shows(endpoint, finding.attestation)).await;
        responses.into_iter().filter(|response| response.answer == Some(true)).map(|response| response.url_redacted).collect()
    }

    /// Asks the replicas that have never answered. One of them may be down by the time that its endpoints matter.
    async fn learn_endpoints(&mut self) {
        let unknown = self.link.replicas().into_iter().filter(|id| !self.responses.contains_key(id));
        let responses = join_all(unknown.map(|id| ask(&self.link, id))).await;
        self.responses.extend(responses.into_iter().flatten());
    }

    async fn stop_agreed_keys(&mut self) {
        let full = self.log.leadership().members().into_iter().filter(|member| member.kind == MemberKind::Full);
        let members = BTreeSet::from_iter(full.map(|member| member.id));
        let own = self.log.replica();
        let responses = join_all(members.iter().filter(|id| **id != own).map(|id| ask(&self.link, *id))).await;
        self.responses.extend(responses.into_iter().flatten());
        self.responses.insert(own, self.findings.to_response(&self.endpoints));
        self.responses.retain(|id, _| members.contains(id));
        self.rounds = self.rounds.saturating_add(1);

        let awaits_silent = self.rounds < ROUNDS_FOR_SILENT_REPLICAS && self.responses.len() < members.len();
        let is_agreed =
            |(key, _): &(&FindingKey, &OpenFinding)| has_enough_sources(key, &self.responses, members.len(), awaits_silent);
        // The latest finding of a key makes its earlier ones needless.
        let agreed = Vec::from_iter(self.findings.0.borrow().iter().rev().filter(is_agreed).map(|(_, one)| one.attestation));
        for cause in agreed {
            if let Err(error) = self.log.stop_proposals(cause, Instant::now() + self.log.pace().stretch(REQUEST_TIMEOUT)).await {
                return tracing::warn!(%error, "cannot stop the proposals of a key that another signer uses, retrying");
            }
        }
    }
}

async fn answer(findings: OpenFindings, endpoints: BTreeSet<String>, mut requests: mpsc::Receiver<ServiceRequest>) {
    while let Some(ServiceRequest { reply, .. }) = requests.recv().await {
        // An error only means that the other replica has stopped waiting.
        drop(reply.send(FINDINGS.encode(&findings.to_response(&endpoints))));
    }
}

async fn ask(link: &ServiceLink, replica: ReplicaId) -> Option<(ReplicaId, ReplicaFindings)> {
    // The response gets a connection of its own. On a slow path it would otherwise hold up messages that a signature needs.
    let response = link.ask_on(None, replica, &FINDINGS.encode(&()), REQUEST_TIMEOUT).await?.ok()?;
    Some((replica, FINDINGS.decode(&response)?))
}

/// Checks whether one endpoint has the attested checkpoint in a block of the attestation's slot.
async fn shows(endpoint: L1, ForeignAttestation { evidence, .. }: ForeignAttestation) -> Result<bool, L1Error> {
    let Sighting::L1 { block, .. } = evidence.seen else { return Ok(false) };
    let proposed = endpoint.checkpoints_proposed(block, block, LogCheck::Trust).await?.events;
    let is_attested = |roots: [SigningRoot; 2]| roots.contains(&evidence.root);
    let has_checkpoint = proposed.iter().map(|event| possible_roots(event.payload_digest)).any(is_attested);
    let slot = endpoint.block_at(block).await?.and_then(|block| endpoint.schedule().slot_at(block.timestamp));
    Ok(has_checkpoint && slot == Some(evidence.duty.slot))
}

fn key(ForeignAttestation { rollup, evidence }: &ForeignAttestation) -> FindingKey {
    (evidence.duty.slot, *rollup, *evidence.root.get(), evidence.duty.attester)
}
