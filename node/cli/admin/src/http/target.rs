//! Decides which port a command asks, and whether the admin key goes along. A flag overrides its variable.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Result, anyhow, ensure};
use ollin_apply::AdminTunnel;
use ollin_init::source::SourceFolder;
use reqwest::header::HeaderValue;
use reqwest::{RequestBuilder, StatusCode, Url};

use super::{STATUS_ROUTE, STATUS_TIMEOUT, admin_key, client, no_answer};
use crate::cli::{AdminAccess, ClusterStatusArgs, parse_http_url};

const URL_VARIABLE: &str = "OLLIN_ADMIN_URL";
const KEY_FILE_VARIABLE: &str = "OLLIN_ADMIN_KEY_FILE";
const DEFAULT_ADMIN_URL: &str = "http://127.0.0.1:8880";
const DEFAULT_PUBLIC_URL: &str = "http://127.0.0.1:8080";

/// The SSH connection that all requests of this process's command share, so that they reach the same replica.
static TUNNEL: tokio::sync::Mutex<Option<AdminTunnel>> = tokio::sync::Mutex::const_new(None);

/// A port of a replica, with the key for it.
pub(crate) struct TargetPort {
    pub(super) url: Url,
    key: Option<KeyFile>,
}

enum KeyFile {
    /// The operator has named this file for this port. It may hold the metrics key, which is meant for a public port.
    ForThisPort(PathBuf),
    /// The file holds the admin key, which is sent only if the port refuses a request without it.
    IfDemanded(PathBuf),
}

impl TargetPort {
    /// Reaches a replica of the current folder through SSH.
    async fn through_ssh(via: Option<u64>, key_file: Option<&Path>) -> Result<Self> {
        let mut tunnel = TUNNEL.lock().await;
        let url = match &*tunnel {
            Some(open) => open.url(),
            None => tunnel.insert(AdminTunnel::open(Path::new("."), via).await?).url(),
        };
        Ok(Self { url, key: Some(KeyFile::ForThisPort(key_file.unwrap_or(Path::new("admin.key")).to_owned())) })
    }

    pub(crate) async fn of_command(admin: &AdminAccess) -> Result<Self> {
        if admin.via.is_some() || uses_folder(admin.admin_url.as_ref()) {
            return Self::through_ssh(admin.via, admin.api_key_file.as_deref()).await;
        }
        let is_url_from_variable = admin.admin_url.is_none() && variable(URL_VARIABLE).is_some();
        let key_file = if is_url_from_variable { KeyFile::IfDemanded } else { KeyFile::ForThisPort };
        let key = admin.api_key_file.as_deref().map(|file| key_file(file.to_owned())).or_else(key_from_variable);
        Ok(Self { url: admin.admin_url.clone().map_or_else(admin_url, Ok)?, key })
    }

    /// Without `--url`, the status comes from the admin port if a key or OLLIN_ADMIN_URL is given, and else from the public port.
    pub(crate) async fn of_status(arguments: &ClusterStatusArgs) -> Result<Self> {
        if arguments.via.is_some() || uses_folder(arguments.url.as_ref()) {
            ensure!(
                !arguments.wait || arguments.via.is_some(),
                "--wait waits for one replica: name the restarted one with --via"
            );
            return Self::through_ssh(arguments.via, arguments.api_key_file.as_deref()).await;
        }
        let named = arguments.api_key_file.clone().map(PathBuf::from);
        if let Some(url) = arguments.url.clone() {
            return Ok(Self { url, key: named.map(KeyFile::ForThisPort).or_else(key_from_variable) });
        }
        let key = named.map(KeyFile::IfDemanded).or_else(key_from_variable);
        let uses_admin_port = key.is_some() || variable(URL_VARIABLE).is_some();
        Ok(Self { url: if uses_admin_port { admin_url()? } else { DEFAULT_PUBLIC_URL.parse()? }, key })
    }

    /// Returns the URL of the status, which the operator may have given in place of the port's.
    pub(super) fn status_url(&self) -> Url {
        let is_whole = self.url.path().trim_end_matches('/').ends_with(STATUS_ROUTE);
        if is_whole { self.url.clone() } else { ollin_http::join(&self.url, STATUS_ROUTE) }
    }

    /// Adds the key to `request`, if this port may have it.
    pub(super) async fn authorize(&self, request: RequestBuilder) -> Result<RequestBuilder> {
        let (file, is_meant) = match &self.key {
            None => return Ok(request),
            Some(KeyFile::ForThisPort(file)) => (file, true),
            Some(KeyFile::IfDemanded(file)) => (file, self.demands_key().await?),
        };
        Ok(if is_meant { request.header(admin_key::HEADER, read_once(file)?) } else { request })
    }

    async fn demands_key(&self) -> Result<bool> {
        let url = self.status_url();
        let response = client()?.head(url.clone()).timeout(STATUS_TIMEOUT).send().await;
        Ok(response.map_err(|error| no_answer(error, &url))?.status() == StatusCode::UNAUTHORIZED)
    }
}

/// Checks whether a command reaches the cluster through SSH, because it runs in a folder of `ollin cluster apply` without a URL.
pub(crate) fn uses_folder(url: Option<&Url>) -> bool {
    url.is_none() && variable(URL_VARIABLE).is_none() && SourceFolder::has_been_applied(Path::new("."))
}

pub(crate) async fn close_tunnel() {
    TUNNEL.lock().await.take();
}

/// Reads the admin key from the `named` file, or else from that of `OLLIN_ADMIN_KEY_FILE`. Returns `None` without either.
///
/// # Errors
/// If the file cannot be read, or holds more than a key.
pub fn read_admin_key(named: Option<PathBuf>) -> Result<Option<HeaderValue>> {
    named.or_else(|| variable(KEY_FILE_VARIABLE).map(PathBuf::from)).map(|file| admin_key::read(&file)).transpose()
}

/// Returns the key of this process's command. The file may be standard input, which a second request would find empty.
fn read_once(file: &Path) -> Result<HeaderValue> {
    static KEY: OnceLock<HeaderValue> = OnceLock::new();
    let key = KEY.get().cloned().map_or_else(|| admin_key::read(file), Ok)?;
    Ok(KEY.get_or_init(|| key).clone())
}

fn admin_url() -> Result<Url> {
    // The value is not shown, because it may be a key that was pasted into the wrong variable.
    parse_http_url(variable(URL_VARIABLE).as_deref().unwrap_or(DEFAULT_ADMIN_URL))
        .map_err(|rule| anyhow!("{URL_VARIABLE} is invalid, {rule}, such as {DEFAULT_ADMIN_URL}"))
}

fn key_from_variable() -> Option<KeyFile> {
    variable(KEY_FILE_VARIABLE).map(|file| KeyFile::IfDemanded(file.into()))
}

/// Reads a variable like a setting of a replica: quotes are stripped, and an empty value counts as unset.
fn variable(name: &str) -> Option<String> {
    Some(ollin_text::unquoted(&std::env::var_os(name)?.to_string_lossy())).filter(|value| !value.is_empty())
}
