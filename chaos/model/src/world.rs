//! The configurations of the signing log model. Each selects the faults that may occur and bounds the state space.

use std::fmt;
use std::str::FromStr;

/// A named set of faults and limits for the signing log model. `chaos model` prints one result row for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ModelConfig {
    /// The configuration's name, as used on the command line and in counterexample files.
    pub name: &'static str,
    /// The highest Raft term that can be reached.
    pub terms: u8,
    /// The maximum number of entries in a log.
    pub entries: u8,
    /// The number of slots, either 1 or 2.
    pub slots: u8,
    /// The number of different payloads that may be claimed for one duty, either 1 or 2.
    pub payloads: u8,
    /// True if a leader may replicate entries before it has synced them to its own disk.
    pub late_sync: bool,
    /// True if processes may be killed while their machines stay up.
    pub kills: bool,
    /// The maximum number of power cuts.
    pub power_cuts: u8,
    /// The maximum number of times that a single disk is restored from a backup or wiped.
    pub rollbacks: u8,
    /// True if all disks may be restored from backups that were taken at the same instant.
    pub backup_of_all: bool,
    /// True if a second process may run on a copy of voter A's disk.
    pub copy: bool,
    /// True if an operator may end a roll call early with `proceed-without`.
    pub proceed: bool,
    /// True if an operator may create a new cluster from a single survivor.
    pub recover: bool,
    /// True if voter C is a witness, which votes and stores entries but grants no claims.
    pub witness: bool,
}

/// An error from parsing a name that matches no model configuration.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("no world is called {0:?}")]
pub struct UnknownModelConfig(pub String);

const QUIET: ModelConfig = ModelConfig {
    name: "quiet",
    terms: 3,
    entries: 4,
    slots: 1,
    payloads: 2,
    late_sync: false,
    kills: false,
    power_cuts: 0,
    rollbacks: 0,
    backup_of_all: false,
    copy: false,
    proceed: false,
    recover: false,
    witness: false,
};

impl ModelConfig {
    /// A configuration with only pauses and partitions. Any process may be arbitrarily slow, and any message may be lost.
    pub const QUIET: Self = QUIET;
    /// A configuration in which processes are killed and lose their unsynced entries.
    pub const CRASH: Self = ModelConfig { name: "crash", kills: true, late_sync: true, ..QUIET };
    /// A configuration in which one disk is wiped or restored from a backup taken at any earlier instant.
    pub const ONE_DISK: Self = ModelConfig { name: "one-disk", terms: 2, kills: true, rollbacks: 1, ..QUIET };
    /// A configuration in which two disks are wiped or restored from backups, one after the other or at the same time.
    pub const TWO_DISKS: Self = ModelConfig { name: "two-disks", terms: 2, rollbacks: 2, ..QUIET };
    /// A configuration in which all disks are restored from backups taken at the same instant.
    pub const COLD_START: Self = ModelConfig { name: "cold-start", terms: 2, backup_of_all: true, ..QUIET };
    /// The `COLD_START` configuration, in which all disks are restored from backups, extended to two slots.
    pub const TWO_SLOTS: Self = ModelConfig { name: "two-slots", slots: 2, ..Self::COLD_START };
    /// A configuration in which a second process runs on a copy of one voter's disk.
    pub const COPY: Self = ModelConfig { name: "copy", terms: 2, kills: true, copy: true, ..QUIET };
    /// A configuration in which an operator ends a roll call early or creates a new cluster from a survivor.
    pub const OPERATOR: Self = ModelConfig { name: "operator", terms: 2, rollbacks: 1, proceed: true, recover: true, ..QUIET };
    /// A configuration in which voter C is a witness.
    pub const WITNESS: Self = ModelConfig { name: "witness", kills: true, witness: true, ..QUIET };

    /// The configurations that take seconds to check. The tests run them.
    pub const SHORT: [Self; 9] = [
        Self::QUIET,
        Self::CRASH,
        Self::ONE_DISK,
        Self::TWO_DISKS,
        Self::COLD_START,
        Self::TWO_SLOTS,
        Self::COPY,
        Self::OPERATOR,
        Self::WITNESS,
    ];

    /// The `TWO_DISKS` configuration, in which two disks lose data, extended to three Raft terms. Three terms are needed to test
    /// how a doubtful replica makes other replicas doubtful.
    pub const TWO_DISKS_THREE_TERMS: Self = ModelConfig { name: "two-disks-three-terms", terms: 3, ..Self::TWO_DISKS };

    /// The larger configurations, which take minutes to check. `chaos model --full` runs them.
    pub const FULL: [Self; 11] = [
        ModelConfig { name: "quiet-large", terms: 4, entries: 6, slots: 2, ..Self::QUIET },
        ModelConfig { name: "crash-large", entries: 5, ..Self::CRASH },
        ModelConfig { name: "one-disk-three-terms", terms: 3, entries: 5, ..Self::ONE_DISK },
        ModelConfig { name: "one-disk-power-cut", entries: 5, power_cuts: 1, ..Self::ONE_DISK },
        ModelConfig { name: "two-disks-kills", kills: true, ..Self::TWO_DISKS },
        Self::TWO_DISKS_THREE_TERMS,
        ModelConfig { name: "cold-start-power-cuts", power_cuts: 2, kills: true, ..Self::COLD_START },
        ModelConfig { name: "cold-start-three-terms", terms: 3, entries: 5, power_cuts: 1, ..Self::COLD_START },
        ModelConfig { name: "copy-large", terms: 3, entries: 5, ..Self::COPY },
        ModelConfig { name: "operator-large", kills: true, power_cuts: 1, ..Self::OPERATOR },
        ModelConfig { name: "witness-large", entries: 5, power_cuts: 1, ..Self::WITNESS },
    ];

    /// Checks whether this is one of the quick configurations in `SHORT`.
    pub fn is_short(&self) -> bool {
        Self::SHORT.contains(self)
    }
}

impl fmt::Display for ModelConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}

impl FromStr for ModelConfig {
    type Err = UnknownModelConfig;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::SHORT
            .into_iter()
            .chain(Self::FULL)
            .find(|world| world.name == text)
            .ok_or_else(|| UnknownModelConfig(text.to_owned()))
    }
}
