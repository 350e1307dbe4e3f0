//! Reaches a replica's admin port through SSH, so that the port can stay on its host's loopback.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Deref;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_client::{AdminClient, AdminError, AdminKey};
use ollin_folder::Runtime;
use ollin_folder::source::env_file::EnvVariables;
use ollin_folder::source::{SourceFolder, Standing, text_of};
use ollin_judgement::ReplicaHealth;
use ollin_protocol::units::ReplicaId;
use ollin_schema::MemberChange;

use crate::observed::HostName;
use crate::remote::{HostAction, HostUse, RemoteHost};
use crate::ssh::SshTunnel;

/// A client together with its tunnel, which closes when this is dropped.
pub struct AdminPort {
    tunnel: SshTunnel,
    client: AdminClient,
    key: AdminKey,
}

/// The proof that the signing log has committed a replica's removal. Only then may that replica's log be discarded, because a
/// member's log may hold the only other copy of a claim.
pub struct RemovedMember(u64);

impl AdminPort {
    /// Opens the port with the key of the folder `root`. A replica of the cluster `cluster_id` that has not got that key yet is
    /// asked with the key on its own host, so that the folder keeps working while a new key is delivered.
    pub(crate) async fn open(host: &RemoteHost, address: SocketAddr, (root, cluster_id): (&Path, &str)) -> Result<Self> {
        let tunnel = host.ssh.forward(address).await?;
        let key = AdminKey::read(&root.join("admin.key"))?;
        let client = AdminClient::through_ssh(tunnel.address)?.with_key(key.clone());
        if !client.demands_key().await.unwrap_or(false) {
            return Ok(Self { tunnel, client, key });
        }
        let files = host.call(HostAction::ReadAdminKeys).await.unwrap_or_default().files;
        // The folder of an earlier cluster must not command the one that has taken its hosts.
        let is_own_cluster = text_of(&files, "cluster/cluster.json").contains(cluster_id);
        for (_, file) in files.iter().filter(|(path, _)| is_own_cluster && path.ends_with("admin.key")) {
            let key = AdminKey::parse(&ollin_text::decode(file)?, "the host's admin.key")?;
            let client = AdminClient::through_ssh(tunnel.address)?.with_key(key.clone());
            if !client.demands_key().await? {
                return Ok(Self { tunnel, client, key });
            }
        }
        Ok(Self { tunnel, client, key })
    }

    /// Opens the port at the address that the folder gives replica `id`.
    pub(crate) async fn of_folder(folder: &SourceFolder, id: u64, host: &RemoteHost) -> Result<Self> {
        let address = admin_address(folder.description().runtime, &folder.host_variables(id)?);
        Self::open(host, address, (folder.root(), &folder.cluster().cluster_id)).await
    }

    /// Removes a replica from the members. The leader answers only once that is committed, also if it was removed before.
    pub async fn remove_member(&self, id: u64, timeout: Duration) -> Result<RemovedMember, AdminError> {
        self.change_members(&MemberChange::Remove { replica: ReplicaId::new(id) }, timeout).await?;
        Ok(RemovedMember(id))
    }
}

impl RemovedMember {
    pub const fn id(&self) -> u64 {
        self.0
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
    _host: RemoteHost,
}

/// The replicas that a command may ask.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReplicaChoice {
    Any,
    AnyBut(u64),
    Only(u64),
}

impl AdminTunnel {
    /// Connects to a replica of the folder `root`. Among several, it takes the first that is part of a quorum, or else the
    /// first that has not halted.
    ///
    /// # Errors
    /// If the folder is invalid, or if no replica can be reached.
    pub async fn open(root: &Path, choice: ReplicaChoice) -> Result<Self> {
        let folder = SourceFolder::open(root)?;
        if let ReplicaChoice::Only(id) = choice {
            return Self::connect(&folder, id).await.with_context(|| format!("the host of replica {id} cannot be reached"));
        }
        let mut outside_quorum = Vec::new();
        let mut faults = Vec::new();
        let in_use = folder.description().hosts.iter().filter(|(_, host)| host.standing != Standing::Removed);
        for (id, _) in in_use.filter(|(id, _)| choice != ReplicaChoice::AnyBut(**id)) {
            let attempt = async {
                let tunnel = Self::connect(&folder, *id).await?;
                anyhow::Ok((tunnel.port.status().await?, tunnel))
            };
            match attempt.await {
                Ok((status, tunnel)) if ReplicaHealth::of(&status) >= ReplicaHealth::Voting => return Ok(tunnel),
                Ok((status, tunnel)) => outside_quorum.push((status.halted.is_some(), tunnel)),
                Err(error) if error.is::<ollin_schema::CommandRefused>() => return Err(error),
                Err(error) => faults.push(format!("replica {id}: {error:#}")),
            }
        }
        let fallback = outside_quorum.into_iter().min_by_key(|(has_halted, _)| *has_halted).map(|(_, tunnel)| tunnel);
        fallback.with_context(|| format!("no replica of this folder answers ({})", faults.join("; ")))
    }

    async fn connect(folder: &SourceFolder, id: u64) -> Result<Self> {
        let host = connect_to_replica(folder, id).await?;
        Ok(Self { port: AdminPort::of_folder(folder, id, &host).await?, _host: host })
    }

    /// Returns the key that the replica takes.
    pub fn key(&self) -> AdminKey {
        self.port.key.clone()
    }

    pub fn local_end(&self) -> SocketAddr {
        self.port.tunnel.address
    }
}

/// Logs in to a replica's host, without its lock.
pub(crate) async fn connect_to_replica(folder: &SourceFolder, id: u64) -> Result<RemoteHost> {
    let host = folder.description().hosts.get(&id).with_context(|| format!("cluster.toml lists no host {id}"))?;
    RemoteHost::connect(folder.description(), &HostName::Replica(id), &host.ssh, HostUse::Read).await
}
