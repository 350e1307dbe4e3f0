//! The experiments that show why each safety rule is needed. Each drops rules from the model and names the property that must
//! then fail.

use std::fmt;

use super::check::{Outcome, exhaust};
use super::property::{S1, S2, S3};
use super::rule::Rule;
use super::world::World;

/// An experiment that drops one or two safety rules in one model configuration, with its expected result.
#[derive(Clone, Copy, Debug)]
pub struct Switch<W = World, R: 'static = Rule> {
    /// The rules that are dropped.
    pub rules: &'static [R],
    /// The smallest model configuration that shows why the dropped rules are needed.
    pub world: W,
    /// The property that is expected to be violated, or `None` if another rule covers for the dropped rule.
    pub violates: Option<&'static str>,
}

pub(super) const fn breaks<W, R>(rules: &'static [R], world: W, violates: &'static str) -> Switch<W, R> {
    Switch { rules, world, violates: Some(violates) }
}

impl<W, R: fmt::Display> Switch<W, R> {
    /// Returns the names of the dropped rules, which also name the experiment's counterexample file.
    pub fn name(&self) -> String {
        name_of(self.rules)
    }
}

/// Joins the names of `rules` with `+` to form the name of a counterexample file.
pub(super) fn name_of<R: fmt::Display>(rules: &[R]) -> String {
    rules.iter().map(R::to_string).collect::<Vec<_>>().join("+")
}

impl Switch {
    /// The experiments that drop each rule on its own, plus one that drops R1 and R2 together because they cover for each other.
    pub const ALL: [Self; 25] = [
        breaks(&[Rule::WriteAhead], World::QUIET, S1),
        breaks(&[Rule::NoLeaderByMemory], World::CRASH, S3),
        Self { rules: &[Rule::ChainedContents], world: World::CRASH, violates: None },
        breaks(&[Rule::NoLeaderByMemory, Rule::ChainedContents], World::CRASH, S1),
        breaks(&[Rule::NothingFromApply], World::QUIET, S1),
        breaks(&[Rule::OutletGuard], World::QUIET, S2),
        breaks(&[Rule::SyncBeforeAck], World::CRASH, S1),
        breaks(&[Rule::RollCall], World::ONE_DISK, S1),
        breaks(&[Rule::SilentWhileAsking], World::ONE_DISK, S1),
        breaks(&[Rule::AskAllOthers], World::ONE_DISK, S1),
        breaks(&[Rule::NoVoteInTermHeard], World::ONE_DISK, S1),
        breaks(&[Rule::VoteOnlyForTheHeard], World::ONE_DISK, S1),
        breaks(&[Rule::CatchingUpIsDoubt], World::TWO_DISKS, S1),
        breaks(&[Rule::PromiseIsKept], World::ONE_DISK, S1),
        breaks(&[Rule::CloseOnDoubt], World::COLD_START, S1),
        breaks(&[Rule::CloseEndsBound], World::COLD_START, S1),
        breaks(&[Rule::DoubtPassesOn], World::TWO_DISKS, S1),
        breaks(&[Rule::DoubtIsAdopted], World::TWO_DISKS_THREE_TERMS, S1),
        breaks(&[Rule::FollowersDoubtToo], World::TWO_DISKS_THREE_TERMS, S1),
        breaks(&[Rule::ProceedIsDoubt], World::OPERATOR, S1),
        breaks(&[Rule::NotTooEarly], World::TWO_SLOTS, S1),
        breaks(&[Rule::OneLiveCopy], World::COPY, S1),
        breaks(&[Rule::DialBackAlways], World::COPY, S1),
        breaks(&[Rule::WitnessComparesLogs], World::WITNESS, S1),
        breaks(&[Rule::RecoverCloses], World::OPERATOR, S1),
    ];

    /// Model-checks this experiment's configuration with its rules dropped.
    pub fn search(&self) -> Outcome {
        exhaust(self.world, self.rules.iter().copied().collect())
    }
}
