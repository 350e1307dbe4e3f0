//! The settings of the ports, and why they may be refused.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

use crate::listener::Access;
use crate::secrets::{Secrets, SecretsError};

const SECRET_FILE: &str = "OLLIN_PORTS_SECRET_FILE";
const CERTIFICATE: &str = "OLLIN_PORTS_CERTIFICATE";
const KEY: &str = "OLLIN_PORTS_KEY";

/// Where the ports listen, and who may use them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortsConfig {
    /// `OLLIN_PORTS_LISTEN_ADDRESS`. Beyond loopback it needs secrets, certificate and key.
    pub listen: IpAddr,
    /// `OLLIN_DATABASE_PORT`; `None` is off.
    pub database_port: Option<u16>,
    /// `OLLIN_SIGNER_PORT`; `None` is off.
    pub signer_port: Option<u16>,
    /// `OLLIN_PORTS_SECRET_FILE`; without it, anybody may log in.
    pub secret_file: Option<PathBuf>,
    /// `OLLIN_PORTS_CERTIFICATE`, a chain in PEM; with it, both ports demand TLS.
    pub certificate: Option<PathBuf>,
    /// `OLLIN_PORTS_KEY`, in PEM.
    pub key: Option<PathBuf>,
}

/// Why the ports cannot be offered.
#[derive(Debug, thiserror::Error)]
pub enum PortsError {
    /// Whoever reaches the ports could claim duties and have them signed.
    #[error("OLLIN_PORTS_LISTEN_ADDRESS is {listen}, which other hosts reach: set {}", lacking.join(", "))]
    Exposed {
        /// The address.
        listen: IpAddr,
        /// The settings that it needs.
        lacking: Vec<&'static str>,
    },
    /// One of certificate and key is missing.
    #[error("{CERTIFICATE} and {KEY} go together: set both or neither")]
    HalfAPair,
    /// A file of the pair cannot be read.
    #[error("{setting} is {}, where no such PEM is found: name the file that `ollin cluster certificates` has written", path.display())]
    Pem {
        /// Which.
        setting: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        source: pem::Error,
    },
    /// TLS does not take the pair.
    #[error("{CERTIFICATE} and {KEY} cannot be used together: name the two files of one pair")]
    Pair(#[from] rustls::Error),
    /// The file of secrets cannot be used.
    #[error("{SECRET_FILE} is {}, which cannot be used", path.display())]
    Secrets {
        /// The file.
        path: PathBuf,
        /// Why.
        source: SecretsError,
    },
    /// The address is taken, or not this host's.
    #[error("cannot listen on {address}: end what listens there, or change {setting}")]
    Listen {
        /// The port's setting.
        setting: &'static str,
        /// Address and port.
        address: SocketAddr,
        /// Why.
        source: io::Error,
    },
}

impl PortsConfig {
    /// Reads secrets and certificate as a start would, without trying the addresses.
    ///
    /// # Errors
    /// [`PortsError`].
    pub fn check(&self) -> Result<(), PortsError> {
        self.access().map(drop)
    }

    pub(crate) fn access(&self) -> Result<Access, PortsError> {
        self.require_protection()?;
        let secrets =
            |path: &Path| Secrets::open(path, usize::MAX).map_err(|source| PortsError::Secrets { path: path.to_owned(), source });
        Ok(Access { tls: self.tls()?, secrets: self.secret_file.as_deref().map(secrets).transpose()? })
    }

    fn require_protection(&self) -> Result<(), PortsError> {
        let settings = [(SECRET_FILE, &self.secret_file), (CERTIFICATE, &self.certificate), (KEY, &self.key)];
        let lacking: Vec<_> = settings.into_iter().filter(|(_, path)| path.is_none()).map(|(name, _)| name).collect();
        if lacking.is_empty() || self.listen.is_loopback() {
            Ok(())
        } else {
            Err(PortsError::Exposed { listen: self.listen, lacking })
        }
    }

    fn tls(&self) -> Result<Option<TlsAcceptor>, PortsError> {
        let (certificate, key) = match (&self.certificate, &self.key) {
            (Some(certificate), Some(key)) => (certificate, key),
            (None, None) => return Ok(None),
            (Some(_), None) | (None, Some(_)) => return Err(PortsError::HalfAPair),
        };
        let chain = read_certificates(certificate).map_err(|source| PortsError::Pem {
            setting: CERTIFICATE,
            path: certificate.clone(),
            source,
        })?;
        let key =
            PrivateKeyDer::from_pem_file(key).map_err(|source| PortsError::Pem { setting: KEY, path: key.clone(), source })?;
        let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let config = builder.with_safe_default_protocol_versions()?.with_no_client_auth().with_single_cert(chain, key)?;
        Ok(Some(Arc::new(config).into()))
    }
}

/// Reads the certificates of a PEM file, which must have at least one.
pub(crate) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
    let chain: Vec<_> = CertificateDer::pem_file_iter(path)?.collect::<Result<_, _>>()?;
    if chain.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(chain) }
}
