//! The configurations that bound the state space of the L1 publishing model.

use std::fmt;
use std::str::FromStr;

use crate::world::UnknownModelConfig;

/// A named set of limits for the L1 publishing model. `chaos model` prints one result row for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LedgerConfig {
    /// The configuration's name, as used on the command line and in counterexample files.
    pub name: &'static str,
    /// The number of replicas that can become leader.
    pub replicas: usize,
    /// The number of slots that the model covers. Each slot uses at most one of the publisher's nonces, plus one for every reorg.
    pub slots: u64,
    /// The maximum number of attempts for one slot while its transaction is pending.
    pub attempts: usize,
    /// The maximum number of reorgs, each of which removes one block that is not final.
    pub reorgs: u8,
    /// True if the leader may also send votes without a bundle, at any time in a slot.
    pub has_votes: bool,
}

impl LedgerConfig {
    /// A configuration with one slot, whose attempt can be replaced with higher fees.
    pub const ONE_SLOT: Self = Self { name: "l1", replicas: 3, slots: 1, attempts: 2, reorgs: 1, has_votes: false };
    /// A configuration with two slots, in which the second must deal with the attempts left over from the first.
    pub const TWO_SLOTS: Self = Self { name: "l1-two-slots", replicas: 3, slots: 2, attempts: 2, reorgs: 1, has_votes: false };
    /// A configuration with two slots, in which transactions that carry only votes compete with the bundles for nonces.
    pub const VOTES: Self = Self { name: "l1-votes", replicas: 2, slots: 2, attempts: 1, reorgs: 1, has_votes: true };
    /// A configuration with three slots, two replicas and up to two reorgs.
    pub const THREE_SLOTS: Self =
        Self { name: "l1-three-slots", replicas: 2, slots: 3, attempts: 2, reorgs: 2, has_votes: false };

    /// The configurations that take seconds to check. The tests run them.
    pub const SHORT: [Self; 2] = [Self::ONE_SLOT, Self::TWO_SLOTS];
    /// The configurations that take minutes to check. `chaos model --full` runs them.
    pub const FULL: [Self; 2] = [Self::VOTES, Self::THREE_SLOTS];
}

impl fmt::Display for LedgerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}

impl FromStr for LedgerConfig {
    type Err = UnknownModelConfig;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::SHORT
            .into_iter()
            .chain(Self::FULL)
            .find(|world| world.name == text)
            .ok_or_else(|| UnknownModelConfig(text.to_owned()))
    }
}
