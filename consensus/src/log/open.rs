//! Opens a replica's files, and verifies them before the replica starts.

use std::collections::BTreeMap;
use std::sync::Arc;

use ollin_link::{ClusterFile, Fingerprint, TlsIdentity, TlsWire, Wire};

use super::start::{VerifiedParts, start};
use super::{OpenError, SigningLog, wait_until_closed};
use crate::config::ConsensusConfig;
use crate::membership::{Member, founders};
use crate::primitives::incarnation::RaftId;
use crate::recovery::{Anchor, AnchorFile, Marker, StartRefusal, memory_backed};
use crate::store::directory::{DirectoryError, DirectoryLock};
use crate::store::{Database, Disk, FatalHandler, RocksDisk, abort_process};

/// The disk, network and other resources that a replica runs on. [`SigningLog::open`] builds them from directories and an
/// address, and a simulation builds them from a seed.
pub struct SigningLogParts {
    pub cluster: ClusterFile,
    pub disk: Box<dyn Disk>,
    /// The transport that carries messages between replicas.
    pub wire: Arc<dyn Wire>,
    /// The replica's anchor, which proves that the store was not rolled back since the previous process (safety rule R6). Without
    /// it, every start needs a roll call.
    pub anchor: Option<Box<dyn Anchor>>,
    /// The function that ends the process when a disk sync fails.
    pub fatal: FatalHandler,
}

impl SigningLogParts {
    /// Opens the production resources: RocksDB in the locked data directory, mutual TLS, and the anchor if one is configured. A
    /// caller may wrap any of them before passing them to [`SigningLog::open_with`].
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn of(config: &ConsensusConfig) -> Result<Self, OpenError> {
        let cluster = ClusterFile::load(&config.cluster_directory.join("cluster.json"))?;
        let tls = TlsIdentity::load(&config.cluster_directory)?;
        let wire = Arc::new(TlsWire::new(config.listen, tls)?);
        check_certificate(config, &founders(&cluster)?, wire.fingerprint())?;
        Self::in_directories(config, cluster, wire)
    }

    /// Locks the data directory, and opens the store in it and the anchor. The caller supplies the transport.
    ///
    /// # Errors
    /// [`OpenError`]. The directory is unlocked again.
    pub fn in_directories(config: &ConsensusConfig, cluster: ClusterFile, wire: Arc<dyn Wire>) -> Result<Self, OpenError> {
        let OpenedFiles { disk, anchor } = OpenedFiles::new(config, &cluster)?;
        Ok(Self { cluster, disk: Box::new(disk), wire, anchor, fatal: abort_process })
    }
}

pub(crate) struct OpenedFiles {
    pub(crate) disk: RocksDisk,
    pub(crate) anchor: Option<Box<dyn Anchor>>,
}

impl OpenedFiles {
    pub(crate) fn new(config: &ConsensusConfig, cluster: &ClusterFile) -> Result<Self, OpenError> {
        let lock = DirectoryLock::take(&config.data_directory)?;
        if let Err(copied) = check_marker(config) {
            // If this is another replica's store, report that instead. It may be intact and only misplaced, so the operator
            // must not be advised to discard it as a copy.
            let disk = RocksDisk::open(&config.data_directory, lock).ok();
            if let Some((database, _)) = disk.and_then(|disk| Database::open(Box::new(disk)).ok()) {
                database.identity(cluster.cluster_id_bytes()?, config.replica)?;
            }
            return Err(copied);
        }
        let anchor = anchor(config, cluster)?;
        let disk = RocksDisk::open(&config.data_directory, lock)?;
        Ok(Self { disk, anchor })
    }
}

impl SigningLog {
    /// Opens a replica with the data directory, certificates and listen address in `config`. See [`SigningLog::open_with`] for
    /// the steps.
    ///
    /// # Errors
    /// [`OpenError`]. Nothing is left running.
    pub async fn open(config: ConsensusConfig) -> Result<Self, OpenError> {
        let faults = config.validate();
        if !faults.is_empty() {
            return Err(OpenError::Config { faults });
        }
        let replica = config.replica;
        let parts = SigningLogParts::of(&config).map_err(|error| error.for_replica(replica))?;
        Self::open_with(config, parts).await.map_err(|error| error.for_replica(replica))
    }

    /// Opens a replica on the given `parts`. Verifies its store, checks that no other process uses its Raft id, and starts Raft
    /// and the listener. A replica that is not in a cluster yet waits until a cluster is created or adds it.
    ///
    /// # Errors
    /// [`OpenError`]. Nothing is left running.
    pub async fn open_with(config: ConsensusConfig, parts: SigningLogParts) -> Result<Self, OpenError> {
        let faults = config.validate();
        if !faults.is_empty() {
            return Err(OpenError::Config { faults });
        }
        let SigningLogParts { cluster, disk, wire, anchor, fatal } = parts;
        check_certificate(&config, &founders(&cluster)?, wire.fingerprint())?;
        let (database, index) = Database::open(disk)?;
        let closed = database.closed();
        let opened = start(config, VerifiedParts { cluster, database, index, wire, anchor, fatal }).await;
        if opened.is_err() {
            // Tasks that were already spawned take a moment to end, so wait until they have released the store.
            wait_until_closed(closed).await;
        }
        opened
    }
}

/// Refuses a data directory that is a copy of the original, because a copy must not act as the replica (safety rule R8).
fn check_marker(config: &ConsensusConfig) -> Result<(), OpenError> {
    let path = config.data_directory.clone();
    match Marker::check(&path).map_err(|source| DirectoryError::Io { path, source })? {
        None => Ok(()),
        Some(difference) => Err(StartRefusal::Copied { replica: config.replica, difference }.into()),
    }
}

fn anchor(config: &ConsensusConfig, cluster: &ClusterFile) -> Result<Option<Box<dyn Anchor>>, OpenError> {
    let Some(directory) = &config.anchor_directory else { return Ok(None) };
    let failed = |source| OpenError::Anchor { directory: directory.clone(), source };
    std::fs::create_dir_all(directory).map_err(failed)?;
    if !memory_backed(directory).map_err(failed)? {
        return Err(OpenError::AnchorOnDisk { directory: directory.clone() });
    }
    let name = format!("{}-{}", cluster.cluster_id, config.replica);
    Ok(Some(Box::new(AnchorFile::new(directory, &name).map_err(failed)?)))
}

fn check_certificate(config: &ConsensusConfig, members: &BTreeMap<RaftId, Member>, found: Fingerprint) -> Result<(), OpenError> {
    let replica = config.replica;
    let member = members.get(&RaftId::of_founder(replica)).ok_or(OpenError::NotInCluster { replica })?;
    if member.fingerprint != found {
        let (found, expected) = (hex::encode(found), hex::encode(member.fingerprint));
        return Err(OpenError::OtherCertificate { replica, found, expected });
    }
    Ok(())
}
