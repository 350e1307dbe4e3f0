//! Reads the names by which official nodes reach the replicas, from the certificates of the replicas' ports.

use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context, Result};
use ollin_consensus::ClusterFile;
use ollin_consensus::certificates::PemFile;
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

/// Returns the names that all `ports-cert.pem` under the authority's folder have besides their replica's own host. A new replica
/// needs them too.
///
/// # Errors
/// If `cluster.json` or an existing certificate cannot be read.
pub fn shared_names(authority: &Path) -> Result<Vec<String>> {
    let mut shared: Option<Vec<String>> = None;
    for replica in ClusterFile::load(&authority.join("cluster.json"))?.replicas {
        let path = authority.join(format!("replica-{}/ports-cert.pem", replica.id));
        if path.exists() {
            let names = host_names(&path).with_context(|| format!("the host names in {} cannot be read", path.display()))?;
            // A certificate's first name is the replica's own host.
            shared.get_or_insert_with(|| names.iter().skip(1).cloned().collect()).retain(|name| names.contains(name));
        }
    }
    Ok(shared.unwrap_or_default())
}

/// Returns the DNS names and IP addresses for which the first certificate in a PEM file is valid.
///
/// # Errors
/// If the file cannot be read, or its first certificate names no host.
pub fn host_names(path: &Path) -> Result<Vec<String>> {
    let certificate = Certificate::from_der(&PemFile::read(path)?.first_certificate()?)?;
    let no_names = "its first certificate names no host, so it is an authority's, or the chain is in the wrong order";
    let (_, SubjectAltName(names)) = certificate.tbs_certificate().get_extension()?.context(no_names)?;
    let as_text = |name: &GeneralName| {
        if let GeneralName::DnsName(name) = name {
            return Some(name.to_string());
        }
        let GeneralName::IpAddress(address) = name else { return None };
        let (version_4, version_6) = (<[u8; 4]>::try_from(address.as_bytes()), <[u8; 16]>::try_from(address.as_bytes()));
        Some(version_4.map(IpAddr::from).or(version_6.map(IpAddr::from)).ok()?.to_string())
    };
    Ok(names.iter().filter_map(as_text).collect())
}
