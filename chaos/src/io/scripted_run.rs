//! Runs the replica under test through a fixed script of claims and restarts, on real files, with two other replicas and a
//! simulated network and clock.
//!
//! One of the other replicas is disconnected while the checked claims are made. Every quorum then needs the replica under test,
//! so each granted claim must be on its disk.

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ollin_consensus::simulation::SimulatedWorld;
use ollin_consensus::{ConsensusConfig, SigningLog};
use ollin_protocol::units::{ReplicaId, Slot};
use parking_lot::Mutex;

use super::run_event::{RunEvent, RunOutcome};
use super::scripted_cluster::ScriptedCluster;

/// The floor with which the test cluster is created. The test claims only slots above it.
pub const FLOOR: Slot = Slot::new(100);
/// The three replicas of a disk fault test: the replica under test, the replica that completes its quorum, and a replica that is
/// usually disconnected.
pub const REPLICAS: [ReplicaId; 3] = [SUBJECT, HELPER, THIRD];
/// The replica into whose disk the faults are injected.
pub const SUBJECT: ReplicaId = ReplicaId::new(1);
pub(super) const HELPER: ReplicaId = ReplicaId::new(2);
pub(super) const THIRD: ReplicaId = ReplicaId::new(3);

/// The number of log entries between snapshots, set to the minimum allowed. Old entries are purged once the log holds twice this
/// many before a snapshot.
const SNAPSHOT_EVERY: u64 = 10;
/// The simulated time after which a disk fault test counts as stuck.
const RUN_TIMEOUT: Duration = Duration::from_secs(900);
const STEP: Duration = Duration::from_secs(1);
const SEED: u64 = 1;

/// The role of the replica whose disk is faulty. It selects the steps that the test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectRole {
    /// The replica is the leader. The test restarts its process, disconnects it while it holds entries that no other replica has,
    /// and reboots its machine.
    Leader,
    /// The replica is a follower that is stopped and restarted.
    Follower,
    /// The replica restarts after a reboot, when the entries that it missed are available only as a snapshot.
    Recovering,
}

/// The directories in which the replicas of a disk fault test keep their stores and anchors.
#[derive(Clone, Debug)]
pub struct RunDirectories {
    /// The directory that holds the run's event file and each replica's data directory, named by replica id.
    pub data: PathBuf,
    /// The memory-backed directory that holds each replica's anchor directory.
    pub memory: PathBuf,
}

/// A delayed sync or a corrupted snapshot, which the test process injects itself instead of failing a system call. Its text form
/// is `write:SYNC:MS` or `sync:SYNC:MS` (index of the sync, delay), or `snapshot:BYTE:BIT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptedFault {
    /// One log sync of the replica under test is delayed.
    Late(Delay),
    /// The first snapshot sent to the replica under test arrives with this bit flipped.
    SentSnapshot(Bit),
}

/// A delay, in simulated time, of one log sync of the replica under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delay {
    /// The choice between delaying the write itself and delaying only the report that it is durable.
    pub late: DelayedPhase,
    /// The index of the delayed sync among the replica's syncs, starting at 0.
    pub sync: u64,
    pub ms: u64,
}

/// The phase of a log sync that an injected delay applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DelayedPhase {
    /// The write is delayed, so no data is durable until the delay ends.
    Write,
    /// The data is durable at once, but the sync does not return until the delay ends.
    Sync,
}

/// The position of one bit in an encoded snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bit {
    pub byte: usize,
    /// The index of the bit within the byte, from 0 to 7.
    pub bit: u8,
}

/// The script that a disk fault test runs on its three replicas.
#[derive(Clone, Copy, Debug)]
pub enum RunScript {
    /// The test creates a cluster and runs all steps for one role of the replica under test.
    Whole {
        role: SubjectRole,
        /// A delay or snapshot corruption to inject, if any.
        mishap: Option<ScriptedFault>,
    },
    /// All three replicas start from the files of an earlier run, and claims that were granted in that run are repeated.
    Afterwards,
}

impl SubjectRole {
    pub const ALL: [Self; 3] = [Self::Leader, Self::Follower, Self::Recovering];

    /// Returns the role's name, as used on the command line and in the result table.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Recovering => "recovering",
        }
    }
}

impl DelayedPhase {
    /// Returns the name of the delayed phase, `write` or `sync`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Write => "write",
            Self::Sync => "sync",
        }
    }
}

impl Bit {
    /// Flips this bit in `bytes`. Returns false if `bytes` is too short to contain it.
    pub fn flip(self, bytes: &mut [u8]) -> bool {
        bytes.get_mut(self.byte).map(|byte| *byte ^= 1 << self.bit).is_some()
    }
}

impl fmt::Display for Bit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.byte, self.bit)
    }
}

impl std::str::FromStr for Bit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.split_once(':').and_then(|(byte, bit)| Some((byte.parse().ok()?, bit.parse::<u8>().ok()?)));
        parts.filter(|(_, bit)| *bit < 8).map(|(byte, bit)| Self { byte, bit }).ok_or_else(|| format!("{text:?} is no BYTE:BIT"))
    }
}

impl fmt::Display for ScriptedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Late(Delay { late, sync, ms }) => write!(f, "{}:{sync}:{ms}", late.name()),
            Self::SentSnapshot(bit) => write!(f, "snapshot:{bit}"),
        }
    }
}

impl std::str::FromStr for ScriptedFault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (what, rest) = text.split_once(':').unwrap_or((text, ""));
        let late = match what {
            "write" => DelayedPhase::Write,
            "sync" => DelayedPhase::Sync,
            "snapshot" => return Ok(Self::SentSnapshot(rest.parse()?)),
            _ => return Err(format!("{text:?} is no mishap")),
        };
        let numbers = rest.split_once(':').and_then(|(sync, ms)| Some((sync.parse().ok()?, ms.parse().ok()?)));
        let (sync, ms) = numbers.ok_or_else(|| format!("{rest:?} is no SYNC:MS"))?;
        Ok(Self::Late(Delay { late, sync, ms }))
    }
}

impl std::str::FromStr for SubjectRole {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|role| role.name() == text).ok_or_else(|| format!("{text:?} is no role"))
    }
}

impl RunDirectories {
    pub fn store(&self, replica: ReplicaId) -> PathBuf {
        self.data.join(replica.to_string())
    }

    pub fn anchor(&self, replica: ReplicaId) -> PathBuf {
        self.memory.join(replica.to_string())
    }

    /// Returns the path of the event file, in which the run records its grants, votes and outcome.
    pub fn event_file(&self) -> PathBuf {
        self.data.join("told")
    }

    pub fn config(&self, replica: ReplicaId) -> ConsensusConfig {
        let listen = std::net::SocketAddr::from((std::net::Ipv4Addr::LOCALHOST, 9000));
        let mut config = ConsensusConfig::new(self.store(replica), PathBuf::new(), replica, listen);
        config.anchor_directory = Some(self.anchor(replica));
        config.snapshot_every = SNAPSHOT_EVERY;
        config
    }
}

static EVENT_WRITER: OnceLock<Mutex<File>> = OnceLock::new();

/// Appends an event to the run's event file. The write is unbuffered, so it precedes any later file operation.
pub(super) fn record_event(told: &RunEvent) {
    if let Some(teller) = EVENT_WRITER.get() {
        let line = format!("{}\n", serde_json::json!(told));
        // Use a single write call, so that a line is recorded either completely or not at all.
        teller.lock().write_all(line.as_bytes()).expect("nothing makes the file of what is told fail");
    }
}

/// Records `reason` and aborts the process, as a real replica does when its disk cannot be synced.
pub(super) fn fatal(reason: &str) {
    record_event(&RunEvent::Ended(RunOutcome::Stopped { how: "fatal".to_owned(), message: reason.to_owned() }));
    std::process::abort();
}

/// Runs `script` in this process, records the outcome in the event file, and exits.
///
/// # Errors
/// Fails if the event file cannot be opened.
pub fn run_script(place: &RunDirectories, script: RunScript) -> std::io::Result<()> {
    let told = OpenOptions::new().create(true).append(true).open(place.event_file())?;
    drop(EVENT_WRITER.set(Mutex::new(told)));
    let said = Arc::new(Mutex::new(String::new()));
    let saying = Arc::clone(&said);
    std::panic::set_hook(Box::new(move |panic| *saying.lock() = panic.to_string()));
    let world = SimulatedWorld::new(SEED);
    let ended = Arc::new(Mutex::new(None));
    let (result, mut stage) = (Arc::clone(&ended), ScriptedCluster::new(place.clone(), script));
    // The replicas outlive the script by up to one step, and need their network until then.
    let _network = stage.network.clone();
    let acting = world.process();
    drop(world.spawn_in(acting, async move {
        let end = stage.run(script).await;
        *result.lock() = Some(end.err().unwrap_or(RunOutcome::Done));
    }));
    let mut until = Duration::ZERO;
    let end = loop {
        until += STEP;
        let stuck = world.run_until(until).err().map(|livelock| livelock.to_string());
        if !world.take_panics().is_empty() {
            break RunOutcome::Panicked { message: said.lock().clone() };
        }
        if let Some(end) = ended.lock().take() {
            break end;
        }
        if let Some(message) = stuck.or_else(|| (until > RUN_TIMEOUT).then(|| "the script".to_owned())) {
            break RunOutcome::Stuck { message };
        }
    };
    record_event(&RunEvent::Ended(end));
    // Exit without shutting down the replicas that still run, so that their files look as they would after a kill.
    std::process::exit(0);
}

/// Deletes the files in an anchor directory, as a reboot would.
pub(super) fn remove_anchors(directory: &Path) -> std::io::Result<()> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Ok(()) };
    for entry in entries {
        let path = entry?.path();
        // Retry once, because the single injected failure may hit this call.
        std::fs::remove_file(&path).or_else(|_| std::fs::remove_file(&path))?;
    }
    Ok(())
}

pub(super) fn is_active_leader(log: &SigningLog) -> bool {
    log.role().borrow().active_term().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scripted_fault_round_trips_as_text_and_malformed_text_is_rejected() {
        let delay = Delay { late: DelayedPhase::Write, sync: 3, ms: 1_500 };
        let all = [
            ScriptedFault::Late(delay),
            ScriptedFault::Late(Delay { late: DelayedPhase::Sync, ..delay }),
            ScriptedFault::SentSnapshot(Bit { byte: 400, bit: 7 }),
        ];
        for mishap in all {
            assert_eq!(mishap.to_string().parse(), Ok(mishap));
        }
        for bad in ["", "write", "write:1", "read:1:2", "snapshot:1:8"] {
            assert!(bad.parse::<ScriptedFault>().is_err(), "{bad:?}");
        }
    }
}
