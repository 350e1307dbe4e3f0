//! Warns while one of this replica's certificates is not valid.

use ollin_config::{NodeConfig, certificate_files};
use ollin_keystore::{CertificateValidity, Keystore};
use ollin_schema::view::{StatusWarning, WarningCode};

/// Reads the dates of the certificates that the settings name. Call it at the start, because a replica keeps using the
/// certificates that it has loaded then, even if their files are replaced.
pub fn read_certificate_dates(config: &NodeConfig) -> Vec<CertificateValidity> {
    let mut read = Vec::new();
    for (name, path) in certificate_files(&config.cluster.directory, config.ports.as_ref()) {
        let Some(validity) = CertificateValidity::read(name, &path) else {
            tracing::warn!(path = %path.display(), "this certificate's dates cannot be read, so no metric or warning covers them");
            continue;
        };
        if let Some(fault) = validity.fault_at(ollin_clock::now().as_secs()) {
            tracing::warn!(path = %path.display(), "{fault}");
        }
        read.push(validity);
    }
    read
}

pub(crate) fn warnings(certificates: &[CertificateValidity]) -> impl Iterator<Item = StatusWarning> {
    certificates.iter().filter_map(|certificate| {
        let fault = certificate.fault_at(ollin_clock::now().as_secs())?;
        // Replicas ignore the dates of the authority's certificate, so its warning has a code that leaves the replica ready.
        let code = if certificate.name == "authority" { WarningCode::AuthorityCertificate } else { WarningCode::Certificate };
        let message = format!("{fault}. Check this host's date, or replace the certificate and restart this replica");
        Some(StatusWarning { code, message })
    })
}

/// Returns advice if a certificate for a remote signer expires soon. The warning `signer` follows once the signer refuses it.
pub(crate) fn signer_advice(keystore: &Keystore) -> Option<StatusWarning> {
    let notice = keystore.signer_certificates()?.notice_at(ollin_clock::now().as_secs())?;
    Some(StatusWarning {
        code: WarningCode::SignerCertificate,
        message: format!("{notice}. `ollin keys check` names the file to replace"),
    })
}
