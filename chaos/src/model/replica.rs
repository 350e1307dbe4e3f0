//! The state of one process in the signing log model, including its disk.

use std::fmt;

use super::log::{ModelLog, ModelLogId, ModelPayload, ModelSlot};

/// The number of voters in the model.
pub const VOTER_COUNT: usize = 3;

/// The number of processes in the model, which are the voters and a copy of voter A.
pub const PROCESS_COUNT: usize = VOTER_COUNT + 1;

/// The name of a process in the model. The copy of A has the same Raft id as A.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelProcess {
    /// The first voter.
    A,
    /// The second voter.
    B,
    /// The third voter.
    C,
    /// A second process on a copy of A's disk.
    CopyOfA,
}

/// A set of voters.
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
    /// The restrictions that remain from the replica's last roll call.
    pub restrictions: RollCallRestrictions,
}

/// The restrictions that a replica stores after a roll call, which limit when it may campaign and grant claims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RollCallRestrictions {
    /// The newest log entry reported in the roll call. The replica may not campaign until its log is at least this recent.
    pub awaited: ModelLogId,
    /// The slot up to which claims may have been lost. A leader that learns of this doubt must close the slot before it grants
    /// any claim.
    pub doubt: Option<ModelSlot>,
}

/// The lifecycle phase of a modelled process.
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
    /// The voters that have responded.
    pub responded: Voters,
    /// The highest term among the responses.
    pub term: u8,
    /// The most recent last log entry among the responses.
    pub last: ModelLogId,
    /// True if one of the responding voters may also have lost entries.
    pub doubt: bool,
}

/// The Raft role of a modelled process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelRole {
    /// The process is a follower.
    Follower,
    /// The process has started an election and voted for itself.
    Candidate {
        /// The highest doubtful slot reported by the candidate's voters. It is used only if the rule `DoubtIsAdopted` is dropped.
        doubt: Option<ModelSlot>,
    },
    /// The process is the leader.
    Leader(ModelLeaderState),
}

/// A leader's in-memory state about its followers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelLeaderState {
    /// The highest log index known to match the leader's log, for each voter.
    pub matched: [u8; VOTER_COUNT],
    /// The highest doubtful slot reported to the leader in its term. It is used only if the rule `DoubtIsAdopted` is dropped.
    pub doubt: Option<ModelSlot>,
}

/// A claim request that waits for its log entry to be applied. The model tracks it only if R3 is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WaitingClaim {
    /// The log index at which the claim was appended.
    pub index: u8,
    /// The slot of the claimed duty.
    pub slot: ModelSlot,
    /// The payload that was claimed.
    pub payload: ModelPayload,
}

/// The state of one modelled process and its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelReplica {
    /// The replica's term, vote, log and roll call restrictions.
    pub disk: ModelDisk,
    /// The number of log entries that are synced and would survive a crash.
    pub synced: u8,
    /// The index of the last applied log entry.
    pub applied: u8,
    /// The process's lifecycle phase and Raft role.
    pub phase: ProcessPhase,
    /// The claim request that is waiting for a response from this process, if any.
    pub waiter: Option<WaitingClaim>,
}

impl ModelProcess {
    /// All processes, including the copy of A.
    pub const ALL: [Self; PROCESS_COUNT] = [Self::A, Self::B, Self::C, Self::CopyOfA];

    /// The three voters, without the copy of A.
    pub const VOTERS: [Self; VOTER_COUNT] = [Self::A, Self::B, Self::C];

    /// Returns the voter whose Raft id this process uses. The copy of A maps to A.
    pub fn voter(self) -> Self {
        match self {
            Self::CopyOfA => Self::A,
            Self::A | Self::B | Self::C => self,
        }
    }

    /// Returns C for B and B for C, and any other process unchanged.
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

    /// Parses a process name: `A`, `B`, `C`, or `A2` for the copy of A.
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

    /// Returns the same set with the voters B and C exchanged.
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

    /// Returns the number of voters in the set.
    pub fn count(self) -> u32 {
        self.0.count_ones()
    }
}

impl ModelDisk {
    /// Returns the same disk with a vote for B changed to C, and the reverse.
    pub fn swapped(self) -> Self {
        Self { vote: self.vote.map(ModelProcess::swapped), ..self }
    }
}

impl ModelReplica {
    /// Returns the same state with all references to the voters B and C exchanged.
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
