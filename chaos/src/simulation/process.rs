//! A simulated replica process in either mode. It opens the signing log, and records its roles and its signatures.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::simulation::{MemoryAnchor, MemoryDisk, SimulatedWorld};
use ollin_consensus::{DurableState, OpenError, RaftTimers, SigningLog, SigningLogParts, format_error_chain};
use ollin_guard::Duty;
use ollin_protocol::units::{ReplicaId, SigningRoot};

use super::drop_in::RollupSchedules;
use super::evidence::DiskRegistry;
use super::host::{CloneAcks, HostClock, SharedLogCell, cluster_file, config};
use super::l1::SimulatedL1;
use super::network::{SimulatedWire, world};
use super::trace::{HostId, SimulationEvent, TraceRecorder};

/// The environment of one simulated process: its identity, clock, disk, anchor, L1 and event recorder.
pub(super) struct ProcessContext {
    pub(super) host: HostId,
    pub(super) replica: ReplicaId,
    pub(super) replicas: Vec<ReplicaId>,
    pub(super) clock: HostClock,
    pub(super) timers: RaftTimers,
    pub(super) rollups: RollupSchedules,
    /// The length of a slot for the leader policy in drop-in mode.
    pub(super) policy_slot: Duration,
    /// The time before which a native cluster has no duty.
    pub(super) idle_until: Duration,
    pub(super) disk: MemoryDisk,
    pub(super) anchor: MemoryAnchor,
    pub(super) disks: DiskRegistry,
    pub(super) l1: SimulatedL1,
    pub(super) recorder: TraceRecorder,
    pub(super) log: SharedLogCell,
    /// True while the replica refuses to start because its store has lost data.
    pub(super) refused: Arc<AtomicBool>,
    /// The votes and entries that clones of this machine acknowledged and that its own disk may lack.
    pub(super) clone_acks: CloneAcks,
}

/// A root that is signed for a duty.
#[derive(Clone, Copy)]
pub(super) struct SignedRoot {
    pub(super) rollup: Address,
    pub(super) duty: Duty,
    pub(super) root: SigningRoot,
}

impl ProcessContext {
    /// Opens the signing log, and starts the tasks that record its changes. Returns `None` if the replica does not start.
    pub(super) async fn open(self: &Arc<Self>, plug: SimulatedWire) -> Option<SigningLog> {
        let parts = SigningLogParts {
            cluster: cluster_file(&self.replicas),
            disk: Box::new(self.disk.clone()),
            wire: Arc::new(plug),
            anchor: Some(Box::new(self.anchor.clone())),
            fatal: |_| world().abort_current(),
        };
        let log = match SigningLog::open_with(config(self.replica, self.timers), parts).await {
            Ok(log) => log,
            Err(error) => {
                self.refused.store(matches!(error, OpenError::Start(_)), Ordering::Relaxed);
                self.record(SimulationEvent::Stopped { host: self.host, reason: format_error_chain(&error) });
                return None;
            }
        };
        self.refused.store(false, Ordering::Relaxed);
        *self.log.lock() = Some(log.clone());
        let raft_id = log.view().raft_id.get();
        self.disks.opened(raft_id, self.host, self.disk.clone());
        self.record(SimulationEvent::Opened { host: self.host, raft_id, memory: *log.recovery_status().borrow() });
        drop(world().spawn(watch_role(Arc::clone(self), log.clone())));
        drop(world().spawn(watch_memory(Arc::clone(self), log.clone())));
        Some(log)
    }

    /// Records that a signature leaves this process. The claim is durable on each disk that contains the bytes `stored`.
    pub(super) fn record_signature(&self, log: &SigningLog, signed: SignedRoot, stored: B256, asked_at: Duration) {
        let SignedRoot { rollup, duty, root } = signed;
        let is_bound = log.on_rollup(rollup).and_then(|log| log.bound(&duty)).is_some_and(|bound| bound.root == root);
        // The process may have been paused since the grant, in which case the watermark may have passed the slot and its record
        // is gone.
        let applied = is_bound || log.view().watermark >= Some(duty.slot);
        self.record_if_caught_up();
        let voters = log.voters().map(|sets| sets.iter().map(|set| set.iter().map(|id| id.get()).collect()).collect());
        let evidence = self.disks.evidence(&stored, &voters, applied);
        let took = world().elapsed().saturating_sub(asked_at);
        self.record(SimulationEvent::Signed { host: self.host, replica: self.replica, rollup, duty, root, took, evidence });
    }

    pub(super) fn not_granted(&self, duty: Duty, why: &dyn std::error::Error) {
        self.record(SimulationEvent::NotGranted { host: self.host, duty, why: format_error_chain(why) });
    }

    pub(super) fn record(&self, event: SimulationEvent) {
        self.recorder.record(world().elapsed(), event);
    }

    /// Records a `DiskRestored` event once this machine's disk holds every vote and log entry that clones of the machine had
    /// acknowledged under its Raft id.
    ///
    /// The disk can catch up because the leader's log contains the entries that the clones acknowledged, and a later vote
    /// supersedes their votes.
    fn record_if_caught_up(&self) {
        let mut outlived = self.clone_acks.lock();
        let is_kept = |own: DurableState| outlived.iter().all(|promised| own.keeps(promised));
        if !outlived.is_empty() && self.disk.image().durable_state().is_some_and(is_kept) {
            outlived.clear();
            self.record(SimulationEvent::DiskRestored { host: self.host, replica: self.replica });
        }
    }
}

async fn watch_role(site: Arc<ProcessContext>, log: SigningLog) {
    let mut role = log.role();
    while role.changed().await.is_ok() {
        let role = *role.borrow_and_update();
        site.record_if_caught_up();
        site.record(SimulationEvent::Role { host: site.host, replica: site.replica, role });
    }
}

async fn watch_memory(site: Arc<ProcessContext>, log: SigningLog) {
    let mut memory = log.recovery_status();
    memory.mark_unchanged();
    while memory.changed().await.is_ok() {
        let memory = *memory.borrow_and_update();
        site.record(SimulationEvent::Memory { host: site.host, memory });
    }
}

pub(super) async fn pause(duration: Duration) {
    let sleep = SimulatedWorld::current().map(|world| world.sleep(duration));
    if let Some(sleep) = sleep {
        sleep.await;
    }
}
