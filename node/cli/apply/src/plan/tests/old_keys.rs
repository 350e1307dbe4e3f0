//! Checks that old keys are set aside, and that no node gets a key with which another can sign by itself.

use std::assert_matches;
use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_hosts::bypass::Bypass;
use ollin_hosts::fallback::Fallback;
use ollin_hosts::observed::{HostName, ObservedNode};
use ollin_hosts::old_keys::{KeyPart, OldKeyFile, OldKeys};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::model::{HostsModel, NODES};
use crate::plan::{AcceptWord, ApplyStep, Planner};

const PATH: &str = "/keys/a.json";

fn node<'a>(model: &'a mut HostsModel, name: &str) -> &'a mut ObservedNode {
    model.hosts.nodes.get_mut(name).unwrap()
}

fn keys(byte: u8) -> BTreeSet<Address> {
    [Address::repeat_byte(byte)].into()
}

fn movable(byte: u8) -> Fallback {
    let files = [(PATH.to_owned(), OldKeyFile { hash: String::new(), part: KeyPart::Keystore })].into();
    Fallback::Signs(OldKeys { sources: [(PATH.to_owned(), keys(byte))].into(), files, ..OldKeys::default() })
}

fn in_volume(byte: u8) -> Fallback {
    let obstacles = [(PATH.to_owned(), "it is in a volume".to_owned())].into();
    Fallback::Signs(OldKeys { sources: [(PATH.to_owned(), keys(byte))].into(), obstacles, ..OldKeys::default() })
}

/// Returns a cluster in which `a` signs and has this `fallback`, and `b` is a new node.
fn with_new_node(fallback: Fallback) -> HostsModel {
    let mut model = HostsModel::signing();
    node(&mut model, "a").fallback = fallback;
    *node(&mut model, "b") = ObservedNode::default();
    model
}

fn silence(model: &mut HostsModel, name: &str) {
    model.hosts.unreachable.insert(HostName::Node(name.to_owned()), "no route".to_owned());
}

fn gets_keys(model: &mut HostsModel) -> bool {
    model.run().unwrap();
    node(model, "b").host.files.contains_key("ollin-keys/k.json")
}

#[test]
fn a_node_that_an_earlier_release_has_moved_loses_its_old_keys_without_a_restart() {
    let mut model = HostsModel::signing();
    node(&mut model, "a").fallback = movable(1);
    let plan = model.plan().unwrap();
    assert_eq!(plan.steps, [ApplyStep::SetKeysAside { node: "a".to_owned(), places: [PATH.to_owned()].into() }]);
    assert!(plan.findings.remaining.is_empty() && plan.findings.warnings.is_empty(), "{:?}", plan.findings);
}

#[test]
fn the_upgrade_of_a_host_that_is_too_old_for_the_examination_includes_the_step_unless_its_table_was_locked() {
    let mut model = HostsModel::signing();
    node(&mut model, "a").fallback = Fallback::Unknown("its release is too old".to_owned());
    model.folder.release += 1;
    let due = ApplyStep::SetKeysAside { node: "a".to_owned(), places: [PATH.to_owned()].into() };
    let is_approved = |model: &HostsModel| model.plan().unwrap().steps.iter().any(|step| step.covers(&due));
    assert!(is_approved(&model));
    model.hosts.recorded_own_keys.insert("a".to_owned(), BTreeSet::new());
    assert!(!is_approved(&model));
}

#[test]
fn a_failed_examination_leaves_a_task_if_the_record_has_old_keys() {
    let tasks = |recorded| {
        let mut model = HostsModel::signing();
        node(&mut model, "a").fallback = Fallback::Unknown("the probe has failed".to_owned());
        model.hosts.recorded_own_keys.insert("a".to_owned(), recorded);
        model.plan().unwrap().findings.remaining.concat()
    };
    assert!(tasks(keys(1)).contains("the probe has failed"));
    assert_eq!(tasks(BTreeSet::new()), "");
}

#[test]
fn a_node_keeps_old_keys_that_it_uses_or_may_just_have_used() {
    let sets_aside = |change: fn(&mut ObservedNode)| {
        let mut model = HostsModel::signing();
        node(&mut model, "a").fallback = movable(1);
        change(node(&mut model, "a"));
        model.plan().unwrap().steps.iter().any(|step| matches!(step, ApplyStep::SetKeysAside { .. }))
    };
    assert!(sets_aside(|node| node.variables = None), "it is stopped");
    assert!(!sets_aside(|node| drop(node.variables.as_mut().unwrap().remove("KEY_STORE_DIRECTORY"))), "it runs with them");
    assert!(!sets_aside(|node| (node.variables, node.bypass) = (None, Some(Bypass::OwnKeys))), "it has lost its settings");
}

#[test]
fn a_node_behind_the_locked_table_gets_its_files_before_it_loses_its_old_keys() {
    let mut model = with_new_node(Fallback::Harmless);
    let keys = movable(1).old_keys().cloned().unwrap();
    node(&mut model, "b").fallback = Fallback::Signs(OldKeys { is_behind_lock: true, is_excused: true, ..keys });
    let steps = model.plan().unwrap().steps;
    assert_matches!(&steps[..], [_, ApplyStep::Deliver { .. }, .., ApplyStep::SetKeysAside { .. }]);
}

#[test]
fn a_key_in_a_folder_that_the_node_no_longer_reads_is_a_task() {
    let mut model = HostsModel::signing();
    node(&mut model, "a").stray_keys = [(PATH.to_owned(), keys(9))].into();
    let tasks = model.plan().unwrap().findings.remaining.concat();
    assert!([PATH, "0x0909", "`keys` in the cluster's folder"].iter().all(|part| tasks.contains(part)), "{tasks}");
}

#[test]
fn a_further_node_gets_its_keys_in_the_run_that_sets_the_old_ones_aside() {
    assert!(gets_keys(&mut with_new_node(movable(1))));
}

#[test]
fn old_keys_that_ollin_cannot_move_are_named_and_held_back_until_the_operators_word() {
    assert!(gets_keys(&mut with_new_node(in_volume(9))), "another key");
    let mut model = with_new_node(in_volume(1));
    assert!(!gets_keys(&mut model));
    assert!(model.plan().unwrap().findings.remaining[0].contains("move /keys/a.json from its host"));
    model.consent.accept.extend([AcceptWord::OldNodesStopped, AcceptWord::Unheard]);
    assert!(!gets_keys(&mut model), "another word");
    model.consent.accept.push(AcceptWord::OldKeys);
    assert!(gets_keys(&mut model));
}

#[test]
fn a_silent_node_holds_keys_back_unless_its_old_ones_were_seen_to_be_gone() {
    let mut model = with_new_node(Fallback::Harmless);
    silence(&mut model, "a");
    model.folder.secrets += "c 3\n";
    assert!(!gets_keys(&mut model));
    assert!(node(&mut model, "b").host.is_running, "the run does its other work");
    let tasks = model.plan().unwrap().findings.remaining.concat();
    assert!(tasks.contains("--accept old-keys") && !tasks.contains("start b"), "{tasks}");
    model.hosts.recorded_own_keys.insert("a".to_owned(), BTreeSet::new());
    assert!(gets_keys(&mut model));
}

#[test]
fn a_node_gets_the_keys_that_a_silent_one_cannot_have_and_keeps_those_that_it_has() {
    let held = |model: &HostsModel| {
        let planner = Planner { wanted: &model.folder.wanted(), observed: &model.observe(), consent: &model.consent };
        planner.partly_held_back().remove("b").map(|(attesters, _)| attesters)
    };
    let mut model = with_new_node(Fallback::Harmless);
    silence(&mut model, "a");
    model.hosts.recorded_own_keys.insert("a".to_owned(), keys(1));
    assert_eq!(held(&model), Some(keys(1)), "a new node");

    let mut model = HostsModel::signing();
    silence(&mut model, "a");
    assert_eq!(held(&model), None, "no key is new");
    model.folder.keys += 1;
    assert_eq!(held(&model), Some(keys(3)), "a new key");

    node(&mut model, "b").host.files.retain(|path, _| !path.starts_with("ollin-keys/"));
    assert_eq!(held(&model), None, "a smaller keystore could take a key from a node whose keystore the operator has written");
}

#[test]
fn no_history_gives_a_node_a_key_that_another_has_in_its_own_files() {
    let start = HostsModel::signing();
    for seed in 0..100 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut model = start.clone();
        model.consent.accept = vec![AcceptWord::Unheard];
        for name in NODES {
            let byte = random.random_range(1..5);
            node(&mut model, name).fallback =
                [Fallback::Harmless, movable(byte), in_volume(byte)][random.random_range(0..3)].clone();
        }
        for _ in 0..30 {
            let name = NODES[random.random_range(0..2)];
            let fallback = node(&mut model, name).fallback.clone();
            match random.random_range(0..10) {
                0 => silence(&mut model, name),
                1 => model.hosts.unreachable.clear(),
                2 => model.folder.keys += 1,
                3 => drop(model.hosts.recorded_own_keys.insert(name.to_owned(), fallback.attesters())),
                4 => *node(&mut model, name) = ObservedNode { fallback, ..ObservedNode::default() },
                // The model checks each step against the true state of the silent hosts.
                _ => model.next_step().unwrap().iter().for_each(|step| assert!(model.perform(step), "seed {seed}")),
            }
        }
    }
}
