//! Reaches a replica's admin port through SSH, so that the port can stay on its host's loopback.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ollin_init::Runtime;
use ollin_init::source::env_file::EnvVariables;
use ollin_init::source::{SourceFolder, Standing};
use ollin_schema::CommandRefused;
use ollin_schema::view::ClusterStatus;
use reqwest::header::HeaderValue;
use reqwest::{Client, RequestBuilder, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::election::retry_during_elections;
use crate::health::ReplicaHealth;
use crate::ssh::{SshConnection, SshTunnel};

pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_secs(8);
/// The timeout for a command. It exceeds the replica's own.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(200);

#[derive(Debug, thiserror::Error)]
#[error("{message} ({code})")]
struct ReplicaRefusal {
    code: String,
    message: String,
}

pub(crate) struct AdminPort {
    _tunnel: SshTunnel,
    url: Url,
    client: Client,
    key: HeaderValue,
}

impl AdminPort {
    pub(crate) async fn open(ssh: &SshConnection, remote: SocketAddr, root: &Path) -> Result<Self> {
        let tunnel = ssh.forward(remote).await?;
        let key = HeaderValue::from_str(ollin_text::read(&root.join("admin.key"))?.trim())
            .context("admin.key holds more than a key")?;
        Ok(Self {
            url: format!("http://{}", tunnel.address).parse()?,
            _tunnel: tunnel,
            client: ollin_http::direct_client().build()?,
            key,
        })
    }

    pub(crate) async fn status(&self) -> Result<ClusterStatus> {
        self.send(self.client.get(self.url.join("/cluster/status")?).timeout(QUERY_TIMEOUT)).await
    }

    pub(crate) async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize, timeout: Duration) -> Result<T> {
        let url = self.url.join(path)?;
        let request = || self.send(self.client.post(url.clone()).json(body).timeout(timeout));
        retry_during_elections(request, |error| error.downcast_ref::<ReplicaRefusal>().map_or("", |refusal| &refusal.code)).await
    }

    async fn send<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T> {
        let response =
            request.header("x-api-key", &self.key).send().await.ok().context("its admin port does not answer through SSH")?;
        let status = response.status();
        if status.is_success() {
            return response.json().await.context("the answer of its admin port is invalid");
        }
        match response.json::<CommandRefused>().await {
            Ok(CommandRefused { code, message }) => bail!(ReplicaRefusal { code, message }),
            Err(_) => bail!("its admin port answers {status}"),
        }
    }
}

/// Returns the address of the admin port, as the host of a replica with these settings sees it.
pub(crate) fn admin_address(runtime: Runtime, settings: &EnvVariables) -> SocketAddr {
    let named = settings.get("OLLIN_ADMIN_LISTEN_ADDRESS").or(settings.get("OLLIN_LISTEN_ADDRESS"));
    let ip = named.and_then(|text| text.trim_matches(['[', ']']).parse::<IpAddr>().ok());
    let ip = ip.filter(|ip| runtime == Runtime::Systemd && !ip.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into());
    SocketAddr::new(ip, settings.get("AZTEC_ADMIN_PORT").and_then(|port| port.parse().ok()).unwrap_or(8880))
}

/// A connection through which `ollin status` and the admin commands reach one replica.
pub struct AdminTunnel {
    port: AdminPort,
    _ssh: SshConnection,
}

impl AdminTunnel {
    /// Connects to the given replica of the folder `root`. Without one, it takes the first that is part of a quorum, or else the
    /// first that answers.
    ///
    /// # Errors
    /// If the folder is invalid, or if no replica can be reached.
    pub async fn open(root: &Path, replica: Option<u64>) -> Result<Self> {
        let folder = SourceFolder::open(root)?;
        if let Some(id) = replica {
            return Self::connect(&folder, id).await.with_context(|| format!("the host of replica {id} cannot be reached"));
        }
        let mut fallback = None;
        let mut faults = Vec::new();
        for (id, _) in folder.description().hosts.iter().filter(|(_, host)| host.standing != Standing::Removed) {
            let attempt = async {
                let tunnel = Self::connect(&folder, *id).await?;
                anyhow::Ok((ReplicaHealth::of(&tunnel.port.status().await?), tunnel))
            };
            match attempt.await {
                Ok((health, tunnel)) if health >= ReplicaHealth::Voting => return Ok(tunnel),
                Ok((_, tunnel)) => fallback = fallback.or(Some(tunnel)),
                Err(error) => faults.push(format!("replica {id}: {error:#}")),
            }
        }
        fallback.with_context(|| format!("no replica of this folder answers ({})", faults.join("; ")))
    }

    async fn connect(folder: &SourceFolder, id: u64) -> Result<Self> {
        let remote = admin_address(folder.description().runtime, &folder.host_variables(id)?);
        let ssh = SshConnection::open(&folder.description().hosts[&id].ssh, "echo ready; cat > /dev/null").await?;
        Ok(Self { port: AdminPort::open(&ssh, remote, folder.root()).await?, _ssh: ssh })
    }

    pub fn url(&self) -> Url {
        self.port.url.clone()
    }
}
