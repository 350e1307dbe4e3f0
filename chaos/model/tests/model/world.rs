//! Model-checks every state of each quick configuration of the signing log model.

use std::time::Duration;

use ollin_model::{ModelConfig, ModelRule, RuleExperiment, exhaust};

/// The time limit for checking one configuration, about twenty times what an idle machine needs. It is generous because the test
/// checks states, not speed.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(120);

#[test]
fn each_quick_signing_log_model_is_safe_in_every_state_and_can_reach_a_signature() {
    for world in ModelConfig::SHORT {
        let outcome = exhaust(world, Default::default());
        println!("model: {world}: {} states, depth {}, {:?}", outcome.states, outcome.depth, outcome.elapsed);
        if let Some(violation) = outcome.violation {
            panic!("{world}: {} does not hold after {:?}", violation.property, violation.steps);
        }
        assert!(outcome.made_progress, "{world}: nothing is ever signed");
        assert!(outcome.elapsed < CHECK_TIMEOUT, "{world}: {:?}", outcome.elapsed);
    }
}

#[test]
fn disabling_only_the_log_hash_chain_violates_no_model_property() {
    let expected = |rules: &[ModelRule]| RuleExperiment::ALL.into_iter().find(|switch| switch.rules == rules);
    let chain = expected(&[ModelRule::ChainedContents]).unwrap();
    assert!(chain.search().violation.is_none());
    assert_eq!(chain.violates, None);
}

#[test]
fn every_model_rule_has_an_experiment_that_disables_only_that_rule() {
    for rule in ModelRule::ALL {
        assert!(RuleExperiment::ALL.iter().any(|switch| switch.rules == [rule]), "{rule}");
        assert_eq!(rule.name().parse(), Ok(rule));
    }
}
