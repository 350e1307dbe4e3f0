//! Checks the files in the cluster directory, to see whether the other replicas would accept this replica's identity.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use alloy_primitives::hex;
use ollin_consensus::certificates::{PemError, PemFile};
use ollin_consensus::{ClusterFile, MemberKind, ReplicaAddress, format_error_chain};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use sha2::{Digest, Sha256};

use crate::check_code::CheckCode;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// The non-secret contents of a cluster directory: the replicas in `cluster.json` and the certificate authorities.
pub(crate) struct ClusterDirectoryContents {
    pub(crate) own: ReplicaAddress,
    pub(crate) others: Vec<ReplicaAddress>,
    pub(crate) authority: Arc<RootCertStore>,
}

/// Checks the cluster directory and appends the results to `lines`. Returns its contents if they can be read and `cluster.json`
/// lists this replica.
pub(crate) fn examine(settings: &DoctorSettings, lines: &mut Vec<CheckResult>) -> Option<ClusterDirectoryContents> {
    let directory = &settings.cluster_directory;
    let cluster = cluster(settings).map_err(|line| lines.push(line)).ok()?;
    lines.push(check_identity(directory, &cluster).unwrap_or_else(|line| line));
    let (key, ca_key) = (directory.join("key.pem"), directory.join("ca-key.pem"));
    if key.metadata().is_ok_and(|metadata| metadata.mode() & 0o007 != 0) {
        lines.push(CheckCode::ClusterKeyExposed.with_message(format!("{} is open to every user", key.display())));
    }
    if ca_key.exists() {
        lines.push(CheckCode::ClusterKeyExposed.with_message(format!("{} is on this host", ca_key.display())));
    }
    Some(cluster)
}

/// Checks whether the certificate matches the fingerprint that `cluster.json` lists for the replica.
pub(crate) fn is_pinned(certificate: &CertificateDer<'_>, replica: &ReplicaAddress) -> bool {
    hex::encode(Sha256::digest(certificate)).eq_ignore_ascii_case(&replica.fingerprint)
}

fn cluster(settings: &DoctorSettings) -> Result<ClusterDirectoryContents, CheckResult> {
    let (path, id) = (settings.cluster_directory.join("cluster.json"), settings.replica);
    let file = ClusterFile::load(&path).map_err(|error| CheckCode::ClusterFiles.with_message(format_error_chain(&error)))?;
    let kind = if settings.witness { MemberKind::Witness } else { MemberKind::Full };
    let own = file.replica(id).filter(|own| own.kind == kind).cloned();
    let own = own.ok_or_else(|| CheckCode::NotListed.with_message(format!("{} has no {kind} replica {id}", path.display())))?;
    let (authorities, _) = read_pem(&settings.cluster_directory, "ca.pem", PemFile::certificates)?;
    let authority = authorities.authorities().map_err(invalid("ca.pem is no authority"))?;
    Ok(ClusterDirectoryContents {
        own,
        others: file.replicas.into_iter().filter(|other| other.id != id).collect(),
        authority: authority.into(),
    })
}

fn check_identity(
    directory: &Path,
    ClusterDirectoryContents { own, authority, .. }: &ClusterDirectoryContents,
) -> Result<CheckResult, CheckResult> {
    let (file, certificate) = read_pem(directory, "cert.pem", PemFile::first_certificate)?;
    let pair = read_pem(directory, "key.pem", PemFile::private_key).map(|(_, key)| file.check_key(&key));
    if !is_pinned(&certificate, own) {
        if let Ok(Err(fault)) = pair
            && !matches!(fault, PemError::OtherKey)
        {
            return Err(invalid("cert.pem cannot be used")(fault));
        }
        return Err(CheckCode::CertificateForeign
            .with_message(format!("cert.pem is not the one that cluster.json has for replica {}", own.id)));
    }
    let provider = Arc::new(ollin_http::crypto_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(authority), provider).build();
    let verifier = verifier.map_err(invalid("ca.pem is no authority"))?;
    verifier.verify_client_cert(&certificate, &[], UnixTime::now()).map_err(invalid("cert.pem is not valid under ca.pem"))?;
    pair?.map_err(invalid("key.pem does not fit cert.pem"))?;
    Ok(CheckResult::ok("certificates", format!("key, certificate and authority are those of replica {}", own.id)))
}

/// Reads a PEM file, and returns it together with the item that `parse` takes from it.
fn read_pem<T>(directory: &Path, name: &str, parse: fn(&PemFile) -> Result<T, PemError>) -> Result<(PemFile, T), CheckResult> {
    let path = directory.join(name);
    let read = PemFile::read(&path).and_then(|file| parse(&file).map(|item| (file, item)));
    read.map_err(|fault| CheckCode::ClusterFiles.with_message(format!("cannot read {}: {fault}", path.display())))
}

fn invalid<E: std::fmt::Display>(what: &str) -> impl Fn(E) -> CheckResult {
    move |error| CheckCode::CertificateInvalid.with_message(format!("{what}: {error}"))
}
