//! A model of publishing to L1. It covers every state of the ledger of attempts, two or three replicas that send transactions,
//! and a simplified L1.
//!
//! The ledger, the leader's next action and its fees come from the production code
//! ([`AttemptLedger`](ollin_consensus::attempt::AttemptLedger), [`decide`](ollin_publisher::decide::decide),
//! [`next_fees`](ollin_publisher::fees::next_fees)). This model assumes that all replicas agree on the order of log entries. The
//! parent module's model checks that assumption.

mod action;
mod check;
mod l1;
mod protocol;
mod rule;
mod state;
mod world;

pub use action::{Action, Replica};
pub use check::exhaust;
pub use l1::L1;
pub use protocol::Protocol;
pub use rule::Rule;
pub use state::State;
pub use world::World;

use super::script::{Impossible, Script};
use super::switch::{Switch, breaks};

/// A replayable counterexample of the L1 publishing model.
pub type LedgerScript = Script<World, Rule, Action>;

/// The experiments that drop each L1 publishing rule on its own. Each is expected to violate S4.
pub const SWITCHES: [Switch<World, Rule>; 5] = [
    breaks(&[Rule::RecordedBeforeSent], World::ONE_SLOT, check::S4),
    breaks(&[Rule::FeesDouble], World::ONE_SLOT, check::S4),
    breaks(&[Rule::NoSingleWord], World::ONE_SLOT, check::S4),
    breaks(&[Rule::MinedIsNotFinal], World::ONE_SLOT, check::S4),
    breaks(&[Rule::OneCheckpoint], World::ONE_SLOT, check::S4),
];

impl LedgerScript {
    /// Replays the counterexample with the rules in `without` dropped. Returns `Ok(true)` if it violates S4.
    ///
    /// # Errors
    /// Returns [`Impossible`] if one of the remaining rules forbids a step.
    pub fn play(&self, without: &[Rule]) -> Result<bool, Impossible<Action>> {
        Protocol::new(self.world, without).breaks(&self.steps)
    }
}
