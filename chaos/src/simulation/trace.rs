//! The event trace of a simulated run, which is the evidence for the oracles.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::simulation::StateDigest;
use ollin_consensus::{MemberRequest, RecordedAttempt, RecoveryStatus, Role};
use ollin_guard::{Duty, SetupPhase};
use ollin_leader_policy::fitness::FitnessClass;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use parking_lot::Mutex;

use super::drop_in::{OperatorCommand, RollupSchedules};
use super::fault::SimulatedFault;
use super::faulty_host::FaultyHost;
use super::mode::SimulatedMode;
use super::slow_cluster::SlowCluster;

/// The identifier of a simulated machine. A machine has a disk, a clock and a network connection, and runs at most one replica
/// process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostId(pub u64);

#[derive(Clone, Debug, PartialEq)]
pub struct TimedEvent {
    /// The simulated time since the start of the run.
    pub at: Duration,
    pub event: SimulationEvent,
}

#[derive(Clone, Debug, PartialEq)]
pub enum SimulationEvent {
    /// A machine that had lost power is up again.
    Booted {
        host: HostId,
    },
    Started {
        host: HostId,
        replica: ReplicaId,
    },
    /// A process opened its store under `raft_id`. `memory` is its recovery status at that moment, which shows whether it needs a
    /// roll call.
    Opened {
        host: HostId,
        raft_id: u64,
        memory: RecoveryStatus,
    },
    /// A process's recovery status (recovering, doubtful or whole) changed to `memory`.
    Memory {
        host: HostId,
        memory: RecoveryStatus,
    },
    /// A fault made a machine's disk lose data that had been durable.
    DiskLostData {
        host: HostId,
        replica: ReplicaId,
    },
    /// A clone of this machine stopped after acknowledging votes or entries that the machine's own disk lacks. The machine cannot
    /// detect that locally.
    CloneWasAhead {
        host: HostId,
        replica: ReplicaId,
    },
    /// A machine's disk again holds all acknowledged data, because its contents were restored or it has caught up with its clone.
    DiskRestored {
        host: HostId,
        replica: ReplicaId,
    },
    /// A process failed to start or exited on its own.
    Stopped {
        host: HostId,
        reason: String,
    },
    /// A fault killed a process, and `lost_batches` unsynced write batches were lost.
    Killed {
        host: HostId,
        lost_batches: usize,
    },
    Panicked {
        host: HostId,
        message: String,
    },
    /// A replica halted and will grant no more claims.
    Halted {
        host: HostId,
        reason: String,
    },
    FaultInjected(SimulatedFault),
    /// All faults were repaired, and no more will be injected.
    Healed,
    Role {
        host: HostId,
        replica: ReplicaId,
        role: Role,
    },
    /// A replica released a signature. `took` is the time since it submitted the claim.
    Signed {
        host: HostId,
        replica: ReplicaId,
        rollup: Address,
        duty: Duty,
        root: SigningRoot,
        took: Duration,
        evidence: DurabilityEvidence,
    },
    /// An official node received a grant and signed the duty.
    NodeSigned {
        node: &'static str,
        rollup: Address,
        duty: Duty,
        /// The time of the node's first request for the duty.
        asked_at: Duration,
    },
    /// A node that makes no mistake has waited for more than two seconds since `asked_at`, and has now signed or given up.
    PunctualClaimHeldUp {
        asked_at: Duration,
    },
    /// The node of a slow cluster has signed a duty, and asks for the next one at `next_at`.
    PatientNodeSigned {
        next_at: Duration,
    },
    /// A node that makes no mistake has been refused in time, or has promptly got an error.
    PunctualClaimRefused {
        duty: Duty,
    },
    /// A replica has decided on the claim of a node on standby, after waiting for another node.
    StandbyClaimDecided {
        host: HostId,
        duty: Duty,
    },
    /// A node could not sign a duty whose holder is silent.
    NotTakenOver {
        duty: Duty,
        asked_at: Duration,
    },
    /// The set of replicas whose network this host's status names as faulty has changed.
    SuspectsNetwork {
        host: HostId,
        replicas: BTreeSet<ReplicaId>,
    },
    /// The keys whose proposals are stopped in this host's state have changed. `provisional` counts the stops on one endpoint.
    StopsProposals {
        host: HostId,
        keys: Vec<Address>,
        provisional: usize,
    },
    /// The set of replicas that have told this host that the cluster can sign has changed.
    HearsOpinions {
        host: HostId,
        can_sign: BTreeSet<ReplicaId>,
    },
    /// This host has learnt the hash of a transaction that some replica has sent.
    KnowsTransaction {
        host: HostId,
        attempt: RecordedAttempt,
    },
    /// A replica's verified time began or ceased to be more than a slot behind the true time.
    TimeLags {
        host: HostId,
        lags: bool,
    },
    /// A leader submitted an operator's command to the log. `time` is its verified Unix time, and `limit` is the command's floor
    /// or last slot.
    CommandSubmitted {
        host: HostId,
        command: OperatorCommand,
        time: Duration,
        limit: Slot,
    },
    CommandDone(OperatorCommand),
    /// A replica's assessment of its own fitness to lead changed to `class`.
    Class {
        host: HostId,
        replica: ReplicaId,
        class: FitnessClass,
    },
    /// A leader of fitness class `own` started a hand-over to replica `to`, whose class is `class`.
    HandsOver {
        host: HostId,
        own: FitnessClass,
        to: ReplicaId,
        class: FitnessClass,
    },
    /// An operator started to remove a replica from the cluster.
    Leaving {
        replica: ReplicaId,
    },
    /// An operator's membership request succeeded or was refused.
    Ordered {
        order: MemberRequest,
        is_done: bool,
        answer: String,
    },
    /// A replica sent a transaction to L1.
    Sent {
        host: HostId,
        attempt: RecordedAttempt,
    },
    /// L1 has included a transaction.
    Included {
        attempt: RecordedAttempt,
    },
    /// A claim was refused or failed.
    NotGranted {
        host: HostId,
        duty: Duty,
        why: String,
    },
    /// A periodic sample of a replica's applied state was taken.
    Sampled {
        host: HostId,
        state: StateSample,
    },
    /// The run ended with these duties bound on one rollup in the leader's state. `phase` shows whether the cluster was open or still sealed,
    /// and `lines` holds its floor, watermark and closed slot.
    Final {
        host: HostId,
        phase: SetupPhase,
        rollup: Address,
        bound: Vec<(Duty, SigningRoot)>,
        lines: SlotLimits,
    },
    /// The run ended with the checkpoints of these slots on L1.
    Landed {
        slots: Vec<Slot>,
    },
    /// The simulation stopped early because of a livelock.
    Stuck {
        reason: String,
    },
}

/// The state of a claim at the moment when its signature was released, which is used to check invariant S2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurabilityEvidence {
    /// The number of disks that durably held the root, including disks that a fault had removed.
    pub durable: usize,
    /// The number of disks that form a quorum.
    pub quorum: usize,
    /// True if the signing process's own applied state bound the root.
    pub applied: bool,
}

/// A replica's state at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateSample {
    /// The index of the last applied entry, with hashes of the log and of the state.
    pub digest: StateDigest,
    /// The floor, watermark and closed slot of the state.
    pub lines: SlotLimits,
}

/// The three slot limits of a replica's state: floor, watermark and closed slot. None of them may ever decrease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SlotLimits {
    /// The slot at or below which no new duty is bound.
    pub floor: Option<Slot>,
    /// The slot at or below which all records have been deleted.
    pub watermark: Option<Slot>,
    /// The slot at or below which no claim is granted.
    pub closed: Option<Slot>,
}

/// The complete event trace of a simulated run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SimulationTrace {
    pub mode: SimulatedMode,
    pub rollups: RollupSchedules,
    pub faulty_host: Option<FaultyHost>,
    pub slow_cluster: Option<SlowCluster>,
    /// The events in chronological order.
    pub events: Vec<TimedEvent>,
    /// A hash of every delivered frame and its delivery time.
    pub frame_hash: u64,
    /// The number of frames delivered.
    pub frame_count: u64,
    /// The factor by which the run's Raft timers are longer than those of the `one-region` timer profile. A value of 0 counts as
    /// 1.
    pub timer_scale: u32,
    /// The total time for which faults suspended all machines at once. The times of the events do not include it.
    pub slept: Duration,
}

impl SimulationTrace {
    /// Returns the time at which a second replica lost acknowledged data, if that happened. From then on, the cluster may have
    /// lost entries or votes that a quorum had acknowledged.
    pub fn quorum_lost_data_at(&self) -> Option<Duration> {
        let mut first = None;
        let taken = |told: &&TimedEvent| matches!(&told.event, SimulationEvent::DiskLostData { replica, .. } | SimulationEvent::CloneWasAhead { replica, .. } if *first.get_or_insert(*replica) != *replica);
        self.events.iter().find(taken).map(|told| told.at)
    }

    /// Returns the injected faults, each with its time.
    pub fn faults(&self) -> impl Iterator<Item = (Duration, &SimulatedFault)> {
        self.events.iter().filter_map(|told| {
            if let SimulationEvent::FaultInjected(fault) = &told.event { Some((told.at, fault)) } else { None }
        })
    }

    /// Returns the slot limits with which the run has ended on `wanted`. All are `None` if it ended without a leader.
    pub fn final_limits(&self, wanted: Address) -> SlotLimits {
        let limits = |told: &TimedEvent| {
            if let SimulationEvent::Final { rollup, lines, .. } = told.event
                && rollup == wanted
            {
                Some(lines)
            } else {
                None
            }
        };
        self.events.iter().rev().find_map(limits).unwrap_or_default()
    }

    /// Returns the number of signatures released during the run.
    pub fn signatures(&self) -> usize {
        self.events.iter().filter(|told| matches!(told.event, SimulationEvent::Signed { .. })).count()
    }
}

/// A shared handle through which simulated tasks append events to the trace.
#[derive(Clone, Default)]
pub(super) struct TraceRecorder {
    story: Arc<Mutex<SimulationTrace>>,
}

impl TraceRecorder {
    pub(super) fn record(&self, at: Duration, event: SimulationEvent) {
        self.story.lock().events.push(TimedEvent { at, event });
    }

    /// Counts a delivered network frame and mixes it into the trace's running hash of all frames (FNV-1a over 8-byte words).
    pub(super) fn frame(&self, at: Duration, from: HostId, to: HostId, bytes: &[u8]) {
        const PRIME: u64 = 0x0100_0000_01b3;
        let mut story = self.story.lock();
        story.frame_count += 1;
        let (words, rest) = bytes.as_chunks::<8>();
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        let words = words.iter().chain((!rest.is_empty()).then_some(&last)).map(|word| u64::from_le_bytes(*word));
        let head = [u64::try_from(at.as_micros()).unwrap_or(u64::MAX), from.0, to.0, bytes.len() as u64];
        story.frame_hash =
            head.into_iter().chain(words).fold(story.frame_hash, |hash, word| (hash ^ word).wrapping_mul(PRIME).rotate_left(29));
    }

    /// Returns the number of live clones of this recorder. Every component of a run holds a clone, so tests use the count to
    /// detect leaks.
    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        Arc::strong_count(&self.story)
    }

    pub(super) fn take(&self) -> SimulationTrace {
        std::mem::take(&mut self.story.lock())
    }
}

impl fmt::Display for HostId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host {}", self.0)
    }
}

impl fmt::Display for TimedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>9.3} ms  {}", self.at.as_secs_f64() * 1000.0, self.event)
    }
}

impl fmt::Display for SimulationEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Booted { host } => write!(f, "{host} boots"),
            Self::Started { host, replica } => write!(f, "{host}: replica {replica} starts"),
            Self::Opened { host, raft_id, memory } => {
                write!(f, "{host}: opens its store as Raft id {raft_id}, memory {memory:?}")
            }
            Self::Memory { host, memory } => write!(f, "{host}: memory {memory:?}"),
            Self::DiskLostData { host, replica } => write!(f, "{host}: its disk holds less than replica {replica} has promised"),
            Self::CloneWasAhead { host, replica } => {
                write!(f, "{host}: a copy has promised more as replica {replica}, and is gone")
            }
            Self::DiskRestored { host, replica } => write!(f, "{host}: its disk holds again what replica {replica} has promised"),
            Self::Stopped { host, reason } => write!(f, "{host}: stops: {reason}"),
            Self::Killed { host, lost_batches } => write!(f, "{host}: dies, {lost_batches} unsynced batches lost"),
            Self::Panicked { host, message } => write!(f, "{host}: panics: {message}"),
            Self::Halted { host, reason } => write!(f, "{host}: halts: {reason}"),
            Self::FaultInjected(fault) => write!(f, "fault: {fault:?}"),
            Self::Healed => write!(f, "everything is healed"),
            Self::Role { host, replica, role } => write!(f, "{host}: replica {replica} is {role:?}"),
            Self::Signed { host, rollup, duty, root, evidence, .. } => {
                let DurabilityEvidence { durable, quorum, .. } = evidence;
                write!(f, "{host}: signs {root} for {duty} on {rollup:#}, durable on {durable} of {quorum} disks")
            }
            Self::NodeSigned { node, rollup, duty, .. } => write!(f, "{node} signs {duty} on {rollup:#}"),
            Self::PunctualClaimHeldUp { asked_at } => write!(f, "the punctual claim from {asked_at:?} is held up"),
            Self::PatientNodeSigned { .. } => write!(f, "the patient node signs"),
            Self::PunctualClaimRefused { duty } => write!(f, "the punctual claim of {duty} is refused"),
            Self::NotTakenOver { duty, .. } => write!(f, "a node cannot take {duty} over"),
            Self::StandbyClaimDecided { host, duty } => write!(f, "{host}: decides on a standby node's claim of {duty}"),
            Self::SuspectsNetwork { host, replicas } => write!(f, "{host}: suspects the network of {replicas:?}"),
            Self::StopsProposals { host, keys, provisional } => write!(f, "{host}: stops {keys:?}, {provisional} provisionally"),
            Self::HearsOpinions { host, can_sign } => write!(f, "{host}: hears from {can_sign:?} that the cluster can sign"),
            Self::KnowsTransaction { host, attempt } => write!(f, "{host}: knows the hash of {}", AttemptSummary(attempt)),
            Self::TimeLags { host, lags } => write!(f, "{host}: its time {}", if *lags { "lags" } else { "is right or unknown" }),
            Self::CommandSubmitted { host, command, time, limit } => {
                write!(f, "{host}: submits {command:?} at {time:?} with slot {limit}")
            }
            Self::CommandDone(command) => write!(f, "{command:?} is done"),
            Self::Class { host, class, .. } => write!(f, "{host}: is {class}"),
            Self::HandsOver { host, own, to, class } => {
                write!(f, "{host}: is {own} and hands over to replica {to}, which is {class}")
            }
            Self::Leaving { replica } => write!(f, "operators want replica {replica} to leave"),
            Self::Ordered { order, is_done, answer } => {
                write!(f, "order {order:?} is {}: {answer}", if *is_done { "done" } else { "refused" })
            }
            Self::Sent { host, attempt } => write!(f, "{host}: sends {}", AttemptSummary(attempt)),
            Self::Included { attempt } => write!(f, "L1 includes {}", AttemptSummary(attempt)),
            Self::NotGranted { host, duty, why } => write!(f, "{host}: no grant for {duty}: {why}"),
            Self::Sampled { host, state: StateSample { digest, lines } } => {
                let (index, chain, state) = (digest.index, &digest.chain[..4], &digest.state[..4]);
                write!(f, "{host}: applied {index} ({}.., {}..), {lines}", hex::encode(chain), hex::encode(state))
            }
            Self::Final { host, phase, rollup, bound, lines } => {
                write!(f, "{host}: {} duties are bound on {rollup:#} at the end, {lines}, the log is {phase:?}", bound.len())
            }
            Self::Landed { slots } => {
                let slots: Vec<String> = slots.iter().map(ToString::to_string).collect();
                write!(f, "L1 holds the checkpoints of the slots {}", slots.join(", "))
            }
            Self::Stuck { reason } => write!(f, "the run is stuck: {reason}"),
        }
    }
}

impl fmt::Display for SlotLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |slot: Option<Slot>| slot.map_or("none".to_owned(), |slot| slot.to_string());
        write!(f, "floor {}, watermark {}, closed {}", line(self.floor), line(self.watermark), line(self.closed))
    }
}

/// A wrapper that displays an attempt in short form.
struct AttemptSummary<'a>(&'a RecordedAttempt);

impl fmt::Display for AttemptSummary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let request = &self.0.request;
        let (slot, nonce, number) = (request.slot, request.nonce, self.0.number);
        write!(f, "attempt {number} at nonce {nonce} for slot {slot}, tip {}", request.fees.max_priority_fee_per_gas)
    }
}
