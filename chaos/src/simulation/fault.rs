//! The faults that the simulation can inject.

use std::time::Duration;

use alloy_primitives::Address;

use super::drop_in::{EndpointFault, EndpointSelection, OperatorCommand};
use super::l1::L1EndpointFault;
use super::operator::SimulatedMemberChange;
use super::slow_link::SlowLink;
use super::trace::HostId;

/// A fault in a simulated run. A fault with a `down` field ends after that duration. All faults are repaired together
/// before the run ends, unless it has a [`super::FaultyHost`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SimulatedFault {
    /// A process is killed. Its machine stays up, so written data and the anchor survive.
    Kill { host: HostId, down: Duration },
    /// The process of each active leader is killed.
    KillLeader { down: Duration },
    /// A machine loses power. It loses its anchor and all unsynced write batches except the first `kept`.
    Crash { host: HostId, kept: usize, down: Duration },
    /// A process is paused and resumes after `down`. Its clock keeps advancing meanwhile.
    Pause { host: HostId, down: Duration },
    /// A hypervisor pauses a machine for `down`. None of its clocks counts the pause.
    MachinePause { host: HostId, down: Duration },
    /// All clocks of a machine run fast until they have gained `by`. They gain one second in every `one_in` seconds.
    Drift { host: HostId, by: Duration, one_in: u32 },
    /// The network drops all frames between the machines that `outage` selects.
    Cut { outage: Outage, down: Duration },
    /// The frames of one host arrive late.
    Slow { link: SlowLink, down: Duration },
    /// The network drops `lost_percent` percent of all frames, delays others by up to `late`, and duplicates some.
    Weather { lost_percent: u64, late: Duration, down: Duration },
    /// A disk becomes slow and takes up to `sync` for each sync.
    SlowDisk { host: HostId, sync: Duration, down: Duration },
    /// Every sync of a disk takes `sync` from now on.
    SlowSyncs { host: HostId, sync: Duration },
    /// Each process of a machine stands still again and again, for random times around `stall`, in four fifths of the time.
    Starved { host: HostId, stall: Duration },
    /// A disk starts to fail. Its machine later restarts with only the data that was durable.
    FailingDisk { host: HostId, down: Duration },
    /// A machine's wall clock is off by `by_ms` milliseconds.
    WrongClock { host: HostId, by_ms: i64 },
    /// All machines lose power at once.
    PowerCut { kept: usize, down: Duration },
    /// A machine restarts with its disk rolled back in time by the duration `by`.
    RolledBack { host: HostId, by: Duration, down: Duration, power: Power },
    /// All machines lose power and restart with their disks rolled back in time by the duration `by`, as if restored from one
    /// backup.
    AllRolledBack { by: Duration, down: Duration },
    /// All machines return to a snapshot that is `by` old and has their memory, so that they keep its anchors, uptime and wall
    /// clock. A simulated process cannot be copied, so a new one starts in its place.
    AllRestoredWithMemory { by: Duration },
    /// A machine restarts with an empty disk.
    Wiped { host: HostId, down: Duration, power: Power },
    /// A clone of `host` starts on another machine, takes over the host's address, and runs for the duration `lives`. Its disk is
    /// a copy of the host's disk, rolled back in time by the duration `by`.
    ///
    /// If `paused` is set, the original is paused meanwhile and resumes that long after the clone stops.
    Cloned { host: HostId, by: Duration, lives: Duration, paused: Option<Duration> },
    /// An operator requests a hand-over of leadership to the host `to`.
    Transfer { to: HostId },
    /// A machine's connection to L1 has the problem given in `trouble`.
    L1 { host: HostId, trouble: L1EndpointFault, down: Duration },
    /// Transactions are lost on the way to L1 or in its pool, with a probability of `percent` percent.
    L1Drops { percent: u64, down: Duration },
    /// A transaction without blobs from the publisher enters L1's pool, and pays too little ever to be mined. If the pool holds
    /// another one of the publisher, it enters as soon as that one has left.
    PlainTransaction,
    /// A reorg removes the last `depth` L1 blocks.
    Reorg { depth: u64 },
    /// All machines and L1 are suspended for `slots` slots. Wall clocks jump forward, while monotonic timers do not advance.
    Standstill { slots: u64 },
    /// An operator changes the cluster's membership. This is not a fault, but it is scheduled in the same way.
    Members(SimulatedMemberChange),
    /// In drop-in mode, some L1 endpoints have a problem.
    Endpoints { selection: EndpointSelection, fault: EndpointFault, down: Duration },
    /// A fault that ends by itself begins again after each `period`.
    Recurring { fault: Box<Self>, period: Duration },
    /// In drop-in mode, a host's login keys file lacks the attesters.
    OldLoginKeys { host: HostId },
    /// In drop-in mode, another signer begins to attest with `key` in every slot.
    OtherSigner { key: Address },
    /// In drop-in mode, an operator sends a command.
    Command(OperatorCommand),
}

impl SimulatedFault {
    /// Returns for how long the fault may keep replicas from hearing each other, or `None` if it does not.
    pub(super) fn separates_for(&self) -> Option<Duration> {
        match *self {
            Self::Kill { down, .. }
            | Self::KillLeader { down }
            | Self::Crash { down, .. }
            | Self::Pause { down, .. }
            | Self::MachinePause { down, .. }
            | Self::Cut { down, .. }
            | Self::Slow { down, .. }
            | Self::Weather { down, .. }
            | Self::PowerCut { down, .. }
            | Self::RolledBack { down, .. }
            | Self::AllRolledBack { down, .. }
            | Self::SlowDisk { down, .. } => Some(down),
            Self::FailingDisk { .. } | Self::Wiped { .. } | Self::Cloned { .. } | Self::Members(_) | Self::Recurring { .. } => {
                Some(Duration::MAX)
            }
            Self::SlowSyncs { .. } | Self::Starved { .. } => Some(Duration::MAX),
            Self::WrongClock { .. }
            | Self::AllRestoredWithMemory { .. }
            | Self::Drift { .. }
            | Self::Transfer { .. }
            | Self::L1 { .. }
            | Self::L1Drops { .. }
            | Self::PlainTransaction
            | Self::Reorg { .. }
            | Self::Standstill { .. }
            | Self::Endpoints { .. }
            | Self::OldLoginKeys { .. }
            | Self::OtherSigner { .. }
            | Self::Command(_) => None,
        }
    }
}

/// The power state of a machine while its disk is replaced, which decides whether the anchor in its memory survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Power {
    /// The machine stays up and keeps its anchor.
    Stays,
    /// The machine is switched off and loses its anchor.
    Lost,
}

/// The shape of a network partition, which determines the machines between which frames are dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outage {
    /// One machine is isolated from all others.
    Alone(HostId),
    /// Frames from `from` to `to` are dropped, while the reverse direction works.
    OneWay { from: HostId, to: HostId },
    /// All other machines are cut off from each other, but each can still reach this machine.
    Bridge(HostId),
    /// Every machine is isolated.
    All,
    /// A firewall or a tunnel at `host` drops some of its traffic in one direction.
    Filter { host: HostId, direction: TrafficDirection, drops: DroppedTraffic },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficDirection {
    Incoming,
    Outgoing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DroppedTraffic {
    /// All requests are dropped, but responses pass.
    Requests,
    /// The requests that need a new connection are dropped.
    NewConnections,
    /// The frames above this number of bytes are dropped.
    LargerThan(usize),
}

/// The properties of a frame by which a filter decides.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FrameKind {
    pub(super) is_request: bool,
    pub(super) opens_connection: bool,
    pub(super) bytes: usize,
}

impl Outage {
    /// Checks whether this partition drops a frame sent from `from` to `to`.
    pub(super) fn cuts(&self, from: HostId, to: HostId, frame: FrameKind) -> bool {
        match *self {
            Self::Alone(host) => (from == host) != (to == host),
            Self::OneWay { from: cut_from, to: cut_to } => (from, to) == (cut_from, cut_to),
            Self::Bridge(host) => from != to && from != host && to != host,
            Self::All => from != to,
            Self::Filter { host, direction, drops } => {
                let is_dropped = match drops {
                    DroppedTraffic::Requests => frame.is_request,
                    DroppedTraffic::NewConnections => frame.opens_connection,
                    DroppedTraffic::LargerThan(bytes) => frame.bytes > bytes,
                };
                is_dropped && from != to && host == if direction == TrafficDirection::Incoming { to } else { from }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_network_outage_cuts_exactly_the_expected_links() {
        let hosts = [1, 2, 3].map(HostId);
        let cut = |outage: Outage| {
            let pairs = hosts.iter().flat_map(|from| hosts.iter().map(move |to| (*from, *to)));
            pairs
                .filter(|(from, to)| outage.cuts(*from, *to, FrameKind::default()))
                .map(|(from, to)| (from.0, to.0))
                .collect::<Vec<_>>()
        };
        assert_eq!(cut(Outage::Alone(HostId(1))), [(1, 2), (1, 3), (2, 1), (3, 1)]);
        assert_eq!(cut(Outage::OneWay { from: HostId(1), to: HostId(2) }), [(1, 2)]);
        assert_eq!(cut(Outage::Bridge(HostId(1))), [(2, 3), (3, 2)]);
        assert_eq!(cut(Outage::All).len(), 6);
    }
}
