//! Stops a key's proposals once enough replicas and L1 endpoints show that it has attested outside the cluster (safety rule R29).
//!
//! Only an endpoint's word gives the slot of such an attestation. So each replica with a finding asks all its endpoints about it,
//! and all other full replicas for their findings. One faulty host or endpoint can then stop nothing.

mod agreement;
mod provisional;
mod testimony;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_consensus::{ForeignAttestation, HoldError, ProvisionalChange, ServiceLink, SigningLog, runtime};
use ollin_link::{Service, ServiceId};
use ollin_protocol::units::{ReplicaId, Slot};
use tokio::sync::watch;

use agreement::{ReplicaFindings, SOURCES_NEEDED, Sources, sources};
use provisional::{TESTIMONIES, second_endpoint_answers};
pub(crate) use testimony::WatchedRollups;
pub use testimony::{Testifier, Testimonies, Testimony, name_hash};

const FINDINGS: Service<(), ReplicaFindings> = Service::new(ServiceId::OtherSigners);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a replica without findings asks those whose endpoints it does not know yet.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// The number of rounds after which a replica that has never answered is no longer expected to name a further endpoint.
const ROUNDS_FOR_SILENT_REPLICAS: u32 = 5;
/// The number of inquiries in a row that no second endpoint must have answered, so that one failed request stops no key.
const SILENCES_NEEDED: u32 = 3;
/// The longest time until an endpoint that has answered without showing a finding is asked again.
const LONGEST_INQUIRY_PAUSE: Duration = Duration::from_secs(300);
/// The maximum number of findings that wait for further sources. Those of the earliest slots are dropped.
const MAX_FINDINGS: usize = 1_024;

/// This replica's findings that have not stopped their key yet. The handle is cheap to clone.
#[derive(Clone, Default)]
pub struct OpenFindings(watch::Sender<BTreeMap<FindingKey, OpenFinding>>);

/// The identity of a finding: its slot, its rollup, its signing root and its attester. All but the last identify the checkpoint.
type FindingKey = (Slot, Address, B256, Address);

#[derive(Clone)]
struct OpenFinding {
    attestation: ForeignAttestation,
    /// The Unix time, in seconds, at which the finding is given up.
    expires_at: u64,
    /// The endpoints of this replica that have shown the checkpoint in the finding's slot.
    shown_by: BTreeSet<String>,
    found_at: Instant,
    next_query: Instant,
    /// The time at which the replicas next ask whether a second endpoint answers.
    next_inquiry: Instant,
    /// The number of the latest inquiries in which none has answered.
    silences: u32,
}

/// The task that compares this replica's findings with those of the others. Each full replica runs one.
pub struct ProposalStopper<'a, L1> {
    log: SigningLog,
    link: ServiceLink<(), ReplicaFindings>,
    findings: OpenFindings,
    /// The scheme, host and port of each L1 endpoint of this replica.
    endpoints: BTreeSet<String>,
    l1: &'a L1,
    testimony_link: ServiceLink<ForeignAttestation, Testimonies>,
    /// The latest response of each other replica. A replica that falls silent still has its endpoints.
    responses: BTreeMap<ReplicaId, ReplicaFindings>,
    /// The number of rounds since this replica last had no finding.
    rounds: u32,
}

impl OpenFindings {
    /// Adds a finding, which is given up at the Unix time `expires_at`.
    pub fn add(&self, attestation: ForeignAttestation, expires_at: u64) {
        let now = runtime::now();
        let finding = OpenFinding {
            attestation,
            expires_at,
            shown_by: BTreeSet::new(),
            found_at: now,
            next_query: now,
            next_inquiry: now,
            silences: 0,
        };
        self.0.send_modify(|findings| {
            findings.insert(key(&attestation), finding);
            if findings.len() > MAX_FINDINGS {
                findings.pop_first();
            }
        });
    }

    fn update(&self, attestation: &ForeignAttestation, change: impl FnOnce(&mut OpenFinding)) {
        self.0.send_modify(|findings| {
            if let Some(finding) = findings.get_mut(&key(attestation)) {
                change(finding);
            }
        });
    }

    fn to_response(&self, endpoints: &BTreeSet<String>) -> ReplicaFindings {
        let findings = self.0.borrow().iter().map(|(key, finding)| (*key, finding.shown_by.clone())).collect();
        ReplicaFindings { endpoints: endpoints.clone(), findings }
    }
}

impl<'a, L1: Testifier> ProposalStopper<'a, L1> {
    /// Answers the other replicas, and stops the keys for which enough sources agree, forever. `endpoints` names those of `l1`.
    pub async fn run(log: SigningLog, findings: OpenFindings, l1: &'a L1, endpoints: BTreeSet<String>) -> ! {
        let (testimony_link, inquiries) = log.link(TESTIMONIES);
        let (link, requests) = log.link(FINDINGS);
        let answering = requests.serve(|_, ()| Some(findings.to_response(&endpoints)));
        let testifying = inquiries
            .handle(TESTIMONIES.id.queue(), |inquiry| inquiry.reply.send_result_of(l1.testimonies(inquiry.message, None)));
        let reviewing = provisional::review(log.clone(), l1);
        let (findings, endpoints) = (findings.clone(), endpoints.clone());
        let stopper = Self { log, link, findings, endpoints, l1, testimony_link, responses: BTreeMap::new(), rounds: 0 };
        tokio::join!(stopper.compare_in_rounds(), answering, testifying, reviewing).0
    }

    async fn compare_in_rounds(mut self) -> ! {
        let mut changes = self.findings.0.subscribe();
        loop {
            if !self.keep_open_findings() {
                self.rounds = 0;
                let is_idle = runtime::timeout(IDLE_INTERVAL, changes.wait_for(|findings| !findings.is_empty())).await.is_err();
                if is_idle {
                    self.learn_endpoints().await;
                }
                continue;
            }
            self.query_endpoints().await;
            if let Err(error) = self.stop_agreed_keys().await {
                tracing::warn!(%error, "cannot stop the proposals of a key that another signer uses, retrying");
            }
            runtime::sleep(ROUND_INTERVAL).await;
        }
    }

    /// Drops the findings that have expired or that can no longer stop anything. Returns true if any remain.
    fn keep_open_findings(&self) -> bool {
        let now = self.l1.unix_time();
        let is_open = |one: &OpenFinding| now < one.expires_at && self.log.is_cause_for_stop(&one.attestation);
        self.findings.0.send_modify(|findings| findings.retain(|_, finding| is_open(finding)));
        !self.findings.0.borrow().is_empty()
    }

    /// Asks each endpoint about the findings that too few have shown. An endpoint may lag, so the query is repeated, each time
    /// after as long again as the finding has waited.
    async fn query_endpoints(&self) {
        let wanted = self.endpoints.len().min(SOURCES_NEEDED);
        let is_due = |finding: &&OpenFinding| finding.shown_by.len() < wanted && finding.next_query <= runtime::now();
        let due = Vec::from_iter(self.findings.0.borrow().values().rev().filter(is_due).cloned());
        let mut by_checkpoint = BTreeMap::new();
        for finding in due {
            let testimonies = match by_checkpoint.entry(checkpoint_of(&finding.attestation)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(self.l1.testimonies(finding.attestation, None).await),
            };
            let showing = testimonies.iter().filter(|(_, testimony)| **testimony == Testimony::Shows);
            self.findings.update(&finding.attestation, |finding| {
                finding.shown_by.extend(showing.map(|(endpoint, _)| endpoint.clone()));
                finding.next_query = runtime::now() + runtime::elapsed(finding.found_at);
            });
        }
    }

    /// Asks the replicas that have never answered. One of them may be down by the time that its endpoints matter.
    async fn learn_endpoints(&mut self) {
        let unknown = self.link.replicas().into_iter().filter(|id| !self.responses.contains_key(id));
        self.responses.extend(self.link.ask_all(unknown.collect(), &(), REQUEST_TIMEOUT).await);
    }

    async fn stop_agreed_keys(&mut self) -> Result<(), HoldError> {
        let (mut members, own) = (self.link.full_members(), self.log.replica());
        let responses = self.link.ask_all(members.clone(), &(), REQUEST_TIMEOUT).await;
        let answering = responses.keys().copied().collect();
        members.insert(own);
        self.responses.extend(responses);
        self.responses.insert(own, self.findings.to_response(&self.endpoints));
        self.responses.retain(|id, _| members.contains(id));
        self.rounds = self.rounds.saturating_add(1);

        let awaits_silent = self.rounds < ROUNDS_FOR_SILENT_REPLICAS && self.responses.len() < members.len();
        // The latest finding of a key makes its earlier ones needless.
        let findings = Vec::from_iter(self.findings.0.borrow().values().rev().cloned());
        let mut on_one_endpoint = Vec::new();
        for finding in findings {
            match sources(&key(&finding.attestation), &self.responses, members.len(), awaits_silent) {
                Sources::Enough => self.log.stop_proposals(finding.attestation, self.deadline()).await?,
                Sources::OneEndpoint(only) if finding.next_inquiry <= runtime::now() => on_one_endpoint.push((finding, only)),
                Sources::OneEndpoint(_) | Sources::TooFew => {}
            }
        }
        self.stop_provisionally(on_one_endpoint, &answering).await
    }

    /// Stops the key of each finding whose one endpoint has several times been the only one that answers.
    async fn stop_provisionally(
        &self,
        findings: Vec<(OpenFinding, String)>,
        others: &BTreeSet<ReplicaId>,
    ) -> Result<(), HoldError> {
        let mut by_checkpoint = BTreeMap::new();
        for (OpenFinding { attestation: cause, silences, .. }, only) in findings {
            let change = ProvisionalChange::Stop { cause, endpoint: name_hash(&only) };
            if !self.log.is_provisional_change_due(&change) {
                continue;
            }
            let is_answered = match by_checkpoint.entry(checkpoint_of(&cause)) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(unknown) => {
                    *unknown.insert(second_endpoint_answers((self.l1, &self.testimony_link), others.clone(), cause, &only).await)
                }
            };
            let silences = if is_answered { 0 } else { silences + 1 };
            self.findings.update(&cause, |finding| {
                let pause =
                    if is_answered { runtime::elapsed(finding.found_at).min(LONGEST_INQUIRY_PAUSE) } else { ROUND_INTERVAL };
                (finding.silences, finding.next_inquiry) = (silences, runtime::now() + pause);
            });
            if silences >= SILENCES_NEEDED {
                self.log.change_provisional_stop(change, self.deadline()).await?;
            }
        }
        Ok(())
    }

    fn deadline(&self) -> Instant {
        runtime::now() + self.log.pace().stretch(REQUEST_TIMEOUT)
    }
}

/// Returns what identifies the checkpoint of an attestation. A committee's attestations of one checkpoint need only one query.
fn checkpoint_of(attestation: &ForeignAttestation) -> (Slot, Address, B256) {
    let (slot, rollup, root, _) = key(attestation);
    (slot, rollup, root)
}

fn key(ForeignAttestation { rollup, evidence }: &ForeignAttestation) -> FindingKey {
    (evidence.duty.slot, *rollup, *evidence.root.get(), evidence.duty.attester)
}
