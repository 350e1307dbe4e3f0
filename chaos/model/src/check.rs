//! Runs the model checker over all states of the signing log model.

use std::time::{Duration, Instant};

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::action::ModelAction;
use super::cluster::ModelCluster;
use super::counterexample::{Counterexample, ImpossibleStep, replay};
use super::property;
use super::protocol::ModelProtocol;
use super::rule::DroppedRules;
use super::world::ModelConfig;

use super::property::{S1, S2, S3};

const SIGNED: &str = "something is signed";

/// The result of model-checking one configuration.
#[derive(Clone, Debug)]
pub struct CheckOutcome<A = ModelAction> {
    /// The number of distinct states visited.
    pub states: usize,
    /// The greatest number of steps from the initial state to any visited state.
    pub depth: usize,
    pub elapsed: Duration,
    /// The first violation found, with the steps that lead to it.
    pub violation: Option<ModelViolation<A>>,
    /// True if a claim was granted, or a checkpoint reached L1, in some state. A model in which nothing happens would be
    /// trivially safe.
    pub made_progress: bool,
}

/// A counterexample from the model checker: a violated property and a shortest sequence of steps that violates it.
#[derive(Clone, Debug)]
pub struct ModelViolation<A = ModelAction> {
    pub property: &'static str,
    /// The steps from the initial state to the violation.
    pub steps: Vec<A>,
}

impl<A: Clone> CheckOutcome<A> {
    /// Converts the violation, if any, into a replayable counterexample. `world` and `without` are the configuration and dropped
    /// rules that were searched.
    pub fn script<W, R: Clone>(&self, world: W, without: &[R]) -> Option<Counterexample<W, R, A>> {
        let ModelViolation { property, steps } = self.violation.clone()?;
        Some(Counterexample { world, without: without.to_vec(), violates: property, steps })
    }
}

impl ModelProtocol {
    /// Replays `steps` and checks whether the final state violates `property`.
    pub(super) fn breaks(&self, property: &'static str, steps: &[ModelAction]) -> Result<bool, ImpossibleStep> {
        let end = replay(ModelCluster::initial(), steps, |cluster, action| self.step(cluster, action))?;
        Ok(!property::holds(property, self, &end))
    }
}

/// The model as passed to the checker. To reduce the search, states that differ only by exchanging voters B and C are merged,
/// unless C is a witness.
struct SymmetricModel {
    protocol: ModelProtocol,
    actions: Vec<ModelAction>,
}

impl SymmetricModel {
    fn canonical(&self, cluster: ModelCluster) -> ModelCluster {
        if self.protocol.world.witness { cluster } else { cluster.min(cluster.swapped()) }
    }

    /// Converts the steps that the checker found into steps that can be replayed. To merge mirror-image states, the checker
    /// exchanges the names of voters B and C in some states, and this undoes those exchanges.
    fn replayable_steps(&self, steps: Vec<ModelAction>) -> Vec<ModelAction> {
        let mut cluster = ModelCluster::initial();
        let mut named = Vec::new();
        for step in steps {
            let action = if self.canonical(cluster) == cluster { step } else { step.swapped() };
            if let Some(next) = self.protocol.step(&cluster, action) {
                cluster = next;
                named.push(action);
            }
        }
        named
    }
}

impl Model for SymmetricModel {
    type State = ModelCluster;
    type Action = ModelAction;

    fn init_states(&self) -> Vec<ModelCluster> {
        vec![self.canonical(ModelCluster::initial())]
    }

    fn actions(&self, _: &ModelCluster, actions: &mut Vec<ModelAction>) {
        actions.extend_from_slice(&self.actions);
    }

    fn next_state(&self, cluster: &ModelCluster, action: ModelAction) -> Option<ModelCluster> {
        Some(self.canonical(self.protocol.step(cluster, action)?))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(S1, |_, cluster| property::one_root(cluster)),
            Property::always(S2, |_, cluster| property::write_ahead(cluster)),
            Property::always(S3, |search: &Self, cluster| property::no_forgetting(&search.protocol, cluster)),
            Property::sometimes(SIGNED, |_, cluster| property::something_is_signed(cluster)),
        ]
    }
}

/// Visits every state of the model configuration `world` breadth first, and stops at the first violation of S1 (one root per
/// duty).
///
/// A violation of S2 (sign only what is committed) or S3 (lose no claim) is reported only if S1 holds in every state.
pub fn exhaust(world: ModelConfig, dropped: DroppedRules) -> CheckOutcome {
    let started = Instant::now();
    let first = HasDiscoveries::AnyOf([S1].into());
    let protocol = ModelProtocol { world, dropped };
    let checker = SymmetricModel { protocol, actions: protocol.all_actions() }.checker().finish_when(first).spawn_bfs().join();
    let mut discoveries = checker.discoveries();
    let violation = [S1, S2, S3].into_iter().find_map(|property| {
        let steps = checker.model().replayable_steps(discoveries.remove(property)?.into_actions());
        Some(ModelViolation { property, steps: shorten(steps, |fewer| protocol.breaks(property, fewer) == Ok(true)) })
    });
    CheckOutcome {
        states: checker.unique_state_count(),
        depth: checker.max_depth(),
        elapsed: started.elapsed(),
        violation,
        made_progress: discoveries.contains_key(SIGNED),
    }
}

/// Shortens a counterexample by removing each step that is not needed for `breaks` to stay true.
pub(super) fn shorten<A: Clone>(mut steps: Vec<A>, breaks: impl Fn(&[A]) -> bool) -> Vec<A> {
    for position in (0..steps.len()).rev() {
        let mut fewer = steps.clone();
        fewer.remove(position);
        if breaks(&fewer) {
            steps = fewer;
        }
    }
    steps
}
