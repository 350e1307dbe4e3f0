//! The experiments that show why each safety rule is needed. Each drops rules from the model and names the property that must
//! then fail.

use std::fmt;

use super::check::{CheckOutcome, exhaust};
use super::property::{S1, S2, S3};
use super::rule::ModelRule;
use super::world::ModelConfig;

/// An experiment that drops one or two safety rules in one model configuration, with its expected result.
#[derive(Clone, Copy, Debug)]
pub struct RuleExperiment<W = ModelConfig, R: 'static = ModelRule> {
    /// The safety rules that the experiment switches off.
    pub rules: &'static [R],
    /// The smallest model configuration that shows why the dropped rules are needed.
    pub world: W,
    /// The property that is expected to be violated, or `None` if no violation is expected because another rule prevents the same
    /// failure.
    pub violates: Option<&'static str>,
}

pub(super) const fn breaks<W, R>(rules: &'static [R], world: W, violates: &'static str) -> RuleExperiment<W, R> {
    RuleExperiment { rules, world, violates: Some(violates) }
}

impl<W, R: fmt::Display> RuleExperiment<W, R> {
    /// Returns the names of the dropped rules, which also name the experiment's counterexample file.
    pub fn name(&self) -> String {
        name_of(self.rules)
    }
}

/// Joins the names of `rules` with `+` to form the name of a counterexample file.
pub(super) fn name_of<R: fmt::Display>(rules: &[R]) -> String {
    rules.iter().map(R::to_string).collect::<Vec<_>>().join("+")
}

impl RuleExperiment {
    /// The experiments that drop each safety rule on its own. One more drops R1 and R2 together, because either of the two keeps
    /// the model safe without the other.
    pub const ALL: [Self; 25] = [
        breaks(&[ModelRule::WriteAhead], ModelConfig::QUIET, S1),
        breaks(&[ModelRule::NoLeaderByMemory], ModelConfig::CRASH, S3),
        Self { rules: &[ModelRule::ChainedContents], world: ModelConfig::CRASH, violates: None },
        breaks(&[ModelRule::NoLeaderByMemory, ModelRule::ChainedContents], ModelConfig::CRASH, S1),
        breaks(&[ModelRule::NothingFromApply], ModelConfig::QUIET, S1),
        breaks(&[ModelRule::OutletGuard], ModelConfig::QUIET, S2),
        breaks(&[ModelRule::SyncBeforeAck], ModelConfig::CRASH, S1),
        breaks(&[ModelRule::RollCall], ModelConfig::ONE_DISK, S1),
        breaks(&[ModelRule::SilentWhileAsking], ModelConfig::ONE_DISK, S1),
        breaks(&[ModelRule::AskAllOthers], ModelConfig::ONE_DISK, S1),
        breaks(&[ModelRule::NoVoteInTermHeard], ModelConfig::ONE_DISK, S1),
        breaks(&[ModelRule::VoteOnlyForTheHeard], ModelConfig::ONE_DISK, S1),
        breaks(&[ModelRule::CatchingUpIsDoubt], ModelConfig::TWO_DISKS, S1),
        breaks(&[ModelRule::PromiseIsKept], ModelConfig::ONE_DISK, S1),
        breaks(&[ModelRule::CloseOnDoubt], ModelConfig::COLD_START, S1),
        breaks(&[ModelRule::CloseEndsBound], ModelConfig::COLD_START, S1),
        breaks(&[ModelRule::DoubtPassesOn], ModelConfig::TWO_DISKS, S1),
        breaks(&[ModelRule::DoubtIsAdopted], ModelConfig::TWO_DISKS_THREE_TERMS, S1),
        breaks(&[ModelRule::FollowersDoubtToo], ModelConfig::TWO_DISKS_THREE_TERMS, S1),
        breaks(&[ModelRule::ProceedIsDoubt], ModelConfig::OPERATOR, S1),
        breaks(&[ModelRule::NotTooEarly], ModelConfig::TWO_SLOTS, S1),
        breaks(&[ModelRule::OneLiveCopy], ModelConfig::COPY, S1),
        breaks(&[ModelRule::DialBackAlways], ModelConfig::COPY, S1),
        breaks(&[ModelRule::WitnessComparesLogs], ModelConfig::WITNESS, S1),
        breaks(&[ModelRule::RecoverCloses], ModelConfig::OPERATOR, S1),
    ];

    /// Model-checks this experiment's configuration with its rules dropped.
    pub fn search(&self) -> CheckOutcome {
        exhaust(self.world, self.rules.iter().copied().collect())
    }
}
