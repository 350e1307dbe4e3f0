//! Writes the certificates, keys and settings of a test cluster's replicas.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ollin_dev_l1::{DevAccount, DevL1Info, FundedAccounts};
use ollin_test_servers::soft_token::SoftToken;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::for_nodes::{NodePorts, secrets};
use super::{ADMIN_KEY, ClusterMode, TestCluster, TestReplicaKind};
use crate::drop_in::{HOST_NAME, keystore};
use crate::failpoint::FailpointSetting;
use crate::network::{self, VirtualNetwork};
use crate::port;
use crate::program::program;
use crate::replica::{ReplicaPorts, ReplicaProcess};
use crate::test_chain::TestChain;

/// The way in which the replicas reach each other.
#[derive(Debug)]
pub enum Placement {
    Loopback,
    /// The replicas are listed under [`HOST_NAME`], which the test must make resolve to 127.0.0.1.
    LoopbackByName,
    /// Each replica has its own network namespace. The replicas share one outlet record, so its lines are in the order of writing
    /// even if their clocks disagree.
    Namespaces(VirtualNetwork),
}

impl TestCluster {
    /// Prepares three replicas in drop-in mode, on loopback and in the subdirectory `name`. If `keys` is empty, they get no signer
    /// port.
    pub async fn prepare(site: &TestChain, name: &str, keys: &[DevAccount]) -> Result<Self> {
        Self::prepare_in(site, site.directory.join(name), ClusterMode::DropIn, Placement::Loopback, keys).await
    }

    /// Prepares three native replicas with all attesters of the development L1, on loopback and in the subdirectory `name`.
    pub async fn prepare_native(site: &TestChain, name: &str) -> Result<Self> {
        let keys = &site.l1_info().validators;
        Self::prepare_in(site, site.directory.join(name), ClusterMode::Native, Placement::Loopback, keys).await
    }

    /// Writes the files of three replicas whose keystore has `keys`, but starts nothing. The oracles will check all that they sign.
    pub async fn prepare_in(
        site: &TestChain,
        directory: PathBuf,
        mode: ClusterMode,
        placement: Placement,
        keys: &[DevAccount],
    ) -> Result<Self> {
        std::fs::create_dir_all(&directory)?;
        site.register_cluster(&directory);
        let mut cluster = Self {
            replicas: Vec::new(),
            environment: shared_environment(site.l1_info(), &directory.join("keystore.json"), placement.l1_host()),
            directory,
            mode,
            l1: site.l1_info().clone(),
            placement,
            failpoints: site.failpoints,
            node_ports: NodePorts::default(),
            anchors: tempfile::tempdir_in("/dev/shm")?,
            endpoint: None,
            created: Value::Null,
        };
        cluster.write_file("admin-key", ADMIN_KEY)?;
        match mode {
            ClusterMode::Native => cluster.write_keystore(&cluster.native_keystore(keys)?)?,
            ClusterMode::DropIn => cluster.configure_for_nodes(keys).await?,
        }
        cluster.add_replicas(&[1, 2, 3], TestReplicaKind::Full).await?;
        let file: Value = serde_json::from_slice(&std::fs::read(cluster.cluster_file())?)?;
        cluster.node_ports.database =
            format!("ollin-{:.8}", file["cluster_id"].as_str().context("a cluster file without an id")?);
        Ok(cluster)
    }

    /// Creates the certificate and directories for an additional replica, without starting it or making it a member.
    pub async fn prepare_replica(&mut self, id: u64, kind: TestReplicaKind) -> Result<()> {
        self.add_replicas(&[id], kind).await
    }

    /// Returns the path of the shared `cluster.json`, which lists every replica that was ever issued a certificate.
    pub fn cluster_file(&self) -> PathBuf {
        self.directory.join("cluster").join("cluster.json")
    }

    /// Overwrites a replica's `cluster.json` with the shared file, which lists every replica that was ever issued a certificate.
    pub fn refresh_cluster_file(&self, id: u64) -> Result<()> {
        let own = self.directory.join("cluster").join(format!("replica-{id}")).join("cluster.json");
        std::fs::copy(self.cluster_file(), &own).with_context(|| format!("cannot copy to {}", own.display()))?;
        Ok(())
    }

    /// Returns the path of the keystore that the replicas share.
    pub fn keystore_path(&self) -> PathBuf {
        self.directory.join("keystore.json")
    }

    /// Replaces the replicas' keystore atomically.
    pub fn write_keystore(&self, keystore: &Value) -> Result<()> {
        self.write_file("keystore.json", &keystore.to_string()).map(drop)
    }

    /// Creates a token of SoftHSM with `keys`, which the replicas use from their next start on, for as long as the result lives.
    pub fn use_hardware_module(&mut self, keys: &[DevAccount]) -> Result<SoftToken> {
        let token = SoftToken::create()?;
        keys.iter().zip(1..).try_for_each(|(key, id)| token.import(&key.private_key.to_string(), id))?;
        token.environment().iter().for_each(|(name, value)| self.set_env(name, value));
        Ok(token)
    }

    /// Writes a native keystore with the first `count` attesters of the development L1, and returns its path.
    pub fn keystore_of(&self, count: usize) -> Result<String> {
        let keystore = self.native_keystore(&self.l1.validators[..count])?;
        Ok(self.write_file(&format!("keystore-of-{count}.json"), &keystore.to_string())?.display().to_string())
    }

    /// Creates or replaces a file in the cluster's directory atomically, and returns its path. Only its owner can read it.
    pub fn write_file(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.directory.join(name);
        let unfinished = path.with_extension("new");
        std::fs::write(&unfinished, text)?;
        std::fs::set_permissions(&unfinished, Permissions::from_mode(0o600))?;
        std::fs::rename(unfinished, &path)?;
        Ok(path)
    }

    /// Returns a keystore with these attesters and a separate publisher account.
    fn native_keystore(&self, attesters: &[DevAccount]) -> Result<Value> {
        let mut keystore = keystore(attesters);
        let entry = &mut keystore["validators"][0];
        entry["publisher"] =
            json!([self.l1.publisher_keys.first().context("the development L1 names no publisher account")?.private_key]);
        entry["coinbase"] = json!(self.l1.validators.first().context("the development L1 names no validator")?.address);
        entry["feeRecipient"] = json!(format!("{:#066x}", 0x0111_u32));
        Ok(keystore)
    }

    async fn configure_for_nodes(&mut self, keys: &[DevAccount]) -> Result<()> {
        self.environment
            .retain(|name, _| !["SEQ_", "P2P_", "BLOB_", "TEST_"].iter().any(|of_builders| name.starts_with(of_builders)));
        let (free, endpoint) = (port::free(2)?, self.start_l1_proxy().await?);
        self.set_env("ETHEREUM_HOSTS", endpoint.url());
        self.set_env("OLLIN_DATABASE_PORT", &free[0].to_string());
        self.set_env("OLLIN_PORTS_SECRET_FILE", &self.write_file("secrets", &secrets())?.display().to_string());
        (self.endpoint, self.node_ports.database_port) = (Some(endpoint), free[0]);
        if keys.is_empty() {
            self.environment.remove("KEY_STORE_DIRECTORY");
            return Ok(());
        }
        self.node_ports.signer_port = Some(free[1]);
        self.set_env("OLLIN_SIGNER_PORT", &free[1].to_string());
        self.write_keystore(&keystore(keys))
    }

    /// Prepares replicas, and issues their certificates. The first call also creates the authority.
    async fn add_replicas(&mut self, ids: &[u64], kind: TestReplicaKind) -> Result<()> {
        let mut flags = vec![format!("--out={}", self.directory.join("cluster").display())];
        flags.extend((!self.replicas.is_empty()).then(|| "--extend".to_owned()));
        flags.extend((self.mode == ClusterMode::DropIn).then(|| format!("--port-name={HOST_NAME}")));
        for (&id, free) in ids.iter().zip(port::free(4 * ids.len())?.as_chunks::<4>().0) {
            if let Placement::Namespaces(network) = &mut self.placement {
                network.add_host(id).await?;
            }
            let host = self.placement.host(id);
            let listed =
                if matches!(self.placement, Placement::LoopbackByName) { HOST_NAME.to_owned() } else { host.to_string() };
            flags.push(format!(
                "--{}={id}={listed}:{}",
                if kind == TestReplicaKind::Witness { "witness" } else { "replica" },
                free[3]
            ));
            // On loopback, the replicas serve nodes on other addresses than each other, which their certificates must name too.
            flags.extend(
                (self.mode == ClusterMode::DropIn && host.is_loopback()).then(|| format!("--port-name={}", self.host(id))),
            );
            let ports = ReplicaPorts { host, public: free[0], admin: free[1], p2p: free[2], cluster: free[3] };
            self.replicas.push(self.configured_replica(id, ports, kind)?);
        }
        let words: Vec<&str> = ["cluster", "certificates"].into_iter().chain(flags.iter().map(String::as_str)).collect();
        self.run_locally(&words).await.map(drop)
    }

    fn configured_replica(&self, id: u64, ports: ReplicaPorts, kind: TestReplicaKind) -> Result<ReplicaProcess> {
        let mut replica = prepare_member(id, &self.directory, ports, &self.environment)?;
        let path = |file: &str| self.directory.join(file).display().to_string();
        if self.failpoints == FailpointSetting::On {
            replica.enable_failpoints()?;
        }
        if kind == TestReplicaKind::Witness {
            // A witness needs neither keys nor access to L1.
            for name in ["KEY_STORE_DIRECTORY", "ETHEREUM_HOSTS", "BLOB_FILE_STORE_URLS", "REGISTRY_CONTRACT_ADDRESS"] {
                replica.unset_env(name);
            }
            replica.set_env("OLLIN_WITNESS", "true");
        }
        if self.mode == ClusterMode::DropIn {
            replica.set_arguments(&["start", "--node"]);
            replica.set_env("OLLIN_PORTS_LISTEN_ADDRESS", self.host(id).to_string());
            replica.set_env("OLLIN_PORTS_CERTIFICATE", path(&format!("cluster/replica-{id}/ports-cert.pem")));
            replica.set_env("OLLIN_PORTS_KEY", path(&format!("cluster/replica-{id}/ports-key.pem")));
        }
        if let Some(network) = self.placement.network() {
            replica.set_env("OLLIN_OUTLET_RECORD", path("outlets.jsonl"));
            // The test reaches the admin port from outside the replica's namespace.
            replica.set_env("OLLIN_ADMIN_LISTEN_ADDRESS", "0.0.0.0");
            replica.extend_prefix(network.prefix(id)?);
        }
        // The other native replicas use the default directory, so that tests cover it too.
        if self.mode == ClusterMode::DropIn || self.placement.network().is_some() {
            replica.set_env("OLLIN_ANCHOR_DIRECTORY", self.anchor_directory(id).display().to_string());
        }
        Ok(replica)
    }
}

impl Placement {
    pub(super) const fn network(&self) -> Option<&VirtualNetwork> {
        if let Self::Namespaces(network) = self { Some(network) } else { None }
    }

    /// Returns the address at which the other replicas reach replica `id`.
    pub(super) fn host(&self, id: u64) -> Ipv4Addr {
        self.network().map_or(Ipv4Addr::LOCALHOST, |_| VirtualNetwork::address(id).expect("the id is small"))
    }

    /// Returns the address at which the replicas reach L1 and its proxies.
    pub(super) fn l1_host(&self) -> Ipv4Addr {
        self.network().map_or(Ipv4Addr::LOCALHOST, |_| network::L1)
    }
}

/// Prepares a replica that uses the certificates in the `cluster` subdirectory of `directory`.
pub(crate) fn prepare_member(
    id: u64,
    directory: &Path,
    ports: ReplicaPorts,
    environment: &BTreeMap<String, String>,
) -> Result<ReplicaProcess> {
    let mut replica = ReplicaProcess::new(&program("ollin")?, id, directory, ports, environment)?.with_admin_key(ADMIN_KEY);
    replica.set_env("OLLIN_CLUSTER_DIRECTORY", directory.join("cluster").join(format!("replica-{id}")).display().to_string());
    Ok(replica)
}

/// Returns the environment variables that all replicas share. They reach the development L1 at `l1_host`.
pub(crate) fn shared_environment(facts: &DevL1Info, keystore: &Path, l1_host: Ipv4Addr) -> BTreeMap<String, String> {
    let seen = |url: &dyn std::fmt::Display| url.to_string().replace("127.0.0.1", &l1_host.to_string());
    let pairs = [
        ("KEY_STORE_DIRECTORY", keystore.display().to_string()),
        ("LOG_LEVEL", "info".to_owned()),
        ("ETHEREUM_HOSTS", seen(&facts.rpc_url)),
        ("P2P_IP", "127.0.0.1".to_owned()),
        ("REGISTRY_CONTRACT_ADDRESS", facts.registry.to_string()),
        ("L1_CHAIN_ID", facts.chain_id.to_string()),
        ("ETHEREUM_SLOT_DURATION", facts.ethereum_slot_duration.to_string()),
        ("BLOB_FILE_STORE_URLS", seen(&facts.blob_url)),
        ("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "true".to_owned()),
        ("SEQ_MIN_TX_PER_BLOCK", "0".to_owned()),
        ("TEST_ACCOUNTS", (facts.funded == FundedAccounts::TestAccounts).to_string()),
        ("P2P_MIN_TX_POOL_AGE_MS", "0".to_owned()),
        ("AZTEC_ADMIN_API_KEY_HASH", alloy::hex::encode(Sha256::digest(ADMIN_KEY))),
        ("RUST_BACKTRACE", "1".to_owned()),
    ];
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
