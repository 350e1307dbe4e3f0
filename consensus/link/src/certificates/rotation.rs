//! Renews a replica's certificate, and replaces the cluster's certificate authority.
//!
//! While an authority is being replaced, `ca.pem` holds both authorities, and `ca-key.pem` is the key of the new one. Keys that
//! are replaced move to the folder `replaced`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ollin_protocol::units::ReplicaId;
use rcgen::{Issuer, KeyPair};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;

use super::{
    CA, CA_KEY, CLUSTER, CertificatesError, NewReplica, PUBLIC, SECRET, authority, issue, json, make_directory, read, rename,
    replace, write, write_replica_directories,
};
use crate::cluster_file::ClusterFile;
use crate::pem_file::{PemError, PemFile};

const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";

/// Issues a new key and certificate for a replica of the cluster in `out`, which keeps its number, address and kind. Writes a new
/// directory `replica-ID/`, and updates the replica's fingerprint in `cluster.json`.
///
/// # Errors
/// [`CertificatesError`].
pub fn renew(out: &Path, replica: ReplicaId) -> Result<ClusterFile, CertificatesError> {
    let mut cluster = ClusterFile::load(&out.join(CLUSTER))?;
    let position = cluster.replicas.iter().position(|listed| listed.id == replica);
    let old = cluster.replicas.remove(position.ok_or(CertificatesError::UnknownReplica { replica })?);
    let (ca_key, ca) = (signing_key(out)?, read(out, CA)?);
    let new = NewReplica { replica, address: old.address, kind: old.kind };
    let leaves = issue(&mut cluster, &[new], &Issuer::from_params(&authority()?, &ca_key))?;
    cluster.replicas.sort_by_key(|listed| listed.id);
    let name = format!("replica-{replica}");
    if out.join(&name).exists() {
        rename(&out.join(&name), &place_for_replaced(out, &name)?)?;
    }
    write_replica_directories(out, &cluster, &ca, leaves)?;
    replace(&out.join(CLUSTER), PUBLIC, &json(&cluster))?;
    Ok(cluster)
}

/// Creates a new authority, which signs all certificates from now on, and adds it to `ca.pem` in `out`. The old authority's key
/// is not needed, because it may have been lost.
///
/// # Errors
/// [`CertificatesError`].
pub fn add_authority(out: &Path) -> Result<(), CertificatesError> {
    if authorities(out)?.len() > 1 {
        return Err(CertificatesError::RotationUnderWay { path: out.join(CA) });
    }
    if out.join(CA_KEY).exists() {
        write(&place_for_replaced(out, CA_KEY)?, SECRET, &read(out, CA_KEY)?)?;
    }
    let key = KeyPair::generate()?;
    let both = format!("{}\n{}", read(out, CA)?.trim_end(), authority()?.self_signed(&key)?.pem());
    // If the command is interrupted between these two files, it can be repeated.
    replace(&out.join(CA_KEY), SECRET, &key.serialize_pem())?;
    replace(&out.join(CA), PUBLIC, &both)
}

/// Removes the old authority from `ca.pem` in `out`.
///
/// # Errors
/// [`CertificatesError`], also if a replica in `cluster.json` still has a certificate of the old authority.
pub fn retire_authority(out: &Path) -> Result<(), CertificatesError> {
    let trusted = authorities(out)?;
    let [_, .., newest] = trusted.as_slice() else { return Err(CertificatesError::NoRotation { path: out.join(CA) }) };
    for listed in ClusterFile::load(&out.join(CLUSTER))?.replicas {
        let path = out.join(format!("replica-{}/cert.pem", listed.id));
        if !path.exists() || !has_issued(newest, &path)? {
            return Err(CertificatesError::NotRenewed { replica: listed.id });
        }
    }
    let text = read(out, CA)?;
    replace(&out.join(CA), PUBLIC, &text[text.rfind(PEM_BEGIN).unwrap_or(0)..])
}

/// Reads `ca-key.pem`, which must be the key of the newest authority in `ca.pem`. Any other key would issue certificates that
/// nobody trusts, or that are lost with the old authority.
pub(super) fn signing_key(out: &Path) -> Result<KeyPair, CertificatesError> {
    let key = read_authority_key(out)?;
    let public_key = key.public_key_raw();
    let holds_key = |authority: &CertificateDer<'_>| authority.windows(public_key.len()).any(|bytes| bytes == public_key);
    if authorities(out)?.last().is_some_and(holds_key) {
        Ok(key)
    } else {
        Err(CertificatesError::ForeignKey { path: out.join(CA) })
    }
}

fn read_authority_key(out: &Path) -> Result<KeyPair, CertificatesError> {
    let path = out.join(CA_KEY);
    let key = match read(out, CA_KEY) {
        Err(missing) if !path.exists() => return Err(missing),
        text => text.ok().and_then(|text| KeyPair::from_pem(&text).ok()),
    };
    key.ok_or_else(|| {
        let fault = PemFile::read(&path).and_then(|file| file.private_key()).err();
        CertificatesError::Pem { path, source: fault.unwrap_or(PemError::NotPkcs8) }
    })
}

/// Reads the certificates in `ca.pem`, which must be a file that a replica would accept.
fn authorities(out: &Path) -> Result<Vec<CertificateDer<'static>>, CertificatesError> {
    let path = out.join(CA);
    let certificates = PemFile::read(&path).and_then(|file| file.authorities().and_then(|_| file.certificates()));
    certificates.map_err(|source| CertificatesError::NoAuthority { path, source })
}

/// Checks whether the file at `path` holds a replica's certificate that `authority` has signed.
fn has_issued(authority: &CertificateDer<'static>, path: &Path) -> Result<bool, CertificatesError> {
    let certificate = PemFile::read(path).and_then(|file| file.first_certificate());
    let certificate = certificate.map_err(|source| CertificatesError::Pem { path: path.to_owned(), source })?;
    let verify = || {
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone()).ok()?;
        let provider = Arc::new(crate::tls::crypto_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build().ok()?;
        verifier.verify_client_cert(&certificate, &[], UnixTime::now()).ok()
    };
    Ok(verify().is_some())
}

/// Returns an unused path in the folder `replaced` for the file or directory `name`.
fn place_for_replaced(out: &Path, name: &str) -> Result<PathBuf, CertificatesError> {
    let folder = out.join("replaced");
    make_directory(&folder)?;
    let mut paths = (1_u64..).map(|number| folder.join(format!("{number}-{name}")));
    Ok(paths.find(|path| !path.exists()).expect("a folder cannot hold every number"))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use tempfile::TempDir;

    use super::*;
    use crate::TlsIdentity;

    const IDS: [ReplicaId; 2] = [ReplicaId::new(1), ReplicaId::new(2)];

    fn cluster() -> (TempDir, ClusterFile) {
        let out = tempfile::tempdir().unwrap();
        let file = super::super::create(out.path(), &IDS.map(|id| NewReplica::full(id, format!("host-{id}:7000")))).unwrap();
        (out, file)
    }

    #[test]
    fn renewing_a_certificate_keeps_the_replicas_address_and_archives_the_old_key() {
        let (out, before) = cluster();
        let old_key = read(out.path(), "replica-1/key.pem").unwrap();
        let after = renew(out.path(), IDS[0]).unwrap();
        assert_eq!((&after.replicas[0].address, &after.replicas[1]), (&before.replicas[0].address, &before.replicas[1]));
        assert_ne!(after.replicas[0].fingerprint, before.replicas[0].fingerprint);
        let identity = TlsIdentity::load(&out.path().join("replica-1")).unwrap();
        assert_eq!(hex::encode(identity.fingerprint()), after.replicas[0].fingerprint);
        assert_eq!(ClusterFile::load(&out.path().join(CLUSTER)).unwrap(), after);
        renew(out.path(), IDS[0]).unwrap();
        assert_eq!(read(out.path(), "replaced/1-replica-1/key.pem").unwrap(), old_key);
        assert_matches!(renew(out.path(), ReplicaId::new(3)), Err(CertificatesError::UnknownReplica { .. }));
    }

    #[test]
    fn the_old_ca_cannot_be_retired_until_every_replica_certificate_is_renewed() {
        let (directory, _) = cluster();
        let out = directory.path();
        let (old, old_key) = (authorities(out).unwrap().remove(0), read(out, CA_KEY).unwrap());
        assert_matches!(retire_authority(out), Err(CertificatesError::NoRotation { .. }));
        add_authority(out).unwrap();
        assert_eq!(authorities(out).unwrap()[0], old);
        assert_eq!(read(out, "replaced/1-ca-key.pem").unwrap(), old_key);
        assert_matches!(add_authority(out), Err(CertificatesError::RotationUnderWay { .. }));
        for id in IDS {
            assert_matches!(retire_authority(out), Err(CertificatesError::NotRenewed { replica }) if replica == id);
            renew(out, id).unwrap();
        }
        retire_authority(out).unwrap();
        let [new] = authorities(out).unwrap().try_into().unwrap();
        assert!(has_issued(&new, &out.join("replica-1/cert.pem")).unwrap());
        assert!(!has_issued(&new, &out.join("replaced/1-replica-1/cert.pem")).unwrap());
    }

    #[test]
    fn renewal_fails_with_a_missing_or_wrong_ca_key_until_a_new_ca_is_added() {
        let (directory, _) = cluster();
        let out = directory.path();
        fs::write(out.join(CA_KEY), KeyPair::generate().unwrap().serialize_pem()).unwrap();
        assert_matches!(renew(out, IDS[0]), Err(CertificatesError::ForeignKey { .. }));
        fs::remove_file(out.join(CA_KEY)).unwrap();
        assert_matches!(renew(out, IDS[0]), Err(CertificatesError::Read { .. }));
        add_authority(out).unwrap();
        renew(out, IDS[0]).unwrap();
    }

    #[test]
    fn an_old_ca_key_restored_during_a_rotation_cannot_issue_certificates() {
        let (directory, _) = cluster();
        let out = directory.path();
        add_authority(out).unwrap();
        fs::copy(out.join("replaced/1-ca-key.pem"), out.join(CA_KEY)).unwrap();
        assert_matches!(renew(out, IDS[0]), Err(CertificatesError::ForeignKey { .. }));
        let third = NewReplica::full(ReplicaId::new(3), "host-3:7000".to_owned());
        assert_matches!(super::super::extend(out, &[third]), Err(CertificatesError::ForeignKey { .. }));
        assert_matches!(retire_authority(out), Err(CertificatesError::NotRenewed { .. }));
    }
}
