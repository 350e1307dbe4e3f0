//! Determines this process's Raft id at start-up. An existing store already has an id, and a new store takes the id that the log
//! has reserved for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ollin_link::{Lane, Wire};
use ollin_protocol::units::ReplicaId;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::OpenError;
use crate::membership::{EnlistRefusal, Member};
use crate::primitives::chain::TermIndex;
use crate::primitives::halt::HaltSwitch;
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::SupportedRules;
use crate::runtime;
use crate::store::{Database, StoreIdentity};
use crate::transport::admission::{self, AdmissionDecision, AdmissionRefusal, CertificateReport, Enlistment};
use crate::transport::{FrameRequest, FrameResponse, TransportClient, request_certificate_report};

/// The timeout for one request to another replica while a starting process determines its Raft id. Such a process has
/// no pace yet, so each further attempt gets twice as long.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of attempts to get any certificate report.
const REPORT_ATTEMPTS: u32 = 3;
/// The total time allowed for a new store to take its reserved Raft id.
const ENLIST_TIMEOUT: Duration = Duration::from_secs(20);
/// The pause between two rounds of requests to the other replicas while this store is waiting for a Raft id.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The identity of this process, and the members that it starts with until its own log provides a membership.
pub(super) struct StartupIdentity {
    pub(super) identity: StoreIdentity,
    pub(super) members: BTreeMap<RaftId, Member>,
    /// The term and index of the log entry that set the start-up membership, if another replica reported that membership. This
    /// replica's log has yet to reach that entry.
    pub(super) set_by: Option<TermIndex>,
    /// True if the store has a Raft id. The process does not participate in Raft without one.
    pub(super) has_id: bool,
    pub(super) refusal: Option<AdmissionRefusal>,
}

/// Determines the Raft id that the store already has or may take, querying the other replicas if necessary. `listed` holds the
/// members from `cluster.json`.
pub(super) async fn admit(
    database: &Database,
    wire: &dyn Wire,
    (cluster, name): ([u8; 16], ReplicaId),
    listed: BTreeMap<RaftId, Member>,
) -> Result<StartupIdentity, OpenError> {
    let known = database.membership()?.map(|stored| stored.membership.members);
    let identity = database.identity(cluster, name)?;
    if let (Some(identity), Some(members)) = (identity, known) {
        return Ok(StartupIdentity { identity, members, set_by: None, has_id: true, refusal: None });
    }
    let testimonies = collect_certificate_reports(wire, name, &listed).await;
    let of_this_cluster = testimonies.iter().filter(|one| one.cluster == cluster && !one.members.is_empty());
    let latest = of_this_cluster.max_by_key(|one| one.set_by);
    let (members, set_by) = latest.map_or((&listed, None), |one| (&one.members, one.set_by));
    let members = members.clone();
    if let Some(identity) = identity {
        return Ok(StartupIdentity { identity, members, set_by, has_id: true, refusal: None });
    }
    let unnamed = StoreIdentity { cluster, name, id: RaftId::of_founder(name), token: None, enlisted: true };
    Ok(match admission::decide((cluster, name), &testimonies) {
        AdmissionDecision::Join { id } => {
            let identity = StoreIdentity { id, token: Some(admission::new_token()), enlisted: false, ..unnamed };
            database.write_identity(&identity)?;
            tracing::info!(raft_id = id.get(), "this replica was added: its new store takes the Raft id");
            StartupIdentity { identity, members, set_by, has_id: true, refusal: None }
        }
        AdmissionDecision::Fresh => StartupIdentity { identity: unnamed, members, set_by, has_id: false, refusal: None },
        AdmissionDecision::Refused(refusal) => {
            StartupIdentity { identity: unnamed, members, set_by, has_id: false, refusal: Some(refusal) }
        }
    })
}

async fn collect_certificate_reports(
    wire: &dyn Wire,
    name: ReplicaId,
    listed: &BTreeMap<RaftId, Member>,
) -> Vec<CertificateReport> {
    for wait in (0..REPORT_ATTEMPTS).map(|attempt| REQUEST_TIMEOUT * (1 << attempt)) {
        let (started, others) = (runtime::now(), listed.values().filter(|member| member.name != name));
        let answers = join_all(others.map(|member| request_certificate_report(wire, member, wait))).await;
        let reports = Vec::from_iter(answers.into_iter().flatten());
        if !reports.is_empty() || runtime::elapsed(started) < wait {
            return reports;
        }
    }
    Vec::new()
}

/// Records in the log that this store has taken its reserved Raft id, unless that is already done. If the process crashes before
/// the response, the next start repeats the request.
pub(super) async fn enlist(
    database: &Arc<Database>,
    client: &TransportClient,
    admitted: &StartupIdentity,
    rules: SupportedRules,
) -> Result<Option<AdmissionRefusal>, OpenError> {
    let StoreIdentity { id, token: Some(token), enlisted: false, name, .. } = admitted.identity else {
        return Ok(None);
    };
    let deadline = runtime::now() + ENLIST_TIMEOUT;
    let (mut reason, mut wait) = ("no member answers".to_owned(), REQUEST_TIMEOUT);
    while runtime::now() < deadline {
        for peer in admitted.members.iter().filter(|(_, member)| member.name != name).map(|(peer, _)| *peer) {
            match client.call(peer, Lane::Heartbeat, FrameRequest::Enlist { token, rules }, wait).await {
                Ok(FrameResponse::Enlist(Ok(()))) => {
                    database.write_identity(&StoreIdentity { enlisted: true, ..admitted.identity })?;
                    return Ok(None);
                }
                Ok(FrameResponse::Enlist(Err(EnlistRefusal::Taken { .. } | EnlistRefusal::NotReserved { .. }))) => {
                    return Ok(Some(AdmissionRefusal::Taken { replica: name, id }));
                }
                Ok(FrameResponse::Enlist(Err(EnlistRefusal::Rules { version, supported }))) => {
                    return Ok(Some(AdmissionRefusal::Rules { replica: name, version, supported }));
                }
                Ok(_) => reason = format!("an unexpected response from {peer}"),
                Err(error) => reason = error.to_string(),
            }
        }
        wait = (wait * 2).min(ENLIST_TIMEOUT / 2);
        runtime::sleep(RETRY_INTERVAL).await;
    }
    Err(OpenError::NotEnlisted { replica: name, id, reason })
}

/// A task that polls the other replicas while this store has no Raft id. It detects when this replica is added, or when the
/// cluster already exists and refuses it.
pub(super) struct AdmissionPoller {
    pub(super) wire: Arc<dyn Wire>,
    pub(super) cluster: [u8; 16],
    pub(super) name: ReplicaId,
    pub(super) listed: BTreeMap<RaftId, Member>,
    pub(super) enlistment: Enlistment,
    pub(super) halt: HaltSwitch,
    /// A flag that is set once a Raft id is reserved for this store. The process must restart to take the id.
    pub(super) admitted: watch::Sender<bool>,
    pub(super) stop: CancellationToken,
}

impl AdmissionPoller {
    pub(super) async fn run(self) {
        while !self.enlistment.is_done() {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                () = runtime::sleep(RETRY_INTERVAL) => {}
            }
            match admission::decide(
                (self.cluster, self.name),
                &collect_certificate_reports(self.wire.as_ref(), self.name, &self.listed).await,
            ) {
                // The cluster may have been created during the request. The other replicas then have a log slightly before this
                // replica, which is no reason to halt.
                _ if self.enlistment.is_done() => return,
                AdmissionDecision::Fresh => {}
                AdmissionDecision::Refused(refusal) => refusal.halt(&self.halt),
                AdmissionDecision::Join { id } => {
                    tracing::info!(raft_id = id.get(), "this replica was added: it restarts to take its new Raft id");
                    self.admitted.send_replace(true);
                    return;
                }
            }
        }
    }
}
