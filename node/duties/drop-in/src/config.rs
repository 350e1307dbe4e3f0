//! The settings of a replica's database and signer ports, and the errors from validating them.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ollin_consensus::certificates::{PemError, PemFile};
use ollin_console::path::sought_in;
use rustls::ServerConfig;
use tokio_rustls::TlsAcceptor;

use crate::database::{NodeSchemas, SchemaFile, SchemaFileError};
use crate::listener::AccessControl;
use crate::login_keys::{LoginKeys, LoginKeysError};
use crate::secrets::{Secrets, SecretsError};

const SECRET_FILE: &str = "OLLIN_PORTS_SECRET_FILE";
const CERTIFICATE: &str = "OLLIN_PORTS_CERTIFICATE";
const KEY: &str = "OLLIN_PORTS_KEY";

/// The listen address, TLS and authentication settings of the database and signer ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortsConfig {
    /// The address on which both ports listen (`OLLIN_PORTS_LISTEN_ADDRESS`). A non-loopback address requires a secrets file, a
    /// certificate and a key.
    pub listen: IpAddr,
    /// The database port (`OLLIN_DATABASE_PORT`). `None` disables it.
    pub database_port: Option<u16>,
    /// The signer port (`OLLIN_SIGNER_PORT`). `None` disables it.
    pub signer_port: Option<u16>,
    /// The file with the nodes' secrets (`OLLIN_PORTS_SECRET_FILE`). If `None`, which only the development chain allows, any
    /// client may log in.
    pub secret_file: Option<PathBuf>,
    /// The file with the nodes' schema versions (`OLLIN_PORTS_SCHEMA_FILE`). If `None`, it is the file `schemas` beside the
    /// secrets file, which need not exist.
    pub schema_file: Option<PathBuf>,
    /// The file with the keys that each login may use (`OLLIN_PORTS_LOGIN_KEYS_FILE`). If `None`, every login may use all keys.
    pub login_keys_file: Option<PathBuf>,
    /// The PEM file with the certificate chain (`OLLIN_PORTS_CERTIFICATE`). If set, both ports require TLS.
    pub certificate: Option<PathBuf>,
    /// The PEM file with the certificate's private key (`OLLIN_PORTS_KEY`).
    pub key: Option<PathBuf>,
}

/// An error from setting up the database and signer ports.
#[derive(Debug, thiserror::Error)]
pub enum PortsError {
    /// The ports would be reachable from other hosts without secrets or without TLS. Anyone who reached them could claim duties
    /// and have them signed.
    #[error("OLLIN_PORTS_LISTEN_ADDRESS is {listen}, which other hosts can reach: set {}", lacking.join(", "))]
    Exposed { listen: IpAddr, lacking: Vec<&'static str> },
    #[error("{CERTIFICATE} and {KEY} go together: set both or neither")]
    IncompleteKeyPair,
    /// The certificate file or the key file cannot be read.
    #[error("{setting} is {}{}, which cannot be used", path.display(), sought_in(path))]
    Pem { setting: &'static str, path: PathBuf, source: PemError },
    /// The first certificate of the chain does not belong to the key.
    #[error("{CERTIFICATE} is {}, which does not fit {KEY}", path.display())]
    Chain { path: PathBuf, source: PemError },
    /// The TLS library rejects the combination of certificate and key.
    #[error("{CERTIFICATE} and {KEY} cannot be used for TLS, which needs an intact certificate of X.509 version 3")]
    Pair(#[from] rustls::Error),
    #[error("{SECRET_FILE} is {}{}, which cannot be used", path.display(), sought_in(path))]
    Secrets { path: PathBuf, source: SecretsError },
    #[error(transparent)]
    Schemas(#[from] SchemaFileError),
    #[error(transparent)]
    LoginKeys(#[from] LoginKeysError),
    /// The address is already in use, or does not belong to this host.
    #[error("cannot listen on {address}: stop the process that listens there, or change {setting}")]
    Listen { setting: &'static str, address: SocketAddr, source: io::Error },
}

impl PortsConfig {
    /// Validates the secrets file, the login keys file and the TLS files as startup would, without binding the addresses.
    ///
    /// # Errors
    /// Returns a [`PortsError`] if a required setting is missing or a file cannot be used. A secrets file that names no node is
    /// an error too, as is an invalid schema file, although a replica starts with either.
    pub fn check(&self) -> Result<(), PortsError> {
        let is_revoked = self.access()?.secrets.is_some_and(|secrets| secrets.is_empty());
        self.schemas().refresh(None)?;
        let revoking = self.secret_file.clone().filter(|_| is_revoked);
        revoking.map_or(Ok(()), |path| Err(PortsError::Secrets { path, source: SecretsError::Empty }))
    }

    pub(crate) fn access(&self) -> Result<AccessControl, PortsError> {
        self.require_protection()?;
        let secrets =
            |path: &Path| Secrets::open(path, usize::MAX).map_err(|source| PortsError::Secrets { path: path.to_owned(), source });
        Ok(AccessControl {
            tls: self.tls()?,
            secrets: self.secret_file.as_deref().map(secrets).transpose()?,
            login_keys: self.login_keys_file.as_deref().map(LoginKeys::open).transpose()?,
        })
    }

    pub(crate) fn schemas(&self) -> NodeSchemas {
        NodeSchemas::new(match (&self.schema_file, &self.secret_file) {
            (Some(named), _) => SchemaFile::Named(named.clone()),
            (None, Some(secrets)) => SchemaFile::Default(secrets.with_file_name("schemas")),
            (None, None) => SchemaFile::None,
        })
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
            (Some(_), None) | (None, Some(_)) => return Err(PortsError::IncompleteKeyPair),
        };
        let unusable = |source| PortsError::Pem { setting: CERTIFICATE, path: certificate.clone(), source };
        let file = PemFile::read(certificate).map_err(unusable)?;
        let chain = file.certificates().map_err(unusable)?;
        let key = PemFile::read(key).and_then(|file| file.private_key()).map_err(|source| PortsError::Pem {
            setting: KEY,
            path: key.clone(),
            source,
        })?;
        file.check_key(&key).map_err(|source| PortsError::Chain { path: certificate.clone(), source })?;
        file.warn_of_damage();
        let builder = ServerConfig::builder_with_provider(Arc::new(ollin_http::crypto_provider()));
        let config = builder.with_safe_default_protocol_versions()?.with_no_client_auth().with_single_cert(chain, key)?;
        Ok(Some(Arc::new(config).into()))
    }
}
