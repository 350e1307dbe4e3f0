//! Starts, stops and connects the three replicas of a disk fault test. Also defines the steps (the script) that test a replica as
//! leader, as follower and while recovering.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use alloy_primitives::Address;
use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_consensus::simulation::{ProcessId, SimulatedWorld};
use ollin_consensus::{
    ClaimRequest, Disk, DiskBatch, DiskError, RecoveryStatus, SigningLog, SigningLogParts, StoreTable, SupportedRules,
    TableRecord, format_error_chain,
};
use ollin_guard::{Binding, Refusal};
use ollin_protocol::units::{ReplicaId, Slot};

use super::frames::SubjectFrames;
use super::run_event::{RecordedGrant, RunEvent, RunOutcome, duty_of_claim, grants};
use super::scripted_run::{
    Delay, DelayedPhase, FLOOR, HELPER, REPLICAS, RunDirectories, RunScript, SUBJECT, ScriptedFault, SubjectRole, THIRD, fatal,
    is_active_leader, record_event, remove_anchors,
};
use crate::simulation::host::cluster_file;
use crate::simulation::network::{SimulatedNetwork, world};
use crate::simulation::payload::{ATTESTER, build};
use crate::simulation::{HostId, Outage};

/// A slot horizon far above every slot that a disk fault test claims, so that it never causes a refusal.
const HORIZON: Slot = Slot::new(1_000_000);
/// The timeout for each step of a disk fault test, in simulated time.
const STEP_TIMEOUT_MS: u64 = 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for a single claim request.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(600);
/// The simulated duration of a sync that has no injected delay.
const SYNC_DURATION: Duration = Duration::from_micros(500);
/// The number from which the dummy payload is built for every claim that should be granted. Any other number gives a different
/// signing root, and so a conflict.
const OURS: u64 = 1;
const OTHER: u64 = 2;

/// The three-replica cluster of a disk fault test.
pub(super) struct ScriptedCluster {
    place: RunDirectories,
    pub(super) network: SimulatedNetwork,
    frames: Arc<SubjectFrames>,
    running: BTreeMap<ReplicaId, RunningReplica>,
    syncs: Arc<AtomicU64>,
    delay: Option<Delay>,
    third_is_cut_off: bool,
    granted: Vec<RecordedGrant>,
}

struct RunningReplica {
    process: ProcessId,
    log: SigningLog,
    is_watched: Arc<AtomicBool>,
}

/// A wrapper around the real disk that makes each sync take simulated time.
struct DelayedDisk {
    disk: Box<dyn Disk>,
    /// The count of syncs so far, and the delay to inject into one of them, if any. The field is `None` for all replicas except
    /// the one under test.
    syncs: Option<(Arc<AtomicU64>, Option<Delay>)>,
    /// True from the opening of the signing log until shutdown. During that time the replica's watchdog ends the process if a
    /// sync takes too long.
    is_watched: Arc<AtomicBool>,
}

type StepResult = Result<(), RunOutcome>;

fn stuck(what: impl Into<String>) -> RunOutcome {
    RunOutcome::Stuck { message: what.into() }
}

async fn pause(time: Duration) {
    let pause = world().sleep(time);
    pause.await;
}

fn now_ms() -> u64 {
    u64::try_from(world().elapsed().as_millis()).unwrap_or(u64::MAX)
}

impl ScriptedCluster {
    pub(super) fn new(place: RunDirectories, script: RunScript) -> Self {
        let (delay, sent) = match script {
            RunScript::Whole { mishap: Some(ScriptedFault::Late(delay)), .. } => (Some(delay), None),
            RunScript::Whole { mishap: Some(ScriptedFault::SentSnapshot(bit)), .. } => (None, Some(bit)),
            RunScript::Whole { mishap: None, .. } | RunScript::Afterwards => (None, None),
        };
        let frames = Arc::new(SubjectFrames { damage: sent.into(), ..SubjectFrames::default() });
        Self {
            place,
            network: Arc::clone(&frames).network(),
            frames,
            running: BTreeMap::new(),
            syncs: Arc::default(),
            delay,
            third_is_cut_off: false,
            granted: Vec::new(),
        }
    }

    pub(super) async fn run(&mut self, script: RunScript) -> StepResult {
        match script {
            RunScript::Whole { role: SubjectRole::Leader, .. } => self.lead().await,
            RunScript::Whole { role: SubjectRole::Follower, .. } => self.follow().await,
            RunScript::Whole { role: SubjectRole::Recovering, .. } => self.recover().await,
            RunScript::Afterwards => self.repeat_claims().await,
        }
    }

    async fn lead(&mut self) -> StepResult {
        self.create(SUBJECT).await?;
        self.cut_off(THIRD);
        self.claim(0..34).await?;
        // Restart only the process. The anchor survives and proves that the store is current.
        self.stop(SUBJECT).await;
        self.restart_subject().await?;
        self.lead_again().await?;
        self.claim(34..38).await?;
        // Disconnect the leader and give it entries that no other replica has. The other two continue without those entries.
        self.cut_off(SUBJECT);
        self.append_uncommitted(90).await;
        self.reconnect(THIRD);
        self.claim(38..40).await?;
        self.reconnect(SUBJECT);
        self.wait_until_in_sync().await?;
        self.cut_off(THIRD);
        self.claim(40..42).await?;
        // Reboot the machine. The anchor is lost, so the replica needs a roll call of both peers.
        self.reconnect(THIRD);
        self.kill(SUBJECT, true);
        self.start(SUBJECT).await?;
        self.wait_until_recovered(SUBJECT).await?;
        self.wait_until_in_sync().await?;
        self.cut_off(THIRD);
        self.lead_again().await?;
        self.claim(42..46).await?;
        self.stop(SUBJECT).await;
        Ok(())
    }

    async fn follow(&mut self) -> StepResult {
        self.create(HELPER).await?;
        self.cut_off(THIRD);
        self.claim(0..34).await?;
        self.kill(SUBJECT, false);
        self.restart_subject().await?;
        self.claim(34..38).await?;
        self.stop(SUBJECT).await;
        self.restart_subject().await?;
        self.claim(38..42).await?;
        // Kill the leader, so that the replica under test either votes for the third replica or is elected itself.
        self.reconnect(THIRD);
        self.wait_until_in_sync().await?;
        self.kill(HELPER, false);
        self.claim(42..46).await?;
        self.stop(SUBJECT).await;
        Ok(())
    }

    async fn recover(&mut self) -> StepResult {
        self.create(HELPER).await?;
        self.claim(0..2).await?;
        self.wait_until_in_sync().await?;
        self.wait_until_acknowledged().await?;
        self.kill(SUBJECT, true);
        // Write more entries than the log retains before a snapshot, so that the restarted replica must catch up by snapshot.
        self.claim(2..40).await?;
        self.start(SUBJECT).await?;
        self.wait_until_recovered(SUBJECT).await?;
        self.wait_until_in_sync().await?;
        self.wait_until_acknowledged().await?;
        self.cut_off(THIRD);
        self.claim(40..46).await?;
        self.reconnect(THIRD);
        self.kill(SUBJECT, true);
        self.start(SUBJECT).await?;
        self.wait_until_recovered(SUBJECT).await?;
        self.wait_until_in_sync().await?;
        self.wait_until_acknowledged().await?;
        self.cut_off(THIRD);
        self.claim(46..50).await?;
        self.stop(SUBJECT).await;
        Ok(())
    }

    /// Restarts the cluster on the files of an earlier run. Checks for a sample of its grants that the same root is granted again
    /// and a different root is refused.
    async fn repeat_claims(&mut self) -> StepResult {
        let told = std::fs::read(self.place.event_file()).map_err(|error| stuck(error.to_string()))?;
        let granted: Vec<RecordedGrant> = grants(&RunEvent::parse_all(&told)).into_values().collect();
        let mut refused = None;
        for replica in REPLICAS {
            match self.start(replica).await {
                Ok(()) => {}
                Err(ended) if replica == SUBJECT => refused = Some(ended),
                Err(ended) => return Err(ended),
            }
        }
        // Sample the first grant, the last grant and a few in between.
        let every = granted.len().div_ceil(6).max(1);
        let picked = granted.iter().enumerate().filter(|(at, _)| at % every == 0 || at + 1 == granted.len());
        for (_, grant) in picked {
            self.repeat_claim(grant).await?;
        }
        refused.map_or(Ok(()), Err)
    }

    async fn repeat_claim(&mut self, grant: &RecordedGrant) -> StepResult {
        let deadline = now_ms() + STEP_TIMEOUT_MS;
        while now_ms() < deadline {
            for log in self.logs().into_iter().filter(is_active_leader) {
                match self.try_claim(&log, grant.number, OTHER).await {
                    Some(Err(Refusal::Conflict { bound, .. })) if bound == grant.root => {}
                    Some(answer) => return Err(stuck(format!("another root for claim {}: {answer:?}", grant.number))),
                    None => continue,
                }
                match self.try_claim(&log, grant.number, OURS).await {
                    Some(Ok(root)) if root == grant.root => return Ok(()),
                    Some(answer) => return Err(stuck(format!("the same root for claim {}: {answer:?}", grant.number))),
                    None => {}
                }
            }
            pause(POLL_INTERVAL).await;
        }
        Err(stuck(format!("nobody answered claim {} again", grant.number)))
    }

    /// Submits the test's claim `number` once. `variant` selects the dummy payload, and so the signing root. Returns `None` if
    /// the log gives neither a grant nor a refusal.
    async fn try_claim(
        &self,
        log: &SigningLog,
        number: u64,
        variant: u64,
    ) -> Option<Result<ollin_protocol::units::SigningRoot, Refusal>> {
        let duty = duty_of_claim(number);
        let payload = build(duty.kind, duty.slot, variant)?;
        let request = ClaimRequest { duties: vec![duty], payload };
        log.set_slot_horizon(HORIZON);
        let deadline = world().now() + CLAIM_TIMEOUT;
        let mut answers = log.claim(vec![request], deadline).await.ok()?;
        Some(answers.pop()?.map(|grant| *grant.root()))
    }

    async fn create(&mut self, by: ReplicaId) -> StepResult {
        for replica in REPLICAS {
            self.start(replica).await?;
        }
        for replica in REPLICAS {
            self.wait_until_recovered(replica).await?;
        }
        let Some(log) = self.running.get(&by).map(|running| running.log.clone()) else { return Ok(()) };
        self.raise_rules(&log).await?;
        let (chain_id, rollup) = (31337, Address::repeat_byte(0xcc));
        let binding = Binding::native(chain_id, rollup, [ATTESTER]);
        let created = log.create_cluster(binding, FLOOR).await;
        self.poll()?;
        created.map_err(|error| stuck(format!("creation: {}", format_error_chain(&error))))
    }

    /// Raises the rules to the newest version, as `ollin cluster create` does.
    async fn raise_rules(&self, log: &SigningLog) -> StepResult {
        let deadline = now_ms() + STEP_TIMEOUT_MS;
        while log.rules() < SupportedRules::RELEASED.newest() {
            let raised = log.upgrade().await;
            self.poll()?;
            if let Err(error) = raised
                && now_ms() > deadline
            {
                return Err(stuck(format!("the upgrade of the rules: {}", format_error_chain(&error))));
            }
            pause(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn start(&mut self, replica: ReplicaId) -> StepResult {
        let (process, config) = (world().process(), self.place.config(replica));
        let wire = Arc::new(self.network.wire(HostId(replica.get()), replica, process));
        let syncs = (replica == SUBJECT).then(|| (Arc::clone(&self.syncs), self.delay));
        let is_watched = Arc::new(AtomicBool::new(false));
        let watched = Arc::clone(&is_watched);
        let opening = world().spawn_in(process, async move {
            let parts = SigningLogParts::in_directories(&config, cluster_file(&REPLICAS), wire)?;
            let disk = Box::new(DelayedDisk { disk: parts.disk, syncs, is_watched: watched });
            SigningLog::open_with(config, SigningLogParts { disk, fatal, ..parts }).await
        });
        let opened = opening.await.ok_or_else(|| stuck(format!("the start of replica {replica}")))?;
        let log =
            opened.map_err(|error| RunOutcome::Stopped { how: "refused".to_owned(), message: format_error_chain(&error) })?;
        is_watched.store(true, Ordering::Relaxed);
        self.running.insert(replica, RunningReplica { process, log, is_watched });
        self.poll()
    }

    /// Starts the replica under test again after its process was stopped. If its anchor could not be written, it needs a roll
    /// call with both other voters. The voter that the test normally keeps disconnected is then connected until the roll call
    /// completes.
    async fn restart_subject(&mut self) -> StepResult {
        self.start(SUBJECT).await?;
        let asks = |running: &RunningReplica| *running.log.recovery_status().borrow() != RecoveryStatus::Whole;
        if self.running.get(&SUBJECT).is_some_and(asks) {
            self.reconnect(THIRD);
            self.wait_until_recovered(SUBJECT).await?;
            self.wait_until_in_sync().await?;
            self.cut_off(THIRD);
        }
        Ok(())
    }

    /// Shuts a replica down gracefully, as on a termination signal.
    async fn stop(&mut self, replica: ReplicaId) {
        let Some(RunningReplica { process, log, is_watched }) = self.running.remove(&replica) else { return };
        is_watched.store(false, Ordering::Relaxed);
        let stopping = world().spawn_in(process, async move { log.shutdown().await });
        stopping.await;
        world().kill(process);
        self.network.close(process);
    }

    /// Kills a replica without a shutdown. If `machine` is set, also deletes its anchor, as a reboot would.
    fn kill(&mut self, replica: ReplicaId, machine: bool) {
        let Some(RunningReplica { process, log, .. }) = self.running.remove(&replica) else { return };
        drop(log);
        world().kill(process);
        self.network.close(process);
        if machine {
            remove_anchors(&self.place.anchor(replica)).expect("nothing makes the removal of anchors fail");
        }
    }

    fn cut_off(&mut self, replica: ReplicaId) {
        self.third_is_cut_off |= replica == THIRD;
        self.network.cut(replica.get(), Outage::Alone(HostId(replica.get())));
    }

    fn reconnect(&mut self, replica: ReplicaId) {
        self.third_is_cut_off &= replica != THIRD;
        self.network.end_outage(replica.get());
    }

    fn logs(&self) -> Vec<SigningLog> {
        self.running.values().map(|running| running.log.clone()).collect()
    }

    /// Refreshes each replica's slot horizon. Returns an error that ends the run if the replica under test has halted.
    fn poll(&self) -> StepResult {
        for log in self.logs() {
            log.set_slot_horizon(HORIZON);
        }
        let halted = self.running.get(&SUBJECT).and_then(|running| running.log.view().halted);
        halted.map_or(Ok(()), |message| Err(RunOutcome::Stopped { how: "halted".to_owned(), message }))
    }

    async fn until(&self, what: &str, condition: impl Fn(&Self) -> bool) -> StepResult {
        let deadline = now_ms() + STEP_TIMEOUT_MS;
        while !condition(self) {
            self.poll()?;
            if now_ms() > deadline {
                return Err(stuck(what));
            }
            pause(POLL_INTERVAL).await;
        }
        self.poll()
    }

    async fn wait_until_recovered(&self, replica: ReplicaId) -> StepResult {
        let whole = |stage: &Self| {
            stage.running.get(&replica).is_some_and(|running| *running.log.recovery_status().borrow() == RecoveryStatus::Whole)
        };
        self.until(&format!("the memory of replica {replica}"), whole).await
    }

    /// Waits until there is an active leader and all running replicas have applied the same log index.
    async fn wait_until_in_sync(&self) -> StepResult {
        let level = |stage: &Self| {
            let applied: BTreeSet<u64> = stage.logs().iter().map(|log| *log.applied().borrow()).collect();
            applied.len() == 1 && stage.logs().iter().any(is_active_leader)
        };
        self.until("the same state on all replicas", level).await
    }

    /// Waits until the replica under test has acknowledged every entry that it has applied.
    ///
    /// Then records in the event file that this replica holds all grants so far, so that losing any of them later counts as a
    /// violation.
    async fn wait_until_acknowledged(&mut self) -> StepResult {
        let applied = |stage: &Self| stage.running.get(&SUBJECT).map(|running| *running.log.applied().borrow());
        self.until("the word of the replica under test", |stage| *stage.frames.acknowledged.lock() >= applied(stage)).await?;
        for grant in &self.granted {
            record_event(&RunEvent::Granted(RecordedGrant { needed: true, ..grant.clone() }));
        }
        Ok(())
    }

    async fn lead_again(&self) -> StepResult {
        self.until("a leader", |stage| stage.logs().iter().any(is_active_leader)).await?;
        if let Some(leader) = self.logs().into_iter().find(is_active_leader)
            && leader.replica() != SUBJECT
        {
            drop(leader.leadership().hand_over(SUBJECT).await);
        }
        self.poll()
    }

    /// Makes one claim for each sequence number in `numbers`, in order, and retries each until it is granted. Each grant is
    /// recorded in the test's event file before the next claim.
    async fn claim(&mut self, numbers: std::ops::Range<u64>) -> StepResult {
        for number in numbers {
            self.claim_one(number).await?;
        }
        Ok(())
    }

    async fn claim_one(&mut self, number: u64) -> StepResult {
        let deadline = now_ms() + STEP_TIMEOUT_MS;
        while now_ms() < deadline {
            self.poll()?;
            for log in self.logs().into_iter().filter(is_active_leader) {
                let asked = self.try_claim(&log, number, OURS).await;
                self.poll()?;
                match asked {
                    Some(Ok(root)) => {
                        let needed = self.third_is_cut_off || !self.running.contains_key(&HELPER);
                        let term = log.view().term.get();
                        let own = log.replica() == SUBJECT;
                        let grant = RecordedGrant { number, root, term, own, needed, at_ms: now_ms() };
                        record_event(&RunEvent::Granted(grant.clone()));
                        self.granted.push(grant);
                        return Ok(());
                    }
                    Some(Err(refusal)) => return Err(stuck(format!("claim {number} was refused: {refusal}"))),
                    None => {}
                }
            }
            pause(POLL_INTERVAL).await;
        }
        Err(stuck(format!("claim {number} was not granted")))
    }

    /// Submits two claims to the disconnected replica under test, which leaves entries on its disk that will never be committed.
    async fn append_uncommitted(&self, first: u64) {
        let Some(log) = self.running.get(&SUBJECT).map(|running| running.log.clone()) else { return };
        for number in first..first + 2 {
            drop(self.try_claim(&log, number * 4, OTHER).await);
        }
    }
}

impl Disk for DelayedDisk {
    fn place(&self) -> String {
        self.disk.place()
    }

    fn get(&self, table: StoreTable, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.disk.get(table, key)
    }

    fn scan(&self, table: StoreTable, first: &[u8]) -> Box<dyn Iterator<Item = Result<TableRecord, DiskError>> + '_> {
        self.disk.scan(table, first)
    }

    fn write(&self, batch: DiskBatch) -> Result<(), DiskError> {
        self.disk.write(batch)
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.disk.sync()
    }

    /// Syncs the real disk, and reports completion after the sync's simulated duration. If a write delay is injected into this
    /// sync, the wait comes first, so nothing is durable until it ends.
    fn sync_in_task(&self) -> Option<BoxFuture<'_, Result<(), DiskError>>> {
        SimulatedWorld::current()?;
        Some(Box::pin(async move {
            let delay = self.syncs.as_ref().and_then(|(syncs, delay)| {
                let number = syncs.fetch_add(1, Ordering::Relaxed);
                delay.filter(|delay| delay.sync == number)
            });
            let is_watched = self.is_watched.load(Ordering::Relaxed);
            let mut time = SYNC_DURATION;
            if let Some(Delay { late, ms, .. }) = delay {
                let from_ms = now_ms();
                record_event(&RunEvent::Delayed { from_ms, to_ms: from_ms + ms });
                match late {
                    DelayedPhase::Write => pause(Duration::from_millis(ms)).await,
                    DelayedPhase::Sync => time = Duration::from_millis(ms),
                }
            }
            let synced = self.disk.sync();
            pause(time).await;
            if delay.is_some() && is_watched && self.is_watched.load(Ordering::Relaxed) {
                record_event(&RunEvent::Endured);
            }
            synced
        }))
    }
}
