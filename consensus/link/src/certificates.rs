//! Creates a cluster's CA and its replicas' certificates. The CA's key stays with the operator and is never put on a replica.

mod rotation;

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use ollin_protocol::units::ReplicaId;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use self::rotation::signing_key;
pub use self::rotation::{add_authority, renew, retire_authority};
use crate::cluster_file::{ClusterFile, ClusterFileError, ReplicaAddress};
use crate::member::{MemberKind, is_address};
pub use crate::pem_file::{PemError, PemFile};
use crate::tls::{fingerprint, server_name};

const SECRET: u32 = 0o600;
const PUBLIC: u32 = 0o644;
const CA: &str = "ca.pem";
const CA_KEY: &str = "ca-key.pem";
const CLUSTER: &str = "cluster.json";

/// An error from creating certificates.
#[derive(Debug, thiserror::Error)]
pub enum CertificatesError {
    /// The file or directory already exists. No key is ever overwritten.
    #[error("{path} exists already")]
    Exists { path: PathBuf },
    #[error("cannot write {path}")]
    Write {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// One of the cluster's existing files cannot be read.
    #[error("cannot read {path}: it is written when the cluster's certificates are first made")]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// An address is not `host:port`.
    #[error("address of replica {replica} is {found:?}, expected host:port")]
    Address { replica: ReplicaId, found: String },
    /// The cluster file is unreadable or invalid, for example because two replicas share an address.
    #[error(transparent)]
    Cluster(#[from] ClusterFileError),
    #[error("cluster.json has no replica {replica}: name one of its replicas, or add a new one with --extend")]
    UnknownReplica { replica: ReplicaId },
    #[error("{path} cannot be used, but every replica has a copy of it")]
    NoAuthority { path: PathBuf, source: PemError },
    #[error("{path} cannot be used")]
    Pem { path: PathBuf, source: PemError },
    #[error("{path} holds two authorities already: renew every replica's certificate, and then give --retire-authority")]
    RotationUnderWay { path: PathBuf },
    #[error("{path} holds only one authority, which must stay: give --new-authority first")]
    NoRotation { path: PathBuf },
    #[error(
        "ca-key.pem is not the key of the newest authority, which must be the last in {path}: restore both files from one backup"
    )]
    ForeignKey { path: PathBuf },
    #[error(
        "the certificate of replica {replica} is from the old authority: renew it with --renew {replica}, or delete its entry in \
         cluster.json if it is no longer a member"
    )]
    NotRenewed { replica: ReplicaId },
    #[error("a certificate cannot be made")]
    Certificate(#[from] rcgen::Error),
}

/// A replica that needs a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewReplica {
    /// The replica's number, which identifies it in `cluster.json`.
    pub replica: ReplicaId,
    /// The address at which the other replicas reach this replica, as `host:port`.
    pub address: String,
    pub kind: MemberKind,
}

impl NewReplica {
    pub const fn full(replica: ReplicaId, address: String) -> Self {
        Self { replica, address, kind: MemberKind::Full }
    }

    fn check(&self) -> Result<(), CertificatesError> {
        if is_address(&self.address) {
            return Ok(());
        }
        Err(CertificatesError::Address { replica: self.replica, found: self.address.clone() })
    }
}

/// Creates a CA and one certificate for each replica in the directory `out`.
///
/// Writes `ca-key.pem`, `ca.pem` and `cluster.json`. For each replica it also writes a directory `replica-ID/` with the files to
/// install there (`cluster.json`, `ca.pem`, `cert.pem` and `key.pem`). Key files are readable only by their owner.
///
/// # Errors
/// [`CertificatesError`]. Files written before the error remain and must be removed by hand.
pub fn create(out: &Path, replicas: &[NewReplica]) -> Result<ClusterFile, CertificatesError> {
    let ca_key = KeyPair::generate()?;
    let authority = authority()?;
    let ca = authority.self_signed(&ca_key)?.pem();
    let mut cluster = ClusterFile { cluster_id: hex::encode(rand::random::<[u8; 16]>()), replicas: Vec::new() };
    let leaves = issue(&mut cluster, replicas, &Issuer::from_params(&authority, &ca_key))?;
    make_directory(out)?;
    write(&out.join(CA_KEY), SECRET, &ca_key.serialize_pem())?;
    write(&out.join(CA), PUBLIC, &ca)?;
    write(&out.join(CLUSTER), PUBLIC, &json(&cluster))?;
    write_replica_directories(out, &cluster, &ca, leaves)?;
    Ok(cluster)
}

/// Creates certificates for additional replicas of the cluster whose `ca-key.pem`, `ca.pem` and `cluster.json` are in `out`. The
/// existing replicas' directories are not updated, because those replicas take the membership from the log.
///
/// # Errors
/// [`CertificatesError`]. Files written before the error remain and must be removed by hand.
pub fn extend(out: &Path, replicas: &[NewReplica]) -> Result<ClusterFile, CertificatesError> {
    let mut cluster = ClusterFile::load(&out.join(CLUSTER))?;
    let (ca_key, ca) = (signing_key(out)?, read(out, CA)?);
    let authority = authority()?;
    let leaves = issue(&mut cluster, replicas, &Issuer::from_params(&authority, &ca_key))?;
    write_replica_directories(out, &cluster, &ca, leaves)?;
    replace(&out.join(CLUSTER), PUBLIC, &json(&cluster))?;
    Ok(cluster)
}

/// Writes `ports-cert.pem` and `ports-key.pem` into a replica's directory under `out`, for its database port and signer port. The
/// certificate is valid for the replica's host and for the additional host names in `names`. It is a server certificate only, and
/// its holder cannot act as a member, because replicas identify each other by the fingerprints of their own certificates.
///
/// # Errors
/// [`CertificatesError`].
pub fn for_ports(out: &Path, replica: &ReplicaAddress, names: &[String]) -> Result<(), CertificatesError> {
    let host = replica.address.rsplit_once(':').map_or(replica.address.as_str(), |(host, _)| host).trim_matches(['[', ']']);
    let others = names.iter().filter(|name| *name != host).cloned();
    let mut params = CertificateParams::new(std::iter::once(host.to_owned()).chain(others).collect::<Vec<_>>())?;
    params.distinguished_name = name(&format!("ports of replica {}", replica.id));
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let (key, ca_key) = (KeyPair::generate()?, signing_key(out)?);
    let certificate = params.signed_by(&key, &Issuer::from_params(&authority()?, &ca_key))?;
    let directory = out.join(format!("replica-{}", replica.id));
    make_directory(&directory)?;
    write(&directory.join("ports-key.pem"), SECRET, &key.serialize_pem())?;
    write(&directory.join("ports-cert.pem"), PUBLIC, &certificate.pem())
}

/// A replica's number, certificate and private key, the last two in PEM format.
type IssuedCertificate = (ReplicaId, String, String);

/// Adds replicas to the cluster file and signs their certificates.
fn issue(
    cluster: &mut ClusterFile,
    replicas: &[NewReplica],
    issuer: &Issuer<'_, &KeyPair>,
) -> Result<Vec<IssuedCertificate>, CertificatesError> {
    let mut leaves = Vec::new();
    for new in replicas {
        new.check()?;
        let NewReplica { replica, address, kind } = new;
        let key = KeyPair::generate()?;
        let certificate = leaf(*replica)?.signed_by(&key, issuer)?;
        let fingerprint = hex::encode(fingerprint(certificate.der()));
        cluster.replicas.push(ReplicaAddress { id: *replica, address: address.clone(), fingerprint, kind: *kind });
        leaves.push((*replica, certificate.pem(), key.serialize_pem()));
    }
    cluster.members()?;
    Ok(leaves)
}

fn write_replica_directories(
    out: &Path,
    cluster: &ClusterFile,
    ca: &str,
    leaves: Vec<IssuedCertificate>,
) -> Result<(), CertificatesError> {
    for (replica, certificate, key) in leaves {
        let directory = out.join(format!("replica-{replica}"));
        if directory.exists() {
            return Err(CertificatesError::Exists { path: directory });
        }
        make_directory(&directory)?;
        write(&directory.join(CLUSTER), PUBLIC, &json(cluster))?;
        write(&directory.join(CA), PUBLIC, ca)?;
        write(&directory.join("cert.pem"), PUBLIC, &certificate)?;
        write(&directory.join("key.pem"), SECRET, &key)?;
    }
    Ok(())
}

fn json(cluster: &ClusterFile) -> String {
    serde_json::to_string_pretty(cluster).map_or_else(|_| String::new(), |json| json + "\n")
}

fn authority() -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name = name("ollin cluster");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(params)
}

fn leaf(replica: ReplicaId) -> Result<CertificateParams, rcgen::Error> {
    let name_in_certificate = server_name(replica);
    let mut params = CertificateParams::new(vec![name_in_certificate.clone()])?;
    params.distinguished_name = name(&name_in_certificate);
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}

fn name(common: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common);
    name
}

fn make_directory(path: &Path) -> Result<(), CertificatesError> {
    fs::create_dir_all(path).map_err(|source| CertificatesError::Write { path: path.to_owned(), source })
}

fn read(out: &Path, file: &str) -> Result<String, CertificatesError> {
    let path = out.join(file);
    ollin_text::read(&path, ollin_text::limit::CERTIFICATE).map_err(|source| CertificatesError::Read { path, source })
}

/// Replaces a file in one step, so that an interrupted command leaves either the old or the new contents.
fn replace(path: &Path, mode: u32, text: &str) -> Result<(), CertificatesError> {
    ollin_text::replace(path, mode, text.as_bytes()).map_err(|source| CertificatesError::Write { path: path.to_owned(), source })
}

/// Renames a file or directory, and syncs the directory that now holds it.
fn rename(from: &Path, to: &Path) -> Result<(), CertificatesError> {
    let sync = |()| File::open(std::path::absolute(to)?.parent().unwrap_or(to))?.sync_all();
    fs::rename(from, to).and_then(sync).map_err(|source| CertificatesError::Write { path: to.to_owned(), source })
}

fn write(path: &Path, mode: u32, text: &str) -> Result<(), CertificatesError> {
    let failed = |source: std::io::Error| {
        let path = path.to_owned();
        if source.kind() == std::io::ErrorKind::AlreadyExists {
            CertificatesError::Exists { path }
        } else {
            CertificatesError::Write { path, source }
        }
    };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path).map_err(failed)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn replicas() -> Vec<NewReplica> {
        (1..=3).map(|id| NewReplica::full(ReplicaId::new(id), format!("127.0.0.1:{}", 4000 + id))).collect()
    }

    fn new(id: u64, address: &str) -> NewReplica {
        NewReplica::full(ReplicaId::new(id), address.to_owned())
    }

    #[test]
    fn each_replica_gets_its_certificate_files_but_not_the_ca_key() {
        let directory = tempfile::tempdir().unwrap();
        let out = directory.path().join("cluster");
        let cluster = create(&out, &replicas()).unwrap();
        for NewReplica { replica, address, .. } in replicas() {
            let files = out.join(format!("replica-{replica}"));
            assert_eq!(ClusterFile::load(&files.join("cluster.json")).unwrap(), cluster);
            assert_eq!(cluster.replica(replica).unwrap().address, address);
            assert_eq!(fs::metadata(files.join("key.pem")).unwrap().permissions().mode() & 0o777, SECRET);
            assert!(!files.join("ca-key.pem").exists());
            let identity = crate::TlsIdentity::load(&files).unwrap();
            assert_eq!(hex::encode(identity.fingerprint()), cluster.replica(replica).unwrap().fingerprint);
        }
        assert_eq!(fs::metadata(out.join("ca-key.pem")).unwrap().permissions().mode() & 0o777, SECRET);
    }

    #[test]
    fn creating_certificates_refuses_existing_files_bad_addresses_and_duplicate_ids() {
        let directory = tempfile::tempdir().unwrap();
        create(directory.path(), &replicas()).unwrap();
        assert_matches!(create(directory.path(), &replicas()), Err(CertificatesError::Exists { .. }));
        for address in ["host", "host:", ":1", "host:0", "host:70000"] {
            let bad = [new(1, address)];
            assert_matches!(create(&directory.path().join("x"), &bad), Err(CertificatesError::Address { .. }), "{address}");
        }
        let twice = [new(1, "a:1"), new(1, "a:2")];
        assert_matches!(create(&directory.path().join("x"), &twice), Err(CertificatesError::Cluster(_)));
    }

    #[test]
    fn extending_the_cluster_file_adds_a_replica_unless_its_id_or_address_is_taken() {
        let directory = tempfile::tempdir().unwrap();
        let out = directory.path();
        let first = create(out, &replicas()).unwrap();
        let witness = NewReplica { kind: MemberKind::Witness, ..new(4, "127.0.0.1:4004") };
        let extended = extend(out, &[witness]).unwrap();
        assert_eq!((&extended.cluster_id, &extended.replicas[..3]), (&first.cluster_id, &first.replicas[..]));
        assert_eq!(extended.replica(ReplicaId::new(4)).unwrap().kind, MemberKind::Witness);
        assert_eq!(ClusterFile::load(&out.join("replica-4/cluster.json")).unwrap(), extended);
        assert_eq!(ClusterFile::load(&out.join("replica-1/cluster.json")).unwrap(), first);
        assert_matches!(extend(out, &[new(4, "127.0.0.1:4005")]), Err(CertificatesError::Cluster(_)));
        assert_matches!(extend(out, &[new(5, "127.0.0.1:4004")]), Err(CertificatesError::Cluster(_)));
    }
}
