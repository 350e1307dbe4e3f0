//! Checks that no node is brought onto Ollin beside one that may sign without it.

use ollin_folder::source::{COMPANION_SETTINGS, OVERRIDE_FILE};
use ollin_hosts::bypass::Bypass;
use ollin_hosts::observed::{HostName, ObservedNode};

use super::model::{HostsModel, NODES};
use crate::plan::{AcceptWord, ApplyStep, Planner};

const ON_POSTGRES: &str = "VALIDATOR_HA_SIGNING_ENABLED=true\nVALIDATOR_HA_DATABASE_URL=postgresql://aztec@old/aztec\n";
const NOTICE: &str =
    "# This node has left Ollin, so you may edit this file. Keep it, because it names the node's database and keys.\n";

fn node<'a>(model: &'a mut HostsModel, name: &str) -> &'a mut ObservedNode {
    model.hosts.nodes.get_mut(name).unwrap()
}

/// Returns a cluster whose nodes both run with this `node.env`.
fn with_settings(file: &str, bypass: Option<&Bypass>) -> HostsModel {
    let mut model = HostsModel::signing();
    for name in NODES {
        node(&mut model, name).host.files.insert("node.env".to_owned(), file.into());
        node(&mut model, name).bypass = bypass.cloned();
    }
    model.restart_nodes();
    model
}

/// Checks whether a plan delivers a node's settings, or asks for a node's start.
fn brings_a_node_back(model: &HostsModel) -> bool {
    let plan = model.plan().unwrap();
    let delivers = |step: &ApplyStep| matches!(step, ApplyStep::Deliver { files, .. } if files.contains("node.env"));
    plan.steps.iter().any(delivers)
        || plan.findings.remaining.iter().any(|task| task.starts_with("restart ") || task.starts_with("start "))
}

#[test]
fn a_node_that_may_sign_outside_returns_only_at_the_operators_word() {
    let left = format!("{ON_POSTGRES}{NOTICE}");
    let unknown = Bypass::UnknownTable("no answer".to_owned());
    for (file, bypass) in
        [(&*left, Bypass::HasLeft), (ON_POSTGRES, Bypass::OpenTable), (ON_POSTGRES, unknown), ("", Bypass::OwnKeys)]
    {
        let mut model = with_settings(file, Some(&bypass));
        assert!(!brings_a_node_back(&model), "a node that {bypass}, without the advice to overwrite");
        model.consent.overwrite = true;
        assert!(!brings_a_node_back(&model), "a node that {bypass}");
        assert!(model.plan().unwrap().findings.errors[0].contains("--accept old-nodes-stopped"));
        model.consent.accept.push(AcceptWord::OldNodesStopped);
        assert!(brings_a_node_back(&model), "a node that {bypass}, with the word");
    }
}

#[test]
fn nodes_on_a_locked_table_need_no_word() {
    let mut model = with_settings(ON_POSTGRES, None);
    model.consent.overwrite = true;
    assert!(brings_a_node_back(&model));
}

#[test]
fn a_node_that_has_its_files_is_not_told_to_start_beside_one_on_an_open_table() {
    let mut model = HostsModel::signing();
    node(&mut model, "a").variables = None;
    assert!(brings_a_node_back(&model));
    node(&mut model, "b").variables = with_settings(ON_POSTGRES, None).hosts.nodes["b"].variables.clone();
    node(&mut model, "b").bypass = Some(Bypass::OpenTable);
    assert!(!brings_a_node_back(&model));
}

#[test]
fn a_node_that_has_left_gets_no_file_even_without_a_quorum_and_holds_up_no_replica() {
    let mut model = with_settings(&format!("{ON_POSTGRES}{NOTICE}"), None);
    (2..=3).for_each(|id| model.replica(id).is_running = false);
    model.folder.secrets += "c 3\n";
    let hosts = Vec::from_iter(model.plan().unwrap().steps.iter().filter_map(ApplyStep::host));
    assert!(!hosts.is_empty() && hosts.iter().all(|host| matches!(host, HostName::Replica(_))), "{hosts:?}");
}

#[test]
fn replicas_whose_nodes_have_left_are_started_only_at_the_operators_word_for_the_nodes() {
    let mut model = with_settings(&format!("{ON_POSTGRES}{NOTICE}"), None);
    (1..=3).for_each(|id| model.replica(id).is_running = false);
    (model.consent.start_stopped, model.consent.overwrite) = (true, true);
    let starts = |model: &HostsModel| model.plan().unwrap().steps.iter().any(|step| matches!(step, ApplyStep::Start { .. }));
    assert!(!starts(&model));
    model.consent.accept.push(AcceptWord::OldNodesStopped);
    assert!(starts(&model));
}

#[test]
fn lost_settings_of_a_harmless_node_are_restored_without_any_flag() {
    let mut model = with_settings("", None);
    NODES.into_iter().for_each(|name| drop(node(&mut model, name).host.files.remove("node.env")));
    assert_eq!(model.run().unwrap().len(), 2);
    let findings = model.plan().unwrap().findings;
    assert!(findings.warnings[0].contains("now runs without Ollin's settings") && findings.remaining[0].starts_with("restart a"));
}

#[test]
fn a_unit_that_no_longer_reads_the_settings_gets_them_again() {
    let mut model = HostsModel::signing();
    node(&mut model, "a").settings_file.is_unread = true;
    assert!(brings_a_node_back(&model));
    assert_eq!(model.run().unwrap().len(), 1);
}

#[test]
fn a_moved_node_that_has_lost_its_compose_file_gets_none_with_only_the_companion() {
    let mut model = HostsModel::signing();
    let database = format!("ollin-{:.8}", model.folder.wanted().cluster_id);
    let stopped = node(&mut model, "a");
    (stopped.variables, stopped.host.is_running) = (None, false);
    stopped.host.files.remove("node.env");
    stopped.host.files.insert(COMPANION_SETTINGS.to_owned(), database.into());
    node(&mut model, "b").bypass = Some(Bypass::OpenTable);
    let mut wanted = model.folder.wanted();
    let rendered = wanted.rendered.nodes.get_mut("a").unwrap();
    rendered.companion_files.insert(OVERRIDE_FILE.to_owned(), "the companion".into());
    rendered.signing_files.insert(OVERRIDE_FILE.to_owned(), "the companion and the settings".into());
    model.consent.overwrite = true;
    let gets_file = |model: &HostsModel| {
        let plan = Planner { wanted: &wanted, observed: &model.observe(), consent: &model.consent }.plan().unwrap();
        let delivers = |step: &ApplyStep| matches!(step, ApplyStep::Deliver { files, .. } if files.contains(OVERRIDE_FILE));
        plan.steps.iter().any(|step| delivers(step) || matches!(step, ApplyStep::StartCompanion { .. }))
    };
    assert!(!gets_file(&model));
    model.consent.accept.push(AcceptWord::OldNodesStopped);
    assert!(gets_file(&model));
}
