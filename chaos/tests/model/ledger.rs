//! Tests the L1 publishing model by visiting every state of its quick configurations and replaying its saved counterexamples.

use ollin_chaos::model::ledger::{EXPERIMENTS, LedgerConfig, LedgerCounterexample, LedgerRule, exhaust};

use crate::history::kept;
use crate::world::CHECK_TIMEOUT;

#[test]
fn no_state_on_the_way_to_l1_breaks_s4_and_a_checkpoint_lands() {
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
fn every_rule_about_l1_has_its_history() {
    let histories = kept::<LedgerCounterexample>("l1");
    assert_eq!(EXPERIMENTS.map(|switch| switch.rules), LedgerRule::ALL.each_ref().map(std::slice::from_ref));
    for switch in EXPERIMENTS {
        let history = histories.get(&switch.name()).map(|script| (script.without.as_slice(), script.violates));
        assert_eq!(history, switch.violates.map(|violates| (switch.rules, violates)), "{}", switch.name());
    }
}

#[test]
fn a_history_on_the_way_to_l1_breaks_s4_without_its_rule_and_not_with_it() {
    for (name, script) in kept::<LedgerCounterexample>("l1") {
        assert_eq!(script.play(&script.without), Ok(true), "{name}");
        let played = script.play(&[]);
        assert_ne!(played, Ok(true), "{name}: its rule does not prevent it");
        println!("{name}: with it: {}", played.map_or_else(|error| error.to_string(), |_| "nothing is violated".to_owned()));
        assert_eq!(script.to_string().parse(), Ok(script), "{name}");
    }
}
