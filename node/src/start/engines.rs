//! Starts the tasks that use L1 and the keys, such as the archiver, the sequencer and the publisher. A witness without L1
//! settings runs none of them.

use std::sync::Arc;
use std::time::Duration;

use ollin_archiver::{Archiver, ArchiverHandle};
use ollin_builder::BlockPolicy;
use ollin_clock::{HeadFeed, HorizonUpdater, Retention};
use ollin_config::NodeConfig;
use ollin_consensus::SigningLog;
use ollin_doppelganger::SignerSearch;
use ollin_drop_in::PortActivity;
use ollin_duty_monitor::missed::{self, DutyFeeds};
use ollin_gossip::Gossip;
use ollin_keystore::{OutletRecord, UnboundKeystore};
use ollin_l1::L1;
use ollin_leader_policy::{ChainHandles, LandingReports, LeaderPolicyHandle, signers};
use ollin_publisher::{Publisher, PublisherConfig};
use ollin_rollup_connector::{CanonicalRollup, ConnectedRollup, RegistryFollower, RollupSource, ServedRollupsUpdater};
use ollin_sequencer::{DraftExecutor, DraftSender, ProposerConfig, Sequencer};
use ollin_validator::{AttestationSigner, Validator};
use ollin_verifier::Verifier;
use ollin_votes::Votes;
use tokio::sync::{SetOnce, watch};
use tokio_util::sync::CancellationToken;

use super::p2p::P2pResources;
use super::task::{Tasks, ok, spawn};
use super::transactions::Transactions;

/// The time allowed for one claim in a quick cluster, which the pace stretches. After that its outcome counts as unknown.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);

/// The context for spawning the tasks that use L1 and the keys.
pub(super) struct Engines<'a> {
    pub(super) config: &'a NodeConfig,
    pub(super) log: &'a SigningLog,
    pub(super) tasks: &'a mut Tasks,
    pub(super) shutdown: &'a CancellationToken,
}

/// The handles that exist only on a replica that builds blocks. The task that gathers the replica's status reads from them.
pub(super) struct BlockBuildingHandles {
    pub(super) transactions: Transactions,
    pub(super) draft_sender: DraftSender,
    pub(super) votes: Votes,
    /// The gossip handle, or `None` if p2p is off.
    pub(super) gossip: Option<Gossip>,
}

impl Engines<'_> {
    /// Starts following L1, and returns the handles to L1 and the keystore. A replica that builds blocks runs the archiver, while
    /// a drop-in replica just follows L1's head.
    pub(super) fn follow_l1(
        &mut self,
        reached: &ConnectedRollup,
        mut keystore: UnboundKeystore,
        outlets: Option<OutletRecord>,
        p2p: Option<&P2pResources>,
    ) -> anyhow::Result<ChainHandles> {
        let Self { config, log, ref mut tasks, shutdown } = *self;
        let (basics, l1) = (reached.basics.clone(), reached.l1.clone());
        let (head, archiver) = if let (Some(l1), Some((genesis, _))) = (&l1, &reached.to_build) {
            let directory = config.data_directory.join("archiver");
            ollin_archive_copy::install_checked_copy(&directory);
            let archiver = Archiver::open_with_cache(&directory, l1.clone(), genesis, config.archive_cache_bytes)?
                .with_disk_reserve(config.archive_limits.reserve);
            let handle = archiver.handle();
            spawn(tasks, "archiver", ok(archiver.run(shutdown.clone())));
            (HeadFeed::from(handle.clone()), Some(handle))
        } else {
            (HeadFeed::from(basics.follower().subscribe()), None)
        };
        let horizon = match reached.source {
            RollupSource::L1 => HorizonUpdater::new(log.clone(), basics.clone()),
            RollupSource::Log => HorizonUpdater::with_stored_schedule(log.clone(), basics.clone()),
        };
        spawn(tasks, "slot's clock", ok(horizon.clone().run(shutdown.clone())));
        let reloader = keystore.take_reloader();
        let keystore =
            Arc::new(keystore.bind(config.cluster.replica, basics.rollup().chain_id, basics.rollup().address, outlets));
        if let Some(reloader) = reloader {
            let reloads = shutdown.clone().run_until_cancelled_owned(reloader.run(Arc::clone(&keystore)));
            spawn(tasks, "reload of the keystore", async move { Ok(reloads.await.unwrap_or(Ok(()))?) });
        }
        let served = ServedRollupsUpdater::new(config, log.clone(), reached);
        let rollups = served.rollups();
        spawn(tasks, "list of rollups", ok(shutdown.clone().run_until_cancelled_owned(served.run(horizon.clone()))));
        let clock = horizon.clone();
        let signers = SignerSearch::new(move || clock.advance());
        spawn(tasks, "search for other signers", ok(shutdown.clone().run_until_cancelled_owned(signers.clone().run())));
        Ok(ChainHandles {
            rollup: basics,
            rollups,
            head,
            horizon,
            signers,
            l1: Arc::new(SetOnce::new_with(l1)),
            archiver,
            keystore,
            landing: LandingReports::default(),
            is_witness: config.cluster.witness,
            peers: p2p.map(P2pResources::peers),
        })
    }

    /// Starts following the registry, if this replica reads L1. Returns the channel with the network's current rollup.
    pub(super) fn follow_registry(&mut self, chain: Option<&ChainHandles>) -> watch::Receiver<Option<CanonicalRollup>> {
        let (canonical, feed) = watch::channel(None);
        if let Some(chain) = chain.cloned() {
            let follower = RegistryFollower { log: self.log.clone(), chain, auto_admit: self.config.auto_admit, canonical };
            spawn(self.tasks, "watch of the registry", ok(self.shutdown.clone().run_until_cancelled_owned(follower.run())));
        }
        feed
    }

    /// Starts the tasks that record missed duties, drop old records and watch remote signers. On a replica that builds blocks,
    /// it also starts the sequencer, the publisher and the tasks that they need.
    pub(super) fn spawn_duty_tasks(
        &mut self,
        chain: &ChainHandles,
        (leading, official_nodes): (&LeaderPolicyHandle, Option<PortActivity>),
        p2p: Option<&P2pResources>,
        verifier: Option<Verifier>,
    ) -> anyhow::Result<(DutyFeeds, Option<BlockBuildingHandles>)> {
        let Self { config, log, ref mut tasks, shutdown } = *self;
        let sources = missed::RecorderSources {
            log: log.clone(),
            chain: chain.clone(),
            leadership: leading.view(),
            official_nodes,
            builds_if_empty: config.sequencer.build_checkpoint_if_empty || config.sequencer.min_txs_per_block == 0,
        };
        let (recorder, reports, missed) = missed::DutyMonitor::open(sources, &config.data_directory)?;
        spawn(tasks, "record of missed duties", recorder.run(shutdown.clone()));
        let retention = Retention::run_for_all(log.clone(), chain.rollup.clone(), chain.rollups.clone());
        spawn(tasks, "retention of records", ok(shutdown.clone().run_until_cancelled_owned(retention)));
        spawn(tasks, "watch of remote signers", ok(signers::watch(Arc::clone(&chain.keystore), shutdown.clone())));
        let building = chain.l1.get().zip(chain.archiver.as_ref());
        Ok((missed, building.map(|sources| self.spawn_building_tasks(chain, sources, reports, p2p, verifier)).transpose()?))
    }

    fn spawn_building_tasks(
        &mut self,
        chain: &ChainHandles,
        (l1, archiver): (&L1, &ArchiverHandle),
        reports: missed::MissReporters,
        p2p: Option<&P2pResources>,
        verifier: Option<Verifier>,
    ) -> anyhow::Result<BlockBuildingHandles> {
        if let Some(verifier) = verifier.clone() {
            spawn(
                self.tasks,
                "self-tests of the verifier",
                ok(self.shutdown.clone().run_until_cancelled_owned(verifier.monitor())),
            );
        }
        let (transactions, exchange) = Transactions::open(l1, archiver, self.log, self.config, verifier)?;
        let (executor, keystore) = (transactions.executor.clone(), || Arc::clone(&chain.keystore));
        let gossip =
            p2p.map(|p2p| self.join_network(p2p, (l1, archiver), keystore(), transactions.mempool.clone())).transpose()?;
        let Self { config, log, ref mut tasks, shutdown } = *self;
        spawn(tasks, "exchange of transactions", ok(exchange.run(shutdown.clone())));
        if let Some(gossip) = gossip.clone() {
            let attester = AttestationSigner { log: log.clone(), keystore: keystore(), timeout: CLAIM_TIMEOUT };
            let validator =
                Validator::new(attester, gossip, executor.clone(), l1.clone(), chain.horizon.clone(), reports.validator);
            spawn(tasks, "validator", ok(validator.run(shutdown.clone())));
        }
        let policy = BlockPolicy {
            min_transactions: usize::try_from(config.sequencer.min_txs_per_block).unwrap_or(usize::MAX),
            builds_if_empty: config.sequencer.build_checkpoint_if_empty,
            max_per_block: config.sequencer.max_txs_per_block,
            max_per_checkpoint: config.sequencer.max_txs_per_checkpoint,
            max_attested_per_block: None,
            max_l2_gas_per_block: config.sequencer.max_l2_gas_per_block,
            max_da_gas_per_block: config.sequencer.max_da_gas_per_block,
            allocation_percent: config.sequencer.block_allocation_percent,
        };
        let policy = if gossip.is_some() { policy.with_official_default() } else { policy }.capped_by(config.pool.limits);
        let timetable = config.sequencer.timetable(&l1.schedule())?;
        let engine = ProposerConfig { timetable, policy, claim_timeout: CLAIM_TIMEOUT };
        let (draft_sender, drafts) = DraftSender::open(log.clone());
        let sequencer = Sequencer::new(
            log.clone(),
            keystore(),
            l1.clone(),
            executor.clone(),
            draft_sender.clone(),
            engine,
            reports.sequencer,
        )
        .with_gossip(gossip.clone());
        spawn(tasks, "sequencer", ok(sequencer.run(chain.horizon.clone(), shutdown.clone())));
        spawn(tasks, "rehearsal", ok(DraftExecutor::new(drafts, log.clone(), l1.clone(), executor).run(shutdown.clone())));
        let engine = PublisherConfig {
            caps: config.publishing.caps,
            stall: config.publishing.stall_timeout.as_secs(),
            max_attempts: config.publishing.max_raises.saturating_add(1),
            claim_timeout: CLAIM_TIMEOUT,
        };
        let votes = Votes::new(log.clone(), keystore(), l1.clone(), archiver.clone(), config.votes.clone());
        spawn(tasks, "votes", ok(votes.clone().run(chain.horizon.clone(), shutdown.clone())));
        let publisher = Publisher::new(log.clone(), keystore(), l1.clone(), archiver.clone(), engine, reports.publisher)
            .with_votes(votes.ready_calls(), timetable.publish_deadline)
            .with_record(chain.landing.record().clone());
        spawn(tasks, "publisher", ok(publisher.run(shutdown.clone())));
        Ok(BlockBuildingHandles { transactions, draft_sender, votes, gossip })
    }
}
