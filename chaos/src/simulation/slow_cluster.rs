//! A cluster whose every quorum is slow to the end of a run. Either all hosts are slow, or two are while the third is down.

mod plan;
#[cfg(test)]
mod tests;

use std::time::Duration;

use super::fault::{SimulatedFault, TrafficDirection};
use super::faulty_host::FOREVER;
use super::slow_link::{LinkFault, SlowLink};
use super::trace::HostId;

/// The time that the pace gets to adapt after a sudden change.
const ADAPTATION: Duration = Duration::from_secs(30);
/// The time for which the waits are judged after that.
const JUDGED: Duration = Duration::from_secs(60);

/// The slowness of a run, and the time in which the cluster must sign despite it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowCluster {
    pub cause: SlownessCause,
    /// The round trip, the time of a sync, or the length of a stall.
    pub size: Duration,
    pub course: SlownessCourse,
    /// The time from which no duty may wait for long.
    pub judged_from: Duration,
    /// The time at which the run ends.
    pub until: Duration,
    /// True if only one node asks for duties in drop-in mode. A stream of claims helps the pace to adapt.
    pub is_idle: bool,
}

/// The thing that is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlownessCause {
    Links,
    Disks,
    /// Each process stands still again and again, in four fifths of the time.
    Stalls,
}

/// The further events in the run of a slow cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlownessCourse {
    /// All hosts become slow, and nothing else happens.
    Steady,
    /// All hosts are slow already when the cluster is created.
    FromCreation,
    /// A host goes down when the others become slow.
    ThirdDown,
    /// A follower is slow, and is needed from the moment at which the leader is killed. The pace gets no time to adapt.
    LeaderKilled,
    /// A replica is restarted after all have become slow.
    Restart,
}

impl SlowCluster {
    /// Returns the longest wait for a signature that the manual promises for this slowness.
    pub fn max_wait(&self) -> Duration {
        Duration::from_secs(if self.size <= self.cause.usual_limit(self.course) { 10 } else { 20 })
    }

    /// Describes the slowness, for a table of many runs.
    pub fn describe(&self) -> String {
        format!("{:?}, {:?}, {} s allowed", self.cause, self.course, self.max_wait().as_secs())
    }
}

impl SlownessCause {
    /// Returns the largest size at which no duty may wait for more than 10 s.
    fn usual_limit(self, course: SlownessCourse) -> Duration {
        Duration::from_millis(match (self, course) {
            (Self::Stalls, _) => 450,
            (_, SlownessCourse::LeaderKilled) => 500,
            (Self::Links | Self::Disks, _) => 1_000,
        })
    }

    /// Returns the largest size at which no duty may wait for more than 20 s.
    fn outer_limit(self, course: SlownessCourse) -> Duration {
        (self.usual_limit(course) * 2).max(Duration::from_secs(1))
    }

    /// Returns the lasting fault of one host. A slow link adds `size` to each round trip of that host.
    fn fault(self, host: HostId, size: Duration) -> SimulatedFault {
        match self {
            Self::Links => {
                let link = SlowLink { host, direction: Some(TrafficDirection::Outgoing), fault: LinkFault::Delay(size) };
                SimulatedFault::Slow { link, down: FOREVER }
            }
            Self::Disks => SimulatedFault::SlowSyncs { host, sync: size },
            Self::Stalls => SimulatedFault::Starved { host, stall: size },
        }
    }
}
