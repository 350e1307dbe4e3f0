//! What an official node is told about its database and its signer.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use anyhow::Result;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

/// The one name of all replicas. Every client here is given its addresses: no resolver is asked.
pub const HOST_NAME: &str = "ollin.example";

/// Addresses and log-in of one node.
#[derive(Clone, Debug)]
pub struct Access {
    /// The addresses of [`HOST_NAME`], in the order in which they are tried.
    pub hosts: Vec<Ipv4Addr>,
    /// The database's port on each.
    pub database_port: u16,
    /// The signer's port; `None` where the keys are on the node.
    pub signer_port: Option<u16>,
    /// The database's user.
    pub user: String,
    /// The user's password, and the signer's path.
    pub secret: String,
    /// The database's name.
    pub database: String,
    /// The certificate that vouches for the servers; `None`: no TLS.
    pub authority: Option<PathBuf>,
    /// The `application_name` and `User-Agent` of the project's own client.
    pub client_name: &'static str,
}

impl Access {
    /// The database's URL at the first address.
    pub fn url(&self) -> String {
        let Self { user, secret, database_port, database, .. } = self;
        let tls = self.authority.as_ref().map(|file| format!("?sslmode=verify-full&sslrootcert={}", file.display()));
        format!("postgresql://{user}:{secret}@{}:{database_port}/{database}{}", self.hosts[0], tls.unwrap_or_default())
    }

    pub(super) fn tls(&self) -> Result<ClientConfig> {
        let mut roots = RootCertStore::empty();
        if let Some(file) = &self.authority {
            roots.add(CertificateDer::from_pem_file(file)?)?;
        }
        Ok(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth())
    }
}
