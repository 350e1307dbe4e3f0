//! A model of publishing to L1. It covers every state of the ledger of attempts, two or three replicas that send transactions,
//! and a simplified L1.
//!
//! The ledger, the leader's next action and its fees come from the production code
//! ([`AttemptLedger`](ollin_consensus::state::attempt::AttemptLedger), [`decide`](ollin_publisher::decide::decide),
//! [`next_fees`](ollin_publisher::fees::next_fees)). This model assumes that all replicas agree on the order of log entries. The
//! model of the signing log checks that assumption.

mod action;
mod check;
mod l1;
mod protocol;
mod rule;
mod state;
mod world;

pub use action::{LedgerAction, LedgerReplica};
pub use check::exhaust;
pub use l1::{ModelL1, pays_twice};
pub use protocol::LedgerProtocol;
pub use rule::LedgerRule;
pub use state::LedgerState;
pub use world::LedgerConfig;

use super::counterexample::{Counterexample, ImpossibleStep};
use super::experiment::{RuleExperiment, breaks};

/// A replayable counterexample of the L1 publishing model.
pub type LedgerCounterexample = Counterexample<LedgerConfig, LedgerRule, LedgerAction>;

/// The experiments that drop each L1 publishing rule on its own. Each is expected to violate S4, the invariant that only one
/// attempt per nonce and one checkpoint per slot can win on L1.
pub const EXPERIMENTS: [RuleExperiment<LedgerConfig, LedgerRule>; 5] = [
    breaks(&[LedgerRule::RecordedBeforeSent], LedgerConfig::ONE_SLOT, check::S4),
    breaks(&[LedgerRule::FeesDouble], LedgerConfig::ONE_SLOT, check::S4),
    breaks(&[LedgerRule::NoSingleWord], LedgerConfig::ONE_SLOT, check::S4),
    breaks(&[LedgerRule::MinedIsNotFinal], LedgerConfig::ONE_SLOT, check::S4),
    breaks(&[LedgerRule::OneCheckpoint], LedgerConfig::ONE_SLOT, check::S4),
];

impl LedgerCounterexample {
    /// Replays the counterexample with the rules in `without` dropped. Returns `Ok(true)` if it violates S4.
    ///
    /// # Errors
    /// Returns [`ImpossibleStep`] if one of the remaining rules forbids a step.
    pub fn play(&self, without: &[LedgerRule]) -> Result<bool, ImpossibleStep<LedgerAction>> {
        LedgerProtocol::new(self.world, without).breaks(&self.steps)
    }
}
