//! Checks the dates of a replica's own certificate files.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use ollin_drop_in::PortsConfig;
use ollin_keystore::CertificateValidity;

use crate::diagnosis::Diagnosis;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// Returns the purpose and the path of each certificate file of a replica with these settings.
pub fn certificate_files(cluster_directory: &Path, ports: Option<&PortsConfig>) -> Vec<(&'static str, PathBuf)> {
    let own = [("replica", cluster_directory.join("cert.pem")), ("authority", cluster_directory.join("ca.pem"))];
    own.into_iter().chain(ports.and_then(|ports| ports.certificate.clone()).map(|path| ("ports", path))).collect()
}

/// Returns a failure for each certificate file that is not valid now. Other checks report a file that cannot be read.
pub(crate) fn examine(settings: &DoctorSettings) -> Vec<CheckResult> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let check = |(name, path): (_, PathBuf)| {
        let fault = CertificateValidity::read(name, &path)?.fault_at(now)?;
        Some(Diagnosis::CertificateDates.with_message(format!("{}: {fault}", path.display())))
    };
    certificate_files(&settings.cluster_directory, settings.ports.as_ref()).into_iter().filter_map(check).collect()
}
