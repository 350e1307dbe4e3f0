//! A machine and the process on it.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use ollin_consensus::simulation::{Image, MemoryAnchor, MemoryDisk, ProcessId, SyncTimes, World};
use ollin_consensus::{ClusterFile, ConsensusConfig, MemberKind, Promise, ReplicaAddress, SigningLog, Timers};
use ollin_link::Fingerprint;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{ReplicaId, Slot};
use parking_lot::Mutex;

use super::story::HostId;

/// Slots are numbered from here.
const FIRST_SLOT: u64 = 100;
/// Length of a slot.
pub(super) const SLOT: Duration = Duration::from_secs(1);
/// Length of an L1 slot: building begins so long before the slot.
pub(super) const L1_SLOT: Duration = Duration::from_millis(250);
/// Old contents of a disk that are kept for those that roll it back.
const BACKUPS: usize = 24;

/// What is promised by a disk's contents; `None` by those that no process can open.
type Promised = Option<Promise>;

/// What a disk lacks.
#[derive(Clone, Copy)]
struct Owed {
    /// What was promised.
    promised: Promised,
    /// What it held that was taken away.
    held: Promised,
    /// What it was given instead.
    given: Promised,
    /// Who had taken part last with what was taken away. Contents without that process are a store of another time.
    process: Option<u64>,
}

/// What copies of a machine have promised beside it. Clones are the same.
pub(super) type Outlived = Arc<Mutex<Vec<Promise>>>;

/// A machine.
pub(super) struct Host {
    pub(super) id: HostId,
    pub(super) replica: ReplicaId,
    pub(super) disk: MemoryDisk,
    pub(super) anchor: MemoryAnchor,
    pub(super) clock: Clock,
    pub(super) process: Option<ProcessId>,
    pub(super) log: Slotted,
    /// What its disk durably held, oldest first.
    pub(super) backups: VecDeque<(Duration, Image)>,
    pub(super) halted: bool,
    /// What its disk held at first.
    pub(super) began: Image,
    /// Set while its disk holds something else than its last process left.
    owed: Option<Owed>,
    /// What copies of it had promised when they ended, as long as its own disk does not hold that.
    pub(super) outlived: Outlived,
    /// Its last process was refused for what its store lacks.
    pub(super) refused: Arc<AtomicBool>,
    /// It was a member.
    pub(super) is_member: bool,
    /// Since when it is seen to be out.
    pub(super) out_since: Option<Duration>,
}

/// What contents that were put in the place of others are to whoever promised something over those.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Given {
    /// The same promises.
    Same,
    /// Not all of them.
    Less,
    /// All of them, which had been missing.
    Back,
}

/// Where a process puts its log once it is open.
pub(super) type Slotted = Arc<Mutex<Option<SigningLog>>>;

/// What time it is, counted from the cluster's epoch. It moves on while all machines stand still, and their own time does not. Clones are
/// the same one.
#[derive(Clone, Default)]
pub(super) struct Calendar {
    slots_slept: Arc<AtomicU64>,
}

/// A wall clock: the time, and by how much it is wrong.
#[derive(Clone)]
pub(super) struct Clock {
    calendar: Calendar,
    wrong_by_ms: Arc<AtomicI64>,
}

impl Host {
    pub(super) fn new(id: HostId, replica: ReplicaId, disk: MemoryDisk, sync: Duration, calendar: Calendar) -> Self {
        disk.set_sync_times(SyncTimes { least: sync / 8, most: sync });
        let began = disk.image();
        Self {
            id,
            replica,
            disk,
            anchor: MemoryAnchor::default(),
            clock: Clock { calendar, wrong_by_ms: Arc::default() },
            process: None,
            log: Slotted::default(),
            backups: VecDeque::new(),
            halted: false,
            began,
            owed: None,
            outlived: Outlived::default(),
            refused: Arc::default(),
            is_member: false,
            out_since: None,
        }
    }

    pub(super) fn back_up(&mut self, at: Duration) {
        if self.backups.len() == BACKUPS {
            self.backups.pop_front();
        }
        self.backups.push_back((at, self.disk.image()));
    }

    /// What the disk held `by` ago, or the oldest that is known.
    pub(super) fn backup(&self, now: Duration, by: Duration) -> Image {
        let then = now.saturating_sub(by);
        let kept = self.backups.iter().rev().find(|(at, _)| *at <= then).or(self.backups.front());
        kept.map(|(_, image)| image.clone()).unwrap_or_default()
    }

    /// What the last process that wrote anything has promised: what it wrote last may have become durable without a word to anybody.
    pub(super) fn promised(&self) -> Promised {
        let held = self.disk.image().promise();
        match &self.owed {
            Some(owed) if owed.given == held => owed.promised,
            Some(_) | None => held.map(|held| self.anchor.promise().filter(|said| held.keeps(said)).unwrap_or(held)),
        }
    }

    /// Puts other contents in the place of its disk's.
    pub(super) fn give(&mut self, image: Image) -> Given {
        let old = self.disk.image();
        let (before, promised, given) = (old.promise(), self.promised(), image.promise());
        let owed = self.owed.filter(|owed| owed.given == before);
        let was_whole = owed.is_none() && holds(before, promised);
        let (held, process) = owed.map_or_else(|| (before, old.last_process()), |owed| (owed.held, owed.process));
        // More than was there is not what was there: a log of a cluster before.
        let is_same_store = holds(held, given) && process.is_none_or(|process| image.was_of(process));
        let is_whole = holds(given, promised) && is_same_store;
        self.owed = (!is_whole).then_some(Owed { promised, held, given, process });
        self.disk = MemoryDisk::of(self.id.to_string(), image);
        match (was_whole, is_whole) {
            // It had lost just that before: whoever has called the roll since may go on with it.
            (false, false) if given == before => Given::Same,
            (_, false) => Given::Less,
            (false, true) => Given::Back,
            (true, true) => Given::Same,
        }
    }

    /// Whether it has promised something that `contents` lack.
    pub(super) fn exceeds(&self, contents: &Image) -> bool {
        !holds(contents.promise(), self.promised())
    }

    /// Whether it is a copy of another machine.
    pub(super) fn is_copy(&self) -> bool {
        self.id != HostId(self.replica.get())
    }

    pub(super) fn log(&self) -> Option<SigningLog> {
        self.log.lock().clone()
    }
}

impl Calendar {
    pub(super) fn now(&self, world: &World) -> Duration {
        world.elapsed() + self.slept()
    }

    /// How long all machines have stood still.
    pub(super) fn slept(&self) -> Duration {
        SLOT * u32::try_from(self.slots_slept.load(Ordering::Relaxed)).unwrap_or(u32::MAX)
    }

    pub(super) fn sleep(&self, slots: u64) {
        self.slots_slept.fetch_add(slots, Ordering::Relaxed);
    }
}

impl Clock {
    pub(super) fn set_wrong_by(&self, ms: i64) {
        self.wrong_by_ms.store(ms, Ordering::Relaxed);
    }

    /// Time since the cluster's epoch, as this clock shows it.
    pub(super) fn now(&self, world: &World) -> Duration {
        let wrong_by = self.wrong_by_ms.load(Ordering::Relaxed);
        let by = Duration::from_millis(wrong_by.unsigned_abs());
        let now = self.calendar.now(world);
        if wrong_by < 0 { now.saturating_sub(by) } else { now + by }
    }
}

fn holds(held: Promised, promised: Promised) -> bool {
    match (held, promised) {
        (Some(held), Some(promised)) => held.keeps(&promised),
        (held, promised) => held == promised,
    }
}

/// The slot at a time.
pub(super) fn slot_at(time: Duration) -> Slot {
    Slot::new(FIRST_SLOT + time.as_secs() / SLOT.as_secs())
}

/// When a slot begins.
pub(super) fn start_of(slot: Slot) -> Duration {
    SLOT * u32::try_from(slot.get().saturating_sub(FIRST_SLOT)).unwrap_or(u32::MAX)
}

/// Everything at or below it has begun when the cluster is created.
pub(super) fn floor() -> Slot {
    Slot::new(FIRST_SLOT)
}

/// The rollup's clock, for rules that count in seconds: here in milliseconds.
pub(super) fn schedule() -> Schedule {
    Schedule { genesis_time: 0, slot_duration: ms(SLOT), epoch_duration: 32, ethereum_slot_duration: ms(L1_SLOT) }
}

/// A time on the scale of [`schedule`].
pub(super) fn timestamp(time: Duration) -> u64 {
    schedule().slot_start(Slot::new(FIRST_SLOT)).saturating_add(ms(time))
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Certificates are not simulated: a replica's fingerprint is made of its id.
pub(super) fn fingerprint(replica: ReplicaId) -> Fingerprint {
    let mut fingerprint = [0xf0; 32];
    fingerprint[24..].copy_from_slice(&replica.get().to_be_bytes());
    fingerprint
}

pub(super) fn address(replica: ReplicaId) -> String {
    format!("replica-{replica}:9000")
}

pub(super) fn cluster_file(replicas: &[ReplicaId]) -> ClusterFile {
    let replica = |id: &ReplicaId| ReplicaAddress {
        id: *id,
        address: address(*id),
        fingerprint: hex::encode(fingerprint(*id)),
        kind: MemberKind::Full,
    };
    ClusterFile { cluster_id: "00112233445566778899aabbccddeeff".to_owned(), replicas: replicas.iter().map(replica).collect() }
}

pub(super) fn config(replica: ReplicaId, timers: Timers) -> ConsensusConfig {
    let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 9000));
    let mut config = ConsensusConfig::new(PathBuf::new(), PathBuf::new(), replica, listen);
    config.set_timers(timers);
    // So that snapshots are taken, sent and installed in the middle of everything.
    config.snapshot_every = 20;
    config
}
