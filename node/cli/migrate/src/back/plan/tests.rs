//! The table of the way back's decisions.

use ollin_folder::source::{NodeKeys, ReleaseLimits};
use ollin_hosts::fallback::Fallback;
use ollin_hosts::old_keys::{KeyPart, OldKeyFile};

use super::*;
use crate::back::sample::{ATTESTER, healthy_facts};

const OTHER: Address = Address::repeat_byte(2);

type Change = fn(&mut PlanFacts);

/// Asserts the beginning of the outcome after some changes of the healthy facts.
#[track_caller]
fn check(changes: &[Change], expected: &str) {
    let mut facts = healthy_facts();
    changes.iter().for_each(|change| change(&mut facts));
    let outcome = match WayBackPlan::of(&facts) {
        Ok(plan) => format!(
            "keys {:?}, aside {:?}, without {:?}",
            plan.keystores.keys(),
            plan.keys_in_the_way.keys(),
            plan.left_out.keys()
        ),
        Err(NoPlan::Refused(refusal)) => refusal.message,
        Err(NoPlan::Needs(inquiry)) => format!("needs {inquiry:?}"),
    };
    assert!(outcome.replace('"', "").starts_with(expected), "{outcome}");
}

fn node_b(facts: &mut PlanFacts) -> &mut NodeFacts {
    facts.nodes.get_mut("b").unwrap()
}

fn resumed(facts: &mut PlanFacts) {
    facts.is_resumed = true;
    facts.repeats_plan = true;
}

fn released(facts: &mut PlanFacts) {
    facts.record.key_release = Some(ReleaseLimits::default());
}

fn never_created(facts: &mut PlanFacts) {
    facts.cluster = None;
    facts.record.family = None;
    facts.record.keeps_settings = true;
    facts.replicas.fill(ReplicaState::Sealed);
    facts.nodes.values_mut().for_each(|node| node.has_ollins_files = false);
}

fn to_node_a(facts: &mut PlanFacts) {
    facts.record.destination = Destination::Node("a".to_owned());
}

fn fail_b(facts: &mut PlanFacts, check: NodeCheck) {
    facts.answers.faults.insert(("b".to_owned(), check), Some("b fails".to_owned()));
}

fn set_fallback_of_b(facts: &mut PlanFacts, fallback: Fallback) {
    facts.answers.own_files.as_mut().unwrap().observed.nodes.get_mut("b").unwrap().fallback = fallback;
}

#[test]
fn the_cluster_must_be_able_to_release_or_be_proven_never_created() {
    let no_quorum: Change = |facts| facts.cluster = None;
    let silent: Change = |facts| facts.replicas[0] = ReplicaState::Silent;
    check(&[], "keys [a, b], aside [], without []");
    check(&[no_quorum], "no quorum");
    check(&[no_quorum, released], "keys [a, b]");
    check(&[never_created], "keys []");
    check(&[never_created, silent], "no quorum");
    check(&[never_created, silent, resumed], "keys []");
    check(&[never_created, resumed, |facts| facts.replicas[0] = ReplicaState::Running], "no quorum");
    check(&[never_created, |facts| node_b(facts).has_ollins_files = true], "no quorum");
    check(&[never_created, to_node_a], "the cluster was never created");
}

#[test]
fn only_the_destination_gets_keys_and_no_attester_is_lost() {
    let further: Change = |facts| facts.record.attesters.extend([OTHER]);
    check(&[to_node_a], "keys [a]");
    check(&[to_node_a, |facts| fail_b(facts, NodeCheck::CannotSign)], "b fails");
    check(&[further], "no node would sign for");
    check(&[further, |facts| facts.record.given_up.extend([OTHER])], "keys [a, b]");
}

#[test]
fn no_key_is_released_for_a_node_that_misses_a_remote_signer() {
    let misses: Change = |facts| fail_b(facts, NodeCheck::ReachesSigners);
    check(&[misses], "b fails");
    check(&[misses, |facts| facts.cluster.as_mut().unwrap().released.extend([ATTESTER])], "keys [a, b]");
}

#[test]
fn a_key_that_signs_elsewhere_goes_to_no_node() {
    let other_signer: Change = |facts| {
        facts.record.attesters.extend([OTHER]);
        facts.cluster.as_mut().unwrap().signing_elsewhere.extend([OTHER]);
    };
    check(&[other_signer], &format!("the key of {OTHER} has signed elsewhere"));
    check(&[other_signer, |facts| facts.record.given_up.extend([OTHER])], "keys [a, b]");
}

#[test]
fn a_keystore_that_ollin_has_not_written_may_have_only_returned_attesters() {
    let by_operator: Change = |facts| {
        node_b(facts).keystore = Some(KeystoreAuthor::Operator);
        facts.answers.keystores.as_mut().unwrap().remove("b");
    };
    fn read(facts: &mut PlanFacts, attester: Address) {
        let keys = NodeKeys { coinbases: [(attester, attester)].into(), ..NodeKeys::default() };
        facts.answers.operators_keys.insert("b".to_owned(), keys);
    }
    check(&[by_operator], "needs OperatorsKeys(b)");
    check(&[by_operator, |facts| read(facts, ATTESTER)], "keys [a, b]");
    check(&[by_operator, |facts| read(facts, OTHER)], "b has keys that this cluster does not sign with");
    let not_restarted: Change = |facts| node_b(facts).runs_without_ollin = true;
    check(&[not_restarted], "keys [a, b]");
    check(
        &[not_restarted, |facts| drop(facts.answers.old_attesters.insert("b".to_owned(), None))],
        "b still has its old keystore",
    );
}

#[test]
fn a_failed_node_is_left_out_only_by_a_repeated_run_after_the_release() {
    let fails: Change = |facts| fail_b(facts, NodeCheck::TakesFiles);
    let unobserved: Change = |facts| facts.unobserved_node = Some("c is down".to_owned());
    check(&[fails, released], "b fails");
    check(&[fails, resumed], "b fails");
    check(&[fails, resumed, released], "keys [a, b], aside [], without [b]");
    check(&[fails, resumed, released, |facts| node_b(facts).runs_without_ollin = true], "b fails");
    check(&[unobserved], "c is down");
    check(&[unobserved, resumed], "keys [a, b]");
}

#[test]
fn only_the_first_run_refuses_an_edit_or_an_unknown_rollup() {
    let edited: Change = |facts| node_b(facts).edited_file = Some("node.env".to_owned());
    let two_rollups: Change = |facts| facts.cluster.as_mut().unwrap().rollup_count = 2;
    check(&[edited], "somebody has changed node.env at b");
    check(&[two_rollups], "the rollup of a is unknown");
    check(&[edited, two_rollups, resumed], "keys [a, b]");
}

#[test]
fn old_keys_of_another_node_are_set_aside_or_refuse_the_plan() {
    let movable: Change = |facts| {
        let sources = [("/k".to_owned(), [ATTESTER].into())].into();
        let files = [("/k".to_owned(), OldKeyFile { hash: String::new(), part: KeyPart::Keystore })].into();
        set_fallback_of_b(facts, Fallback::Signs(OldKeys { sources, files, ..OldKeys::default() }));
    };
    check(&[movable], "keys [a, b], aside [b]");
    check(&[movable, |facts| facts.answers.own_files.as_mut().unwrap().spare.clear()], "a does not get");
    check(&[|facts| set_fallback_of_b(facts, Fallback::Unexamined)], "a does not get");
}

#[test]
fn a_missing_answer_is_asked_for_and_never_assumed() {
    check(&[|facts| facts.answers.keystores = None], "needs Keystores");
    check(&[|facts| facts.answers.faults.clear()], "needs Check(a, TakesFiles)");
    check(&[|facts| facts.answers.own_files = None], "needs OwnFiles");
}
