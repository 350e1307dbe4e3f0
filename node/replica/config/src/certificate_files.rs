//! Lists the certificate files that a replica's settings name.

use std::path::{Path, PathBuf};

use ollin_drop_in::PortsConfig;

/// Returns the purpose and the path of each certificate file of a replica with these settings.
pub fn certificate_files(cluster_directory: &Path, ports: Option<&PortsConfig>) -> Vec<(&'static str, PathBuf)> {
    let own = [("replica", cluster_directory.join("cert.pem")), ("authority", cluster_directory.join("ca.pem"))];
    own.into_iter().chain(ports.and_then(|ports| ports.certificate.clone()).map(|path| ("ports", path))).collect()
}
