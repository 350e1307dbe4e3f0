//! The state of one process in the signing log model, including its disk.

use std::fmt;

use super::log::{ModelLog, ModelLogId, ModelPayload, ModelSlot};

pub const VOTER_COUNT: usize = 3;

/// The number of processes in the model: the three voters, and a clone that runs on a copy of the first voter's disk.
pub const PROCESS_COUNT: usize = VOTER_COUNT + 1;

/// The name of a process in the model, which is one of three voters or a clone of voter A. The clone has the same Raft id as A.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelProcess {
    /// The voter that leads initially, and the only one that can be cloned.
    A,
    B,
    /// The voter that is a witness in configurations that have one.
    C,
    /// A second process that runs on a copy of voter A's disk, under the same Raft id.
    CopyOfA,
}

/// A set of the model's three voters, with one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Voters(u8);

/// The persistent state of a modelled replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelDisk {
    /// The highest term that the replica has seen.
    pub term: u8,
    /// The candidate that the replica voted for in its current term.
    pub vote: Option<ModelProcess>,
    /// True if the replica won the election of its current term.
    pub led: bool,
    /// The log, including entries that are not yet synced (see [`ModelReplica::synced`]).
    pub log: ModelLog,
    /// The limits on campaigning and granting that the replica's last roll call imposed, and that still apply.
    pub restrictions: RollCallRestrictions,
}

/// The restrictions that a replica stores after a roll call, which limit when it may campaign and grant claims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RollCallRestrictions {
    /// The newest log entry reported in the roll call. The replica may not campaign until its log is at least this recent.
    pub awaited: ModelLogId,
    /// The slot up to which claims may have been lost, if any. A leader that learns of it must close all slots up to it before
    /// granting any claim.
    pub doubt: Option<ModelSlot>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProcessPhase {
    /// The process is recovering and waits for responses to its roll call.
    InRollCall(ModelRollCall),
    /// The process is active in elections and replication, in this role.
    Up(ModelRole),
    /// The process is not running, because it has not been started yet or is lost permanently.
    Gone,
}

/// The roll call responses that a recovering process has collected since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelRollCall {
    pub responded: Voters,
    /// The highest term among the responses.
    pub term: u8,
    /// The last entry of the most up-to-date log among the voters that responded.
    pub last: ModelLogId,
    /// True if one of the responding voters may also have lost entries.
    pub doubt: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelRole {
    Follower,
    /// The process has started an election and voted for itself.
    Candidate {
        /// The highest slot up to which the candidate's voters may have lost claims. It is kept here, in memory, only if the rule
        /// `DoubtIsAdopted` is dropped, and is otherwise stored on disk.
        doubt: Option<ModelSlot>,
    },
    Leader(ModelLeaderState),
}

/// A leader's in-memory state about its followers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelLeaderState {
    /// The highest log index known to match the leader's log, for each voter.
    pub matched: [u8; VOTER_COUNT],
    /// The highest slot up to which the leader's voters and followers may have lost claims. It is kept here, in memory, only if
    /// the rule `DoubtIsAdopted` is dropped, and is otherwise stored on disk.
    pub doubt: Option<ModelSlot>,
}

/// A claim request that waits for its log entry to be applied. The model tracks it only if rule R3 is dropped. That rule requires
/// every grant to come from the process's own applied state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WaitingClaim {
    /// The log index at which the claim was appended.
    pub index: u8,
    pub slot: ModelSlot,
    pub payload: ModelPayload,
}

/// The state of one modelled process and its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelReplica {
    pub disk: ModelDisk,
    /// The number of log entries that are synced and would survive a crash.
    pub synced: u8,
    /// The index of the last applied log entry.
    pub applied: u8,
    pub phase: ProcessPhase,
    /// The claim request that is waiting for a response from this process, if any.
    pub waiter: Option<WaitingClaim>,
}

impl ModelProcess {
    /// The three voters and the clone of voter A.
    pub const ALL: [Self; PROCESS_COUNT] = [Self::A, Self::B, Self::C, Self::CopyOfA];

    /// The three voters, without the clone of voter A.
    pub const VOTERS: [Self; VOTER_COUNT] = [Self::A, Self::B, Self::C];

    /// Returns the voter whose Raft id this process uses. That is the process itself, except that the clone of voter A returns A.
    pub fn voter(self) -> Self {
        match self {
            Self::CopyOfA => Self::A,
            Self::A | Self::B | Self::C => self,
        }
    }

    /// Exchanges the voters B and C, and returns any other process unchanged. The checker uses this to treat mirror-image states
    /// as one.
    pub fn swapped(self) -> Self {
        match self {
            Self::B => Self::C,
            Self::C => Self::B,
            Self::A | Self::CopyOfA => self,
        }
    }

    /// Returns the process's index into per-process arrays.
    pub fn position(self) -> usize {
        self as usize
    }

    /// Parses a process name: `A`, `B` or `C` for a voter, or `A2` for the clone of voter A.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|process| process.to_string() == text)
    }
}

impl fmt::Display for ModelProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::A => "A",
            Self::B => "B",
            Self::C => "C",
            Self::CopyOfA => "A2",
        })
    }
}

impl Voters {
    /// Adds the voter whose Raft id `process` uses.
    pub fn add(&mut self, process: ModelProcess) {
        self.0 |= 1 << process.voter().position();
    }

    /// Returns the same set with the voters B and C exchanged. The checker uses this to treat mirror-image states as one.
    pub fn swapped(self) -> Self {
        Self(self.0 & 1 | (self.0 & 2) << 1 | (self.0 & 4) >> 1)
    }

    /// Removes the voter whose Raft id `process` uses.
    pub fn remove(&mut self, process: ModelProcess) {
        self.0 &= !(1 << process.voter().position());
    }

    /// Checks whether the set contains the voter whose Raft id `process` uses.
    pub fn has(self, process: ModelProcess) -> bool {
        self.0 & (1 << process.voter().position()) != 0
    }

    pub fn count(self) -> u32 {
        self.0.count_ones()
    }
}

impl ModelDisk {
    /// Returns the same disk with a vote for voter B changed to voter C, and the reverse. The checker uses this to treat
    /// mirror-image states as one.
    pub fn swapped(self) -> Self {
        Self { vote: self.vote.map(ModelProcess::swapped), ..self }
    }
}

impl ModelReplica {
    /// Returns the same state with all references to the voters B and C exchanged. The checker uses this to treat mirror-image
    /// states as one.
    pub fn swapped(self) -> Self {
        let phase = match self.phase {
            ProcessPhase::InRollCall(call) => {
                ProcessPhase::InRollCall(ModelRollCall { responded: call.responded.swapped(), ..call })
            }
            ProcessPhase::Up(ModelRole::Leader(ModelLeaderState { matched: [a, b, c], doubt })) => {
                ProcessPhase::Up(ModelRole::Leader(ModelLeaderState { matched: [a, c, b], doubt }))
            }
            ProcessPhase::Up(ModelRole::Follower | ModelRole::Candidate { .. }) | ProcessPhase::Gone => self.phase,
        };
        Self { disk: self.disk.swapped(), phase, ..self }
    }

    /// Creates a follower whose log on `disk` is fully synced.
    pub fn follower(disk: ModelDisk) -> Self {
        Self { synced: disk.log.len(), disk, applied: 0, phase: ProcessPhase::Up(ModelRole::Follower), waiter: None }
    }

    /// Checks whether the process is active in elections and replication.
    pub fn is_up(&self) -> bool {
        matches!(self.phase, ProcessPhase::Up(_))
    }

    /// Checks whether the process is running, either active or still in its roll call.
    pub fn is_running(&self) -> bool {
        matches!(self.phase, ProcessPhase::Up(_) | ProcessPhase::InRollCall(_))
    }

    /// Returns the process's leader state, or `None` if it is not a leader.
    pub fn leader_state(&self) -> Option<ModelLeaderState> {
        match self.phase {
            ProcessPhase::Up(ModelRole::Leader(lead)) => Some(lead),
            ProcessPhase::Up(ModelRole::Follower | ModelRole::Candidate { .. })
            | ProcessPhase::InRollCall(_)
            | ProcessPhase::Gone => None,
        }
    }

    /// Checks whether the log is still behind the newest entry reported in the replica's roll call.
    pub fn is_catching_up(&self) -> bool {
        self.disk.log.last() < self.disk.restrictions.awaited
    }

    /// Adopts `term` if it is newer, and steps down to follower if the process is active.
    pub fn follow(&mut self, term: u8) {
        if term > self.disk.term {
            self.disk.term = term;
            self.disk.vote = None;
            self.disk.led = false;
        }
        if self.is_up() {
            self.phase = ProcessPhase::Up(ModelRole::Follower);
        }
    }

    /// Returns the disk as a crash would leave it, without the unsynced log entries.
    pub fn on_disk(&self) -> ModelDisk {
        let mut disk = self.disk;
        disk.log.truncate(self.synced);
        disk
    }
}
