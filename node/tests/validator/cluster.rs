//! The settings of a test cluster of three replicas, each on its own loopback address.

use std::fs::File;

use ollin_dev_l1::DevL1;
use sha2::{Digest, Sha256};
use tempfile::TempDir;
use tokio::process::Child;

use crate::host::OperatorShell;

// These ports are below the kernel's ephemeral range, so that no other process is given one while its replica is down.
pub(crate) const PUBLIC: u16 = 21_080;
pub(crate) const ADMIN: u16 = 21_880;
pub(crate) const UNUSED: u16 = 21_999;
const ADMIN_KEY: &str = "the-admin-key";

pub(crate) struct LoopbackCluster {
    shared: OperatorShell,
    number: u16,
    anchors: TempDir,
}

impl LoopbackCluster {
    /// Prepares the settings of a test cluster. `number` must differ between the clusters of one test process, because it
    /// determines their addresses.
    pub(crate) fn new(l1: &DevL1, host: &OperatorShell, number: u16) -> Self {
        host.write("admin.key", ADMIN_KEY);
        let shared = host
            .with("KEY_STORE_DIRECTORY", "keys")
            .with("REGISTRY_CONTRACT_ADDRESS", l1.info().registry)
            .with("BLOB_FILE_STORE_URLS", &l1.info().blob_url)
            .with("ETHEREUM_SLOT_DURATION", l1.info().ethereum_slot_duration)
            .with("SEQ_BUILD_CHECKPOINT_IF_EMPTY", true)
            .with("SEQ_MIN_TX_PER_BLOCK", 0)
            .with("AZTEC_PORT", PUBLIC)
            .with("AZTEC_ADMIN_PORT", ADMIN)
            .with("AZTEC_ADMIN_API_KEY_HASH", hex::encode(Sha256::digest(ADMIN_KEY)));
        Self { shared, number, anchors: tempfile::tempdir_in("/dev/shm").unwrap() }
    }

    pub(crate) fn ip(&self, id: u16) -> String {
        let [.., high, low] = std::process::id().to_be_bytes();
        format!("127.{high}.{low}.{}", 10 * self.number + id)
    }

    pub(crate) fn url(&self, id: u16, port: u16) -> String {
        format!("http://{}:{port}", self.ip(id))
    }

    /// Returns the address at which the other replicas connect to replica `id`.
    pub(crate) fn address(&self, id: u16) -> String {
        format!("{}:{}", self.ip(id), 21_700 + 10 * self.number + id)
    }

    pub(crate) fn host(&self, id: u16) -> OperatorShell {
        self.shared
            .with("OLLIN_REPLICA_ID", id)
            .with("DATA_DIRECTORY", format!("data-{id}"))
            .with("OLLIN_CLUSTER_DIRECTORY", format!("cluster/replica-{id}"))
            .with("OLLIN_CLUSTER_LISTEN", self.address(id))
            .with("OLLIN_LISTEN_ADDRESS", self.ip(id))
            .with("P2P_IP", self.ip(id))
            .with("OLLIN_ANCHOR_DIRECTORY", self.anchors.path().display())
    }
}

/// Starts a replica with the command `line`. The process is killed when the returned handle is dropped.
pub(crate) fn start(host: &OperatorShell, line: &str) -> Child {
    let log = File::create(host.path(&format!("log-{}", host.variables["OLLIN_REPLICA_ID"]))).unwrap();
    host.command(line).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap()
}
