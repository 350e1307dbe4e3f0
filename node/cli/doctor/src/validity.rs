//! Checks the dates of a replica's own certificate files.

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use ollin_config::certificate_files;
use ollin_keystore::CertificateValidity;

use crate::check_code::CheckCode;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// Returns a failure for each certificate file that is not valid now. Other checks report a file that cannot be read.
pub(crate) fn examine(settings: &DoctorSettings) -> Vec<CheckResult> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let check = |(name, path): (_, PathBuf)| {
        let fault = CertificateValidity::read(name, &path)?.fault_at(now)?;
        Some(CheckCode::CertificateDates.with_message(format!("{}: {fault}", path.display())))
    };
    certificate_files(&settings.cluster_directory, settings.ports.as_ref()).into_iter().filter_map(check).collect()
}
