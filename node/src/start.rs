//! `ollin start`: builds the parts, connects them, supervises their tasks, stops them from the outside in.

mod engines;
mod http;
mod log;
mod official;
mod p2p;
mod rollup;
mod task;

use std::time::Duration;

use anyhow::Context;
use ollin_config::NodeConfig;
use ollin_consensus::{SigningLog, require_unused};
use ollin_drop_in::Ports;
use ollin_journal::audit_file::AuditFiles;
use ollin_journal::missed;
use ollin_keystore::{Keystore, OutletRecord, UnboundKeystore};
use ollin_l1::RollupId;
use ollin_lead::{Chain, Lead, LeadHandle, LeadParts, Reports, check_timers};
use ollin_protocol::blob;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::admin;
use crate::p2p::Peering;
use crate::status::{self, StatusFeed};
use engines::Engines;
use http::Http;
use official::Serving;
use p2p::P2p;
use rollup::{Reached, Search};
pub(crate) use task::{Ended, Signals};
use task::{Tasks, ok, spawn};

/// A replica whose log is open.
struct Replica {
    config: NodeConfig,
    log: SigningLog,
    tasks: Tasks,
    shutdown: CancellationToken,
}

/// What is read or taken before the log is opened, so that a fault in it is said at once.
struct Equipment {
    outlets: Option<OutletRecord>,
    keystore: UnboundKeystore,
    ports: Option<Ports>,
    http: Http,
    p2p: Option<P2p>,
}

/// The first look at L1, as of the opening of the log.
enum Look {
    /// At a first start, so that wrong settings leave no store behind.
    Taken(Box<Option<Reached>>),
    /// At every other start: the log names the rollup.
    Due,
}

/// What ends a running replica in order.
struct Running {
    leading: LeadHandle,
    serving: Option<Serving>,
    to_start_anew: watch::Receiver<bool>,
}

/// Runs a replica until a signal or until one of its parts fails. `http` and `p2p` are the runtimes of its HTTP ports and of its peers.
///
/// # Errors
/// What kept it from starting, or the part that failed.
pub(crate) async fn run(config: NodeConfig, http: Handle, p2p: Option<Handle>) -> anyhow::Result<Ended> {
    warn_of(&config);
    // First of all: whatever the start waits for, an order to stop is not lost, also where this is process 1 of a container.
    let mut signals = Signals::listen()?;
    // Whoever is refused for this should hear it from here, and not from the first of its stores.
    let store = config.data_directory.join("consensus");
    require_unused(&store)?;
    log::check_kind(&config.cluster)?;
    let equipment = Equipment {
        outlets: config.outlet_record.as_deref().map(OutletRecord::open).transpose().context("OLLIN_OUTLET_RECORD")?,
        keystore: config.keystore_path.as_deref().map_or_else(|| Ok(Keystore::without_keys()), Keystore::load)?,
        http: Http::bind(&config, http).await?,
        ports: config.ports.clone().map(Ports::open).transpose().context("the ports for official nodes")?,
        p2p: config.p2p.as_ref().zip(p2p).map(|(config, runtime)| P2p::prepare(config, runtime)).transpose()?,
    };
    let look = if store.exists() {
        Look::Due
    } else {
        tokio::select! {
            () = signals.stop() => return Ok(Ended::Stopped),
            reached = Search::reach(&config, None) => Look::Taken(Box::new(reached?)),
        }
    };
    let log = SigningLog::open(log::consensus_config(&config)?).await.context("the signing log")?;
    let mut replica = Replica { config, log, tasks: Tasks::new(), shutdown: CancellationToken::new() };
    let ended = replica.run(equipment, look, &mut signals).await;
    replica.shutdown.cancel();
    task::stop(&mut replica.tasks).await;
    replica.log.shutdown().await;
    if matches!(ended, Ok(Ended::StartAnew)) && tokio::time::timeout(Duration::ZERO, signals.stop()).await.is_ok() {
        return Ok(Ended::Stopped);
    }
    ended
}

impl Replica {
    async fn run(&mut self, equipment: Equipment, look: Look, signals: &mut Signals) -> anyhow::Result<Ended> {
        // At once: the others must not go by what the process before this one has reported.
        let reports = Reports::new(self.log.clone());
        spawn(
            &mut self.tasks,
            "exchange of reports",
            ok(self.shutdown.clone().run_until_cancelled_owned(reports.clone().exchange())),
        );
        let reached = tokio::select! {
            () = signals.stop() => return Ok(Ended::Stopped),
            reached = self.prepare(look) => reached?,
        };
        let Running { leading, serving, to_start_anew } = self.start(equipment, reached.as_ref(), reports)?;
        let ended = task::supervise(&mut self.tasks, signals, to_start_anew).await?;
        let drained = async {
            if let Some(serving) = serving {
                serving.drain().await;
            }
        };
        let left = async { tokio::join!(leading.stop(), drained) };
        Ok(if task::leave(left, &mut self.tasks, signals).await { Ended::Stopped } else { ended })
    }

    /// All that takes time. This replica counts in the quorum meanwhile.
    async fn prepare(&self, look: Look) -> anyhow::Result<Option<Reached>> {
        let Self { config, log, .. } = self;
        let blob_setup = (config.l1.is_some() && !config.signs_only).then(|| tokio::task::spawn_blocking(blob::warm_up));
        let reached = match look {
            Look::Taken(reached) => *reached,
            Look::Due => Search::reach(config, Some(log)).await?,
        };
        check_timers(log, &config.cluster.timers, &config.data_directory.join("consensus")).await.context("the signing log")?;
        if let Some(blob_setup) = blob_setup {
            blob_setup.await.context("the trusted setup for blobs")?;
        }
        Ok(reached)
    }

    fn start(&mut self, equipment: Equipment, reached: Option<&Reached>, reports: Reports) -> anyhow::Result<Running> {
        let Equipment { outlets, keystore, ports, http, p2p } = equipment;
        let keystore_warnings = keystore.lasting_warnings();
        let chain = reached.map(|reached| self.engines().follow(reached, keystore, outlets, p2p.as_ref())).transpose()?;
        let leading = self.lead(chain.clone(), reports);
        let (missed, building) = match &chain {
            Some(chain) => self.engines().work(chain, &leading, p2p.as_ref())?,
            None => (missed::nothing(self.log.replica()), None),
        };
        let gossip = building.as_ref().and_then(|building| building.gossip.clone());
        let (transactions, readiness) = building.map(|building| (building.transactions, building.readiness)).unzip();
        let activity = ports.as_ref().map(Ports::activity);
        let serving = ports
            .zip(chain.as_ref())
            .zip(reached)
            .map(|((ports, chain), reached)| self.engines().serve(ports, chain, reached.votes, &leading));
        let to_start_anew = self.watch_for_new_start(chain.as_ref().map(|chain| chain.outline.rollup()));

        let Self { config, log, tasks, shutdown } = self;
        let status = StatusFeed::start(status::Sources {
            log: log.clone(),
            chain: chain.clone(),
            transactions: transactions.clone(),
            readiness,
            activity,
            signs_only: config.signs_only,
            misses_l1: config.l1.is_some() && chain.is_none(),
            keystore_warnings,
            cluster_file: config.cluster.directory.join("cluster.json"),
            peering: gossip.clone().map(Peering),
            wants_p2p: p2p.is_some(),
            leadership: leading.view(),
        });
        spawn(tasks, "status", ok(status.feed.run(shutdown.clone())));
        let audit = AuditFiles::open(config.data_directory.join("audit"), log.view().cluster_id, config.cluster.replica.get())?;
        spawn(tasks, "audit", audit.run(log.clone(), shutdown.clone()));
        // The engines of a full replica would end too; a witness has none, and one vote less must not go unnoticed.
        spawn(tasks, "signing log", ok(log::until_it_ends(log.role(), shutdown.clone())));
        let node = reached.and_then(|reached| Some(http::describe(reached.l1.as_ref()?, &reached.to_build.as_ref()?.1)));
        let views = http.views(node.zip(transactions), gossip.clone().map(Peering), config, status.views);
        let commands = http.serve(views, config, tasks, shutdown);
        let sources = admin::Sources { log: log.clone(), chain, missed, ports: config.ports.clone(), gossip };
        spawn(tasks, "admin", ok(admin::serve(sources, leading.clone(), commands, shutdown.clone())));
        tracing::info!(replica = %config.cluster.replica, public = %config.rpc.public, admin = %config.rpc.admin, "replica started");
        Ok(Running { leading, serving, to_start_anew })
    }

    fn engines(&mut self) -> Engines<'_> {
        Engines { config: &self.config, log: &self.log, tasks: &mut self.tasks, shutdown: &self.shutdown }
    }

    fn lead(&mut self, chain: Option<Chain>, reports: Reports) -> LeadHandle {
        let cluster = &self.config.cluster;
        let (leadership, leading) = Lead::new(LeadParts {
            reports,
            log: self.log.clone(),
            chain,
            is_witness: cluster.witness,
            data_directory: self.config.data_directory.clone(),
            profile: cluster.profile,
            timers: cluster.timers,
            patience: cluster.hand_over_patience,
        });
        spawn(&mut self.tasks, "leadership", ok(leadership.run(self.shutdown.clone())));
        leading
    }

    /// Tells when the process has to become another one: see [`Ended::StartAnew`].
    fn watch_for_new_start(&mut self, read: Option<RollupId>) -> watch::Receiver<bool> {
        let (search, log, mut admitted) = (Search::of(&self.config), self.log.clone(), self.log.admitted());
        let (anew, to_start_anew) = watch::channel(false);
        let outdated = async move {
            match search {
                Some(search) => search.until_outdated(&log, read).await,
                None => std::future::pending().await,
            }
        };
        let watch = async move {
            tokio::select! {
                Ok(_) = admitted.wait_for(|admitted| *admitted) => {}
                () = outdated => {}
            }
            anew.send_replace(true);
            std::future::pending::<()>().await;
        };
        spawn(&mut self.tasks, "watch for a new start", ok(self.shutdown.clone().run_until_cancelled_owned(watch)));
        to_start_anew
    }
}

fn warn_of(config: &NodeConfig) {
    for note in &config.notes {
        tracing::warn!("{note}");
    }
    if let Some(directory) = &config.failpoints {
        tracing::warn!(directory = %directory.display(), "a test build: it stops at named points on demand");
    }
    if let Some(fault) = config.planted {
        tracing::error!(fault = fault.name(), "a test build breaks a rule on purpose: {}", fault.what());
    }
}
