//! Sets up TLS for the connection to PostgreSQL.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ollin_console::path::sought_in;
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::certificate::ServerVerifier;

/// The extent to which the server's certificate is verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Verification {
    None,
    /// A trusted authority must have issued the certificate, for any name.
    Authority,
    /// A trusted authority must have issued the certificate for the host in the URL.
    #[default]
    Full,
}

#[derive(Debug, Default)]
pub(super) struct TlsSettings {
    pub(super) verification: Verification,
    /// The file of the only authorities that are trusted (`sslrootcert`).
    pub(super) roots: Option<PathBuf>,
    /// A file of authorities that are trusted besides the system's, unless `roots` is set (`NODE_EXTRA_CA_CERTS`).
    pub(super) extra_roots: Option<PathBuf>,
    /// The files of the client's certificate and key (`sslcert` and `sslkey`).
    pub(super) identity: Option<(PathBuf, PathBuf)>,
    /// True if the connection starts with the TLS handshake, without asking the server first (`sslnegotiation=direct`).
    pub(super) is_direct: bool,
}

impl TlsSettings {
    pub(super) fn connector(&self) -> Result<MakeRustlsConnect> {
        let builder = ClientConfig::builder().dangerous().with_custom_certificate_verifier(Arc::new(self.verifier()?));
        let mut config = match &self.identity {
            Some((certificate, key)) => builder.with_client_cert_resolver(Arc::new(identity(certificate, key)?)),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols.extend(self.is_direct.then(|| b"postgresql".to_vec()));
        Ok(MakeRustlsConnect::new(config))
    }

    fn verifier(&self) -> Result<ServerVerifier> {
        let (own, system) = match (self.verification, &self.roots) {
            (Verification::None, _) => return Ok(ServerVerifier::new(Verification::None, Vec::new(), Vec::new())),
            (_, Some(file)) => (certificates("sslrootcert", file)?, Vec::new()),
            (_, None) => {
                // Like Node.js, continue without a file of extra authorities that cannot be read.
                let extra = self.extra_roots.as_ref().and_then(|file| certificates("NODE_EXTRA_CA_CERTS", file).ok());
                (extra.unwrap_or_default(), rustls_native_certs::load_native_certs().certs)
            }
        };
        ensure!(own.len() + system.len() > 0, "this system has no root certificates: add sslrootcert=FILE to the URL");
        Ok(ServerVerifier::new(self.verification, own, system))
    }
}

/// Loads the client's certificate and key. The server judges the certificate, so it may have any X.509 version.
fn identity(certificate: &Path, key: &Path) -> Result<SingleCertAndKey> {
    let unusable = || format!("sslkey {} holds no usable key, expected PEM without a password{}", key.display(), sought_in(key));
    let key = PrivateKeyDer::from_pem_file(key).with_context(unusable)?;
    let key = rustls::crypto::ring::sign::any_supported_type(&key).with_context(unusable)?;
    Ok(CertifiedKey::new(certificates("sslcert", certificate)?, key).into())
}

fn certificates(parameter: &str, file: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let certificates = read.with_context(|| format!("{parameter} {}{}", file.display(), sought_in(file)))?;
    ensure!(!certificates.is_empty(), "{parameter} {} holds no certificate, expected PEM", file.display());
    Ok(certificates)
}
