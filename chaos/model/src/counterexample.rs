//! The file format of counterexamples. A file names a model configuration, the dropped rules and the violated property, and lists
//! the steps.

use std::fmt;
use std::str::FromStr;

use super::action::{ModelAction, UnknownStep};
use super::experiment::name_of;
use super::property;
use super::protocol::ModelProtocol;
use super::rule::{ModelRule, UnknownRule};
use super::world::{ModelConfig, UnknownModelConfig};

/// A replayable counterexample: a sequence of steps that violates a property when some rules are dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample<W = ModelConfig, R = ModelRule, A = ModelAction> {
    pub world: W,
    /// The safety rules that must be switched off for the steps to be possible.
    pub without: Vec<R>,
    /// The name of the property that is violated after the last step.
    pub violates: &'static str,
    /// The steps, starting from the model's initial state.
    pub steps: Vec<A>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CounterexampleParseError {
    /// A required header line is missing.
    #[error("no line {0:?}")]
    Missing(&'static str),
    /// The file names an unknown model configuration.
    #[error(transparent)]
    World(#[from] UnknownModelConfig),
    /// The file names an unknown rule.
    #[error(transparent)]
    Rule(#[from] UnknownRule),
    /// A line does not describe a step.
    #[error(transparent)]
    Step(#[from] UnknownStep),
    /// The file names an unknown property.
    #[error("no property is called {0:?}")]
    Property(String),
}

/// An error from replaying a counterexample. It identifies the first step that the model does not allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("step {number}, {action}, is not possible")]
pub struct ImpossibleStep<A = ModelAction> {
    /// The position of the step, starting at 1.
    pub number: usize,
    pub action: A,
}

/// Applies `steps` in order, starting from the state `first`, and returns the final state.
///
/// # Errors
/// Returns [`ImpossibleStep`] for the first step that the model does not allow.
pub(super) fn replay<S, A: Copy>(first: S, steps: &[A], step: impl Fn(&S, A) -> Option<S>) -> Result<S, ImpossibleStep<A>> {
    let mut state = first;
    for (position, action) in steps.iter().enumerate() {
        state = step(&state, *action).ok_or(ImpossibleStep { number: position + 1, action: *action })?;
    }
    Ok(state)
}

impl<W, R: fmt::Display, A> Counterexample<W, R, A> {
    /// Returns the counterexample's file name without extension, which is made of the names of the dropped rules.
    pub fn name(&self) -> String {
        name_of(&self.without)
    }
}

impl Counterexample {
    /// Replays the counterexample with the rules in `without` dropped. Returns `Ok(true)` if it violates its property.
    ///
    /// # Errors
    /// Returns [`ImpossibleStep`] if one of the remaining rules forbids a step.
    pub fn replay(&self, without: &[ModelRule]) -> Result<bool, ImpossibleStep> {
        ModelProtocol { world: self.world, dropped: without.iter().copied().collect() }.breaks(self.violates, &self.steps)
    }
}

impl<W: fmt::Display, R: fmt::Display, A: fmt::Display> fmt::Display for Counterexample<W, R, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for rule in &self.without {
            writeln!(f, "# Dropped: {rule:#}.")?;
        }
        writeln!(f, "world: {}", self.world)?;
        for rule in &self.without {
            writeln!(f, "without: {rule}")?;
        }
        writeln!(f, "violates: {}\n", self.violates)?;
        self.steps.iter().try_for_each(|step| writeln!(f, "{step}"))
    }
}

impl<W, R, A> FromStr for Counterexample<W, R, A>
where
    W: FromStr<Err = UnknownModelConfig>,
    R: FromStr<Err = UnknownRule>,
    A: FromStr<Err = UnknownStep>,
{
    type Err = CounterexampleParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (mut world, mut violates, mut without, mut steps) = (None, None, Vec::new(), Vec::new());
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line.split_once(": ") {
                Some(("world", name)) => world = Some(name.parse()?),
                Some(("without", name)) => without.push(name.parse()?),
                Some(("violates", name)) => violates = Some(property_named(name)?),
                Some(_) | None => steps.push(line.parse()?),
            }
        }
        let world = world.ok_or(CounterexampleParseError::Missing("world: ..."))?;
        let violates = violates.ok_or(CounterexampleParseError::Missing("violates: ..."))?;
        Ok(Self { world, without, violates, steps })
    }
}

fn property_named(name: &str) -> Result<&'static str, CounterexampleParseError> {
    let found = property::ALL.into_iter().find(|property| *property == name);
    found.ok_or_else(|| CounterexampleParseError::Property(name.to_owned()))
}
