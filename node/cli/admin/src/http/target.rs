//! Decides which port a command asks, and whether the admin key goes along. A flag overrides its variable.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Result, anyhow, ensure};
use ollin_client::{AdminClient, AdminKey};
use ollin_folder::source::SourceFolder;
use ollin_hosts::{AdminTunnel, ReplicaChoice};
use reqwest::Url;

use crate::cli::{AdminAccess, ClusterStatusArgs, parse_http_url};

const URL_VARIABLE: &str = "OLLIN_ADMIN_URL";
const DEFAULT_ADMIN_URL: &str = "http://127.0.0.1:8880";
const DEFAULT_PUBLIC_URL: &str = "http://127.0.0.1:8080";

/// A port of a replica, with the key for it.
pub(crate) struct TargetPort {
    location: PortLocation,
    key_file: Option<KeyFile>,
    /// The key, once it has been read. The file may be standard input, which a second reading would find empty.
    key: OnceLock<AdminKey>,
}

/// The client through which a command sends all its requests, so that they reach the same replica. Dropping it closes its tunnel.
pub(crate) struct AdminConnection {
    client: AdminClient,
    _port: TargetPort,
}

enum PortLocation {
    Url(Url),
    Tunnel(Box<AdminTunnel>),
}

enum KeyFile {
    /// The operator has named this file for this port. It may hold the metrics key, which is meant for a public port.
    ForThisPort(PathBuf),
    /// The file holds the admin key, which is sent only if the port refuses a request without it.
    IfDemanded(PathBuf),
}

impl TargetPort {
    /// Reaches a replica of the current folder through SSH.
    async fn through_ssh(choice: ReplicaChoice, key_file: Option<&Path>) -> Result<Self> {
        let tunnel = AdminTunnel::open(Path::new("."), choice).await?;
        let key = if key_file.is_some() { OnceLock::new() } else { tunnel.key().into() };
        let key_file = KeyFile::ForThisPort(key_file.unwrap_or(Path::new("admin.key")).to_owned());
        Ok(Self { location: PortLocation::Tunnel(tunnel.into()), key_file: Some(key_file), key })
    }

    const fn new(location: PortLocation, key_file: Option<KeyFile>) -> Self {
        Self { location, key_file, key: OnceLock::new() }
    }

    /// In the folder, `default` chooses the replica unless the operator has named one.
    async fn of_command(admin: &AdminAccess, default: ReplicaChoice) -> Result<Self> {
        if admin.uses_folder() {
            return Self::through_ssh(admin.via.map_or(default, ReplicaChoice::Only), admin.api_key_file.as_deref()).await;
        }
        let is_url_from_variable = admin.admin_url.is_none() && variable(URL_VARIABLE).is_some();
        let key_file = if is_url_from_variable { KeyFile::IfDemanded } else { KeyFile::ForThisPort };
        let key = admin.api_key_file.as_deref().map(|file| key_file(file.to_owned())).or_else(key_from_variable);
        let url = admin.admin_url.clone().map_or_else(admin_url, Ok)?;
        Ok(Self::new(PortLocation::Url(url), key))
    }

    /// Without `--url`, the status comes from the admin port if a key or OLLIN_ADMIN_URL is given, and else from the public port.
    pub(crate) async fn of_status(arguments: &ClusterStatusArgs) -> Result<Self> {
        if arguments.via.is_some() || uses_folder(arguments.url.as_ref()) {
            ensure!(
                !arguments.wait || arguments.via.is_some(),
                "--wait waits for one replica: name the restarted one with --via"
            );
            return Self::through_ssh(
                arguments.via.map_or(ReplicaChoice::Any, ReplicaChoice::Only),
                arguments.api_key_file.as_deref(),
            )
            .await;
        }
        let named = arguments.api_key_file.clone().map(PathBuf::from);
        if let Some(url) = arguments.url.clone() {
            return Ok(Self::new(PortLocation::Url(url), named.map(KeyFile::ForThisPort).or_else(key_from_variable)));
        }
        let key = named.map(KeyFile::IfDemanded).or_else(key_from_variable);
        let uses_admin_port = key.is_some() || variable(URL_VARIABLE).is_some();
        let url = if uses_admin_port { admin_url()? } else { DEFAULT_PUBLIC_URL.parse()? };
        Ok(Self::new(PortLocation::Url(url), key))
    }

    pub(super) const fn is_through_folder(&self) -> bool {
        matches!(self.location, PortLocation::Tunnel(_))
    }

    /// Returns a client, which has the key if this port may get it.
    pub(super) async fn client(&self) -> Result<AdminClient> {
        let client = match &self.location {
            PortLocation::Url(url) => AdminClient::at_url(url.clone())?,
            PortLocation::Tunnel(tunnel) => AdminClient::through_ssh(tunnel.local_end())?,
        };
        let (file, is_meant) = match &self.key_file {
            None => return Ok(client),
            Some(KeyFile::ForThisPort(file)) => (file, true),
            Some(KeyFile::IfDemanded(file)) => (file, client.demands_key().await?),
        };
        if !is_meant {
            return Ok(client);
        }
        let key = self.key.get().cloned().map_or_else(|| AdminKey::read(file), Ok)?;
        Ok(client.with_key(self.key.get_or_init(|| key).clone()))
    }
}

impl AdminAccess {
    /// Checks whether the command reaches the cluster through the current folder.
    pub(crate) fn uses_folder(&self) -> bool {
        self.via.is_some() || uses_folder(self.admin_url.as_ref())
    }
}

impl Deref for AdminConnection {
    type Target = AdminClient;

    fn deref(&self) -> &AdminClient {
        &self.client
    }
}

/// Connects to the admin port of a command.
pub(crate) async fn connect(admin: &AdminAccess) -> Result<AdminConnection> {
    connect_to(admin, ReplicaChoice::Any).await
}

/// Connects to the admin port of a command that concerns replica `id`, which may not answer to the end.
pub(crate) async fn connect_beside(admin: &AdminAccess, id: u64) -> Result<AdminConnection> {
    connect_to(admin, ReplicaChoice::AnyBut(id)).await
}

async fn connect_to(admin: &AdminAccess, default: ReplicaChoice) -> Result<AdminConnection> {
    let port = TargetPort::of_command(admin, default).await?;
    let client = port.client().await?;
    Ok(AdminConnection { client: if admin.json { client } else { client.reporting_retries() }, _port: port })
}

/// Checks whether a command reaches the cluster through SSH, because it runs in a folder of `ollin cluster apply` without a URL.
pub(crate) fn uses_folder(url: Option<&Url>) -> bool {
    url.is_none() && variable(URL_VARIABLE).is_none() && SourceFolder::has_been_applied(Path::new("."))
}

fn admin_url() -> Result<Url> {
    // The value is not shown, because it may be a key that was pasted into the wrong variable.
    parse_http_url(variable(URL_VARIABLE).as_deref().unwrap_or(DEFAULT_ADMIN_URL))
        .map_err(|rule| anyhow!("{URL_VARIABLE} is invalid, {rule}, such as {DEFAULT_ADMIN_URL}"))
}

fn key_from_variable() -> Option<KeyFile> {
    AdminKey::file_from_variable().map(KeyFile::IfDemanded)
}

/// Reads a variable like a setting of a replica: quotes are stripped, and an empty value counts as unset.
fn variable(name: &str) -> Option<String> {
    Some(ollin_text::unquoted(&std::env::var_os(name)?.to_string_lossy())).filter(|value| !value.is_empty())
}
