//! A simulated machine, with its disk, anchor, clock and replica process.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use ollin_consensus::simulation::{DiskImage, MemoryAnchor, MemoryDisk, ProcessId, SimulatedWorld, SyncTimes};
use ollin_consensus::{ClusterFile, ConsensusConfig, DurableState, MemberKind, RaftTimers, ReplicaAddress, SigningLog};
use ollin_link::Fingerprint;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{ReplicaId, Slot};
use parking_lot::Mutex;

use super::trace::HostId;

/// The number of the slot in which a simulated run starts.
const FIRST_SLOT: u64 = 100;
/// The length of a rollup slot in the simulation.
pub(super) const SLOT: Duration = Duration::from_secs(1);
/// The length of an L1 slot. Building for a rollup slot starts this long before that slot.
pub(super) const L1_SLOT: Duration = Duration::from_millis(250);
/// The number of past disk images that each machine keeps for rollback faults.
const MAX_BACKUPS: usize = 24;

/// The Raft vote and last log position that a disk holds, or `None` if its store cannot be opened.
type AcknowledgedState = Option<DurableState>;

/// A record of the data that a disk lost when a fault replaced its contents.
#[derive(Clone, Copy)]
struct DiskLoss {
    /// The vote and log position that the replica had acknowledged before the fault.
    promised: AcknowledgedState,
    /// The vote and log position that the disk held just before the fault replaced its contents.
    held: AcknowledgedState,
    /// The vote and log position that the disk holds after the fault replaced its contents.
    given: AcknowledgedState,
    /// The last process that was active on the disk before the fault replaced its contents. If new contents do not list this
    /// process among the store's past starts, they come from a different history of the store.
    process: Option<u64>,
}

/// A shared list of the votes and log positions that clones of a machine acknowledged.
pub(super) type CloneAcks = Arc<Mutex<Vec<DurableState>>>;

/// A simulated machine that runs one replica.
pub(super) struct SimulatedHost {
    pub(super) id: HostId,
    pub(super) replica: ReplicaId,
    pub(super) disk: MemoryDisk,
    pub(super) anchor: MemoryAnchor,
    pub(super) clock: HostClock,
    pub(super) process: Option<ProcessId>,
    pub(super) log: SharedLogCell,
    /// Past snapshots of the machine, oldest first.
    backups: VecDeque<HostSnapshot>,
    pub(super) halted: bool,
    pub(super) initial_image: DiskImage,
    /// The acknowledged data that the disk lost when a fault replaced its contents. It is `None` while the disk holds what the
    /// machine's last process left on it.
    loss: Option<DiskLoss>,
    /// The votes and log positions that stopped clones of this machine had acknowledged. They are kept until this machine's disk
    /// has caught up.
    pub(super) clone_acks: CloneAcks,
    /// True if the machine's last process refused to start because its store has lost data.
    pub(super) refused: Arc<AtomicBool>,
    /// True if the machine's replica has been a member of the cluster.
    pub(super) is_member: bool,
    /// The time at which the replica was first seen to be outside the membership.
    pub(super) out_since: Option<Duration>,
    /// The milliseconds that the machine's monotonic clock and uptime have gained through drift, or lost in pauses.
    pub(super) uptime_offset_ms: i64,
    pub(super) boot: Boot,
}

/// The time of a machine's last boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Boot {
    BeforeRun,
    /// The machine has lost power, and boots when its next process starts.
    Pending,
    /// The machine's monotonic clock had this value.
    At(Duration),
}

/// A machine's durable data and its anchor at the time `at`.
#[derive(Clone)]
pub(super) struct HostSnapshot {
    pub(super) at: Duration,
    pub(super) disk: DiskImage,
    pub(super) anchor: MemoryAnchor,
}

/// The effect of replacing a disk's contents on the votes and entries that its replica had acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskReplacement {
    /// The replacement neither loses nor restores any acknowledged vote or entry.
    Unchanged,
    /// The new contents lack some acknowledged vote or entry.
    LostData,
    /// The old disk contents lacked a vote or entry that the replica had acknowledged, and the new contents have all of them.
    RestoredData,
}

/// A shared cell in which a simulated process stores its signing log once it has opened it.
pub(super) type SharedLogCell = Arc<Mutex<Option<SigningLog>>>;

/// The true wall-clock time since the start of the run. It includes periods in which all machines were suspended, which their
/// monotonic clocks do not count.
///
/// Clones of this value share the same time.
#[derive(Clone, Default)]
pub(super) struct TrueTime {
    slots_slept: Arc<AtomicU64>,
}

/// A machine's wall clock, which shows the true time plus an injected error.
#[derive(Clone)]
pub(super) struct HostClock {
    calendar: TrueTime,
    wrong_by_ms: Arc<AtomicI64>,
}

impl SimulatedHost {
    pub(super) fn new(id: HostId, replica: ReplicaId, disk: MemoryDisk, sync: Duration, calendar: TrueTime) -> Self {
        disk.set_sync_times(SyncTimes { least: sync / 8, most: sync });
        let began = disk.image();
        Self {
            id,
            replica,
            disk,
            anchor: MemoryAnchor::default(),
            clock: HostClock { calendar, wrong_by_ms: Arc::default() },
            process: None,
            log: SharedLogCell::default(),
            backups: VecDeque::new(),
            halted: false,
            initial_image: began,
            loss: None,
            clone_acks: CloneAcks::default(),
            refused: Arc::default(),
            is_member: false,
            out_since: None,
            uptime_offset_ms: 0,
            boot: Boot::BeforeRun,
        }
    }

    pub(super) fn back_up(&mut self, at: Duration) {
        if self.backups.len() == MAX_BACKUPS {
            self.backups.pop_front();
        }
        self.backups.push_back(HostSnapshot { at, disk: self.disk.image(), anchor: self.anchor.snapshot() });
    }

    /// Returns the disk's contents as they were at the time `now - by`, or the oldest backup if none is that old.
    pub(super) fn backup(&self, now: Duration, by: Duration) -> DiskImage {
        self.snapshot(now, by).map(|snapshot| snapshot.disk.clone()).unwrap_or_default()
    }

    /// Returns the newest snapshot that is at least `by` old, or the oldest if none is.
    pub(super) fn snapshot(&self, now: Duration, by: Duration) -> Option<&HostSnapshot> {
        self.backups.iter().rev().find(|snapshot| snapshot.at <= now.saturating_sub(by)).or(self.backups.front())
    }

    /// Returns the vote and log position that the last process to write to this disk may have acknowledged.
    ///
    /// This can be less than the disk holds, because the last write may have become durable without being acknowledged.
    pub(super) fn acknowledged(&self) -> AcknowledgedState {
        let held = self.disk.image().durable_state();
        match &self.loss {
            Some(owed) if owed.given == held => owed.promised,
            Some(_) | None => held.map(|held| self.anchor.durable_state().filter(|said| held.keeps(said)).unwrap_or(held)),
        }
    }

    /// Replaces the disk's contents with `image`. Returns whether that loses or restores acknowledged data.
    pub(super) fn replace_disk(&mut self, image: DiskImage) -> DiskReplacement {
        let old = self.disk.image();
        let (before, promised, given) = (old.durable_state(), self.acknowledged(), image.durable_state());
        let owed = self.loss.filter(|owed| owed.given == before);
        let was_whole = owed.is_none() && holds(before, promised);
        let (held, process) = owed.map_or_else(|| (before, old.last_process()), |owed| (owed.held, owed.process));
        // Contents that are ahead of the removed contents are not the same store. They can be the log of an earlier cluster.
        let is_same_store = holds(held, given) && process.is_none_or(|process| image.was_of(process));
        let is_whole = holds(given, promised) && is_same_store;
        self.loss = (!is_whole).then_some(DiskLoss { promised, held, given, process });
        self.disk = MemoryDisk::of(self.id.to_string(), image);
        match (was_whole, is_whole) {
            // The disk had already lost exactly this data, so a replica that has completed a roll call since then may continue
            // with it.
            (false, false) if given == before => DiskReplacement::Unchanged,
            (_, false) => DiskReplacement::LostData,
            (false, true) => DiskReplacement::RestoredData,
            (true, true) => DiskReplacement::Unchanged,
        }
    }

    /// Checks whether this machine has acknowledged a vote or entry that `contents` lacks.
    pub(super) fn exceeds(&self, contents: &DiskImage) -> bool {
        !holds(contents.durable_state(), self.acknowledged())
    }

    /// Checks whether this machine is a clone of another machine.
    pub(super) fn is_copy(&self) -> bool {
        self.id != HostId(self.replica.get())
    }

    pub(super) fn log(&self) -> Option<SigningLog> {
        self.log.lock().clone()
    }
}

impl TrueTime {
    pub(super) fn now(&self, world: &SimulatedWorld) -> Duration {
        world.elapsed() + self.slept()
    }

    /// Returns the total time for which all machines have been suspended.
    pub(super) fn slept(&self) -> Duration {
        SLOT * u32::try_from(self.slots_slept.load(Ordering::Relaxed)).unwrap_or(u32::MAX)
    }

    pub(super) fn sleep(&self, slots: u64) {
        self.slots_slept.fetch_add(slots, Ordering::Relaxed);
    }
}

impl HostClock {
    /// Returns the milliseconds by which this clock is ahead of the true time.
    pub(super) fn error_ms(&self) -> i64 {
        self.wrong_by_ms.load(Ordering::Relaxed)
    }

    pub(super) fn set_wrong_by(&self, ms: i64) {
        self.wrong_by_ms.store(ms, Ordering::Relaxed);
    }

    pub(super) fn move_by(&self, ms: i64) {
        self.wrong_by_ms.fetch_add(ms, Ordering::Relaxed);
    }

    /// Returns the time since the start of the run as this clock shows it, including its error.
    pub(super) fn now(&self, world: &SimulatedWorld) -> Duration {
        let wrong_by = self.wrong_by_ms.load(Ordering::Relaxed);
        let by = Duration::from_millis(wrong_by.unsigned_abs());
        let now = self.calendar.now(world);
        if wrong_by < 0 { now.saturating_sub(by) } else { now + by }
    }
}

fn holds(held: AcknowledgedState, promised: AcknowledgedState) -> bool {
    match (held, promised) {
        (Some(held), Some(promised)) => held.keeps(&promised),
        (held, promised) => held == promised,
    }
}

/// Returns the slot that contains `time`, which is measured from the start of the run.
pub(super) fn slot_at(time: Duration) -> Slot {
    Slot::new(FIRST_SLOT + time.as_secs() / SLOT.as_secs())
}

/// Returns the time at which `slot` begins, measured from the start of the run.
pub(super) fn start_of(slot: Slot) -> Duration {
    SLOT * u32::try_from(slot.get().saturating_sub(FIRST_SLOT)).unwrap_or(u32::MAX)
}

/// Returns the simulated rollup's slot schedule. Its fields normally count seconds, but the simulation uses milliseconds.
pub(super) fn schedule() -> Schedule {
    Schedule { genesis_time: 0, slot_duration: ms(SLOT), epoch_duration: 32, ethereum_slot_duration: ms(L1_SLOT) }
}

/// Converts a time since the start of the run into a timestamp of the simulated rollup's [`schedule`], which counts milliseconds.
pub(super) fn timestamp(time: Duration) -> u64 {
    schedule().slot_start(Slot::new(FIRST_SLOT)).saturating_add(ms(time))
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Derives a certificate fingerprint from the replica's id, because certificates are not simulated.
pub(crate) fn fingerprint(replica: ReplicaId) -> Fingerprint {
    let mut fingerprint = [0xf0; 32];
    fingerprint[24..].copy_from_slice(&replica.get().to_be_bytes());
    fingerprint
}

pub(crate) fn address(replica: ReplicaId) -> String {
    format!("replica-{replica}:9000")
}

pub(crate) fn cluster_file(replicas: &[ReplicaId]) -> ClusterFile {
    let replica = |id: &ReplicaId| ReplicaAddress {
        id: *id,
        address: address(*id),
        fingerprint: hex::encode(fingerprint(*id)),
        kind: MemberKind::Full,
    };
    ClusterFile { cluster_id: "00112233445566778899aabbccddeeff".to_owned(), replicas: replicas.iter().map(replica).collect() }
}

pub(super) fn config(replica: ReplicaId, timers: RaftTimers) -> ConsensusConfig {
    let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 9000));
    let mut config = ConsensusConfig::new(PathBuf::new(), PathBuf::new(), replica, listen);
    config.set_timers(timers);
    // Snapshot often, so that snapshots are taken, sent and installed while faults are active.
    config.snapshot_every = 20;
    config
}
