//! Runs an official Aztec 4.1.2 node. Unless it is given p2p peers, it gets its data only from L1 and the blob store.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ollin_dev_l1::{DevL1Info, FundedAccounts};
use serde_json::{Value, json};

use crate::child::{Child, ProcessSpec};
use crate::port;
use crate::rpc::Rpc;
use crate::wait::until;

/// The time allowed for an official node to become ready. It takes 11-20 s on two idle cores.
const READY_TIMEOUT: Duration = Duration::from_secs(180);
/// The p2p settings for an official node or replica whose peers are all on the loopback address.
pub(crate) const LOOPBACK_P2P_SETTINGS: [(&str, &str); 4] =
    [("P2P_ENABLED", "true"), ("P2P_PEER_CHECK_INTERVAL_MS", "1000"), ("P2P_IP", "127.0.0.1"), ("P2P_LISTEN_ADDR", "127.0.0.1")];

#[derive(Debug)]
pub struct OfficialNodeProcess {
    child: Child,
    rpc: Rpc,
    admin: Rpc,
}

/// The way in which an official node joins the p2p network.
#[derive(Clone, Copy, Debug)]
pub enum PeerDiscovery<'a> {
    /// The node runs with p2p disabled.
    None,
    /// The node has no bootstrap node, and waits for peers to connect to it.
    Listen,
    /// The node discovers peers through the bootstrap node with this node record (ENR).
    Bootstrap(&'a str),
}

impl OfficialNodeProcess {
    /// Starts an official node that only syncs the chain, with its files in `directory`.
    ///
    /// # Errors
    /// When the node cannot be started or is not ready in time.
    pub async fn follower(facts: &DevL1Info, directory: &Path) -> Result<Self> {
        Self::start(recipe(facts, directory)?).await
    }

    /// Starts an official node that syncs the chain and also collects statistics on validators.
    ///
    /// # Errors
    /// As [`Self::follower`].
    pub async fn sentinel(facts: &DevL1Info, directory: &Path) -> Result<Self> {
        let mut recipe = recipe(facts, directory)?;
        recipe.environment.insert("SENTINEL_ENABLED".to_owned(), "true".to_owned());
        Self::start(recipe).await
    }

    /// Starts an official node that syncs the chain and verifies proofs with the program `bb`. It gets a copy of the setup points in
    /// the folder `points`, so that it downloads none.
    ///
    /// # Errors
    /// As [`Self::follower`].
    pub async fn verifying_follower(facts: &DevL1Info, directory: &Path, bb: &str, points: &Path) -> Result<Self> {
        let mut recipe = recipe(facts, directory)?;
        crate::backup::copy(points, &directory.join("crs"))?;
        let below = |name: &str| directory.join(name).display().to_string();
        let settings = [
            ("DEBUG_FORCE_TX_PROOF_VERIFICATION", "true".to_owned()),
            ("BB_BINARY_PATH", bb.to_owned()),
            ("BB_WORKING_DIRECTORY", below("bb-work")),
            ("CRS_PATH", below("crs")),
        ];
        recipe.environment.extend(settings.map(|(name, value)| (name.to_owned(), value)));
        Self::start(recipe).await
    }

    /// Starts an official sequencer that uses the first validator's key and builds several blocks in each slot.
    ///
    /// # Errors
    /// As [`Self::follower`].
    pub async fn sequencer(facts: &DevL1Info, directory: &Path) -> Result<Self> {
        let key = facts.validators.first().context("the development L1 names no validator")?.private_key.to_string();
        let mut recipe = recipe(facts, directory)?;
        recipe.arguments.push("--sequencer".into());
        let settings = [
            ("VALIDATOR_PRIVATE_KEYS", key.as_str()),
            ("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "true"),
            ("SEQ_BLOCK_DURATION_MS", "2000"),
            ("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "3"),
            ("P2P_MIN_TX_POOL_AGE_MS", "0"),
        ];
        recipe.environment.extend(settings.map(|(name, value)| (name.to_owned(), value.to_owned())));
        Self::start(recipe).await
    }

    /// Starts an official sequencer that loads its keys from the directory `keystore`.
    ///
    /// # Errors
    /// As [`Self::follower`].
    pub async fn with_keystore(facts: &DevL1Info, directory: &Path, keystore: &str) -> Result<Self> {
        let mut recipe = recipe(facts, directory)?;
        recipe.arguments.push("--sequencer".into());
        recipe.environment.insert("KEY_STORE_DIRECTORY".to_owned(), keystore.to_owned());
        Self::start(recipe).await
    }

    /// Starts an official validator that, as on mainnet, wants a transaction in each block but builds empty checkpoints too. The
    /// environment variables in `signing` configure how it signs.
    ///
    /// # Errors
    /// As [`Self::follower`].
    pub async fn validator(
        facts: &DevL1Info,
        directory: &Path,
        signing: BTreeMap<String, String>,
        peers: PeerDiscovery<'_>,
    ) -> Result<Self> {
        let mut recipe = recipe(facts, directory)?;
        recipe.arguments.push("--sequencer".into());
        let mut settings =
            vec![("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "true"), ("SEQ_MIN_TX_PER_BLOCK", "1"), ("P2P_MIN_TX_POOL_AGE_MS", "0")];
        if !matches!(peers, PeerDiscovery::None) {
            settings.extend(LOOPBACK_P2P_SETTINGS);
        }
        if let PeerDiscovery::Bootstrap(record) = peers {
            settings.push(("BOOTSTRAP_NODES", record));
        }
        recipe.environment.extend(settings.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).chain(signing));
        Self::start(recipe).await
    }

    /// Starts an official node with p2p enabled and the additional `settings`. It runs as a validator if `settings` contains
    /// validator keys.
    ///
    /// # Errors
    /// As [`Self::follower`].
    pub async fn peer(facts: &DevL1Info, directory: &Path, settings: BTreeMap<String, String>) -> Result<Self> {
        if settings.contains_key("VALIDATOR_PRIVATE_KEYS") {
            return Self::validator(facts, directory, settings, PeerDiscovery::Listen).await;
        }
        let mut recipe = recipe(facts, directory)?;
        recipe
            .environment
            .extend(LOOPBACK_P2P_SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter().chain(settings));
        Self::start(recipe).await
    }

    async fn start(recipe: ProcessSpec) -> Result<Self> {
        let rpc = Rpc::new(format!("http://127.0.0.1:{}", recipe.environment["AZTEC_PORT"]))?;
        let admin = rpc.at(format!("http://127.0.0.1:{}", recipe.environment["AZTEC_ADMIN_PORT"])).with_long_timeout();
        let mut node = Self { child: Child::start(recipe)?, rpc, admin };
        node.wait_ready().await?;
        Ok(node)
    }

    /// Returns the block number of the node's checkpointed tip.
    ///
    /// # Errors
    /// When the node does not respond.
    pub async fn height(&self) -> Result<u64> {
        let tips: Value = self.rpc.call("node_getL2Tips", json!([])).await?;
        tips.pointer("/checkpointed/block/number").and_then(Value::as_u64).context("tips without a checkpointed block")
    }

    /// Waits until the node's checkpointed tip has reached block `height`.
    ///
    /// # Errors
    /// When the tip does not reach it within `max_wait`.
    pub async fn wait_for_height(&self, height: u64, max_wait: Duration) -> Result<()> {
        let look = || async { self.height().await.ok().filter(|own| *own >= height).map(|_| ()) };
        let waited = until(format!("the official node at height {height}"), max_wait, look).await;
        waited.map_err(|fault| anyhow::Error::new(fault).context(self.child.tail(15)))
    }

    /// Returns the slashable offences that the node has detected. These include duplicate proposals and attestations, although
    /// their default penalty is 0.
    ///
    /// Source: npm @aztec/validator-client 4.1.2, `src/validator.ts`; @aztec/slasher, `src/slash_offenses_collector.ts`.
    ///
    /// # Errors
    /// When it does not answer.
    pub async fn offences(&self) -> Result<Vec<Value>> {
        self.admin.call("nodeAdmin_getSlashOffenses", json!(["all"])).await.with_context(|| self.child.tail(15))
    }

    /// Returns a client for the node's public JSON-RPC port, with a long timeout.
    pub fn rpc(&self) -> Rpc {
        self.rpc.with_long_timeout()
    }

    /// Returns a client for the node's admin port.
    pub fn admin(&self) -> Rpc {
        self.admin.clone()
    }

    pub fn log(&self) -> &Path {
        self.child.log()
    }

    pub fn pid(&self) -> u32 {
        self.child.pid()
    }

    async fn wait_ready(&mut self) -> Result<()> {
        let Self { child, rpc, .. } = self;
        let look = || {
            let ended = child.exit_status();
            let rpc = rpc.clone();
            async move {
                if ended.is_some() {
                    return Some(false);
                }
                rpc.call::<bool>("node_isReady", json!([])).await.ok().filter(|ready| *ready)
            }
        };
        let ready = until("the official node is ready", READY_TIMEOUT, look).await;
        match ready {
            Ok(true) => Ok(()),
            Ok(false) => bail!("the official node ended:\n{}", child.tail(20)),
            Err(fault) => Err(anyhow::Error::new(fault).context(child.tail(20))),
        }
    }
}

/// Returns the settings that divide the rollup's slots as on mainnet, where a block takes a twelfth of a slot and L1 gets half.
///
/// A node of 4.1.2 builds no empty checkpoint if a block has less than two seconds. Slots under 24 s therefore get blocks of two
/// seconds, and leave a quarter of the slot to L1.
pub fn mainnet_timetable(facts: &DevL1Info) -> [(&'static str, String); 2] {
    let slot_s = facts.slot_duration;
    let (block_s, publishing_s) = if slot_s < 24 { (2, slot_s / 4) } else { (slot_s / 12, slot_s / 2) };
    [("SEQ_BLOCK_DURATION_MS", block_s * 1000), ("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", publishing_s)]
        .map(|(name, value)| (name, value.to_string()))
}

/// Returns the path of the script that launches official software. It comes from `OLLIN_OFFICIAL_NODE`, which `tests/run` sets.
///
/// # Errors
/// When the variable is not set. A test that needs an official node then fails instead of being skipped.
pub fn launcher_path() -> Result<PathBuf> {
    let path =
        std::env::var_os("OLLIN_OFFICIAL_NODE").context("OLLIN_OFFICIAL_NODE is not set: see deploy/setup/official-node")?;
    Ok(PathBuf::from(path))
}

fn recipe(facts: &DevL1Info, directory: &Path) -> Result<ProcessSpec> {
    std::fs::create_dir_all(directory)?;
    Ok(ProcessSpec {
        name: "official node".into(),
        program: launcher_path()?,
        arguments: ["start", "--node", "--archiver", "--network", "local"].into_iter().map(Into::into).collect(),
        environment: environment(facts, &port::free(3)?, directory),
        log: directory.join("log"),
    })
}

/// Returns the environment variables that an official node needs to run on the development L1. The set was found by trial and
/// error. See also the official node's documentation and `deploy/setup/official-node`.
pub(crate) fn environment(facts: &DevL1Info, ports: &[u16], directory: &Path) -> BTreeMap<String, String> {
    let pairs = [
        ("ETHEREUM_HOSTS", facts.rpc_url.to_string()),
        ("L1_CHAIN_ID", facts.chain_id.to_string()),
        ("REGISTRY_CONTRACT_ADDRESS", facts.registry.to_string()),
        ("AZTEC_SLOT_DURATION", facts.slot_duration.to_string()),
        ("AZTEC_EPOCH_DURATION", facts.epoch_duration.to_string()),
        ("AZTEC_TARGET_COMMITTEE_SIZE", facts.committee_size.to_string()),
        ("ETHEREUM_SLOT_DURATION", facts.ethereum_slot_duration.to_string()),
        ("PROVER_REAL_PROOFS", "false".to_owned()),
        ("TEST_ACCOUNTS", (facts.funded == FundedAccounts::TestAccounts).to_string()),
        ("P2P_ENABLED", "false".to_owned()),
        ("AZTEC_PORT", ports[0].to_string()),
        ("AZTEC_ADMIN_PORT", ports[1].to_string()),
        ("P2P_PORT", ports[2].to_string()),
        ("AZTEC_DISABLE_ADMIN_API_KEY", "true".to_owned()),
        ("DATA_DIRECTORY", directory.join("data").display().to_string()),
        ("BLOB_FILE_STORE_URLS", facts.blob_url.to_string()),
        ("SYNC_MODE", "full".to_owned()),
        ("ENABLE_VERSION_CHECK", "false".to_owned()),
        ("LOG_LEVEL", "info".to_owned()),
    ];
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
