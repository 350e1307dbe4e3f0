//! The companion's settings, and the errors from validating them.

use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use ollin_consensus::certificates::{PemError, PemFile};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;

use super::replica::{ReplicaClient, ReplicaEndpoint};
use crate::config::PortsError;
use crate::secrets::{Secrets, SecretsError};

/// The maximum number of secrets in a companion's secrets file: the node's secret, and a second one during rotation.
const MAX_SECRETS: usize = 2;

/// A companion's settings: the replicas that it forwards to, and the ports that it offers to its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompanionConfig {
    /// The replicas' hosts (`OLLIN_REPLICA_HOSTS`). Among equally near replicas, the first is preferred.
    pub replica_hosts: Vec<ReplicaHost>,
    /// The file whose hosts replace `replica_hosts` once it exists (`OLLIN_REPLICA_HOSTS_FILE`).
    pub hosts_file: PathBuf,
    /// The database port of the replicas (`OLLIN_REPLICA_DATABASE_PORT`).
    pub replica_database_port: u16,
    /// The signer port of the replicas (`OLLIN_REPLICA_SIGNER_PORT`). If `None`, the companion opens no signer port.
    pub replica_signer_port: Option<u16>,
    /// The name of the cluster's database, as printed by `ollin cluster create` (`OLLIN_DATABASE_NAME`).
    pub database_name: String,
    /// The PEM file of the only certificate authority that is trusted (`OLLIN_PORTS_AUTHORITY`). It is optional if all replicas
    /// are on loopback.
    pub authority: Option<PathBuf>,
    /// The file that holds the node's `NAME SECRET` line (`OLLIN_PORTS_SECRET_FILE`).
    pub secret_file: PathBuf,
    /// The address on which the database port and the signer port listen (`OLLIN_PORTS_LISTEN_ADDRESS`).
    pub listen: IpAddr,
    /// The address on which the status port listens (`OLLIN_STATUS_LISTEN_ADDRESS`).
    pub status_listen: IpAddr,
    /// The companion's own database port, to which the node connects (`OLLIN_DATABASE_PORT`).
    pub database_port: u16,
    /// The companion's own signer port, to which the node connects (`OLLIN_SIGNER_PORT`).
    pub signer_port: u16,
    /// The port that serves `/status` and `/metrics` (`AZTEC_PORT`).
    pub status_port: u16,
    /// The node's public port (`OLLIN_NODE_URL`).
    pub node_url: Option<reqwest::Url>,
    /// The node's fee ceilings, if they are not those that suit the replicas' cap (`OLLIN_NODE_FEE_CEILINGS`).
    pub node_ceilings: Option<ollin_keystore::FeeCeilings>,
}

/// The host name or IP address of a replica, as it appears in the replica's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaHost(pub(super) ServerName<'static>);

#[derive(Debug, thiserror::Error)]
#[error("expected a host name or an IP address, without a port")]
pub struct InvalidReplicaHost;

/// An error that prevents a companion from starting.
#[derive(Debug, thiserror::Error)]
pub enum CompanionError {
    /// A replica is on another host and no certificate authority is set, so the node's secret would be sent without TLS.
    #[error("OLLIN_REPLICA_HOSTS names {host}, which needs TLS: set OLLIN_PORTS_AUTHORITY to the cluster's ca.pem")]
    NoAuthority {
        /// The first host that is not on loopback.
        host: ReplicaHost,
    },
    /// The certificate authority's PEM file cannot be read.
    #[error("OLLIN_PORTS_AUTHORITY must name the cluster's ca.pem, but {} cannot be used", path.display())]
    AuthorityFile { path: PathBuf, source: PemError },
    #[error("the list of replicas in {} cannot be used: {fault}. Write one host on each line, without a port", path.display())]
    HostsFile { path: PathBuf, fault: String },
    /// The secrets file cannot be used, or a port cannot be opened.
    #[error(transparent)]
    Ports(#[from] PortsError),
}

impl CompanionConfig {
    /// The default of `OLLIN_DATABASE_PORT`.
    pub const DEFAULT_DATABASE_PORT: u16 = 15432;
    /// The default of `OLLIN_SIGNER_PORT`.
    pub const DEFAULT_SIGNER_PORT: u16 = 19000;
    /// The name of the default `OLLIN_REPLICA_HOSTS_FILE`, which lies beside the secret file.
    pub const HOSTS_FILE_NAME: &str = "replica-hosts";
    pub const MAX_REPLICA_HOSTS: usize = 16;

    pub(super) fn secrets(&self) -> Result<Secrets, PortsError> {
        Secrets::open(&self.secret_file, MAX_SECRETS)
            .and_then(|secrets| if secrets.is_empty() { Err(SecretsError::Empty) } else { Ok(secrets) })
            .map_err(|source| PortsError::Secrets { path: self.secret_file.clone(), source })
    }

    pub(super) fn tls(&self) -> Result<Option<TlsConnector>, CompanionError> {
        self.authority.as_deref().map(connector).transpose()
    }

    pub(super) fn replicas(
        &self,
        hosts: &[ReplicaHost],
        tls: Option<&TlsConnector>,
    ) -> Result<Vec<ReplicaClient>, CompanionError> {
        if let Some(host) = hosts.iter().find(|host| tls.is_none() && !host.is_loopback()) {
            return Err(CompanionError::NoAuthority { host: host.clone() });
        }
        let endpoint = |host: &ReplicaHost| ReplicaEndpoint {
            host: host.clone(),
            database_port: self.replica_database_port,
            signer_port: self.replica_signer_port,
            database_name: self.database_name.clone(),
            tls: tls.cloned(),
        };
        Ok(hosts.iter().map(endpoint).map(ReplicaClient::new).collect())
    }
}

impl ReplicaHost {
    /// Formats the host and a port as `host:port`, with brackets around an IPv6 address.
    pub(super) fn with_port(&self, port: u16) -> String {
        let host = self.to_string();
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    fn is_loopback(&self) -> bool {
        let host = self.to_string();
        host.parse().map_or(host == "localhost", |address: IpAddr| address.is_loopback())
    }
}

impl FromStr for ReplicaHost {
    type Err = InvalidReplicaHost;

    fn from_str(text: &str) -> Result<Self, InvalidReplicaHost> {
        let bracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let host = bracketed.filter(|inner| inner.contains(':')).unwrap_or(text);
        ServerName::try_from(host.to_ascii_lowercase()).map(Self).map_err(|_| InvalidReplicaHost)
    }
}

impl fmt::Display for ReplicaHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_str())
    }
}

fn connector(path: &Path) -> Result<TlsConnector, CompanionError> {
    let unusable = |source| CompanionError::AuthorityFile { path: path.to_owned(), source };
    let file = PemFile::read(path).map_err(unusable)?;
    let roots = file.authorities().map_err(unusable)?;
    file.warn_of_damage();
    let builder = ClientConfig::builder_with_provider(Arc::new(ollin_http::crypto_provider()));
    let config = builder.with_safe_default_protocol_versions().expect("ring supports the default versions of TLS");
    Ok(Arc::new(config.with_root_certificates(roots).with_no_client_auth()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_host_is_a_dns_name_or_ip_address_without_a_port() {
        let with_port = |text: &str| text.parse::<ReplicaHost>().ok().map(|host| host.with_port(1));
        let hosts = [("One.Example", "one.example:1"), ("192.0.2.1", "192.0.2.1:1"), ("::1", "[::1]:1"), ("[::1]", "[::1]:1")];
        for (text, expected) in hosts {
            assert_eq!(with_port(text).as_deref(), Some(expected));
        }
        for text in ["", "one.example:7000", "[::1]:7000", "https://one.example", "one two", "[HOST]", "192.0.2"] {
            assert_eq!(with_port(text), None, "{text}");
        }
    }
}
