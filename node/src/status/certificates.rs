//! Reads the times at which this replica's certificates expire.

use std::path::Path;

use anyhow::Context;
use ollin_config::NodeConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_cert::Certificate;
use x509_cert::der::Decode;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CertificateExpiry {
    /// The certificate's purpose, which is `replica`, `authority` or `ports`.
    pub(super) name: &'static str,
    /// The Unix time, in seconds, after which the certificate is invalid.
    pub(super) not_after: u64,
}

impl CertificateExpiry {
    /// Reads the certificates that the settings name. Call it at the start, because a replica keeps using the certificates that
    /// it has loaded then, even if their files are replaced.
    pub(crate) fn read_all(config: &NodeConfig) -> Vec<Self> {
        let directory = &config.cluster.directory;
        let ports = config.ports.as_ref().and_then(|ports| ports.certificate.clone()).map(|path| ("ports", path));
        let files = [("replica", directory.join("cert.pem")), ("authority", directory.join("ca.pem"))].into_iter().chain(ports);
        let mut read = Vec::new();
        for (name, path) in files {
            match earliest_expiry(&path) {
                Ok(not_after) => read.push(Self { name, not_after }),
                Err(error) => tracing::warn!(%error, path = %path.display(), "the metrics omit when this certificate expires"),
            }
        }
        read
    }
}

/// Returns the Unix time at which the first of the certificates in a PEM file expires.
fn earliest_expiry(path: &Path) -> anyhow::Result<u64> {
    let mut times = Vec::new();
    for der in CertificateDer::pem_file_iter(path).context("the file cannot be read")? {
        let certificate = Certificate::from_der(&der.context("the file is not valid PEM")?)?;
        times.push(certificate.tbs_certificate.validity.not_after.to_unix_duration().as_secs());
    }
    times.into_iter().min().context("the file holds no certificate")
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn a_file_expires_with_its_first_certificate_and_a_file_without_one_is_an_error() {
        let expiring_in = |year| {
            let mut parameters = CertificateParams::new(Vec::new()).unwrap();
            parameters.not_after = date_time_ymd(year, 1, 1);
            parameters.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
        };
        let directory = tempfile::tempdir().unwrap();
        let read = |text: String| {
            std::fs::write(directory.path().join("cert.pem"), text).unwrap();
            earliest_expiry(&directory.path().join("cert.pem")).ok()
        };
        assert_eq!(read(expiring_in(4096)), Some(67_090_118_400));
        assert_eq!(read(expiring_in(4096) + &expiring_in(2030)), Some(1_893_456_000));
        assert_eq!(read(String::new()), None);
        assert_eq!(read("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned()), None);
    }
}
