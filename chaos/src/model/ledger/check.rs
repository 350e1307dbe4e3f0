//! Runs the model checker over all states of the L1 publishing model.

use std::time::Instant;

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::action::Action;
use super::protocol::Protocol;
use super::rule::Rule;
use super::state::State;
use super::world::World;
use crate::model::check::{Outcome, Violation, shorten};
use crate::model::switch::Switch;

pub(super) use crate::model::property::S4;

const LANDED: &str = "a checkpoint lands";

impl Model for Protocol {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::started()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        actions.extend(Action::all());
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        self.step(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(S4, |_, state: &State| state.has_one_live_attempt()),
            Property::sometimes(LANDED, |_, state: &State| state.l1.has_landed(state.now)),
        ]
    }
}

/// Visits every state of the configuration `world` breadth first, and stops at the first violation of S4.
pub fn exhaust(world: World, without: &[Rule]) -> Outcome<Action> {
    let started = Instant::now();
    let protocol = Protocol::new(world, without);
    let first = HasDiscoveries::AnyOf([S4].into());
    let checker = protocol.clone().checker().finish_when(first).spawn_bfs().join();
    let mut discoveries = checker.discoveries();
    let violation = discoveries.remove(S4).map(|path| {
        let steps = shorten(path.into_actions(), |fewer| protocol.breaks(fewer) == Ok(true));
        Violation { property: S4, steps }
    });
    Outcome {
        states: checker.unique_state_count(),
        depth: checker.max_depth(),
        elapsed: started.elapsed(),
        violation,
        alive: discoveries.contains_key(LANDED),
    }
}

impl Switch<World, Rule> {
    /// Model-checks this experiment's configuration with its rules dropped.
    pub fn search(&self) -> Outcome<Action> {
        exhaust(self.world, self.rules)
    }
}
