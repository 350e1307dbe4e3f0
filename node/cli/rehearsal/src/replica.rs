//! A cluster of one replica with the real ports and rules, which lasts for one rehearsal.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy_primitives::{Address, B256, hex};
use anyhow::{Context, Result};
use ollin_consensus::certificates::{self, NewReplica};
use ollin_consensus::{Binding, ConsensusConfig, RaftTimers, SigningLog, SupportedRules, Usage};
use ollin_drop_in::{ClaimContext, NodeTimetable, PortActivity, Ports, PortsConfig, PortsContext, SpendingLimits};
use ollin_keystore::{Keystore, SpendingLedger, TransactionCap};
use ollin_protocol::official::Family;
use ollin_protocol::units::{ReplicaId, Slot};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::invented_l1::{CHAIN_ID, CURRENT_SLOT, InventedL1, ROLLUP};
use crate::relay::RelayedPort;

pub(crate) const LOGIN: &str = "rehearsal";
const REPLICA: ReplicaId = ReplicaId::new(1);
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const ETHER_WEI: u128 = 10_u128.pow(18);
const SPENDING_LIMITS: SpendingLimits = SpendingLimits {
    transaction: TransactionCap::Hard { wei: ETHER_WEI },
    daily_fees_wei: ETHER_WEI,
    daily_fees_without_duty_wei: ETHER_WEI,
    daily_funding_wei: 0,
};

pub(crate) struct ThrowAwayReplica {
    pub(crate) log: SigningLog,
    pub(crate) keystore: Arc<Keystore>,
    pub(crate) l1: InventedL1,
    pub(crate) family: Family,
    pub(crate) attester: Address,
    pub(crate) publisher: Address,
    pub(crate) secret: String,
    pub(crate) addresses: BTreeMap<RelayedPort, SocketAddr>,
    pub(crate) activity: PortActivity,
    _ports: JoinSet<()>,
}

impl ThrowAwayReplica {
    /// Creates a cluster in the empty `log` for nodes with this schema, and waits until its ports are open.
    pub(crate) async fn start(log: &SigningLog, directory: &Path, family: Family, schema_version: i32) -> Result<Self> {
        let keystore = Arc::new(random_keystore(directory)?);
        let attester = keystore.attesters().next().context("the keystore has no attester")?.address;
        create_cluster(log, family, attester).await?;
        let publisher = keystore.node_senders(log).into_iter().next().context("the keystore has no publisher")?;
        let secret = hex::encode(rand::random::<[u8; 32]>());
        let schemas = if family.has_later_schemas() { format!("{LOGIN} {schema_version}\n") } else { String::new() };
        let [database, signer] = free_addresses()?;
        let ports = Ports::open(PortsConfig {
            listen: database.ip(),
            database_port: Some(database.port()),
            signer_port: Some(signer.port()),
            secret_file: Some(write_private(directory.join("secrets"), &format!("{LOGIN} {secret}\n"))?),
            schema_file: Some(write_private(directory.join("schemas"), &schemas)?),
            login_keys_file: None,
            certificate: None,
            key: None,
        })?;
        let l1 = InventedL1 { now_secs: SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() };
        let parts = PortsContext {
            spending: Arc::new(SpendingLedger::new(SPENDING_LIMITS)),
            l1: Arc::new(l1),
            keystore: Some(Arc::clone(&keystore)),
            allows_eth_sign: false,
            data_directory: directory.to_owned(),
        };
        let activity = ports.activity();
        let mut task = JoinSet::new();
        task.spawn(ports.run(claim_context(log, l1), parts, CancellationToken::new()));
        wait_until(|| activity.snapshot().closed_because.is_none()).await.context("its ports stay closed")?;
        let addresses = [(RelayedPort::Database, database), (RelayedPort::Signer, signer)].into();
        Ok(Self { log: log.clone(), keystore, l1, family, attester, publisher, secret, addresses, activity, _ports: task })
    }
}

pub(crate) async fn open_log(directory: &Path) -> Result<SigningLog> {
    let [listen, _] = free_addresses()?;
    let cluster = directory.join("cluster");
    certificates::create(&cluster, &[NewReplica::full(REPLICA, listen.to_string())])?;
    let config = ConsensusConfig::new(directory.join("store"), cluster.join(format!("replica-{REPLICA}")), REPLICA, listen);
    Ok(SigningLog::open(config).await?)
}

/// Waits for something that the replica does in the background. Returns `None` after [`WAIT_TIMEOUT`].
pub(crate) async fn wait_until(condition: impl Fn() -> bool) -> Option<()> {
    let poll = async {
        while !condition() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(WAIT_TIMEOUT, poll).await.ok()
}

async fn create_cluster(log: &SigningLog, family: Family, attester: Address) -> Result<()> {
    while log.rules() < SupportedRules::RELEASED.newest() {
        log.upgrade().await?;
    }
    log.drop_in().declare_family(family).await?;
    let binding = Binding { chain_id: CHAIN_ID, rollup: ROLLUP, attesters: [(attester, Usage::DropIn)].into() };
    log.create_cluster(binding, Slot::new(0)).await?;
    log.set_slot_horizon(CURRENT_SLOT);
    Ok(())
}

fn random_keystore(directory: &Path) -> Result<Keystore> {
    let key = || B256::new(rand::random());
    let file = json!({"schemaVersion": 1, "validators": [{"attester": key(), "publisher": key(), "feeRecipient": B256::ZERO}]});
    let path = write_private(directory.join("keystore.json"), &file.to_string())?;
    Ok(Keystore::load(&path)?.bind(REPLICA, CHAIN_ID, ROLLUP, None))
}

fn claim_context(log: &SigningLog, l1: InventedL1) -> ClaimContext {
    ClaimContext {
        log: log.clone(),
        timers: RaftTimers::SHARED_HOSTS,
        schedule: l1.schedule(),
        node_timetable: NodeTimetable::default(),
        current_time: Box::new(move || Some(Duration::from_secs(l1.now_secs))),
        is_time_confirmed: Box::new(|| true),
        draining: Box::new(|| false),
        has_landed: Box::new(|_, _| None),
    }
}

fn free_addresses() -> Result<[SocketAddr; 2]> {
    let first = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let second = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    Ok([first.local_addr()?, second.local_addr()?])
}

fn write_private(path: PathBuf, text: &str) -> Result<PathBuf> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?.write_all(text.as_bytes())?;
    Ok(path)
}
