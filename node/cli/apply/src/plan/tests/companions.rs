//! Checks that a change which may be faulty reaches one companion at a time.

use ollin_folder::source::{CompanionNetwork, CompanionService, NodeOverride, OVERRIDE_FILE};
use ollin_hosts::observed::HostName;
use ollin_hosts::setup::NodeCommands;

use super::model::HostsModel;
use crate::plan::{AcceptWord, Planner};

fn with_setting(setting: &str) -> HostsModel {
    let mut model = HostsModel::signing();
    model.folder.companion_setting = setting.to_owned();
    model
}

fn node_steps(model: &HostsModel) -> Vec<String> {
    let steps = model.plan().unwrap().steps;
    steps.iter().filter(|step| matches!(step.host(), Some(HostName::Node(_)))).map(ToString::to_string).collect()
}

#[test]
fn the_second_companion_gets_a_setting_only_after_the_first_has_started_with_it() {
    let steps =
        |node| [format!("{node}: update companion/companion.env"), format!("{node}: drain it, and restart its companion")];
    assert_eq!(node_steps(&with_setting("LEVEL=1")), ["a", "b"].map(steps).concat());
}

#[test]
fn a_companion_that_can_be_restarted_tries_a_setting_first() {
    let mut model = with_setting("LEVEL=1");
    model.log().drained_nodes.insert("b".to_owned());
    assert_eq!(node_steps(&model)[1..], ["b: drain it, and restart its companion", "a: update companion/companion.env"]);
}

#[test]
fn a_setting_that_no_step_can_try_waits_until_the_first_companion_works_with_it() {
    let mut model = with_setting("LEVEL=1");
    model.log().nodes_exit_without_companion = true;
    assert_eq!(node_steps(&model), ["a: update companion/companion.env"]);
    model.run().unwrap();
    let first = model.hosts.nodes.get_mut("a").unwrap();
    first.has_outdated_companion = false;
    assert_eq!(node_steps(&model), ["b: update companion/companion.env"], "the operator has restarted the first");
    model.hosts.nodes.get_mut("a").unwrap().is_cut_off = true;
    assert!(node_steps(&model).is_empty(), "the setting has cut the first off");
    model.folder.companion_setting = "LEVEL=2".to_owned();
    assert_eq!(node_steps(&model), ["a: update companion/companion.env"], "the repair is not held up");
}

#[test]
fn the_last_working_companion_gets_secrets_but_no_settings() {
    let mut model = with_setting("LEVEL=1");
    model.folder.secrets += "c 3\n";
    model.hosts.nodes.remove("a");
    model.hosts.unreachable.insert(HostName::Node("a".to_owned()), "its companion has failed".to_owned());
    assert_eq!(node_steps(&model), ["b: update companion/secret"]);
    assert!(model.plan().unwrap().findings.remaining[0].contains("once that of a works"));
}

#[test]
fn a_node_gets_no_files_until_its_companion_has_started_on_a_new_port() {
    let mut model = with_setting("OLLIN_SIGNER_PORT=1");
    model.folder.keys += 1;
    assert!(node_steps(&model).is_empty(), "the ports stay while the nodes cannot get their files");
    model.consent.accept.push(AcceptWord::Unheard);
    assert_eq!(node_steps(&model)[1..3], ["a: drain it, and restart its companion", "a: update ollin-keys/k.json"]);
}

#[test]
fn no_companion_gets_a_release_that_the_replicas_could_not_try() {
    let mut model = HostsModel::signing();
    model.folder.release += 1;
    model.hosts.unreachable.insert(HostName::Replica(3), "down".to_owned());
    assert!(node_steps(&model).is_empty());
}

#[test]
fn a_new_host_gets_the_package_before_the_files_that_its_user_owns() {
    assert_eq!(node_steps(&HostsModel::empty()).iter().find(|step| step.starts_with("b:")).unwrap(), "b: send the release");
}

#[test]
fn the_signer_port_of_a_running_node_with_its_own_keystore_stays() {
    let model = with_setting("OLLIN_SIGNER_PORT=1");
    let mut wanted = model.folder.wanted();
    wanted.rendered.nodes.get_mut("a").unwrap().attesters.clear();
    let refusal = Planner { wanted: &wanted, observed: &model.observe(), consent: &model.consent }.plan().unwrap_err();
    assert!(refusal.message.contains("would cut a off"));
}

#[test]
fn a_companion_gets_an_image_under_a_new_name_after_the_replicas_and_before_its_override() {
    let file = |image: &str| {
        let companion = CompanionService { image: image.to_owned(), network: CompanionNetwork::Guide, log_driver: None };
        NodeOverride { companion: Some(companion), ..NodeOverride::default() }.to_string()
    };
    let mut model = HostsModel::signing();
    model.folder.release += 1;
    let host = &mut model.hosts.nodes.get_mut("b").unwrap().host;
    host.installed_release = None;
    host.files.insert(OVERRIDE_FILE.to_owned(), file("old").into());
    let mut wanted = model.folder.wanted();
    let node = wanted.rendered.nodes.get_mut("b").unwrap();
    node.companion_files.insert(OVERRIDE_FILE.to_owned(), file("new").into());
    node.signing_files.insert(OVERRIDE_FILE.to_owned(), file("new").into());
    let steps = |model: &HostsModel| {
        let plan = Planner { wanted: &wanted, observed: &model.observe(), consent: &model.consent }.plan().unwrap();
        Vec::from_iter(plan.steps.iter().filter_map(|step| step.to_string().strip_prefix("b: ").map(str::to_owned)))
    };
    assert_eq!(steps(&model), ["send the release", "update ollin.override.yml", "drain it, and restart its companion"]);
    model.hosts.unreachable.insert(HostName::Replica(3), "down".to_owned());
    assert!(steps(&model).is_empty());
}

#[test]
fn one_run_upgrades_the_companions_although_the_keystores_change_too() {
    let mut model = HostsModel::signing();
    model.consent.accept.push(AcceptWord::Unheard);
    model.folder.release += 1;
    model.folder.keys += 1;
    model.run().unwrap();
    for (name, node) in &model.hosts.nodes {
        assert!(node.has_outdated_keys, "{name} has got no new keystore");
        assert!(!node.companion_needs_restart(), "the companion of {name} runs the old release");
    }
}

#[test]
fn the_printed_restart_of_a_node_and_its_companion_names_both_units() {
    for (instance, unit) in [(1, "ollin-companion"), (2, "ollin-companion-2")] {
        let mut model = HostsModel::signing();
        model.log().nodes_exit_without_companion = true;
        model.folder.release += 1;
        model.run().unwrap();
        model.hosts.nodes.get_mut("a").unwrap().commands =
            Some(NodeCommands { stop: String::new(), restart: "systemctl restart aztec".to_owned() });
        let mut wanted = model.folder.wanted();
        wanted.description.nodes.get_mut("a").unwrap().instance = instance.try_into().unwrap();
        let tasks = Planner { wanted: &wanted, observed: &model.observe(), consent: &model.consent }.findings().remaining;
        assert!(tasks[0].ends_with(&format!("run `systemctl restart aztec {unit}`")), "{tasks:?}");
    }
}
