//! The `ollin start` command. It builds and connects the parts of a replica, and supervises their tasks. At shutdown it drains
//! the ports for official nodes first and closes the signing log last.

mod archive;
mod engines;
mod evidence;
mod http;
mod keys;
mod log;
mod official;
mod p2p;
mod sandbox;
mod task;
mod transactions;

use std::time::Duration;

use anyhow::Context;
use ollin_admin_service::KeyAdmission;
use ollin_archive_copy::CopyStatus;
use ollin_clock::report_clock_jumps;
use ollin_config::NodeConfig;
use ollin_consensus::{SigningLog, require_unused};
use ollin_drop_in::{Ports, report_absent_ports};
use ollin_duty_monitor::audit_file::AuditFiles;
use ollin_duty_monitor::missed::DutyFeeds;
use ollin_keystore::{OutletRecord, UnboundKeystore};
use ollin_leader_policy::{ChainHandles, HealthReports, LeaderPolicy, LeaderPolicyHandle, LeaderPolicyParts};
use ollin_protocol::blob;
use ollin_rollup_connector::{ConnectedRollup, RollupConnector, RollupSource};
use ollin_status::{P2pStatusView, StatusFeed};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use engines::Engines;
use http::HttpPorts;
use official::OfficialPortsHandle;
use p2p::P2pResources;
use sandbox::SandboxFaults;
pub(crate) use task::{ShutdownReason, Signals};
use task::{Tasks, ok, spawn};

/// A replica whose signing log is open, with its settings and its tasks.
struct ReplicaRuntime {
    config: NodeConfig,
    log: SigningLog,
    tasks: Tasks,
    shutdown: CancellationToken,
}

/// The files, keys and ports that are acquired before the signing log is opened, so that a problem with them is reported at once.
struct StartupResources {
    outlets: Option<OutletRecord>,
    keystore: UnboundKeystore,
    ports: Option<Ports>,
    http: HttpPorts,
    p2p: Option<P2pResources>,
    verifier: Option<ollin_verifier::Verifier>,
}

/// The progress of the first connection to L1 at the time when the signing log is opened.
enum FirstL1Connection {
    /// Connecting to L1 was already attempted. A replica's first start does that before it creates the store, so that wrong
    /// settings leave no store behind.
    Attempted(Box<Option<ConnectedRollup>>),
    /// The connection is still to be made. A restart opens the signing log first, because the log records which rollup to read.
    Pending,
}

/// The handles needed to shut a running replica down gracefully, or to restart it.
struct ShutdownHandles {
    leading: LeaderPolicyHandle,
    serving: Option<OfficialPortsHandle>,
    restart_needed: watch::Receiver<bool>,
}

/// Runs a replica until a stop signal arrives, a restart is needed, or one of its tasks fails. `http` and `p2p` are the runtimes
/// for the HTTP ports and for the p2p network.
///
/// # Errors
/// Returns the error that prevented the start, or the error of the task that failed.
pub(crate) async fn run(config: NodeConfig, http: Handle, p2p: Option<Handle>) -> anyhow::Result<ShutdownReason> {
    log_config_warnings(&config);
    let faults = SandboxFaults::find(&config);
    open_and_run(config, http, p2p).await.map_err(|error| faults.explain(error))
}

async fn open_and_run(config: NodeConfig, http: Handle, p2p: Option<Handle>) -> anyhow::Result<ShutdownReason> {
    // Install the signal handlers first, so that no stop signal is lost while startup waits, even as process 1 of a container.
    let mut signals = Signals::listen()?;
    // Check now whether another process uses the data directory. Otherwise the error would come from whichever store is opened
    // first.
    let store = config.data_directory.join("consensus");
    require_unused(&store)?;
    log::check_kind(&config.cluster)?;
    let module = keys::start_module(&config)?;
    let keystore = tokio::select! {
        () = signals.wait() => return Ok(ShutdownReason::Stopped),
        loaded = keys::load(&config, module.as_ref()) => loaded.context("KEY_STORE_DIRECTORY cannot be used")?,
    };
    let mut resources = StartupResources {
        outlets: config.outlet_record.as_deref().map(OutletRecord::open).transpose().context("OLLIN_OUTLET_RECORD")?,
        keystore,
        http: HttpPorts::bind(&config, http).await?,
        ports: config.ports.clone().map(Ports::open).transpose().context("the ports for official nodes")?,
        p2p: config.p2p.as_ref().zip(p2p).map(|(config, runtime)| P2pResources::prepare(config, runtime)).transpose()?,
        verifier: None,
    };
    let look = if store.exists() {
        FirstL1Connection::Pending
    } else {
        tokio::select! {
            () = signals.wait() => return Ok(ShutdownReason::Stopped),
            reached = RollupConnector::reach(&config, None) => FirstL1Connection::Attempted(Box::new(reached?)),
        }
    };
    // The verifier comes after L1, so that nobody installs `bb` only to learn that the rollup runs another release.
    resources.verifier = transactions::start_verifier(&config).await?;
    let log = SigningLog::open(log::consensus_config(&config)?).await.context("the signing log")?;
    let mut replica = ReplicaRuntime { config, log, tasks: Tasks::new(), shutdown: CancellationToken::new() };
    let ended = replica.run(resources, look, &mut signals).await;
    replica.shutdown.cancel();
    task::stop(&mut replica.tasks).await;
    replica.log.shutdown().await;
    if matches!(ended, Ok(ShutdownReason::Restart)) && tokio::time::timeout(Duration::ZERO, signals.wait()).await.is_ok() {
        return Ok(ShutdownReason::Stopped);
    }
    ended
}

impl ReplicaRuntime {
    async fn run(
        &mut self,
        resources: StartupResources,
        look: FirstL1Connection,
        signals: &mut Signals,
    ) -> anyhow::Result<ShutdownReason> {
        // Start the fitness reports at once, so that the other replicas stop relying on the last report from before this
        // restart.
        let reports = HealthReports::new(self.log.clone());
        spawn(
            &mut self.tasks,
            "exchange of reports",
            ok(self.shutdown.clone().run_until_cancelled_owned(reports.clone().exchange())),
        );
        let reached = tokio::select! {
            () = signals.wait() => return Ok(ShutdownReason::Stopped),
            reached = self.prepare(look) => reached?,
        };
        let ShutdownHandles { leading, serving, restart_needed: to_start_anew } =
            self.start(resources, reached.as_ref(), reports)?;
        // Only a file with which the replica has started may replace the copy.
        if reached.is_some_and(|reached| reached.source == RollupSource::L1)
            && let Err(error) = self.config.network.save_copy()
        {
            tracing::warn!(%error, "cannot save a copy of the network's file in DATA_DIRECTORY: the next start needs the file");
        }
        let ended = task::supervise(&mut self.tasks, signals, to_start_anew).await?;
        let drained = async {
            if let Some(serving) = serving {
                serving.drain().await;
            }
        };
        let left = async { tokio::join!(leading.stop(), drained) };
        Ok(if task::wait_for_drain(left, &mut self.tasks, signals).await { ShutdownReason::Stopped } else { ended })
    }

    /// Does the slow steps of startup: connects to L1, and loads the trusted setup for blobs. The replica already counts towards
    /// the quorum during this time.
    async fn prepare(&self, look: FirstL1Connection) -> anyhow::Result<Option<ConnectedRollup>> {
        let Self { config, log, .. } = self;
        let blob_setup = (config.l1.is_some() && !config.signs_only).then(|| tokio::task::spawn_blocking(blob::warm_up));
        let reached = match look {
            FirstL1Connection::Attempted(reached) => *reached,
            FirstL1Connection::Pending => RollupConnector::reach(config, Some(log)).await?,
        };
        if let Some(blob_setup) = blob_setup {
            blob_setup.await.context("the trusted setup for blobs")?;
        }
        Ok(reached)
    }

    fn start(
        &mut self,
        resources: StartupResources,
        reached: Option<&ConnectedRollup>,
        reports: HealthReports,
    ) -> anyhow::Result<ShutdownHandles> {
        let StartupResources { outlets, keystore, ports, http, p2p, verifier } = resources;
        let is_keystore_exposed = keystore.is_exposed();
        let keys = keystore.attesters().count();
        let chain = reached.map(|reached| self.engines().follow_l1(reached, keystore, outlets, p2p.as_ref())).transpose()?;
        let leading = self.spawn_leader_policy(chain.clone(), reports.clone());
        let activity = ports.as_ref().map(Ports::activity);
        let (DutyFeeds { missed, streak, by_attester, last_duties }, building) = match &chain {
            Some(chain) => self.engines().spawn_duty_tasks(chain, (&leading, activity.clone()), p2p.as_ref(), verifier)?,
            None => (DutyFeeds::empty(), None),
        };
        let gossip = building.as_ref().and_then(|building| building.gossip.clone());
        let votes = building.as_ref().map(|building| building.votes.clone());
        let (transactions, draft_sender) = building.map(|building| (building.transactions, building.draft_sender)).unzip();
        let serving = ports.zip(chain.as_ref()).map(|(ports, chain)| self.engines().serve(ports, chain, &leading));
        let canonical = self.engines().follow_registry(chain.as_ref());
        let other_signers = self.engines().spawn_evidence_scans(chain.as_ref());
        let (new_admission_warnings, admission_warnings) = watch::channel(Vec::new());
        let archive_copy = self.engines().spawn_archive_copy(chain.as_ref());
        let to_start_anew = self.watch_for_restart(chain.clone(), archive_copy.clone());

        let Self { config, log, tasks, shutdown } = self;
        if chain.is_none() {
            spawn(tasks, "clock jumps", ok(shutdown.clone().run_until_cancelled_owned(report_clock_jumps(log.clone()))));
        }
        if activity.is_none() {
            spawn(tasks, "absent ports", ok(shutdown.clone().run_until_cancelled_owned(report_absent_ports(log.clone()))));
        }
        let status = StatusFeed::start(ollin_status::StatusSources {
            log: log.clone(),
            chain: chain.clone(),
            canonical,
            archive_copy,
            transactions: transactions.as_ref().map(transactions::Transactions::view),
            draft_sender,
            votes: votes.clone(),
            activity: activity.clone(),
            has_signer_port: config.ports.as_ref().is_some_and(|ports| ports.signer_port.is_some()),
            signs_only: config.signs_only,
            started_without_l1: config.l1.is_some() && chain.is_none(),
            is_keystore_exposed,
            other_signers,
            admission_warnings,
            cluster_file: config.cluster.directory.join("cluster.json"),
            data_directory: config.data_directory.clone(),
            certificates: ollin_status::read_certificate_dates(config),
            streak,
            by_attester,
            last_duties,
            reports,
            peering: gossip.clone().map(P2pStatusView),
            wants_p2p: p2p.is_some(),
            leadership: leading.view(),
        });
        spawn(tasks, "status", ok(status.feed.run(shutdown.clone())));
        let audit = AuditFiles::open(config.data_directory.join("audit"), log.view().cluster_id, config.cluster.replica.get())?;
        spawn(tasks, "audit", audit.run(log.clone(), shutdown.clone()));
        // Exit if Raft stops. A full replica's other tasks would fail too, but a witness has none, and its lost vote must not
        // go unnoticed.
        spawn(tasks, "signing log", ok(log::wait_until_raft_stops(log.role(), shutdown.clone())));
        let node = reached.and_then(|reached| Some(http::describe(reached.l1.as_ref()?, &reached.to_build.as_ref()?.1, config)));
        let latest_status = status.views.cluster.clone();
        let views = http.views(node.zip(transactions), gossip.clone().map(P2pStatusView), config, status.views);
        let commands = http.serve(views, (config, votes.clone()), tasks, shutdown);
        let sources = ollin_admin_service::AdminContext {
            log: log.clone(),
            chain,
            status: latest_status,
            missed,
            ports: config.ports.clone(),
            activity,
            gossip,
            votes,
        };
        let admission = KeyAdmission::new(sources.clone(), config.auto_admit, new_admission_warnings);
        spawn(tasks, "admission of keys", ok(shutdown.clone().run_until_cancelled_owned(admission.run())));
        spawn(tasks, "admin", ok(ollin_admin_service::serve(sources, leading.clone(), commands, shutdown.clone())));
        tracing::info!(
            replica = %config.cluster.replica,
            release = env!("CARGO_PKG_VERSION"),
            keys,
            public = %config.rpc.public,
            admin = %config.rpc.admin,
            "replica started"
        );
        Ok(ShutdownHandles { leading, serving, restart_needed: to_start_anew })
    }

    fn engines(&mut self) -> Engines<'_> {
        Engines { config: &self.config, log: &self.log, tasks: &mut self.tasks, shutdown: &self.shutdown }
    }

    fn spawn_leader_policy(&mut self, chain: Option<ChainHandles>, reports: HealthReports) -> LeaderPolicyHandle {
        let cluster = &self.config.cluster;
        let (leadership, leading) = LeaderPolicy::new(LeaderPolicyParts {
            reports,
            log: self.log.clone(),
            chain,
            is_witness: cluster.witness,
            data_directory: self.config.data_directory.clone(),
            profile: cluster.profile,
            timers: cluster.timers,
            safe_point_timeout: cluster.hand_over_timeout,
        });
        spawn(&mut self.tasks, "leadership", ok(leadership.run(self.shutdown.clone())));
        leading
    }

    /// Spawns a task that detects when the process must restart itself (see [`ShutdownReason::Restart`]), and returns a channel
    /// whose value then becomes true.
    fn watch_for_restart(
        &mut self,
        chain: Option<ChainHandles>,
        mut archive_copy: watch::Receiver<CopyStatus>,
    ) -> watch::Receiver<bool> {
        let (search, log, mut admitted) = (RollupConnector::of(&self.config), self.log.clone(), self.log.admitted());
        let (anew, to_start_anew) = watch::channel(false);
        let outdated = async move {
            match search {
                Some(search) => search.wait_until_restart_needed(&log, chain.as_ref()).await,
                None => std::future::pending().await,
            }
        };
        let watch = async move {
            tokio::select! {
                Ok(_) = admitted.wait_for(|admitted| *admitted) => {}
                Ok(_) = archive_copy.wait_for(|copy| copy.is_ready) => {}
                () = outdated => {}
            }
            anew.send_replace(true);
            std::future::pending::<()>().await;
        };
        spawn(&mut self.tasks, "watch for a new start", ok(self.shutdown.clone().run_until_cancelled_owned(watch)));
        to_start_anew
    }
}

fn log_config_warnings(config: &NodeConfig) {
    if let Some(summary) = &config.network.summary {
        tracing::info!("joining {summary}");
    }
    for note in config.notes.iter().chain(&config.network.warnings) {
        tracing::warn!("{note}");
    }
    if let Some(directory) = &config.failpoints {
        tracing::warn!(directory = %directory.display(), "this is a test build: it pauses at failpoints on demand");
    }
    if let Some(fault) = config.planted {
        tracing::error!(fault = fault.name(), "a test build breaks a rule on purpose: {}", fault.what());
    }
}
