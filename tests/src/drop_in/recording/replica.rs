//! One replica with the real ports, rules and default caps, on the chain and at the times of a recording.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alloy::primitives::{Address, B256};
use futures::future::{BoxFuture, ready};
use ollin_consensus::certificates::{self, NewReplica};
use ollin_consensus::{Binding, ConsensusConfig, RaftTimers, SigningLog, SupportedRules, Usage};
use ollin_drop_in::{ClaimContext, NodeTimetable, Ports, PortsConfig, PortsContext, PortsL1, database_name};
use ollin_keystore::{Keystore, SpendingLedger, SpendingLimits, TransactionCap};
use ollin_l1::{L1Error, TransactionCount, VoteContracts};
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{ReplicaId, Slot};
use serde_json::json;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::Recording;
use crate::drop_in::NodeAccess;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

const REPLICA: ReplicaId = ReplicaId::new(1);
const ETHER_WEI: u128 = 10_u128.pow(18);
const DEFAULT_LIMITS: SpendingLimits = SpendingLimits {
    transaction: TransactionCap::Default { wei: ETHER_WEI / 4 },
    daily_fees_wei: 10 * ETHER_WEI,
    daily_fees_without_duty_wei: 3 * ETHER_WEI / 100,
    daily_funding_wei: 2 * ETHER_WEI,
};

pub(super) struct ReplayReplica {
    log: SigningLog,
    chain: Arc<RecordedChain>,
    database_port: u16,
    signer_port: u16,
    _ports: JoinSet<()>,
    _directory: TempDir,
}

/// The state of L1 at the request that is being replayed.
struct RecordedChain {
    schedule: Schedule,
    votes: VoteContracts,
    ms_since_genesis: AtomicU64,
    mined_nonces: AtomicU64,
}

impl ReplayReplica {
    pub(super) async fn start(recording: &Recording) -> Self {
        let _ = ollin_http::crypto_provider().install_default();
        let directory = TempDir::new().unwrap();
        let path = |name: &str| directory.path().join(name);
        let [cluster_port, database_port, signer_port] = ollin_ports::free(3).unwrap().try_into().unwrap();
        let Recording { l1_chain_id: chain_id, rollup, genesis_time, .. } = *recording;

        let entry = json!({"attester": recording.attester, "publisher": recording.publisher, "feeRecipient": B256::ZERO});
        std::fs::write(path("keystore.json"), json!({"schemaVersion": 1, "validators": [entry]}).to_string()).unwrap();
        let keystore = Keystore::load(&path("keystore.json")).unwrap().bind(REPLICA, chain_id, rollup, None);
        let attesters = keystore.attesters().map(|entry| (entry.address, Usage::DropIn)).collect();

        let listen = (Ipv4Addr::LOCALHOST, cluster_port).into();
        certificates::create(&path("cluster"), &[NewReplica::full(REPLICA, format!("{listen}"))]).unwrap();
        let log =
            SigningLog::open(ConsensusConfig::new(path("store"), path("cluster/replica-1"), REPLICA, listen)).await.unwrap();
        while log.rules() < SupportedRules::RELEASED.newest() {
            log.upgrade().await.unwrap();
        }
        log.drop_in().declare_family(Family::V5).await.unwrap();
        log.create_cluster(Binding { chain_id, rollup, attesters }, Slot::new(0)).await.unwrap();

        let secrets = String::from_iter(["node-1", "node-2"].map(|login| format!("{login} {}\n", secret_of(login))));
        std::fs::write(path("secrets"), secrets).unwrap();
        let config = PortsConfig {
            listen: Ipv4Addr::LOCALHOST.into(),
            database_port: Some(database_port),
            signer_port: Some(signer_port),
            secret_file: Some(path("secrets")),
            schema_file: None,
            login_keys_file: None,
            certificate: None,
            key: None,
        };
        let (slot_duration, ethereum_slot_duration) = (recording.slot_seconds, recording.l1_slot_seconds);
        let chain = Arc::new(RecordedChain {
            schedule: Schedule { genesis_time, slot_duration, epoch_duration: 32, ethereum_slot_duration },
            votes: VoteContracts { governance: Some(recording.governance_proposer), slashing: Some(recording.slashing_proposer) },
            ms_since_genesis: recording.events[0].at_ms.into(),
            mined_nonces: AtomicU64::default(),
        });
        let parts = PortsContext {
            spending: Arc::new(SpendingLedger::new(DEFAULT_LIMITS)),
            l1: chain.clone(),
            keystore: Some(Arc::new(keystore)),
            allows_eth_sign: false,
            data_directory: directory.path().to_owned(),
        };
        let (ports, mut task) = (Ports::open(config).unwrap(), JoinSet::new());
        let activity = ports.activity();
        task.spawn(ports.run(claim_context(&log, Arc::clone(&chain)), parts, CancellationToken::new()));
        let replica = Self { log, chain, database_port, signer_port, _ports: task, _directory: directory };
        replica.set_time(recording.events[0].at_ms);
        until("open ports", STEP_TIMEOUT, || ready(activity.snapshot().closed_because.is_none().then_some(()))).await.unwrap();
        replica
    }

    pub(super) fn access(&self, login: &str) -> NodeAccess {
        NodeAccess {
            hosts: vec![Ipv4Addr::LOCALHOST],
            database_port: self.database_port,
            signer_port: Some(self.signer_port),
            user: login.to_owned(),
            secret: secret_of(login),
            database: database_name(&self.log.view().cluster_id),
            authority: None,
            client_name: "",
            signatures_file: None,
        }
    }

    pub(super) fn set_time(&self, ms_since_genesis: u64) {
        self.chain.ms_since_genesis.store(ms_since_genesis, Ordering::Relaxed);
        self.log.set_slot_horizon(self.chain.schedule.slot_of_next_block(self.chain.now().as_secs()).unwrap());
    }

    /// Waits until a reported signature is in the log. The replica records it in the background, and the replay skips the time for that.
    pub(super) async fn wait_for_record(&self, signature: &str) {
        let signature = Some(signature.parse().unwrap());
        let is_recorded = || self.log.drop_in().latest(64).iter().any(|(_, record)| record.signature == signature);
        until("the record of a signature", STEP_TIMEOUT, || ready(is_recorded().then_some(()))).await.unwrap();
    }

    pub(super) fn set_mined_nonces(&self, count: u64) {
        self.chain.mined_nonces.store(count, Ordering::Relaxed);
    }
}

impl RecordedChain {
    fn now(&self) -> Duration {
        Duration::from_secs(self.schedule.genesis_time) + Duration::from_millis(self.ms_since_genesis.load(Ordering::Relaxed))
    }
}

impl PortsL1 for RecordedChain {
    fn transaction_count(&self, _: Address) -> BoxFuture<'_, Result<TransactionCount, L1Error>> {
        Box::pin(ready(Ok(TransactionCount {
            count: self.mined_nonces.load(Ordering::Relaxed),
            timestamp: self.now().as_secs(),
        })))
    }

    fn gas_price_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>> {
        Box::pin(ready(Ok(1)))
    }

    fn blob_fee_wei(&self) -> BoxFuture<'_, Result<u128, L1Error>> {
        Box::pin(ready(Ok(1)))
    }

    fn paid_fee_wei(&self, _: B256) -> BoxFuture<'_, Result<Option<u128>, L1Error>> {
        Box::pin(ready(Ok(None)))
    }

    fn vote_contracts(&self, _: Address) -> VoteContracts {
        self.votes
    }

    fn refresh_vote_contracts(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }
}

fn claim_context(log: &SigningLog, chain: Arc<RecordedChain>) -> ClaimContext {
    ClaimContext {
        log: log.clone(),
        timers: RaftTimers::SHARED_HOSTS,
        schedule: chain.schedule,
        node_timetable: NodeTimetable::default(),
        current_time: Box::new(move || Some(chain.now())),
        is_time_confirmed: Box::new(|| true),
        draining: Box::new(|| false),
        has_landed: Box::new(|_, _| None),
    }
}

fn secret_of(login: &str) -> String {
    alloy::hex::encode(alloy::primitives::keccak256(login))
}
