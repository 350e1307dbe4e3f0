//! The routes of the admin port.

mod drain;
mod exchange;
mod search_progress;
mod trial;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use ollin_console::errln;
use ollin_schema::view::{AttesterList, AttesterSummary, ClusterStatus, DutyList, LogPhase};
use ollin_schema::{
    ClusterCreated, CommandRefused, CreateRequest, DutiesRequest, DutiesResponse, LeadershipRequest, LeadershipRequestOutcome,
    MemberChange, MembersChanged, RefusalCode, RulesUpgraded,
};
use reqwest::redirect::Policy;
use reqwest::{Client, StatusCode, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::admin_key::AdminKey;
use crate::retry::{RETRY_INTERVAL, Repetition, Retries};
use exchange::ResponseLimits;
pub use trial::CreationTried;

const STATUS_ROUTE: &str = "/cluster/status";
/// The time in which all replicas of a new cluster must have answered.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(30);

/// A client for one replica. The status and the list of attesters can also be read from a public port.
pub struct AdminClient {
    http: Client,
    url: Url,
    key: Option<AdminKey>,
    /// True if `url` is the local end of an SSH tunnel, which means nothing to the operator.
    is_tunnel: bool,
    reports_retries: bool,
}

/// The error of a command at the admin port.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    #[error(transparent)]
    Refused(#[from] CommandRefused),
    /// No valid answer has arrived, so the outcome is unknown.
    #[error(transparent)]
    Failed(#[from] anyhow::Error),
}

impl AdminClient {
    /// Creates a client for an operator's URL, which may lead to a reverse proxy, and may have a path and a query.
    pub fn at_url(url: Url) -> Result<Self> {
        Self::new(url, Policy::default())
    }

    /// Creates a client for the address on which a replica should listen. It follows no redirect, because a replica sends none.
    pub fn at_address(address: SocketAddr) -> Result<Self> {
        Self::new(format!("http://{address}").parse()?, Policy::none())
    }

    /// Creates a client for the local end of an SSH tunnel.
    pub fn through_ssh(local_end: SocketAddr) -> Result<Self> {
        Ok(Self { is_tunnel: true, ..Self::at_address(local_end)? })
    }

    fn new(url: Url, redirects: Policy) -> Result<Self> {
        // The environment's proxy must not see the admin key.
        let http = ollin_http::direct_client().redirect(redirects).build().context("no HTTP client can be created")?;
        Ok(Self { http, url, key: None, is_tunnel: false, reports_retries: false })
    }

    pub fn with_key(self, key: AdminKey) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Makes the client print to standard error why it repeats a request.
    pub fn reporting_retries(self) -> Self {
        Self { reports_retries: true, ..self }
    }

    /// Checks whether the port demands a key that this client lacks, as an admin port does.
    pub async fn demands_key(&self) -> Result<bool> {
        let url = self.status_url();
        let request = self.key.iter().fold(self.http.head(url.clone()), |request, key| key.add_to(request));
        let response = request.timeout(self.query_limits().timeout).send().await;
        Ok(response.map_err(|error| self.no_answer(error, &url))?.status() == StatusCode::UNAUTHORIZED)
    }

    /// Returns the status, or the refusal `old_release`.
    pub async fn status(&self) -> Result<ClusterStatus> {
        let status = self.get(self.status_url()).await?;
        if let Some(version) = status.parse::<Value>("a cluster status")?["version"].as_str() {
            ollin_schema::release::require_supported("the replica", version)?;
        }
        status.parse("a cluster status")
    }

    /// Returns the document of `ollin attester list`.
    pub async fn attesters(&self) -> Result<AttesterList> {
        let answer = self.get(ollin_http::join(&self.url, "/cluster/attesters")).await?;
        if answer.status.is_client_error() {
            bail!(answer.error_with_remedy("check that this is the port of a replica"));
        }
        answer.parse("a list of attesters")
    }

    /// Returns every attester that the signing log has ever bound.
    pub async fn attester_states(&self) -> Result<Vec<AttesterSummary>, AdminError> {
        Ok(self.short_list().await?.attesters)
    }

    pub async fn log_phase(&self) -> Result<LogPhase, AdminError> {
        Ok(self.short_list().await?.phase)
    }

    async fn short_list(&self) -> Result<DutyList, AdminError> {
        let request = DutiesRequest::List { attester: None, slot: None, limit: 1, rollup: None };
        let attempt = || self.post("/duties", &request, ResponseLimits::LOG_QUERY);
        let DutiesResponse::List(list) = self.retry(Retries::new(Repetition::Harmless), attempt).await? else {
            return Err(anyhow!("the replica did not answer with a list of attesters").into());
        };
        Ok(list)
    }

    pub async fn create(&self, request: &CreateRequest) -> Result<ClusterCreated, AdminError> {
        self.command("/cluster/create", request, Retries::new(Repetition::Harmful)).await
    }

    pub async fn duties(&self, request: &DutiesRequest) -> Result<DutiesResponse, AdminError> {
        let repetition = match request {
            DutiesRequest::List { .. }
            | DutiesRequest::Export { .. }
            | DutiesRequest::Missed { .. }
            | DutiesRequest::TryCreation { .. }
            | DutiesRequest::TryRelease { .. } => Repetition::Harmless,
            DutiesRequest::Import { .. }
            | DutiesRequest::AddAttester { .. }
            | DutiesRequest::AddAttesters(_)
            | DutiesRequest::ReleaseAttester { .. }
            | DutiesRequest::ReleaseAttesters { .. }
            | DutiesRequest::Unfreeze { .. }
            | DutiesRequest::AddRollup { .. } => Repetition::Harmful,
        };
        self.command("/duties", request, Retries::new(repetition)).await
    }

    pub async fn change_leadership(&self, request: LeadershipRequest) -> Result<LeadershipRequestOutcome, AdminError> {
        self.command("/cluster/leadership", &request, Retries::new(Repetition::Harmful)).await
    }

    /// Changes the members, and waits up to `timeout` for a learner to catch up.
    pub async fn change_members(&self, change: &MemberChange, timeout: Duration) -> Result<MembersChanged, AdminError> {
        self.command("/cluster/members", change, Retries::new(Repetition::Harmless).with_timeout(timeout)).await
    }

    /// Raises the rules by one version, which cannot be undone.
    pub async fn raise_rules(&self) -> Result<RulesUpgraded, AdminError> {
        // The first change of a new cluster's log needs a quick answer from every replica, which a busy host may miss.
        let retries = Retries::new(Repetition::Harmful).also_after(RefusalCode::Sealed).with_timeout(MEMBERS_TIMEOUT);
        self.command("/cluster/upgrade", &Value::Null, retries).await
    }

    async fn command<T: DeserializeOwned>(&self, route: &str, body: &impl Serialize, retries: Retries) -> Result<T, AdminError> {
        self.retry(retries, || self.post(route, body, ResponseLimits::COMMAND)).await
    }

    async fn retry<T, F>(&self, mut retries: Retries, attempt: impl Fn() -> F) -> Result<T, AdminError>
    where
        F: Future<Output = Result<T, AdminError>>,
    {
        let started = Instant::now();
        let mut reported = None;
        loop {
            let refusal = match attempt().await {
                Err(AdminError::Refused(refusal)) => refusal,
                outcome => return outcome,
            };
            let now = started.elapsed();
            if retries.needs_pace(now) {
                retries.set_pace(self.status().await.ok().and_then(|status| status.leadership.timers.slow_pace()));
            }
            retries.permit(&refusal, now)?;
            if self.reports_retries && reported.as_ref() != Some(&refusal) {
                errln!("waiting: {}", refusal.message);
                reported = Some(refusal);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns the URL of the status, which the operator may have given in place of the port's.
    fn status_url(&self) -> Url {
        let is_whole = self.url.path().trim_end_matches('/').ends_with(STATUS_ROUTE);
        if is_whole { self.url.clone() } else { ollin_http::join(&self.url, STATUS_ROUTE) }
    }
}

#[cfg(test)]
mod tests;
