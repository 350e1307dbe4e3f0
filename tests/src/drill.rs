//! Drills, which repeatedly inject a fault into real replicas and wait for recovery. Afterwards the oracles check everything that
//! the replicas signed or sent.
//!
//! A scenario shows that a guarantee holds in one case, whereas a drill counts how many faults the guarantee survived. A drill is
//! a list of rounds generated from a seed. The `context` module has the helpers for the steps of a round:
//!
//! 1. Wait until the cluster is healthy.
//! 2. Inject the fault.
//! 3. Wait until the cluster has an active leader again.
//! 4. Undo the fault.
//! 5. Wait until all replicas have caught up.
//!
//! A round only checks that the cluster recovers. Safety is checked by the oracles. A lost slot fails the drill, unless a
//! round has recorded that its fault disrupted the cluster at that time.
//!
//! In drop-in mode, two test nodes request the duties, and a slot counts as landed once its bundle is signed in time.
//!
//! Each replica runs in its own network namespace ([`crate::network`]), so the harness must be alone in its namespaces. The
//! `chaos-drill` program sets that up.

pub(crate) mod at_point;
mod change;
mod clock;
mod context;
mod directory;
mod disk;
mod half_working;
mod history;
mod kill;
mod l1;
mod nodes;
mod partition;
mod report;
mod run;
mod snapshot;

pub use report::{DrillReport, load_reports, print_summary};
pub use run::{DrillRequest, PROFILE, run_drills};

use anyhow::Result;
use clap::ValueEnum;

use crate::cluster::ClusterMode;
use crate::fake_clock::MonotonicClock;
use context::DrillContext;

/// The name of a drill. Listings and reports show the drills in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DrillName {
    /// The leader is killed (SIGKILL) at a random moment.
    LeaderKill,
    /// The leader is killed at a failpoint during a slot, or while it syncs its log to disk.
    KillAtPoint,
    /// The leader is paused (SIGSTOP) at a failpoint and resumed later.
    StopAtPoint,
    /// The leader is cut off from the other replicas, and in half of the rounds from L1 too.
    PartitionWhole,
    /// The leader's packets are dropped in one direction, either outgoing or incoming.
    PartitionOneWay,
    /// Two replicas cannot reach each other, but both can reach the third.
    PartitionBridge,
    /// A replica's wall clock jumps.
    ClockWall,
    /// A replica's wall clock and monotonic clock jump together.
    ClockAll,
    /// A replica's signing log is deleted from its disk.
    DirectoryWiped,
    /// A replica's signing log is replaced with an older backup.
    DirectoryRestored,
    /// A copy of a replica's data directory is started, and runs both beside the original and after the original is killed.
    DirectoryCloned,
    /// One disk sync of a replica's log hangs for up to 14 s.
    DiskFrozen,
    /// Every disk sync of a replica's log is slow.
    DiskSlow,
    /// A replica's disk is full.
    DiskFull,
    /// A replica is added, promoted, demoted and removed, and another replica is killed or paused during one of these steps.
    Members,
    /// Leadership is transferred, and in most rounds the old or the new leader is killed during the transfer.
    Transfer,
    /// Every replica is restarted, one after the other.
    RollingRestart,
    /// A follower whose log was deleted is healed from a snapshot. Meanwhile it is killed, or the leader is killed or paused.
    SnapshotFailover,
    /// The L1 endpoint of the leader, or of every replica, is down.
    L1Down,
    /// The L1 endpoint of the leader, or of every replica, lags behind the chain's head.
    L1Lag,
    /// An L1 endpoint returns false data: missing logs or transactions, or wrong nonces, finality or timestamps.
    L1Lie,
    /// An L1 endpoint accepts transactions, or reports them as already known, and then drops them.
    L1Drop,
    /// An L1 endpoint rejects transactions as underpriced replacements.
    L1Underprice,
    /// An L1 reorg removes a checkpoint that has just landed.
    L1Reorg,
    /// A firewall closes the incoming ports of a follower, and then those of the leader.
    Firewall,
    /// The paths to a follower, and then those to the leader, drop packets above 1,420 bytes.
    SmallMtu,
    /// An upload fills the uplink of a follower and then that of the leader, which delays their packets by up to 900 ms.
    FullUplink,
    /// The machine of a follower, and then that of the leader, is paused together with its clocks.
    MachinePause,
}

/// The size of a drill run, which sets the number of rounds of each drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DrillSize {
    /// The short run of the pool. It takes a few minutes.
    Push,
    /// The medium run that accompanies the long tests.
    Full,
    /// The long run before a release. The statistical bounds on the rate of violations are based on it.
    Release,
}

impl DrillName {
    /// Returns the number of rounds of this drill in a run of size `form`.
    pub const fn rounds(self, form: DrillSize) -> u32 {
        match (form, self) {
            (DrillSize::Push, Self::LeaderKill) => 3,
            (DrillSize::Push, _) => 1,
            (DrillSize::Full, Self::LeaderKill) => 30,
            (DrillSize::Full, Self::KillAtPoint) => 16,
            (DrillSize::Full, _) => 4,
            (DrillSize::Release, Self::LeaderKill) => 1_000,
            (DrillSize::Release, Self::KillAtPoint | Self::StopAtPoint) => 200,
            (DrillSize::Release, _) => 50,
        }
    }

    /// Checks whether the drill makes sense in `mode`. Drop-in replicas send no transaction to L1.
    pub const fn runs_in(self, mode: ClusterMode) -> bool {
        !matches!((mode, self), (ClusterMode::DropIn, Self::L1Drop | Self::L1Underprice))
    }

    pub fn cli_name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Returns the drill's one-line description from the help text.
    pub fn description(self) -> String {
        let help = self.to_possible_value().and_then(|value| value.get_help().map(ToString::to_string));
        help.unwrap_or_default()
    }

    async fn run_round(self, stage: &mut DrillContext<'_>) -> Result<()> {
        match self {
            Self::LeaderKill => kill::leader(stage).await,
            Self::KillAtPoint => kill::at_point(stage).await,
            Self::StopAtPoint => at_point::pause_leader(stage).await,
            Self::PartitionWhole => partition::whole(stage).await,
            Self::PartitionOneWay => partition::one_way(stage).await,
            Self::PartitionBridge => partition::bridge(stage).await,
            Self::ClockWall => clock::jump(stage, MonotonicClock::Real).await,
            Self::ClockAll => clock::jump(stage, MonotonicClock::Faked).await,
            Self::DirectoryWiped => directory::wiped(stage).await,
            Self::DirectoryRestored => directory::restored(stage).await,
            Self::DirectoryCloned => directory::cloned(stage).await,
            Self::DiskFrozen => disk::frozen(stage).await,
            Self::DiskSlow => disk::slow(stage).await,
            Self::DiskFull => disk::full(stage).await,
            Self::Members => change::members(stage).await,
            Self::Transfer => change::transfer(stage).await,
            Self::RollingRestart => change::rolling_restart(stage).await,
            Self::SnapshotFailover => snapshot::failover(stage).await,
            Self::L1Down => l1::endpoint(stage, l1::EndpointFault::Down).await,
            Self::L1Lag => l1::endpoint(stage, l1::EndpointFault::Lag).await,
            Self::L1Lie => l1::endpoint(stage, l1::EndpointFault::Lie).await,
            Self::L1Drop => l1::endpoint(stage, l1::EndpointFault::Drop).await,
            Self::L1Underprice => l1::endpoint(stage, l1::EndpointFault::Underprice).await,
            Self::L1Reorg => l1::reorg(stage).await,
            Self::Firewall => half_working::network(stage, half_working::NetworkFault::Firewall).await,
            Self::SmallMtu => half_working::network(stage, half_working::NetworkFault::SmallMtu).await,
            Self::FullUplink => half_working::full_uplink(stage).await,
            Self::MachinePause => half_working::paused_machine(stage).await,
        }
    }
}
