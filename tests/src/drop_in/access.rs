//! The connection settings with which an official node reaches its database and its signer.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use anyhow::Result;
use ollin_test_servers::PostgresServer;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use sha2::{Digest, Sha256};

/// The host name that all test replicas share. Test clients are given the replicas' IP addresses directly, so the name is never
/// looked up in DNS.
pub const HOST_NAME: &str = "ollin.example";

/// The addresses and credentials with which one official node connects to its database and its signer.
#[derive(Clone, Debug)]
pub struct NodeAccess {
    /// The IP addresses that [`HOST_NAME`] stands for, in the order in which the node tries them.
    pub hosts: Vec<Ipv4Addr>,
    /// The database port, which is the same on every host.
    pub database_port: u16,
    /// The signer port, or `None` if the node holds its own keys.
    pub signer_port: Option<u16>,
    pub user: String,
    /// The database password. The signer port accepts it as the path too.
    pub secret: String,
    pub database: String,
    /// The path of the CA certificate that verifies the servers, or `None` to connect without TLS.
    pub authority: Option<PathBuf>,
    /// The name that the harness's own client sends as PostgreSQL's `application_name` and as HTTP's `User-Agent`.
    pub client_name: &'static str,
    /// The file in which the node records its signatures for the oracles, or `None` if they are not judged.
    pub signatures_file: Option<PathBuf>,
}

impl NodeAccess {
    /// Creates an empty database at `server`, and returns the settings with which a node connects to it.
    pub fn create_database(server: &PostgresServer, database: &str) -> Result<Self> {
        server.execute("postgres", &format!("CREATE DATABASE {database} OWNER aztec"))?;
        Ok(Self::to_postgres(server, database))
    }

    /// Returns the settings with which a node that holds its own keys connects to `database` at `server`.
    pub fn to_postgres(server: &PostgresServer, database: &str) -> Self {
        Self {
            hosts: vec![Ipv4Addr::LOCALHOST],
            database_port: server.port(),
            signer_port: None,
            user: "aztec".into(),
            secret: "password".into(),
            database: database.into(),
            authority: None,
            client_name: "",
            signatures_file: None,
        }
    }

    /// Returns the PostgreSQL connection URL for the first host.
    pub fn url(&self) -> String {
        let Self { user, secret, database_port, database, .. } = self;
        let tls = self.authority.as_ref().map(|file| format!("?sslmode=verify-full&sslrootcert={}", file.display()));
        format!("postgresql://{user}:{secret}@{}:{database_port}/{database}{}", self.hosts[0], tls.unwrap_or_default())
    }

    /// Returns the token for the signer's URL, computed as the manual describes it.
    pub fn signer_token(&self) -> String {
        alloy::hex::encode(Sha256::digest(format!("ollin-signer-token:{}", self.secret)))
    }

    pub(super) fn tls(&self) -> Result<ClientConfig> {
        let mut roots = RootCertStore::empty();
        if let Some(file) = &self.authority {
            roots.add(CertificateDer::from_pem_file(file)?)?;
        }
        Ok(ClientConfig::builder_with_provider(ollin_http::crypto_provider().into())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth())
    }
}
