//! The types that describe a planted fault and the tests that must catch it.

use std::ops::Range;

use ollin_planted::Fault;

/// One entry in the museum's catalogue, which pairs a planted fault with the tests that must catch it.
#[derive(Debug)]
pub(crate) struct Exhibit {
    pub(crate) fault: Planting,
    /// The number of the safety rule (`R7`) or invariant (`S1`) that the fault breaks.
    pub(crate) rule: &'static str,
    /// The source file that contains the fault's run-time switch, or that its patch changes.
    pub(crate) place: &'static str,
    /// The tests and simulations that must each detect the fault.
    pub(crate) catchers: &'static [Catcher],
}

/// The mechanism by which a fault is planted in the program.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Planting {
    /// The fault is compiled into test builds and switched on at run time. Unlike a patch, this needs no rebuild, which suits
    /// crates that take minutes to build.
    Switch(Fault),
    /// The fault is a patch file that is applied to the source. The fields are its name and a description of what goes wrong.
    /// Faults in the guard are planted this way, so that the guard's source contains no fault switches.
    Patch(&'static str, &'static str),
}

/// A test or simulation that must fail when a given fault is planted.
#[derive(Debug)]
pub(crate) enum Catcher {
    /// A test catches the fault. The fields are its suite, its name and text that its failure output must contain.
    Test(Suite, &'static str, &'static str),
    /// The simulator catches the fault. The fields are the seeds to run and text that identifies the expected oracle violation.
    Seeds(Seeds, &'static str),
    /// The simulator catches the fault in drop-in mode, with one of these seeds.
    DropInSeeds(Range<u64>, &'static str),
    /// The simulator catches the fault in drop-in mode with one host whose faults stay, with one of these seeds.
    LastingSeeds(Range<u64>, &'static str),
}

/// A test binary of the workspace that contains tests which catch planted faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Suite {
    Guard,
    GuardTests,
    Consensus,
    Chaos,
    Keystore,
    KeystoreTests,
    Model,
    Builder,
    Sequencer,
    Publisher,
    Evidence,
    Clock,
    DropIn,
    Gossip,
    Validator,
    AdminService,
    LeaderPolicy,
}

/// The range `0..end` of simulation seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seeds {
    pub(crate) end: u64,
}

impl Exhibit {
    /// Formats the exhibit as a row of the Markdown table in `MUSEUM.md`.
    pub(crate) fn row(&self) -> String {
        let Self { fault, rule, place, catchers } = self;
        let catchers: Vec<_> = catchers.iter().map(|catcher| format!("`{}`", catcher.name())).collect();
        format!("| `{}` | {} | {rule} | `{place}` | {} |", fault.name(), fault.description(), catchers.join(", "))
    }
}

impl Planting {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Switch(fault) => fault.name(),
            Self::Patch(name, _) => name,
        }
    }

    pub(crate) const fn description(self) -> &'static str {
        match self {
            Self::Switch(fault) => fault.what(),
            Self::Patch(_, what) => what,
        }
    }

    #[cfg(test)]
    pub(crate) const fn switch(self) -> Option<Fault> {
        match self {
            Self::Switch(fault) => Some(fault),
            Self::Patch(..) => None,
        }
    }
}

impl Catcher {
    /// Returns the name of the test or simulation as it is printed in tables.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Test(..) => self.command(),
            Self::Seeds(..) | Self::DropInSeeds(..) | Self::LastingSeeds(..) => {
                format!("{}: {}", self.command(), self.expected_failure())
            }
        }
    }

    /// Describes what is run. Catchers that expect different failures can have the same command.
    pub(crate) fn command(&self) -> String {
        match self {
            Self::Test(suite, test, _) => format!("{} {test}", suite.target().1),
            Self::Seeds(Seeds { end }, _) => format!("simulate --seeds 0..{end}"),
            Self::DropInSeeds(seeds, _) => format!("simulate --mode drop-in --seeds {seeds:?}"),
            Self::LastingSeeds(seeds, _) => format!("simulate --mode drop-in --lasting --seeds {seeds:?}"),
        }
    }

    /// Returns the text that the output must contain when the test or simulation fails.
    pub(crate) fn expected_failure(&self) -> &'static str {
        match self {
            Self::Test(_, _, says) | Self::Seeds(_, says) | Self::DropInSeeds(_, says) | Self::LastingSeeds(_, says) => says,
        }
    }

    /// Checks whether this is a fast test, meaning one that starts no cluster and runs no simulation.
    pub(crate) fn is_quick(&self) -> bool {
        match self {
            Self::Test(suite, test, _) => {
                !matches!(suite, Suite::KeystoreTests | Suite::Chaos)
                    && !["log::tests::", "readiness::"].iter().any(|cluster| test.starts_with(cluster))
            }
            Self::Seeds(..) | Self::DropInSeeds(..) | Self::LastingSeeds(..) => false,
        }
    }
}

impl Suite {
    /// Returns the kind and name of the suite's cargo target.
    pub(crate) const fn target(self) -> (&'static str, &'static str) {
        match self {
            Self::Guard => ("lib", "ollin_guard"),
            Self::GuardTests => ("test", "guard"),
            Self::Consensus => ("lib", "ollin_consensus"),
            Self::Chaos => ("lib", "ollin_chaos"),
            Self::Keystore => ("lib", "ollin_keystore"),
            Self::KeystoreTests => ("test", "grants"),
            Self::Model => ("test", "model"),
            Self::Builder => ("lib", "ollin_builder"),
            Self::Sequencer => ("lib", "ollin_sequencer"),
            Self::Clock => ("lib", "ollin_clock"),
            Self::DropIn => ("lib", "ollin_drop_in"),
            Self::Evidence => ("lib", "ollin_doppelganger"),
            Self::Publisher => ("lib", "ollin_publisher"),
            Self::Gossip => ("lib", "ollin_gossip"),
            Self::Validator => ("lib", "ollin_validator"),
            Self::AdminService => ("lib", "ollin_admin_service"),
            Self::LeaderPolicy => ("lib", "ollin_leader_policy"),
        }
    }
}
