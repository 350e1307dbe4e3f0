//! The state of the signing log model: the processes, the backups of their disks, and the signatures that they have released.

use super::log::{Applied, Command, Entry, Log, Payload, SLOT_COUNT, Slot};
use super::replica::{Disk, Lead, Phase, Process, Replica, Role, VOTER_COUNT, Voters};

/// The set of payloads for which a signature has left the cluster, for one slot's duty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Released {
    /// True if payload X was signed.
    pub x: bool,
    /// True if payload Y was signed.
    pub y: bool,
}

/// One state of the modelled cluster. The only notion of time is the number of the current slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cluster {
    /// The state of each process. The last process is the copy of A, which runs only after A's disk has been copied.
    pub replicas: [Replica; super::replica::PROCESS_COUNT],
    /// The backup of each voter's disk, if one was taken.
    pub backups: [Option<Disk>; VOTER_COUNT],
    /// The current slot.
    pub now: Slot,
    /// The number of payloads claimed so far for each slot's duty.
    pub claims: [u8; SLOT_COUNT],
    /// The number of disk rollbacks and wipes so far.
    pub rollbacks: u8,
    /// The number of power cuts so far.
    pub power_cuts: u8,
    /// The payloads that have been signed, for each slot.
    pub released: [Released; SLOT_COUNT],
    /// True if a process released a signature without having applied its claim, which violates S2.
    pub unapplied_left: bool,
    /// The process that is reachable at A's network address, either A or its copy.
    pub at_address: Process,
    /// The voters that still have a connection from the original A that was opened before A was copied.
    pub old_connections: Voters,
    /// The voters that have exchanged a message with the copy of A since they last started.
    pub heard_of_copy: Voters,
    /// The survivor from which a new cluster was created, if that has happened.
    pub survivor: Option<Process>,
}

impl Released {
    /// Records that `payload` was signed.
    pub fn add(&mut self, payload: Payload) {
        match payload {
            Payload::X => self.x = true,
            Payload::Y => self.y = true,
        }
    }

    /// Returns the signed payload if exactly one was signed.
    pub fn only(self) -> Option<Payload> {
        match (self.x, self.y) {
            (true, false) => Some(Payload::X),
            (false, true) => Some(Payload::Y),
            (true, true) | (false, false) => None,
        }
    }
}

impl Cluster {
    /// Returns the initial state, in which A leads term 1 and its barrier entry is on every disk.
    pub fn started() -> Self {
        let mut log = Log::default();
        log.push(Entry { term: 1, command: Command::Barrier });
        let disk = Disk { term: 1, vote: Some(Process::A), led: false, log, ..Disk::default() };
        let mut replicas = [Replica::follower(disk); super::replica::PROCESS_COUNT];
        let leader = &mut replicas[Process::A.position()];
        leader.disk.led = true;
        leader.applied = 1;
        leader.phase = Phase::Up(Role::Leader(Lead { matched: [1; VOTER_COUNT], doubt: None }));
        replicas[Process::CopyOfA.position()] = Replica { phase: Phase::Gone, ..Replica::follower(Disk::default()) };
        Self {
            replicas,
            backups: [None; VOTER_COUNT],
            now: Slot::FIRST,
            claims: [0; SLOT_COUNT],
            rollbacks: 0,
            power_cuts: 0,
            released: [Released::default(); SLOT_COUNT],
            unapplied_left: false,
            at_address: Process::A,
            old_connections: Voters::default(),
            heard_of_copy: Voters::default(),
            survivor: None,
        }
    }

    /// Returns the same state with the voters B and C exchanged.
    pub fn swapped(&self) -> Self {
        let [a, b, c, copy] = self.replicas.map(Replica::swapped);
        let [of_a, of_b, of_c] = self.backups.map(|disk| disk.map(Disk::swapped));
        Self {
            replicas: [a, c, b, copy],
            backups: [of_a, of_c, of_b],
            old_connections: self.old_connections.swapped(),
            heard_of_copy: self.heard_of_copy.swapped(),
            survivor: self.survivor.map(Process::swapped),
            ..*self
        }
    }

    /// Returns the state of `process`.
    pub fn at(&self, process: Process) -> &Replica {
        &self.replicas[process.position()]
    }

    /// Returns the state of `process` for modification.
    pub fn at_mut(&mut self, process: Process) -> &mut Replica {
        &mut self.replicas[process.position()]
    }

    /// Returns the quorum size, which is 2 normally and 1 after a survivor has become a new cluster.
    pub fn quorum(&self) -> u32 {
        if self.survivor.is_some() { 1 } else { 2 }
    }

    /// Returns the state that results from the log entries that `process` has applied.
    pub fn applied(&self, process: Process) -> Applied {
        let replica = self.at(process);
        replica.disk.log.apply(replica.applied)
    }
}
