//! The steps of the signing log model, and their text form in counterexample files.

use std::fmt;
use std::str::FromStr;

use super::log::{ModelPayload, ModelSlot};
use super::replica::ModelProcess;

/// One step of the signing log model: a Raft message, a claim, a fault or an operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ModelAction {
    /// The process starts an election by incrementing its term and voting for itself.
    Campaign(ModelProcess),
    /// A voter grants its vote. That gives the candidate a quorum, so it becomes leader and appends an empty entry for its term.
    Vote { voter: ModelProcess, candidate: ModelProcess },
    /// The leader sends one follower its next entry, or a heartbeat, and receives the acknowledgement.
    Append { leader: ModelProcess, follower: ModelProcess },
    /// The leader syncs its own log entries to disk.
    Sync(ModelProcess),
    /// The leader appends a claim.
    Claim { leader: ModelProcess, slot: ModelSlot, payload: ModelPayload },
    /// The leader appends an entry that closes all slots that have begun.
    Close(ModelProcess),
    /// A follower forwards a signature that the leader has already released.
    Gossip { process: ModelProcess, slot: ModelSlot, payload: ModelPayload },
    /// The process is killed and restarted. The machine stays up, so the anchor in its memory survives.
    Restart(ModelProcess),
    /// The machine loses power, which erases the anchor, and the process restarts.
    PowerCut(ModelProcess),
    /// A recovering process gets one response to its roll call.
    Ask { asker: ModelProcess, answerer: ModelProcess },
    /// An operator lets a recovering process finish its roll call although one response is missing.
    ProceedWithout { asker: ModelProcess, missing: ModelProcess },
    /// The next slot begins.
    Tick,
    /// A backup of the process's disk is taken.
    Backup(ModelProcess),
    /// Backups of all disks are taken at the same instant.
    BackupAll,
    /// The process is killed and restarted on the backup of its disk.
    Restore(ModelProcess),
    /// All processes are killed and restarted on the backups of their disks.
    RestoreAll,
    /// The process is killed and restarted on an empty disk.
    Wipe(ModelProcess),
    /// A second process is started on a copy of the disk of voter A, as if its machine had been cloned.
    CopyA,
    /// The network address of voter A is redirected to the process that runs on a copy of A's disk.
    MoveAddress,
    /// The other two voters are lost permanently, and this survivor becomes a new cluster.
    Recover(ModelProcess),
}

/// An error from parsing a line of a counterexample file that does not describe a step.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is no step")]
pub struct UnknownStep(pub String);

impl fmt::Display for ModelAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Campaign(process) => write!(f, "campaign {process}"),
            Self::Vote { voter, candidate } => write!(f, "vote {voter} for {candidate}"),
            Self::Append { leader, follower } => write!(f, "append {leader} to {follower}"),
            Self::Sync(process) => write!(f, "sync {process}"),
            Self::Claim { leader, slot, payload } => write!(f, "claim {leader} slot {slot} {payload:?}"),
            Self::Close(process) => write!(f, "close {process}"),
            Self::Gossip { process, slot, payload } => write!(f, "gossip {process} slot {slot} {payload:?}"),
            Self::Restart(process) => write!(f, "restart {process}"),
            Self::PowerCut(process) => write!(f, "power-cut {process}"),
            Self::Ask { asker, answerer } => write!(f, "ask {asker} of {answerer}"),
            Self::ProceedWithout { asker, missing } => write!(f, "proceed {asker} without {missing}"),
            Self::Tick => write!(f, "tick"),
            Self::Backup(process) => write!(f, "backup {process}"),
            Self::BackupAll => write!(f, "backup all"),
            Self::Restore(process) => write!(f, "restore {process}"),
            Self::RestoreAll => write!(f, "restore all"),
            Self::Wipe(process) => write!(f, "wipe {process}"),
            Self::CopyA => write!(f, "copy A"),
            Self::MoveAddress => write!(f, "move-address A2"),
            Self::Recover(process) => write!(f, "recover {process}"),
        }
    }
}

impl ModelAction {
    /// Returns the same step with the voters B and C exchanged. The checker uses this to treat mirror-image states as one.
    pub fn swapped(self) -> Self {
        match self {
            Self::Campaign(process) => Self::Campaign(process.swapped()),
            Self::Vote { voter, candidate } => Self::Vote { voter: voter.swapped(), candidate: candidate.swapped() },
            Self::Append { leader, follower } => Self::Append { leader: leader.swapped(), follower: follower.swapped() },
            Self::Sync(process) => Self::Sync(process.swapped()),
            Self::Claim { leader, slot, payload } => Self::Claim { leader: leader.swapped(), slot, payload },
            Self::Close(process) => Self::Close(process.swapped()),
            Self::Gossip { process, slot, payload } => Self::Gossip { process: process.swapped(), slot, payload },
            Self::Restart(process) => Self::Restart(process.swapped()),
            Self::PowerCut(process) => Self::PowerCut(process.swapped()),
            Self::Ask { asker, answerer } => Self::Ask { asker: asker.swapped(), answerer: answerer.swapped() },
            Self::ProceedWithout { asker, missing } => {
                Self::ProceedWithout { asker: asker.swapped(), missing: missing.swapped() }
            }
            Self::Backup(process) => Self::Backup(process.swapped()),
            Self::Restore(process) => Self::Restore(process.swapped()),
            Self::Wipe(process) => Self::Wipe(process.swapped()),
            Self::Recover(process) => Self::Recover(process.swapped()),
            Self::Tick | Self::BackupAll | Self::RestoreAll | Self::CopyA | Self::MoveAddress => self,
        }
    }
}

impl FromStr for ModelAction {
    type Err = UnknownStep;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text).ok_or_else(|| UnknownStep(text.to_owned()))
    }
}

fn parse(text: &str) -> Option<ModelAction> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let process = |text: &str| ModelProcess::parse(text);
    let payload = |text: &str| match text {
        "X" => Some(ModelPayload::X),
        "Y" => Some(ModelPayload::Y),
        _ => None,
    };
    Some(match words.as_slice() {
        ["tick"] => ModelAction::Tick,
        ["backup", "all"] => ModelAction::BackupAll,
        ["restore", "all"] => ModelAction::RestoreAll,
        ["copy", "A"] => ModelAction::CopyA,
        ["move-address", "A2"] => ModelAction::MoveAddress,
        ["vote", voter, "for", candidate] => ModelAction::Vote { voter: process(voter)?, candidate: process(candidate)? },
        ["append", leader, "to", follower] => ModelAction::Append { leader: process(leader)?, follower: process(follower)? },
        ["ask", asker, "of", answerer] => ModelAction::Ask { asker: process(asker)?, answerer: process(answerer)? },
        ["proceed", asker, "without", missing] => {
            ModelAction::ProceedWithout { asker: process(asker)?, missing: process(missing)? }
        }
        [verb, at, "slot", slot, bytes] => {
            let (process, slot, payload) = (process(at)?, ModelSlot::parse(slot)?, payload(bytes)?);
            match *verb {
                "claim" => ModelAction::Claim { leader: process, slot, payload },
                "gossip" => ModelAction::Gossip { process, slot, payload },
                _ => return None,
            }
        }
        [verb, at] => of_one(verb, process(at)?)?,
        _ => return None,
    })
}

fn of_one(verb: &str, process: ModelProcess) -> Option<ModelAction> {
    Some(match verb {
        "campaign" => ModelAction::Campaign(process),
        "sync" => ModelAction::Sync(process),
        "close" => ModelAction::Close(process),
        "restart" => ModelAction::Restart(process),
        "power-cut" => ModelAction::PowerCut(process),
        "backup" => ModelAction::Backup(process),
        "restore" => ModelAction::Restore(process),
        "wipe" => ModelAction::Wipe(process),
        "recover" => ModelAction::Recover(process),
        _ => return None,
    })
}
