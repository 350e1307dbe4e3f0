//! Binds and serves the two HTTP ports: the public port and the admin port.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use metrics_exporter_prometheus::PrometheusHandle;
use ollin_config::NodeConfig;
use ollin_judgement::Facts;
use ollin_l1::{L1, RelatedContracts};
use ollin_rpc::{AdminKey, AdminViews, NodeDescription, P2pView, ReaderKeys, Views, serve_admin, serve_public};
use ollin_schema::AdminCommand;
use ollin_schema::view::{AdminConfig, L1ContractAddresses, NodeInfo, ProtocolContractAddresses, VersionHeaders};
use ollin_status::{Feeds, P2pStatusView};
use ollin_telemetry::metric;
use ollin_votes::Votes;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::task::{Tasks, ok, spawn};
use super::transactions::Transactions;

/// The version of the official node that this node reports to clients.
const AZTEC_VERSION: &str = "4.1.2";
/// The interval at which the metrics recorder drains the samples that no scrape has collected.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The listeners of the public port and the admin port. They are bound before any slow startup step, so that a port in use is
/// reported at once.
pub(super) struct HttpPorts {
    public: TcpListener,
    admin: TcpListener,
    key: AdminKey,
    metrics: PrometheusHandle,
    /// The separate runtime that serves both ports, so that HTTP requests cannot delay Raft's heartbeats.
    runtime: Handle,
}

impl HttpPorts {
    pub(super) async fn bind(config: &NodeConfig, runtime: Handle) -> anyhow::Result<Self> {
        let metrics = metric::install_recorder(metric::REPLICA).context("metrics")?;
        ollin_telemetry::register_alert_metrics(config);
        let key = AdminKey::resolve(config.rpc.admin_key.clone())?;
        if let Some(file) = key.new_key_file() {
            tracing::info!(file = %file.display(), "a new admin key was written to a private file: give it with --api-key-file");
        }
        let bind = async |address: SocketAddr, setting: &str| {
            let bound = TcpListener::bind(address).await;
            bound.with_context(|| format!("cannot listen on {address}: is another process using the port? Set {setting}"))
        };
        let (public, admin) = (bind(config.rpc.public, "AZTEC_PORT").await?, bind(config.rpc.admin, "AZTEC_ADMIN_PORT").await?);
        Ok(Self { public, admin, key, metrics, runtime })
    }

    /// Collects the data sources from which both HTTP ports answer requests.
    pub(super) fn views(
        &self,
        node: Option<(NodeDescription, Transactions)>,
        peering: Option<P2pStatusView>,
        config: &NodeConfig,
        feeds: Feeds,
    ) -> Views {
        let (metrics, process) = (self.metrics.clone(), metrics_process::Collector::default());
        process.describe();
        let (node, chain) = node.map(|(node, transactions)| (node, transactions.api)).unzip();
        let status = feeds.cluster.clone();
        let attesters = feeds.attesters.clone();
        Views {
            l2_tips: feeds.l2_tips,
            cluster: feeds.cluster,
            node,
            chain,
            p2p: peering.map(|peering| Arc::new(peering) as Arc<dyn P2pView>),
            ready: feeds.ready,
            unready_because: Arc::new(move || {
                Facts::of(&status.borrow()).unready_because().into_iter().map(str::to_owned).collect()
            }),
            metrics: Arc::new(move || {
                process.collect();
                ollin_telemetry::collect_metrics();
                metrics.render() + &feeds.gauges.render()
            }),
            attester_metrics: Arc::new(move || feeds.attesters.render_metrics()),
            attester_list: Arc::new(move || attesters.list()),
            limits: config.rpc.limits,
        }
    }

    /// Spawns the servers of both ports, which run until `shutdown`. Returns the channel of the commands that arrive on the admin
    /// port.
    pub(super) fn serve(
        self,
        views: Views,
        (config, votes): (&NodeConfig, Option<Votes>),
        tasks: &mut Tasks,
        shutdown: &CancellationToken,
    ) -> mpsc::Receiver<AdminCommand> {
        let (send, commands) = mpsc::channel(4);
        let keys = ReaderKeys { metrics: config.rpc.metrics_key, admin: self.key.hash() };
        let admin_views = AdminViews { views: views.clone(), config: admin_config(config, votes), key: self.key, commands: send };
        let public = serve_public(self.public, views, keys, shutdown.clone());
        tasks.spawn_on(async move { ("public port", ok(public).await) }, &self.runtime);
        let admin = serve_admin(self.admin, admin_views, shutdown.clone());
        tasks.spawn_on(async move { ("admin port", ok(admin).await) }, &self.runtime);
        spawn(tasks, "upkeep of metrics", ok(upkeep(self.metrics, shutdown.clone())));
        commands
    }
}

pub(super) fn describe(l1: &L1, around: &RelatedContracts, config: &NodeConfig) -> NodeDescription {
    let (constants, contracts) = (l1.constants(), l1.contracts());
    let version = VersionHeaders {
        package_version: AZTEC_VERSION.to_owned(),
        l1_chain_id: constants.chain_id,
        l1_rollup_address: contracts.rollup,
        rollup_version: constants.rollup_version,
        l2_protocol_contracts_hash: constants.protocol_contracts_hash.to_word(),
        l2_circuits_vk_tree_root: constants.vk_tree_root.to_word(),
    };
    let node_info = NodeInfo {
        node_version: AZTEC_VERSION.to_owned(),
        l1_chain_id: constants.chain_id,
        rollup_version: constants.rollup_version,
        enr: None,
        l1_contract_addresses: L1ContractAddresses {
            registry_address: contracts.registry,
            rollup_address: contracts.rollup,
            inbox_address: contracts.inbox,
            outbox_address: contracts.outbox,
            fee_juice_address: around.fee_asset,
            staking_asset_address: around.staking_asset,
            fee_juice_portal_address: around.fee_asset_portal,
            coin_issuer_address: around.coin_issuer,
            reward_distributor_address: around.reward_distributor,
            governance_proposer_address: around.governance_proposer,
            governance_address: around.governance,
            gse_address: Some(around.gse),
            ..L1ContractAddresses::default()
        },
        protocol_contract_addresses: ProtocolContractAddresses::default(),
        real_proofs: config.proofs.as_ref().is_some_and(|proofs| proofs.is_announced),
    };
    NodeDescription { info: Arc::new(node_info), version }
}

/// Returns the function that answers `nodeAdmin_getConfig`. Only the vote policy can change while the replica runs.
fn admin_config(config: &NodeConfig, votes: Option<Votes>) -> Arc<dyn Fn() -> AdminConfig + Send + Sync> {
    let fixed = AdminConfig {
        min_txs_per_block: config.sequencer.min_txs_per_block,
        build_checkpoint_if_empty: config.sequencer.build_checkpoint_if_empty,
        l1_publishing_time: config.sequencer.l1_publishing_time.as_secs(),
        attestation_propagation_time: config.sequencer.attestation_propagation_time.as_secs(),
        real_proofs: config.proofs.as_ref().is_some_and(|proofs| proofs.is_announced),
        ..AdminConfig::default()
    };
    Arc::new(move || {
        let policy = votes.as_ref().map(Votes::policy).unwrap_or_default();
        AdminConfig {
            governance_proposer_payload: policy.governance_payload,
            slash_validators_always: policy.slash_always.unwrap_or_default(),
            slash_validators_never: policy.slash_never.unwrap_or_default(),
            ..fixed.clone()
        }
    })
}

/// Drains the metrics recorder's samples periodically until `shutdown`. Without this they would pile up if the metrics were never
/// scraped.
async fn upkeep(metrics: PrometheusHandle, shutdown: CancellationToken) {
    while tokio::time::timeout(UPKEEP_INTERVAL, shutdown.cancelled()).await.is_err() {
        metrics.run_upkeep();
    }
}
