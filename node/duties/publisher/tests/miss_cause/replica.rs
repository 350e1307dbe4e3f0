//! Runs one replica's sequencer and publisher against a development L1, with a configurable problem.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy::primitives::Address;
use ollin_archiver::{Archiver, ArchiverHandle, ArchiverView};
use ollin_builder::{BlockPolicy, Executor};
use ollin_clock::HorizonUpdater;
use ollin_consensus::{Binding, ConsensusConfig, SigningLog, certificates};
use ollin_dev_l1::{DevAccount, DevL1};
use ollin_keystore::{Keystore, OutletRecord};
use ollin_l1::L1;
use ollin_mempool::{Pool, PoolConfig, PoolSync};
use ollin_protocol::genesis::Genesis;
use ollin_protocol::schedule::Timetable;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_publisher::fees::{FeeCaps, L1GasPrices, next_fees};
use ollin_publisher::{PublishMissCause, PublishReport, Publisher, PublisherConfig};
use ollin_sequencer::{DraftSender, MissCause, ProposerConfig, Sequencer, SlotReport};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::proposer::l1_config;

/// The timeout for an expected event. It covers several slots on a slow machine.
const EVENT_TIMEOUT: Duration = Duration::from_secs(180);

/// The problems to inject into a test replica. The default has none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaSetup {
    pub(crate) build_if_empty: bool,
    /// True to make the sequencer miss the deadline for starting a slot, in every slot.
    pub(crate) always_late: bool,
    /// True if a hand-over is pending, so that no new block may be started.
    pub(crate) handing_over: bool,
    /// The number of slots by which the cluster's floor is ahead of the current slot. No duty can be claimed until they have
    /// passed.
    pub(crate) slots_to_floor: u64,
    /// True if every write to the outlet record fails.
    pub(crate) outlet_full: bool,
    pub(crate) caps: FeeCaps,
    /// The key of a publisher account that is tried before the development L1's funded account.
    pub(crate) first_publisher: Option<&'static str>,
    /// True if the development L1's funded account is available as a publisher.
    pub(crate) has_funds: bool,
    /// The number of the development L1's attesters that this replica does not sign for. They are taken from the end of that L1's
    /// attester list.
    pub(crate) others: usize,
}

impl Default for ReplicaSetup {
    fn default() -> Self {
        Self {
            build_if_empty: true,
            always_late: false,
            handing_over: false,
            slots_to_floor: 0,
            outlet_full: false,
            caps: FeeCaps::default(),
            first_publisher: None,
            has_funds: true,
            others: 0,
        }
    }
}

/// A running test replica. Its tasks stop when it is dropped.
pub(crate) struct TestSequencerNode {
    pub(crate) l1: L1,
    sequencer: mpsc::Receiver<SlotReport>,
    publisher: mpsc::Receiver<PublishReport>,
    pub(crate) archiver: ArchiverHandle,
    /// The last slot that may have begun before the replica was ready. The sequencer's reports about slots up to this one are
    /// ignored.
    began: Slot,
    shutdown: CancellationToken,
    _directory: TempDir,
}

impl Drop for TestSequencerNode {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

impl TestSequencerNode {
    pub(crate) async fn start(dev: &DevL1, manner: ReplicaSetup) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let basics = ollin_l1::RollupBasics::connect(l1_config(dev), None).await.unwrap();
        let l1 = L1::from_basics(basics.clone()).await.unwrap();
        let archiver = Archiver::open(&directory.path().join("archiver"), l1.clone(), &Genesis::default()).unwrap();
        let (view, shutdown) = (archiver.handle(), CancellationToken::new());
        tokio::spawn(archiver.run(shutdown.clone()));
        let keystore = Arc::new(keystore(directory.path(), dev, manner));
        let log = log(directory.path(), dev, &l1, manner).await;
        let mut role = log.role();
        tokio::time::timeout(EVENT_TIMEOUT, role.wait_for(|role| role.active_term().is_some())).await.unwrap().unwrap();
        let mut read = view.view();
        tokio::time::timeout(EVENT_TIMEOUT, read.wait_for(|view| view.synced_at.is_some())).await.unwrap().unwrap();
        let began = slot_now(&l1).saturating_add(1);

        let (to_sequencer, sequencer) = mpsc::channel(64);
        let (to_publisher, publisher) = mpsc::channel(64);
        // Use shorter deadlines, because the official defaults assume 72 s slots. Allow the whole slot for starting, because the
        // test machine may be slow.
        let timetable = Timetable::new(&l1.schedule(), Duration::from_secs(1), Duration::ZERO, None).unwrap();
        let whole = Duration::from_secs(l1.schedule().slot_duration);
        let initialize_deadline = if manner.always_late { Duration::ZERO } else { whole };
        let policy = BlockPolicy {
            min_transactions: 1,
            builds_if_empty: manner.build_if_empty,
            max_per_block: None,
            max_per_checkpoint: None,
            max_attested_per_block: None,
            max_l2_gas_per_block: None,
            max_da_gas_per_block: None,
            allocation_percent: 100,
        };
        let timetable = Timetable { initialize_deadline, ..timetable };
        let config = ProposerConfig { timetable, policy, claim_timeout: Duration::from_secs(2) };
        let pool = Pool::open(&directory.path().join("pool"), l1.clone(), view.clone(), PoolConfig::default(), None).unwrap();
        let executor = Executor::new(view.clone(), PoolSync::connect(pool, &log).0);
        let engine = Sequencer::new(
            log.clone(),
            Arc::clone(&keystore),
            l1.clone(),
            executor,
            DraftSender::open(log.clone()).0,
            config,
            to_sequencer,
        );
        let horizon = HorizonUpdater::new(log.clone(), basics);
        tokio::spawn(horizon.clone().run(shutdown.clone()));
        tokio::spawn(engine.run(horizon, shutdown.clone()));
        let config = PublisherConfig { caps: manner.caps, stall: 3, max_attempts: 4, claim_timeout: Duration::from_secs(2) };
        let engine = Publisher::new(log, keystore, l1.clone(), view.clone(), config, to_publisher);
        tokio::spawn(engine.run(shutdown.clone()));
        Self { l1, sequencer, publisher, archiver: view, began, shutdown, _directory: directory }
    }

    /// Waits for a sequencer report that matches `is_it` and contains `words`. Only slots that the replica saw from their start
    /// count.
    pub(crate) async fn await_sequencer_report(&mut self, is_it: impl Fn(&MissCause) -> bool, words: &str) {
        await_report(&mut self.sequencer, |report| {
            self.began < report.slot && is_it(&report.cause) && report.detail.contains(words)
        })
        .await;
    }

    /// Waits for a publisher report that has this `miss_cause` and contains `words`.
    pub(crate) async fn await_publisher_report(&mut self, miss_cause: PublishMissCause, words: &str) {
        await_report(&mut self.publisher, |report| report.cause == miss_cause && report.detail.contains(words)).await;
    }

    /// Ignores the sequencer's reports about all slots that have already begun.
    pub(crate) fn begin_anew(&mut self) {
        self.began = slot_now(&self.l1).saturating_add(1);
    }

    /// Waits until L1 has a valid checkpoint for a slot after `slot`, and returns the archiver's view at that point.
    pub(crate) async fn lands_after(&self, slot: Slot) -> Arc<ArchiverView> {
        let mut view = self.archiver.view();
        let landed = view.wait_for(|view| view.tip.slot.is_some_and(|tip| tip > slot));
        tokio::time::timeout(EVENT_TIMEOUT, landed).await.unwrap().unwrap().clone()
    }
}

/// Returns the maximum fee per gas, in wei, that a first attempt would offer now.
pub(crate) async fn first_fee(dev: &DevL1) -> u128 {
    let asked = L1::connect(l1_config(dev)).await.unwrap().market_fees().await.unwrap();
    let market = L1GasPrices {
        base_fee_wei: asked.base_fee_wei,
        blob_base_fee_wei: asked.blob_base_fee_wei,
        priority_fee_wei: asked.priority_fee_wei,
    };
    next_fees(&market, &[], &FeeCaps::default()).unwrap().max_fee_per_gas
}

/// Waits for a report that matches `is_it`. Other reports are skipped, because on a busy machine some slots first fail for lack
/// of time.
async fn await_report<R: Debug>(reports: &mut mpsc::Receiver<R>, is_it: impl Fn(&R) -> bool) {
    let (deadline, mut others) = (tokio::time::Instant::now() + EVENT_TIMEOUT, Vec::new());
    loop {
        match tokio::time::timeout_at(deadline, reports.recv()).await {
            Ok(Some(report)) if is_it(&report) => return,
            Ok(Some(report)) => others.push(report),
            Ok(None) | Err(_) => panic!("it was not stated, but {others:#?}"),
        }
    }
}

pub(crate) fn slot_now(l1: &L1) -> Slot {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    l1.schedule().slot_at(now).unwrap()
}

fn ours(dev: &DevL1, manner: ReplicaSetup) -> &[DevAccount] {
    let validators = &dev.info().validators;
    &validators[..validators.len() - manner.others]
}

fn keystore(directory: &Path, dev: &DevL1, manner: ReplicaSetup) -> Keystore {
    let info = dev.info();
    let attesters: Vec<String> = ours(dev, manner).iter().map(|one| one.private_key.to_string()).collect();
    let funded = manner.has_funds.then(|| info.publisher_keys[0].private_key.to_string());
    let publishers: Vec<String> = manner.first_publisher.map(str::to_owned).into_iter().chain(funded).collect();
    let recipient = format!("0x{:064x}", 7);
    let validators = serde_json::json!([{"attester": attesters, "publisher": publishers, "feeRecipient": recipient}]);
    let path = directory.join("keystore.json");
    std::fs::write(&path, serde_json::json!({"schemaVersion": 1, "validators": validators}).to_string()).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    let outlets = manner.outlet_full.then(|| OutletRecord::open(Path::new("/dev/full")).unwrap());
    Keystore::load(&path).unwrap().bind(ReplicaId::new(1), info.chain_id, info.rollup, outlets)
}

/// Opens the signing log of a cluster with a single replica.
async fn log(directory: &Path, dev: &DevL1, l1: &L1, manner: ReplicaSetup) -> SigningLog {
    let listen = ollin_ports::free_address().unwrap();
    let replica = ReplicaId::new(1);
    let certificates = directory.join("certificates");
    certificates::create(&certificates, &[certificates::NewReplica::full(replica, listen.to_string())]).unwrap();
    let config = ConsensusConfig::new(directory.join("store"), certificates.join("replica-1"), replica, listen);
    let log = SigningLog::open(config).await.unwrap();
    let attesters: BTreeSet<Address> = ours(dev, manner).iter().map(|one| one.address).collect();
    let floor = slot_now(l1).saturating_add(manner.slots_to_floor);
    let binding = Binding::native(dev.info().chain_id, dev.info().rollup, attesters);
    log.create_cluster(binding, floor).await.unwrap();
    log.leadership().set_may_start_slots(!manner.handing_over);
    log
}
