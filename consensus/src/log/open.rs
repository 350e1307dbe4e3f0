//! Opens a replica's files, and verifies them before the replica starts.

use std::collections::BTreeMap;
use std::sync::Arc;

use ollin_link::{ClusterFile, Fingerprint, TlsIdentity, TlsWire, Wire};

use super::start::{Verified, start};
use super::{OpenError, SigningLog, wait_until_closed};
use crate::config::ConsensusConfig;
use crate::directory::{DirectoryError, DirectoryLock};
use crate::incarnation::RaftId;
use crate::membership::{Member, founders};
use crate::recovery::{Anchor, AnchorFile, Marker, StartRefusal, memory_backed};
use crate::store::{Database, Disk, Fatal, RocksDisk, abort_process};

/// What a replica stands on. [`SigningLog::open`] makes it of directories and an address; a simulation, of a seed.
pub struct Parts {
    /// Who the replicas are.
    pub cluster: ClusterFile,
    /// Where the store lives.
    pub disk: Box<dyn Disk>,
    /// How frames travel.
    pub wire: Arc<dyn Wire>,
    /// The local anchor (safety rule R6), if there is one.
    pub anchor: Option<Box<dyn Anchor>>,
    /// What ends the process when the disk refuses to be synced.
    pub fatal: Fatal,
}

impl Parts {
    /// The real ones: RocksDB in the data directory, which is locked, mutual TLS, an anchor where one is configured. Whoever opens
    /// them by [`SigningLog::open_with`] may put something around one of them first.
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

    /// Takes the data directory, and opens what lies in it and in the anchor's directory.
    ///
    /// # Errors
    /// [`OpenError`]; the directory is free again.
    pub fn in_directories(config: &ConsensusConfig, cluster: ClusterFile, wire: Arc<dyn Wire>) -> Result<Self, OpenError> {
        let Opened { disk, anchor } = Opened::new(config, &cluster)?;
        Ok(Self { cluster, disk: Box::new(disk), wire, anchor, fatal: abort_process })
    }
}

/// What a replica keeps in files, opened.
pub(crate) struct Opened {
    pub(crate) disk: RocksDisk,
    pub(crate) anchor: Option<Box<dyn Anchor>>,
}

impl Opened {
    pub(crate) fn new(config: &ConsensusConfig, cluster: &ClusterFile) -> Result<Self, OpenError> {
        let lock = DirectoryLock::take(&config.data_directory)?;
        if let Err(copied) = check_marker(config) {
            // A store of another replica is in its place by mistake, and may be sound: it is not to be laid aside as a copy.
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
    /// Opens the replica in its data directory, with its certificates, on its address: see [`SigningLog::open_with`].
    ///
    /// # Errors
    /// [`OpenError`]; nothing is running then.
    pub async fn open(config: ConsensusConfig) -> Result<Self, OpenError> {
        let faults = config.validate();
        if !faults.is_empty() {
            return Err(OpenError::Config { faults });
        }
        let replica = config.replica;
        let parts = Parts::of(&config).map_err(|error| error.of(replica))?;
        Self::open_with(config, parts).await.map_err(|error| error.of(replica))
    }

    /// Opens the replica on what it is given: verifies its store, makes sure that no other process acts under its id, and starts
    /// Raft and the listener. A replica without a cluster waits to be created or joined.
    ///
    /// # Errors
    /// [`OpenError`]; nothing is running then.
    pub async fn open_with(config: ConsensusConfig, parts: Parts) -> Result<Self, OpenError> {
        let faults = config.validate();
        if !faults.is_empty() {
            return Err(OpenError::Config { faults });
        }
        let Parts { cluster, disk, wire, anchor, fatal } = parts;
        check_certificate(&config, &founders(&cluster)?, wire.fingerprint())?;
        let (database, index) = Database::open(disk)?;
        let closed = database.closed();
        let opened = start(config, Verified { cluster, database, index, wire, anchor, fatal }).await;
        if opened.is_err() {
            // Tasks that had begun end a moment later.
            wait_until_closed(closed).await;
        }
        opened
    }
}

/// A copy of a data directory is not the replica (safety rule R8).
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
