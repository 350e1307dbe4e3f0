//! A planted fault, and who catches it.

use ollin_planted::Fault;

/// One row of the museum.
#[derive(Debug)]
pub(crate) struct Exhibit {
    pub(crate) fault: Planting,
    /// The safety rule (R) or the invariant (S) that it breaks.
    pub(crate) rule: &'static str,
    /// The file with the switch, or the one that is patched.
    pub(crate) place: &'static str,
    /// All of them must catch it.
    pub(crate) catchers: &'static [Catcher],
}

/// How a fault gets into the program.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Planting {
    /// A switch at run time: for crates that take minutes to build.
    Switch(Fault),
    /// A file of `chaos/patches`, and what goes wrong under it: for the guard, whose text is to be nothing but the rule.
    Patch(&'static str, &'static str),
}

/// What turns red under a fault.
#[derive(Debug)]
pub(crate) enum Catcher {
    /// A test, and words of what it says when it fails.
    Test(Suite, &'static str, &'static str),
    /// Simulated runs, and the oracle that finds a violation in one of them.
    Seeds(Seeds, &'static str),
}

/// A compiled set of tests.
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
    Node,
}

/// Seeds `0..end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seeds {
    pub(crate) end: u64,
}

impl Exhibit {
    /// Its row in `chaos/MUSEUM.md`.
    pub(crate) fn row(&self) -> String {
        let Self { fault, rule, place, catchers } = self;
        let catchers: Vec<_> = catchers.iter().map(|catcher| format!("`{}`", catcher.name())).collect();
        format!("| `{}` | {} | {rule} | `{place}` | {} |", fault.name(), fault.what(), catchers.join(", "))
    }
}

impl Planting {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Switch(fault) => fault.name(),
            Self::Patch(name, _) => name,
        }
    }

    pub(crate) const fn what(self) -> &'static str {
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
    /// What it is called in tables.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Test(suite, test, _) => format!("{} {test}", suite.target().1),
            Self::Seeds(Seeds { end }, says) => format!("simulate --seeds 0..{end}: {says}"),
        }
    }

    /// Words of what it says when it is red.
    pub(crate) fn says(&self) -> &'static str {
        match self {
            Self::Test(_, _, says) | Self::Seeds(_, says) => says,
        }
    }

    /// Whether it takes a moment: no cluster of processes or of seeds.
    pub(crate) fn is_quick(&self) -> bool {
        match self {
            Self::Test(suite, test, _) => {
                !matches!(suite, Suite::KeystoreTests | Suite::Chaos)
                    && !["log::tests::", "readiness::"].iter().any(|cluster| test.starts_with(cluster))
            }
            Self::Seeds(..) => false,
        }
    }
}

impl Suite {
    /// Kind and name of cargo's target.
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
            Self::Evidence => ("lib", "ollin_evidence"),
            Self::Publisher => ("lib", "ollin_publisher"),
            Self::Gossip => ("lib", "ollin_gossip"),
            Self::Validator => ("lib", "ollin_validator"),
            Self::Node => ("bin", "ollin"),
        }
    }
}
