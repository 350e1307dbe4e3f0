//! Runs the model checker over all states of the L1 publishing model.

use std::time::Instant;

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::action::LedgerAction;
use super::protocol::LedgerProtocol;
use super::rule::LedgerRule;
use super::state::LedgerState;
use super::world::LedgerConfig;
use crate::check::{CheckOutcome, ModelViolation, shorten};
use crate::experiment::RuleExperiment;

pub(super) use crate::property::S4;

const LANDED: &str = "a checkpoint lands";

impl Model for LedgerProtocol {
    type State = LedgerState;
    type Action = LedgerAction;

    fn init_states(&self) -> Vec<LedgerState> {
        vec![LedgerState::initial()]
    }

    fn actions(&self, _: &LedgerState, actions: &mut Vec<LedgerAction>) {
        actions.extend(LedgerAction::all());
    }

    fn next_state(&self, state: &LedgerState, action: LedgerAction) -> Option<LedgerState> {
        self.step(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(S4, |_, state: &LedgerState| state.has_one_live_attempt()),
            Property::sometimes(LANDED, |_, state: &LedgerState| state.l1.has_landed(state.now)),
        ]
    }
}

/// Visits every state of the configuration `world` breadth first, and stops at the first violation of S4.
pub fn exhaust(world: LedgerConfig, without: &[LedgerRule]) -> CheckOutcome<LedgerAction> {
    let started = Instant::now();
    let protocol = LedgerProtocol::new(world, without);
    let first = HasDiscoveries::AnyOf([S4].into());
    let checker = protocol.clone().checker().finish_when(first).spawn_bfs().join();
    let mut discoveries = checker.discoveries();
    let violation = discoveries.remove(S4).map(|path| {
        let steps = shorten(path.into_actions(), |fewer| protocol.breaks(fewer) == Ok(true));
        ModelViolation { property: S4, steps }
    });
    CheckOutcome {
        states: checker.unique_state_count(),
        depth: checker.max_depth(),
        elapsed: started.elapsed(),
        violation,
        made_progress: discoveries.contains_key(LANDED),
    }
}

impl RuleExperiment<LedgerConfig, LedgerRule> {
    /// Model-checks this experiment's configuration with its rules dropped.
    pub fn search(&self) -> CheckOutcome<LedgerAction> {
        exhaust(self.world, self.rules)
    }
}
