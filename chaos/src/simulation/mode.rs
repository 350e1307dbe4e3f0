//! The two uses of a cluster that the simulation plays, and the length of a run in each.

use std::time::Duration;

/// The use of a simulated cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum SimulatedMode {
    /// The replicas build, sign and publish the slots of one rollup.
    #[default]
    Native,
    /// Drop-in replicas sign for two official nodes of versions 5 and 6 on several rollups.
    DropIn,
}

impl SimulatedMode {
    /// Returns the time at which faults may begin. The cluster has been created by then.
    pub const fn faults_start_at(self) -> Duration {
        self.pick_ms(700, 8_000)
    }

    /// Returns the time at which all faults are repaired.
    pub const fn healed_at(self) -> Duration {
        self.pick_ms(4_700, 26_000)
    }

    pub const fn ends_at(self) -> Duration {
        self.pick_ms(8_000, 38_000)
    }

    /// Returns the time that the cluster may take after all faults are repaired, before it must complete its slots again.
    pub(super) const fn recovery_timeout(self) -> Duration {
        self.pick_ms(2_000, 8_000)
    }

    /// Returns the interval at which the simulation polls all machines and backs up their disks.
    pub(super) const fn poll_interval(self) -> Duration {
        self.pick_ms(100, 600)
    }

    /// Selects one of two durations. A run in drop-in mode is longer, because its verified clock counts whole seconds.
    const fn pick_ms(self, native: u64, drop_in: u64) -> Duration {
        Duration::from_millis(match self {
            Self::Native => native,
            Self::DropIn => drop_in,
        })
    }
}
