//! Reaches a replica's admin port through SSH, so that the port can stay on its host's loopback.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Deref;
use std::path::Path;

use anyhow::{Context, Result};
use ollin_client::{AdminClient, AdminKey, ReplicaHealth};
use ollin_folder::Runtime;
use ollin_folder::source::env_file::EnvVariables;
use ollin_folder::source::{SourceFolder, Standing};

use crate::ssh::{SshConnection, SshTunnel};

/// A client together with its tunnel, which closes when this is dropped.
pub struct AdminPort {
    tunnel: SshTunnel,
    client: AdminClient,
}

impl AdminPort {
    pub async fn open(ssh: &SshConnection, remote: SocketAddr, root: &Path) -> Result<Self> {
        let tunnel = ssh.forward(remote).await?;
        let client = AdminClient::through_ssh(tunnel.address)?.with_key(AdminKey::read(&root.join("admin.key"))?);
        Ok(Self { tunnel, client })
    }
}

impl Deref for AdminPort {
    type Target = AdminClient;

    fn deref(&self) -> &AdminClient {
        &self.client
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
                Err(error) if error.is::<ollin_schema::CommandRefused>() => return Err(error),
                Err(error) => faults.push(format!("replica {id}: {error:#}")),
            }
        }
        fallback.with_context(|| format!("no replica of this folder answers ({})", faults.join("; ")))
    }

    async fn connect(folder: &SourceFolder, id: u64) -> Result<Self> {
        let remote = admin_address(folder.description().runtime, &folder.host_variables(id)?);
        let ssh = SshConnection::open(&folder.description().hosts[&id].ssh).await?;
        Ok(Self { port: AdminPort::open(&ssh, remote, folder.root()).await?, _ssh: ssh })
    }

    pub fn local_end(&self) -> SocketAddr {
        self.port.tunnel.address
    }
}
