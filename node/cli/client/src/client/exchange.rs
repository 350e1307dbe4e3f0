//! Sends one HTTP request, and explains an answer that is not a replica's.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use reqwest::{RequestBuilder, StatusCode, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{AdminClient, AdminError};
use crate::admin_key;

#[derive(Clone, Copy)]
pub(super) struct ResponseLimits {
    pub(super) timeout: Duration,
    size_mib: usize,
}

impl ResponseLimits {
    const QUERY: Self = Self { timeout: Duration::from_secs(5), size_mib: 32 };
    const QUERY_THROUGH_SSH: Self = Self { timeout: Duration::from_secs(8), ..Self::QUERY };
    /// The limits for a read of the signing log, which may take several round trips between slow replicas.
    pub(super) const LOG_QUERY: Self = Self { timeout: Duration::from_secs(30), ..Self::QUERY };
    /// The timeout exceeds the replica's own, so that the replica's answer arrives first. The size allows for an export.
    pub(super) const COMMAND: Self = Self { timeout: Duration::from_secs(200), size_mib: 1024 };
}

/// A complete response, from a replica or from any other server.
pub(super) struct PortAnswer {
    pub(super) status: StatusCode,
    body: Vec<u8>,
    url: Url,
    /// The name of the server in messages.
    server: String,
}

impl AdminClient {
    pub(super) fn query_limits(&self) -> ResponseLimits {
        if self.is_tunnel { ResponseLimits::QUERY_THROUGH_SSH } else { ResponseLimits::QUERY }
    }

    pub(super) async fn get(&self, url: Url) -> Result<PortAnswer> {
        self.send(self.http.get(url.clone()), url, self.query_limits()).await
    }

    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        route: &str,
        body: &impl Serialize,
        limits: ResponseLimits,
    ) -> Result<T, AdminError> {
        let url = ollin_http::join(&self.url, route);
        let answer = self.send(self.http.post(url.clone()).json(body), url, limits).await?;
        if !answer.status.is_success()
            && let Ok(refusal) = serde_json::from_slice(&answer.body)
        {
            return Err(AdminError::Refused(refusal));
        }
        if matches!(answer.status, StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED) {
            let remedy = "check that this is the admin port (8880 by default), and not the public port";
            return Err(answer.error_with_remedy(remedy).into());
        }
        Ok(answer.parse("that of an admin port")?)
    }

    async fn send(&self, mut request: RequestBuilder, url: Url, limits: ResponseLimits) -> Result<PortAnswer> {
        if let Some(key) = &self.key {
            request = key.add_to(request);
        }
        let mut response = request.timeout(limits.timeout).send().await.map_err(|error| self.no_answer(error, &url))?;
        let server = if self.is_tunnel { "the admin port".to_owned() } else { url.to_string() };
        let status = response.status();
        ensure!(status != StatusCode::UNAUTHORIZED, "{server} asks for the admin key: {}", admin_key::advice(self.key.as_ref()));
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.with_context(|| format!("the answer of {server} is incomplete"))? {
            let fits = body.len() + chunk.len() <= limits.size_mib << 20;
            ensure!(fits, "the answer of {server} exceeds {} MiB: check that this is a replica", limits.size_mib);
            body.extend_from_slice(&chunk);
        }
        Ok(PortAnswer { status, body, url, server })
    }

    pub(super) fn no_answer(&self, error: reqwest::Error, url: &Url) -> anyhow::Error {
        if self.is_tunnel {
            return anyhow!("the admin port does not answer through SSH");
        }
        anyhow!(error).context(format!("no replica answers at {url}: is it running, and is this its port?"))
    }
}

impl PortAnswer {
    /// Parses the body of a successful response. `expected` names the document in the error.
    pub(super) fn parse<T: DeserializeOwned>(&self, expected: &str) -> Result<T> {
        let Self { status, server, .. } = self;
        ensure!(status.is_success(), "{server} answered {status}: {}", self.quote());
        serde_json::from_slice(&self.body).with_context(|| match self.quote().as_str() {
            "" => format!("the answer of {server} is not {expected}"),
            said => format!("the answer of {server} is not {expected} ({said})"),
        })
    }

    pub(super) fn error_with_remedy(&self, remedy: &str) -> anyhow::Error {
        anyhow!("{} answered {} ({}): {remedy}", self.server, self.status, self.quote())
    }

    /// Returns what a server other than a replica, such as a reverse proxy, says in the body.
    fn quote(&self) -> String {
        // The path is left out, because its words, such as `cluster`, would be taken for API keys.
        let mut origin = self.url.clone();
        origin.set_path("");
        ollin_http::redact_message(&ollin_http::server_message(&self.body), &origin, [])
    }
}
