//! Tests the L1 publishing model by visiting every state of its quick configurations and replaying its saved counterexamples.

use ollin_model::ledger::{EXPERIMENTS, LedgerConfig, LedgerCounterexample, LedgerRule, exhaust};

use crate::history::kept;
use crate::world::CHECK_TIMEOUT;

#[test]
fn the_l1_publishing_model_is_safe_in_every_state_and_can_publish_a_checkpoint() {
    for world in LedgerConfig::SHORT {
        let outcome = exhaust(world, &[]);
        println!("model: {world}: {} states, depth {}, {:?}", outcome.states, outcome.depth, outcome.elapsed);
        if let Some(violation) = outcome.violation {
            panic!("{world}: {} does not hold after {:?}", violation.property, violation.steps);
        }
        assert!(outcome.made_progress, "{world}: no checkpoint ever lands");
        assert!(outcome.elapsed < CHECK_TIMEOUT, "{world}: {:?}", outcome.elapsed);
    }
}

#[test]
fn every_l1_publishing_rule_has_a_saved_counterexample() {
    let histories = kept::<LedgerCounterexample>("l1");
    assert_eq!(EXPERIMENTS.map(|switch| switch.rules), LedgerRule::ALL.each_ref().map(std::slice::from_ref));
    for switch in EXPERIMENTS {
        let history = histories.get(&switch.name()).map(|script| (script.without.as_slice(), script.violates));
        assert_eq!(history, switch.violates.map(|violates| (switch.rules, violates)), "{}", switch.name());
    }
}

#[test]
fn each_l1_counterexample_violates_its_property_only_if_its_rule_is_disabled() {
    for (name, script) in kept::<LedgerCounterexample>("l1") {
        assert_eq!(script.play(&script.without), Ok(true), "{name}");
        let played = script.play(&[]);
        assert_ne!(played, Ok(true), "{name}: its rule does not prevent it");
        println!("{name}: with it: {}", played.map_or_else(|error| error.to_string(), |_| "nothing is violated".to_owned()));
        assert_eq!(script.to_string().parse(), Ok(script), "{name}");
    }
}
