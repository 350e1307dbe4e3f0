//! The state of the signing log model: the processes, the backups of their disks, and the signatures that they have released.

use super::log::{ModelAppliedState, ModelCommand, ModelEntry, ModelLog, ModelPayload, ModelSlot, SLOT_COUNT};
use super::replica::{ModelDisk, ModelLeaderState, ModelProcess, ModelReplica, ModelRole, ProcessPhase, VOTER_COUNT, Voters};

/// The set of payloads for which a signature has left the cluster, for one slot's duty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SignedPayloads {
    /// True if the first of the duty's two competing payloads was signed.
    pub x: bool,
    /// True if the second of the duty's two competing payloads was signed.
    pub y: bool,
}

/// One state of the modelled cluster. The only notion of time is the number of the current slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelCluster {
    /// The states of the voters A, B and C, followed by that of a clone of A. The clone runs only after A's disk has been copied.
    pub replicas: [ModelReplica; super::replica::PROCESS_COUNT],
    /// The backup of each voter's disk, if one was taken.
    pub backups: [Option<ModelDisk>; VOTER_COUNT],
    pub now: ModelSlot,
    /// The number of payloads claimed so far for each slot's duty.
    pub claims: [u8; SLOT_COUNT],
    /// The number of disk rollbacks and wipes so far.
    pub rollbacks: u8,
    pub power_cuts: u8,
    /// The payloads that have been signed, for each slot.
    pub released: [SignedPayloads; SLOT_COUNT],
    /// True if a process released a signature without having applied its claim, which violates S2.
    pub signed_unapplied: bool,
    /// The process that is reachable at voter A's network address, either the original A or a clone that runs on a copy of its
    /// disk.
    pub at_address: ModelProcess,
    /// The voters that still have a connection from the original voter A, opened before A was cloned.
    pub old_connections: Voters,
    /// The voters that have exchanged a message with the clone of voter A since they last started.
    pub heard_of_copy: Voters,
    /// The survivor from which a new cluster was created, if that has happened.
    pub survivor: Option<ModelProcess>,
}

impl SignedPayloads {
    pub fn add(&mut self, payload: ModelPayload) {
        match payload {
            ModelPayload::X => self.x = true,
            ModelPayload::Y => self.y = true,
        }
    }

    /// Returns the signed payload if exactly one was signed.
    pub fn only(self) -> Option<ModelPayload> {
        match (self.x, self.y) {
            (true, false) => Some(ModelPayload::X),
            (false, true) => Some(ModelPayload::Y),
            (true, true) | (false, false) => None,
        }
    }
}

impl ModelCluster {
    /// Returns the initial state, in which voter A leads term 1, and the empty entry that starts its term is on every disk.
    pub fn initial() -> Self {
        let mut log = ModelLog::default();
        log.push(ModelEntry { term: 1, command: ModelCommand::Barrier });
        let disk = ModelDisk { term: 1, vote: Some(ModelProcess::A), led: false, log, ..ModelDisk::default() };
        let mut replicas = [ModelReplica::follower(disk); super::replica::PROCESS_COUNT];
        let leader = &mut replicas[ModelProcess::A.position()];
        leader.disk.led = true;
        leader.applied = 1;
        leader.phase = ProcessPhase::Up(ModelRole::Leader(ModelLeaderState { matched: [1; VOTER_COUNT], doubt: None }));
        replicas[ModelProcess::CopyOfA.position()] =
            ModelReplica { phase: ProcessPhase::Gone, ..ModelReplica::follower(ModelDisk::default()) };
        Self {
            replicas,
            backups: [None; VOTER_COUNT],
            now: ModelSlot::FIRST,
            claims: [0; SLOT_COUNT],
            rollbacks: 0,
            power_cuts: 0,
            released: [SignedPayloads::default(); SLOT_COUNT],
            signed_unapplied: false,
            at_address: ModelProcess::A,
            old_connections: Voters::default(),
            heard_of_copy: Voters::default(),
            survivor: None,
        }
    }

    /// Returns the same state with the voters B and C exchanged. The checker uses this to treat mirror-image states as one.
    pub fn swapped(&self) -> Self {
        let [a, b, c, copy] = self.replicas.map(ModelReplica::swapped);
        let [of_a, of_b, of_c] = self.backups.map(|disk| disk.map(ModelDisk::swapped));
        Self {
            replicas: [a, c, b, copy],
            backups: [of_a, of_c, of_b],
            old_connections: self.old_connections.swapped(),
            heard_of_copy: self.heard_of_copy.swapped(),
            survivor: self.survivor.map(ModelProcess::swapped),
            ..*self
        }
    }

    pub fn at(&self, process: ModelProcess) -> &ModelReplica {
        &self.replicas[process.position()]
    }

    pub fn at_mut(&mut self, process: ModelProcess) -> &mut ModelReplica {
        &mut self.replicas[process.position()]
    }

    /// Returns the quorum size, which is 2 normally and 1 after a survivor has become a new cluster.
    pub fn quorum(&self) -> u32 {
        if self.survivor.is_some() { 1 } else { 2 }
    }

    /// Returns the state that results from the log entries that `process` has applied.
    pub fn applied(&self, process: ModelProcess) -> ModelAppliedState {
        let replica = self.at(process);
        replica.disk.log.apply(replica.applied)
    }
}
