//! `ollin start`: builds the parts, connects them, supervises their tasks, stops them from the outside in.

use std::future::Future;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use ollin_archiver::Archiver;
use ollin_clock::Horizon;
use ollin_config::{NodeConfig, RpcConfig};
use ollin_consensus::{ClusterFile, ConsensusConfig, MemberKind, Role, SigningLog, require_unused};
use ollin_evidence::EvidenceScan;
use ollin_journal::audit_file::AuditFiles;
use ollin_journal::missed::{self, MissedFeed};
use ollin_keystore::{Keystore, OutletRecord, UnboundKeystore};
use ollin_l1::{L1, L1Error, Surroundings};
use ollin_lead::{Chain, Lead, LeadHandle, LeadParts, Reports, check_timers, signers};
use ollin_protocol::blob;
use ollin_protocol::genesis::{Genesis, GenesisSettings};
use ollin_publisher::{Publisher, PublisherConfig};
use ollin_rpc::view::{AdminConfig, L1ContractAddresses, LeadershipSection, NodeInfo, ProtocolContractAddresses, VersionHeaders};
use ollin_rpc::{AdminKey, AdminViews, NodeDescription, Views, serve_admin, serve_public};
use ollin_sequencer::{Executor, Readiness, Rehearsal, Sequencer, SequencerConfig};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::admin;
use crate::status::{Sources, StatusFeed};
use crate::transactions::{PROOFS_CHECKED, Transactions};

/// The official version that this node stands in for.
const AZTEC_VERSION: &str = "4.1.2";
/// How long one claim may take before its outcome counts as unknown.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the first look at L1 may take: another replica may need this one's vote.
const L1_WITHIN: Duration = Duration::from_secs(15);
/// Pause before an L1 that did not answer at the start is tried again.
const L1_AGAIN: Duration = Duration::from_secs(5);
/// So many times in a row it must answer before the process starts anew for it.
const L1_ANSWERS: u32 = 2;
/// So often it is said why it is still of no use.
const L1_SAID_EVERY: Duration = Duration::from_secs(60);
/// So often the recorder of metrics is told to drop what nobody asked for.
const UPKEEP_EVERY: Duration = Duration::from_secs(5);
/// How long the tasks may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// The tasks of a replica; each ends only at shutdown.
type Tasks = JoinSet<(&'static str, anyhow::Result<()>)>;

/// Why a replica ended in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// It was asked to.
    Stopped,
    /// It takes its Raft id, or does its work, as a new process: it was added to the cluster, or L1 has come back.
    StartAnew,
}

/// Runs a replica until a signal or until one of its parts fails. `http`: where its ports are served.
///
/// # Errors
/// What kept it from starting, or the part that failed.
pub(crate) async fn run(config: NodeConfig, http: Handle) -> anyhow::Result<Ended> {
    for note in &config.notes {
        tracing::warn!("{note}");
    }
    if let Some(directory) = &config.failpoints {
        tracing::warn!(directory = %directory.display(), "a test build: it stops at named points on demand");
    }
    if let Some(fault) = config.planted {
        tracing::error!(fault = fault.name(), "a test build breaks a rule on purpose: {}", fault.what());
    }
    // First of all: whatever the start waits for, an order to stop is not lost, also where this is process 1 of a container.
    let mut signals = Signals::listen()?;
    // Whoever is refused for this should hear it from here, and not from the first of its stores.
    require_unused(&config.data_directory.join("consensus"))?;
    let metrics = PrometheusBuilder::new().install_recorder().context("metrics")?;
    let outlets = config.outlet_record.as_deref().map(OutletRecord::open).transpose().context("OLLIN_OUTLET_RECORD")?;
    check_kind(&config.cluster)?;
    let keystore = config.keystore_path.as_deref().map_or_else(|| Ok(Keystore::without_keys()), Keystore::load)?;
    let key = AdminKey::resolve(config.rpc.admin_key.clone())?;
    // At once: its hash is stored, and whatever fails next must not keep the key from its owner.
    if let Some(fresh) = key.fresh() {
        announce(fresh);
    }
    let listeners = Listeners::bind(&config.rpc).await?;
    let keystore_warnings = keystore.lasting_warnings();
    let blob_setup = config.l1.as_ref().map(|_| tokio::task::spawn_blocking(blob::warm_up));
    let reached = match &config.l1 {
        Some(l1) => {
            let reached = tokio::select! {
                () = signals.stop() => return Ok(Ended::Stopped),
                reached = reach(l1) => reached?,
            };
            let warn = |reason: &String| {
                tracing::warn!(reason, "no use of L1 yet: this replica votes, and does nothing else until then");
            };
            reached.inspect_err(warn).ok()
        }
        None => None,
    };
    // Without L1 it does what a witness does, and starts anew when L1 answers: another replica may need its vote.
    let missing_l1 = config.l1.clone().filter(|_| reached.is_none());
    let engines = reached.map(|reached| Engines::open(reached, &config, keystore, outlets)).transpose()?;
    let chain = engines.as_ref().map(|engines| engines.chain.clone());
    let log = SigningLog::open(consensus_config(&config)?).await.context("the signing log")?;
    let shutdown = CancellationToken::new();
    let mut tasks = Tasks::new();
    // At once: the others must not go by what the process before this one has reported.
    let reports = Reports::new(log.clone());
    spawn(&mut tasks, "exchange of reports", ok(shutdown.clone().run_until_cancelled_owned(reports.clone().exchange())));
    if let Err(misfit) = check_timers(&log, &config.cluster.timers, &config.data_directory.join("consensus")).await {
        log.shutdown().await;
        return Err(misfit).context("the signing log");
    }
    if let Some(blob_setup) = blob_setup {
        // Loading takes seconds. This replica counts in the quorum meanwhile.
        blob_setup.await.context("the trusted setup for blobs")?;
    }

    let audit = AuditFiles::open(config.data_directory.join("audit"), log.view().cluster_id, config.cluster.replica.get())?;

    let parts = LeadParts {
        reports,
        log: log.clone(),
        chain: chain.clone(),
        is_witness: config.cluster.witness,
        data_directory: config.data_directory.clone(),
        profile: config.cluster.profile,
        timers: config.cluster.timers,
        patience: config.cluster.hand_over_patience,
    };
    let (leadership, leading) = Lead::new(parts);
    spawn(&mut tasks, "leadership", ok(leadership.run(shutdown.clone())));
    let (transactions, exchange) = chain.as_ref().map(|chain| Transactions::open(chain, &log, &config)).transpose()?.unzip();
    if let Some(exchange) = exchange {
        spawn(&mut tasks, "exchange of transactions", ok(exchange.run(shutdown.clone())));
    }
    let node = engines.as_ref().map(|engines| engines.describe());
    let (missed, readiness) = match engines.zip(transactions.as_ref()) {
        Some((engines, Transactions { executor, .. })) => {
            engines.spawn(&mut tasks, &log, executor, &config, leading.view(), &shutdown)?
        }
        None => (missed::nothing(config.cluster.replica), None),
    };
    let status = StatusFeed::start(Sources {
        log: log.clone(),
        chain: chain.clone(),
        transactions: transactions.clone(),
        readiness,
        misses_l1: missing_l1.is_some(),
        keystore_warnings,
        cluster_file: config.cluster.directory.join("cluster.json"),
        p2p: config.p2p.clone(),
        leadership: leading.view(),
    });
    spawn(&mut tasks, "audit", audit.run(log.clone(), shutdown.clone()));
    spawn(&mut tasks, "status", ok(status.feed.run(shutdown.clone())));
    let (send, receive) = mpsc::channel(4);
    let admin = admin::serve(log.clone(), chain, leading.clone(), missed, receive, shutdown.clone());
    spawn(&mut tasks, "admin", ok(admin));
    // The engines of a full replica would end too; a witness has none, and one vote less must not go unnoticed.
    spawn(&mut tasks, "signing log", ok(until_it_ends(log.role(), shutdown.clone())));
    spawn(&mut tasks, "upkeep of metrics", ok(upkeep(metrics.clone(), shutdown.clone())));
    let views = views(node.zip(transactions), &config, &metrics, status.views);
    let admin_views = AdminViews { views: views.clone(), config: admin_config(&config), key, commands: send };
    let (public_port, admin_port) = (listeners.public, listeners.admin);
    // Whatever is asked there does not keep heartbeats waiting.
    let public = served(serve_public(public_port, views, shutdown.clone()));
    tasks.spawn_on(async move { ("public port", public.await) }, &http);
    let admin = served(serve_admin(admin_port, admin_views, shutdown.clone()));
    tasks.spawn_on(async move { ("admin port", admin.await) }, &http);
    tracing::info!(replica = %config.cluster.replica, public = %config.rpc.public, admin = %config.rpc.admin, "replica started");

    let (anew, to_start_anew) = watch::channel(false);
    spawn(&mut tasks, "watch for a new start", ok(watch_for_new_start(log.admitted(), missing_l1, anew, shutdown.clone())));
    let mut ended = supervise(&mut tasks, &mut signals, to_start_anew).await;
    if ended.is_ok() && give_up_leadership(&leading, &mut tasks, &mut signals).await {
        ended = Ok(Ended::Stopped);
    }
    shutdown.cancel();
    stop(&mut tasks).await;
    log.shutdown().await;
    if matches!(ended, Ok(Ended::StartAnew)) && tokio::time::timeout(Duration::ZERO, signals.stop()).await.is_ok() {
        return Ok(Ended::Stopped);
    }
    ended
}

/// What a replica does with L1 and its keys; a witness without L1 settings has none of it.
struct Engines {
    chain: Chain,
    archiver: Archiver,
    surroundings: Surroundings,
}

impl Engines {
    fn open(
        Reached { l1, surroundings, genesis }: Reached,
        config: &NodeConfig,
        keystore: UnboundKeystore,
        outlets: Option<OutletRecord>,
    ) -> anyhow::Result<Self> {
        let keystore = keystore.bind(config.cluster.replica, l1.constants().chain_id, l1.contracts().rollup, outlets);
        let archiver = Archiver::open(&config.data_directory.join("archiver"), l1.clone(), &genesis)?;
        let chain = Chain { l1, archiver: archiver.handle(), keystore: Arc::new(keystore) };
        Ok(Self { chain, archiver, surroundings })
    }

    fn describe(&self) -> NodeDescription {
        describe(&self.chain.l1, &self.surroundings)
    }

    /// Starts all of them; what was missed is seen through the feed.
    fn spawn(
        self,
        tasks: &mut Tasks,
        log: &SigningLog,
        executor: &Executor,
        config: &NodeConfig,
        leadership: watch::Receiver<LeadershipSection>,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<(MissedFeed, Option<Readiness>)> {
        let Chain { l1, archiver, keystore } = self.chain;
        let sources = missed::Sources {
            log: log.clone(),
            l1: l1.clone(),
            archiver: archiver.clone(),
            keystore: Arc::clone(&keystore),
            leadership,
        };
        let (recorder, reports, missed) = missed::Recorder::open(sources, &config.data_directory)?;
        let engine = SequencerConfig { timetable: config.sequencer.timetable(&l1.schedule())?, claim_timeout: CLAIM_TIMEOUT };
        let (readiness, drafts) = Readiness::open(log.clone());
        let sequencer = Sequencer::new(
            log.clone(),
            Arc::clone(&keystore),
            l1.clone(),
            executor.clone(),
            readiness.clone(),
            engine,
            reports.sequencer,
        );
        let horizon = Horizon::new(log.clone(), archiver.clone(), l1.schedule());
        spawn(tasks, "slot's clock", ok(horizon.clone().run(shutdown.clone())));
        spawn(tasks, "sequencer", ok(sequencer.run(horizon, shutdown.clone())));
        spawn(tasks, "watch of remote signers", ok(signers::watch(Arc::clone(&keystore), shutdown.clone())));
        let rehearsal = Rehearsal::new(drafts, log.clone(), l1.clone(), executor.clone());
        spawn(tasks, "rehearsal", ok(rehearsal.run(shutdown.clone())));
        let engine = PublisherConfig {
            caps: config.publishing.caps,
            stall: config.publishing.stall.as_secs(),
            max_attempts: config.publishing.max_raises.saturating_add(1),
            claim_timeout: CLAIM_TIMEOUT,
        };
        let publisher = Publisher::new(log.clone(), keystore, l1.clone(), archiver.clone(), engine, reports.publisher);
        spawn(tasks, "publisher", ok(publisher.run(shutdown.clone())));
        spawn(tasks, "record of missed duties", recorder.run(shutdown.clone()));
        spawn(tasks, "archiver", ok(self.archiver.run(shutdown.clone())));
        let scan = EvidenceScan::new(log.clone(), l1, archiver);
        spawn(tasks, "scan of L1 for foreign signatures", ok(scan.run(shutdown.clone())));
        Ok((missed, Some(readiness)))
    }
}

/// The ports, taken before anything slow: a port in use is said at once.
struct Listeners {
    public: TcpListener,
    admin: TcpListener,
}

impl Listeners {
    async fn bind(config: &RpcConfig) -> anyhow::Result<Self> {
        let bind = async |address: SocketAddr, setting: &str| {
            let bound = TcpListener::bind(address).await;
            bound.with_context(|| format!("cannot listen on {address}: is another process using the port? Set {setting}"))
        };
        Ok(Self { public: bind(config.public, "AZTEC_PORT").await?, admin: bind(config.admin, "AZTEC_ADMIN_PORT").await? })
    }
}

/// L1, and what never changes about the rollup on it.
struct Reached {
    l1: L1,
    surroundings: Surroundings,
    genesis: Genesis,
}

/// Connects to L1, or says why it is of no use yet: a node that has just started may not know its chain.
///
/// # Errors
/// What waiting does not cure.
async fn reach(config: &ollin_config::L1Config) -> anyhow::Result<Result<Reached, String>> {
    let Ok(connected) = tokio::time::timeout(L1_WITHIN, connect(config)).await else {
        return Ok(Err(format!("no answer within {} s", L1_WITHIN.as_secs())));
    };
    match connected {
        Ok(reached) => Ok(Ok(reached)),
        Err(error) => match error.downcast_ref::<L1Error>() {
            Some(
                reason @ (L1Error::Unreachable(_)
                | L1Error::Rpc { .. }
                | L1Error::Malformed { .. }
                | L1Error::StillSyncing { .. }),
            ) => Ok(Err(reason.to_string())),
            Some(_) | None => Err(error),
        },
    }
}

/// Tells when the process has to become another one: because it was added to the cluster, or because L1 answers, which it had not.
async fn watch_for_new_start(
    mut admitted: watch::Receiver<bool>,
    missing_l1: Option<ollin_config::L1Config>,
    anew: watch::Sender<bool>,
    shutdown: CancellationToken,
) {
    let l1_answers = async {
        let Some(l1) = missing_l1 else { return std::future::pending().await };
        let (mut answers, mut said_at) = (0, Instant::now());
        while answers < L1_ANSWERS {
            tokio::time::sleep(L1_AGAIN).await;
            let reason = match reach(&l1).await {
                Ok(Ok(_)) => {
                    answers += 1;
                    continue;
                }
                Ok(Err(reason)) => reason,
                Err(error) => format!("{error:#}"),
            };
            answers = 0;
            if said_at.elapsed() >= L1_SAID_EVERY {
                tracing::warn!(reason, "still no use of L1");
                said_at = Instant::now();
            }
        }
        tracing::info!("L1 answers: starting anew, with it");
    };
    tokio::select! {
        () = shutdown.cancelled() => return,
        Ok(_) = admitted.wait_for(|admitted| *admitted) => {}
        () = l1_answers => {}
    }
    anew.send_replace(true);
    shutdown.cancelled().await;
}

async fn connect(config: &ollin_config::L1Config) -> anyhow::Result<Reached> {
    let l1 = L1::connect(ollin_l1::L1Config {
        rpc_urls: config.rpc_urls.clone(),
        consensus_urls: config.consensus_urls.clone(),
        blob_file_store_urls: config.blob_file_store_urls.clone(),
        registry: config.registry,
        rollup_version: config.rollup_version,
        expected_chain_id: Some(config.chain_id),
        ethereum_slot_duration: config.slot_duration_s,
        request_timeout: config.request_timeout,
    })
    .await
    .context("L1")?;
    let genesis = genesis(&l1, &config.genesis)?;
    l1.check_compatibility(&genesis).context("the rollup on L1 is not one of version 4.1.2 as this replica knows it")?;
    let (slot_s, l1_slot_s) = (l1.schedule().slot_duration, config.slot_duration_s);
    if !slot_s.is_multiple_of(l1_slot_s) {
        bail!(
            "ETHEREUM_SLOT_DURATION is {l1_slot_s} s, and a slot of the rollup, {slot_s} s, is no multiple of that: expected the time between \
             L1 blocks (1 on the development L1, 12 on Ethereum)"
        );
    }
    let surroundings = l1.surroundings().await.context("the contracts around the rollup")?;
    Ok(Reached { l1, surroundings, genesis })
}

/// The rollup's genesis where its root tells it, else the configured one, which is then refused with both roots.
fn genesis(l1: &L1, configured: &GenesisSettings) -> anyhow::Result<Genesis> {
    let Some((genesis, deployed)) = Genesis::with_root(l1.constants().genesis_archive_root, configured) else {
        return Genesis::new(configured).context("PREFUND_ADDRESSES");
    };
    if deployed != *configured {
        tracing::warn!(
            "the rollup was deployed with TEST_ACCOUNTS={}, SPONSORED_FPC={} and {} PREFUND_ADDRESSES: going by that, not by the settings",
            deployed.test_accounts,
            deployed.sponsored_fpc,
            deployed.prefund_addresses.len()
        );
    }
    Ok(genesis)
}

/// Whether this replica holds keys is said twice, by its settings and by its cluster file: a witness must not get keys by a slip, and
/// one that is counted on to act must have them.
fn check_kind(cluster: &ollin_config::ClusterConfig) -> anyhow::Result<()> {
    let path = cluster.directory.join("cluster.json");
    let file = ClusterFile::load(&path)?;
    let Some(own) = file.replica(cluster.replica) else { return Ok(()) };
    let said = if cluster.witness { MemberKind::Witness } else { MemberKind::Full };
    if own.kind != said {
        let witness = cluster.witness;
        bail!("OLLIN_WITNESS is {witness}, but replica {} is a {} replica in {}", own.id, own.kind, path.display());
    }
    Ok(())
}

fn consensus_config(config: &NodeConfig) -> anyhow::Result<ConsensusConfig> {
    let cluster = &config.cluster;
    let listen = match cluster.listen {
        Some(listen) => listen,
        None => {
            let path = cluster.directory.join("cluster.json");
            let file = ClusterFile::load(&path)?;
            let own = file.replica(cluster.replica);
            let own =
                own.with_context(|| format!("OLLIN_REPLICA_ID is {}, expected an id in {}", cluster.replica, path.display()))?;
            let port = own.address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
            let port = port.with_context(|| format!("{} in {}: no port", own.address, path.display()))?;
            SocketAddr::from((Ipv4Addr::UNSPECIFIED, port))
        }
    };
    let data_directory = config.data_directory.join("consensus");
    let mut consensus = ConsensusConfig::new(data_directory, cluster.directory.clone(), cluster.replica, listen);
    consensus.set_timers(cluster.timers);
    consensus.snapshot_every = cluster.snapshot_every;
    consensus.rules = config.rules;
    // Until its engines run it leaves leading to others.
    consensus.campaigns = config.l1.is_none();
    consensus.anchor_directory = cluster.anchor_directory.clone().or_else(ollin_consensus::default_anchor_directory);
    Ok(consensus)
}

fn views(
    node: Option<(NodeDescription, Transactions)>,
    config: &NodeConfig,
    metrics: &PrometheusHandle,
    feeds: crate::status::Feeds,
) -> Views {
    let (metrics, process) = (metrics.clone(), metrics_process::Collector::default());
    process.describe();
    let (node, chain) = node.map(|(node, transactions)| (node, transactions.api)).unzip();
    Views {
        l2_tips: feeds.l2_tips,
        cluster: feeds.cluster,
        node,
        chain,
        ready: feeds.ready,
        metrics: Arc::new(move || {
            process.collect();
            metrics.render()
        }),
        limits: config.rpc.limits,
    }
}

fn describe(l1: &L1, around: &Surroundings) -> NodeDescription {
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
        real_proofs: PROOFS_CHECKED,
    };
    NodeDescription { info: Arc::new(node_info), version }
}

fn admin_config(config: &NodeConfig) -> AdminConfig {
    AdminConfig {
        min_txs_per_block: config.sequencer.min_txs_per_block,
        build_checkpoint_if_empty: config.sequencer.build_checkpoint_if_empty,
        l1_publishing_time: config.sequencer.l1_publishing_time.as_secs(),
        attestation_propagation_time: config.sequencer.attestation_propagation_time.as_secs(),
    }
}

/// Shows a freshly made admin key, once, on standard output and never in the log.
fn announce(key: &secrecy::SecretString) {
    use secrecy::ExposeSecret;
    println!("admin API key (shown this once): {}", key.expose_secret());
}

fn spawn(tasks: &mut Tasks, name: &'static str, part: impl Future<Output = anyhow::Result<()>> + Send + 'static) {
    tasks.spawn(async move { (name, part.await) });
}

/// Samples pile up until they are rendered, which nobody may ever ask for.
async fn upkeep(metrics: PrometheusHandle, shutdown: CancellationToken) {
    while tokio::time::timeout(UPKEEP_EVERY, shutdown.cancelled()).await.is_err() {
        metrics.run_upkeep();
    }
}

/// Returns once nobody tells the role any more: Raft has panicked.
async fn until_it_ends(mut role: watch::Receiver<Role>, shutdown: CancellationToken) {
    let ended = async { while role.changed().await.is_ok() {} };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = ended => {}
    }
}

async fn ok(part: impl Future) -> anyhow::Result<()> {
    part.await;
    Ok(())
}

async fn served(server: impl Future<Output = std::io::Result<()>>) -> anyhow::Result<()> {
    Ok(server.await?)
}

/// The signals that ask for a stop.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hang_up: Signal,
}

impl Signals {
    fn listen() -> std::io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Returns at the next one, also if it came before.
    async fn stop(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => tracing::info!("SIGINT: stopping"),
            _ = self.terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = self.hang_up.recv() => tracing::info!("SIGHUP: stopping"),
        }
    }
}

/// Waits for a signal, or for a part that ends: none may end by itself.
async fn supervise(tasks: &mut Tasks, signals: &mut Signals, mut anew: watch::Receiver<bool>) -> anyhow::Result<Ended> {
    tokio::select! {
        // An order to stop counts before anything else.
        biased;
        () = signals.stop() => {}
        Ok(_) = anew.wait_for(|anew| *anew) => return Ok(Ended::StartAnew),
        ended = tasks.join_next() => match ended {
            Some(Ok((name, Ok(())))) => bail!("the {name} ended by itself"),
            Some(Ok((name, Err(error)))) => return Err(error.context(format!("the {name} failed"))),
            Some(Err(error)) => bail!("a part of the replica panicked: {error}"),
            None => bail!("no part is running"),
        },
    }
    Ok(Ended::Stopped)
}

/// The engines go on meanwhile: what they have begun is finished. A signal ends the wait; whether one came.
async fn give_up_leadership(leading: &LeadHandle, tasks: &mut Tasks, signals: &mut Signals) -> bool {
    let (_ends_anyway, anew) = watch::channel(false);
    tokio::select! {
        () = leading.stop() => false,
        ended = supervise(tasks, signals, anew) => {
            if let Err(error) = &ended {
                tracing::error!(%error, "while leadership was given up");
            }
            ended.is_ok()
        }
    }
}

async fn stop(tasks: &mut Tasks) {
    let all_stopped = async { while tasks.join_next().await.is_some() {} };
    if tokio::time::timeout(STOP_TIMEOUT, all_stopped).await.is_err() {
        tracing::warn!("some parts did not stop within {} s", STOP_TIMEOUT.as_secs());
        tasks.abort_all();
    }
}
