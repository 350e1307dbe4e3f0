//! Sets up TLS for the connection to PostgreSQL.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ollin_consensus::certificates::{PemError, PemFile};
use ollin_console::path::sought_in;
use ollin_http::{ServerVerifier, Verification};
use rustls::ClientConfig;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_postgres_rustls::MakeRustlsConnect;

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
        let builder = ClientConfig::builder_with_provider(ollin_http::crypto_provider().into())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self.verifier()?));
        let mut config = match &self.identity {
            Some((certificate, key)) => builder.with_client_cert_resolver(Arc::new(identity(certificate, key)?)),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols.extend(self.is_direct.then(|| b"postgresql".to_vec()));
        Ok(MakeRustlsConnect::new(config))
    }

    /// Returns the faults in the files that may explain a failed connection. They do not prevent an attempt, because the server
    /// may not ask for the client's certificate, and a damaged authority may not be needed.
    pub(super) fn file_faults(&self) -> Vec<anyhow::Error> {
        let intact = |file: &PemFile| file.certificates().and_then(|_| file.damage().map_or(Ok(()), Err));
        let authorities = match (self.verification, &self.roots, &self.extra_roots) {
            (Verification::None, ..) | (_, None, None) => Ok(()),
            (_, Some(file), _) => read("sslrootcert", file, intact),
            (_, None, Some(file)) => read("NODE_EXTRA_CA_CERTS", file, intact),
        };
        let pair = self.identity.as_ref().map_or(Ok(()), |(certificate, key)| {
            let key = read("sslkey", key, PemFile::private_key)?;
            read("sslcert", certificate, |file| file.check_key(&key).and_then(|()| intact(file)))
        });
        [authorities, pair].into_iter().filter_map(Result::err).collect()
    }

    fn verifier(&self) -> Result<ServerVerifier> {
        let (own, system) = match (self.verification, &self.roots) {
            (Verification::None, _) => return Ok(ServerVerifier::new(Verification::None, Vec::new(), Vec::new())),
            (_, Some(file)) => (read("sslrootcert", file, PemFile::certificates)?, Vec::new()),
            (_, None) => {
                // Like Node.js, continue without a file of extra authorities that cannot be read.
                let extra =
                    self.extra_roots.as_ref().and_then(|file| read("NODE_EXTRA_CA_CERTS", file, PemFile::certificates).ok());
                (extra.unwrap_or_default(), rustls_native_certs::load_native_certs().certs)
            }
        };
        ensure!(own.len() + system.len() > 0, "this system has no root certificates: add sslrootcert=FILE to the URL");
        Ok(ServerVerifier::new(self.verification, own, system))
    }
}

/// Loads the client's certificate and key. The server judges the certificate, so it may have any X.509 version.
fn identity(certificate: &Path, key: &Path) -> Result<SingleCertAndKey> {
    let key = rustls::crypto::ring::sign::any_supported_type(&read("sslkey", key, PemFile::private_key)?)?;
    Ok(CertifiedKey::new(read("sslcert", certificate, PemFile::certificates)?, key).into())
}

fn read<T>(parameter: &str, path: &Path, parse: impl FnOnce(&PemFile) -> Result<T, PemError>) -> Result<T> {
    let item = PemFile::read(path).and_then(|file| parse(&file));
    item.with_context(|| format!("{parameter} {}{} cannot be used", path.display(), sought_in(path)))
}

#[cfg(test)]
mod tests;
