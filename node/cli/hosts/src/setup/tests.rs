//! Checks the verdicts on the facts that `tests/scripts/record-node-facts` has recorded, and on those of a unit.

use std::assert_matches;
use std::collections::BTreeMap;

use ollin_folder::source::NodeNetwork;
use ollin_fuzz::Fuzz;

use super::*;

const RECORDINGS: [&str; 2] = [include_str!("tests/compose-1.29.json"), include_str!("tests/compose-current.json")];
const ENV_FILE: &str = "/srv/recorded-node/.env";

/// Returns the facts of a layout under each version of Compose, with `changes` in place of the recorded ones.
fn recorded_with(layout: &str, changes: &[(&str, &str)]) -> [RawFacts; 2] {
    RECORDINGS.map(|text| {
        let mut facts = RawFacts::from_iter(recorded(text, layout));
        changes.iter().for_each(|(name, text)| facts.insert(name, (*text).to_owned()));
        facts
    })
}

fn recorded(recording: &str, layout: &str) -> BTreeMap<String, String> {
    let mut layouts: BTreeMap<String, _> = serde_json::from_str(recording).unwrap();
    layouts.remove(layout).unwrap()
}

/// Returns the verdict on a layout, which must be the same under both versions.
fn verdict<T: PartialEq + std::fmt::Debug>(layout: &str, changes: &[(&str, &str)], judge: impl Fn(&NodeSetup<'_>) -> T) -> T {
    let [old, current] = recorded_with(layout, changes).map(|facts| judge(&NodeSetup::of(&facts)));
    assert_eq!(old, current, "{layout}");
    current
}

fn obstacles(layout: &str, changes: &[(&str, &str)]) -> Vec<Obstacle> {
    verdict(layout, changes, |setup| Vec::from_iter(setup.obstacles()))
}

fn change(layout: &str, changes: &[(&str, &str)]) -> Option<ListChange> {
    verdict(layout, changes, |setup| setup.settings_file_use().change)
}

fn new_list(layout: &str, changes: &[(&str, &str)]) -> String {
    let Some(ListChange::Write { file, line, .. }) = change(layout, changes) else { panic!("{layout} gets no line") };
    assert_eq!(file, ENV_FILE);
    line.replace("COMPOSE_FILE=", "")
}

fn restart(layout: &str, changes: &[(&str, &str)]) -> String {
    verdict(layout, changes, |setup| setup.commands().unwrap().restart.replace("docker-compose ", "docker compose "))
}

fn cron(job: &str) -> [(&str, &str); 1] {
    [("starter /var/spool/cron/crontabs/root", job)]
}

#[test]
fn each_network_and_port_is_recognised() {
    for (layout, network, port) in [
        ("guide", Some(NodeNetwork::Aztec), Some(8080)),
        ("default-network", Some(NodeNetwork::Default), Some(8080)),
        ("other-network", Some(NodeNetwork::Other), Some(8080)),
        ("host-network", Some(NodeNetwork::Host), Some(8081)),
        ("no-network", None, Some(8080)),
        ("moved-and-killed", Some(NodeNetwork::Aztec), None),
    ] {
        assert_eq!(verdict(layout, &[], |setup| (setup.layout().network, setup.layout().port)), (network, port), "{layout}");
    }
}

#[test]
fn a_node_that_has_not_moved_only_lacks_the_list_unless_its_layout_has_a_fault() {
    let unlisted = [Obstacle::NotListedLast { file: ENV_FILE.to_owned() }];
    for layout in ["guide", "default-network", "other-network", "host-network", "monitoring", "list-with-variables"] {
        assert_eq!(obstacles(layout, &[]), unlisted, "{layout}");
    }
    assert_eq!(obstacles("no-network", &[])[0], Obstacle::NetworkMode("none".to_owned()));
    assert_matches!(&obstacles("variable-from-shell", &[])[0], Obstacle::FromShell { variable, .. } if variable == "COINBASE");
    assert!(obstacles("coinbase-flag", &[])[0].to_string().contains("use the variable COINBASE"));
    assert!(obstacles("started-with-file", &[])[0].to_string().contains("write COMPOSE_FILE=aztec.yml into"));
}

#[test]
fn the_list_keeps_the_nodes_files_and_variables_and_ends_with_ollins_file() {
    for (layout, list) in [
        ("guide", "docker-compose.yml:ollin.override.yml"),
        ("monitoring", "docker-compose.yml:docker-compose.override.yml:ollin.override.yml"),
        ("list-with-variables", "${CORE_FILES}:ollin.override.yml # by ethd"),
        ("monitoring-installed", "docker-compose.yml:docker-compose.override.yml:ollin.override.yml"),
        ("monitoring-removed", "docker-compose.yml:ollin.override.yml"),
        ("list-lost", "docker-compose.yml:ollin.override.yml"),
        ("former-name", "docker-compose.yml:ollin.override.yml"),
        ("monitoring-after-rename", "docker-compose.yml:docker-compose.override.yml:ollin.override.yml"),
        ("former-name-replaced", "docker-compose.yml:docker-compose.override.yml:ollin.override.yml"),
    ] {
        assert_eq!(new_list(layout, &[]), list, "{layout}");
    }
    assert_eq!(change("moved", &[]), None);
    assert_eq!(change("started-with-file", &[]), None, "a list would not reach that start");
    assert_eq!(change("monitoring-installed", &[("list-author", "")]), None, "the operator's list may skip it on purpose");
    assert_eq!(change("guide", &[("config", "")]), None, "Compose cannot read the files");
}

#[test]
fn another_tools_override_never_hides_ollins_file_and_is_named_until_the_list_fits() {
    for layout in ["moved", "moved-before-restart", "monitoring-installed", "monitoring-removed", "former-name"] {
        assert!(!verdict(layout, &[], |setup| setup.settings_file_use().is_unread), "{layout}");
    }
    assert!(verdict("list-lost", &[], |setup| setup.settings_file_use().is_unread));
    assert_eq!([obstacles("moved", &[]), obstacles("moved-before-restart", &[])].concat(), []);
    assert_eq!(obstacles("monitoring-installed", &[]), [Obstacle::HiddenOverride("docker-compose.override.yml".to_owned())]);
    assert_matches!(obstacles("monitoring-removed", &[])[..], [Obstacle::MissingFile { .. }]);
}

#[test]
fn the_former_name_stays_while_anything_starts_the_node_by_it() {
    let with_former =
        cron("@reboot cd /srv/recorded-node; docker compose -f docker-compose.yml -f docker-compose.override.yml up");
    let from_elsewhere = cron("@reboot docker compose --project-directory /srv/recorded-node up");
    let in_variable = [("list", ":docker-compose.yml:docker-compose.override.yml"), ("list-line", "COMPOSE_FILE=${FILES}")];
    assert_eq!(change("former-name-in-script", &[]), Some(ListChange::Link));
    for changes in [&with_former[..], &from_elsewhere, &in_variable] {
        assert_eq!(change("former-name", changes), Some(ListChange::Link), "{changes:?}");
        assert_matches!(obstacles("former-name", changes)[..], [Obstacle::FormerName { .. }], "{changes:?}");
    }
    let link = ("link", "docker-compose.override.yml");
    assert_eq!(change("former-name", &[with_former[0], link]), None);
    let with_new = cron("@reboot cd /srv/recorded-node; docker compose -f docker-compose.yml -f ollin.override.yml up");
    assert_eq!(new_list("former-name", &[with_new[0], link]), "docker-compose.yml:ollin.override.yml");
    let written_out = [in_variable[0], ("list-line", "COMPOSE_FILE=docker-compose.yml:./docker-compose.override.yml")];
    assert_eq!(new_list("former-name", &written_out), "docker-compose.yml:ollin.override.yml");
}

#[test]
fn the_former_name_stays_while_a_command_lists_it_in_a_form_that_is_not_understood() {
    let change_with = |script| change("former-name", &[("called /srv/recorded-node/start.sh", script)]);
    for script in [
        "FILES=(-f docker-compose.yml -f docker-compose.override.yml)\ndocker compose \"${FILES[@]}\" up -d",
        "dc() { docker compose \"$@\"; }\ndc -f docker-compose.yml -f docker-compose.override.yml up -d",
        "cd \"$NODE_HOME\"\ndocker compose -f docker-compose.yml --file=docker-compose.override.yml up -d",
        "DC=\"sudo docker compose\"\n$DC -f docker-compose.yml -f docker-compose.override.yml up -d",
    ] {
        assert_eq!(change_with(script), Some(ListChange::Link), "{script}");
    }
    for script in [
        "rm -f docker-compose.override.yml; docker compose up -d",
        "if [ -f docker-compose.override.yml ]; then docker compose up -d; fi",
        "sh -c 'cd /srv/other; docker compose -f a.yml -f docker-compose.override.yml up -d'",
    ] {
        assert_matches!(change_with(script), Some(ListChange::Write { .. }), "{script}");
    }
}

#[test]
fn a_start_from_a_subfolder_would_skip_the_list_unless_that_folder_is_another_project() {
    let [below] = cron("@reboot cd /srv/recorded-node/scripts; docker compose up -d");
    assert_eq!(change("former-name", &[below]), Some(ListChange::Link));
    for layout in ["guide", "moved"] {
        assert_matches!(obstacles(layout, &[below])[..], [Obstacle::StarterFromElsewhere { .. }], "{layout}");
    }
    assert_eq!(obstacles("moved", &[below, ("inner-projects", "/srv/recorded-node/scripts")]), []);
}

#[test]
fn a_list_whose_variables_are_empty_is_left_to_the_operator() {
    assert_eq!(change("guide", &[("list-line", "COMPOSE_FILE=${FILES}")]), None);
    assert_eq!(new_list("guide", &[("list-line", "COMPOSE_FILE=")]), "docker-compose.yml:ollin.override.yml");
}

#[test]
fn the_fee_ceiling_in_a_stopped_nodes_own_files_is_seen_below_ollins() {
    let [own, ollins] = ["L1_GAS_PRICE_MAX=20", "L1_GAS_PRICE_MAX=110"];
    let expected = SeenCeilings::of(Some(&env_file::parse(own)), None, &env_file::parse(ollins));
    let config = "services: {node: {environment: {L1_GAS_PRICE_MAX: '20'}}}";
    let settings = config.replace("20", "110");
    let in_compose = [("variables", ""), ("service", "node"), ("config", config), ("settings", &settings)];
    assert_eq!(verdict("moved", &in_compose, |setup| setup.layout().ceilings), expected);
    let unit = RawFacts::from_iter([("unit-environment", own), ("settings", ollins)]);
    assert_eq!(NodeSetup::of(&unit).layout().ceilings, expected);
}

#[test]
fn a_coinbase_flag_is_an_obstacle_for_a_stopped_node_and_a_further_one_until_it_has_moved() {
    let stopped = [("variables", ""), ("arguments", "")];
    assert_matches!(obstacles("coinbase-flag", &stopped)[0], Obstacle::Flag(_));
    let obstacle = |changes: &[_]| verdict("coinbase-flag", changes, |setup| setup.settings_file_use().obstacle);
    assert_matches!(obstacle(&[]), Some(Obstacle::Flag(_)));
    let [moved, _] = recorded_with("moved", &[]);
    let moved = [stopped[0], stopped[1], ("settings", moved.text(RawFact::Settings))];
    assert_eq!(obstacle(&moved), None);
    assert!(!obstacles("coinbase-flag", &moved).iter().any(|obstacle| matches!(obstacle, Obstacle::Flag(_))));
}

#[test]
fn a_second_version_of_ollins_file_is_left_to_the_operator() {
    let beside = [("former-settings", "# This node has left Ollin")];
    assert_eq!(change("moved", &beside), None);
    assert_eq!(obstacles("moved", &beside), [Obstacle::TwoVersions]);
}

#[test]
fn a_file_that_is_listed_before_another_still_gives_the_node_its_variables() {
    let is_ignored = |list| verdict("moved", &[("list", list)], |setup| setup.settings_file_use().is_ignored);
    assert!(!is_ignored(":docker-compose.yml:ollin.override.yml:later.yml"));
    assert!(is_ignored(":docker-compose.yml"));
}

#[test]
fn a_starter_that_would_skip_ollins_file_or_fail_with_the_list_is_named() {
    let skips = cron("@reboot cd /srv/recorded-node; docker compose -f docker-compose.yml up -d");
    assert_matches!(obstacles("moved", &skips)[..], [Obstacle::StarterSkipsFile { is_automatic: true, .. }]);
    let from_elsewhere = cron("@reboot docker compose --project-directory /srv/recorded-node up");
    assert_eq!(change("guide", &from_elsewhere), None);
    assert_matches!(obstacles("guide", &from_elsewhere)[..], [Obstacle::StarterFromElsewhere { .. }]);
    let later = [("container-created", "9999999999")];
    assert_matches!(obstacles("moved-before-restart", &later)[..], [Obstacle::LastStartSkippedFile(_)]);
}

#[test]
fn the_printed_restart_has_flags_only_if_a_plain_one_would_miss_a_file() {
    let plain = "cd /srv/recorded-node && docker compose up -d --force-recreate node";
    for layout in ["guide", "moved", "monitoring", "monitoring-installed", "list-with-variables", "former-name"] {
        assert_eq!(restart(layout, &[]), plain, "{layout}");
    }
    assert!(restart("started-with-file", &[]).contains("--file /srv/recorded-node/aztec.yml up"));
    assert!(restart("monitoring-removed", &[]).contains("--file /srv/recorded-node/ollin.override.yml up"));
    assert!(restart("guide", &[("operator", "ann"), ("operator-groups", "ann")]).contains("&& sudo docker"));
    assert!(restart("guide", &[("project-folder", "/a; b")]).starts_with("cd '/a; b' &&"));
}

#[test]
fn a_container_that_a_boot_would_start_with_its_old_settings_is_outdated() {
    assert_eq!(verdict("moved-and-killed", &[], |setup| setup.presence()), NodePresence::Outdated);
    let is_new = [("container-variables", "KEY_STORE_DIRECTORY=/etc/ollin-node/ollin-keys\0")];
    assert_eq!(verdict("moved-and-killed", &is_new, |setup| setup.presence()), NodePresence::Dormant);
    assert_eq!(verdict("moved-before-restart", &[], |setup| setup.presence()), NodePresence::Running);
}

#[test]
fn an_entry_point_that_sets_a_signing_variable_and_a_neighbours_companion_are_obstacles() {
    let running = ("variables", "KEY_STORE_DIRECTORY=/other\0VALIDATOR_HA_SIGNING_ENABLED=true\0");
    assert_eq!(obstacles("moved", &[running]), [Obstacle::FromEntryPoint("KEY_STORE_DIRECTORY")]);
    assert_eq!(obstacles("moved", &[("other-companions", "/srv/b\n")]), [Obstacle::OtherCompanion("/srv/b".to_owned())]);
}

#[test]
fn a_project_is_foreign_only_if_the_host_has_none_of_its_files() {
    let foreign = |layout, changes: &[_]| verdict(layout, changes, |setup| setup.foreign_project().map(str::to_owned));
    let in_container = [("project-folder", "/usr/src/app/aztec"), ("own-files", "\n")];
    assert_eq!(foreign("guide", &in_container).as_deref(), Some("/usr/src/app/aztec"));
    for layout in ["guide", "started-with-file", "list-with-variables", "moved"] {
        assert_eq!(foreign(layout, &[]), None, "{layout}");
    }
    assert_eq!(NodeSetup::of(&RawFacts::default()).foreign_project(), None, "a unit has no project");
}

#[test]
fn the_host_has_hidden_the_nodes_secret() {
    assert!(RECORDINGS.iter().all(|text| text.contains("P2P_PRIVATE_KEY") && !text.contains("the-secret")));
}

#[test]
fn a_unit_must_give_the_node_its_variables_and_read_ollins_file() {
    let obstacles = |changes: &[(&str, &str)]| {
        let unit = [
            ("presence", "running"),
            ("service", "aztec"),
            ("settings-path", "/etc/ollin-node/node.env"),
            ("variables", "KEY_STORE_DIRECTORY=/k\0"),
            ("unit-environment", "KEY_STORE_DIRECTORY=/k"),
        ];
        let facts = RawFacts::from_iter(unit.iter().chain(changes).copied());
        Vec::from_iter(NodeSetup::of(&facts).obstacles())
    };
    assert_eq!(obstacles(&[]), []);
    let files = [
        ("unit-environment", "\"A=b c\" KEY_STORE_DIRECTORY=/first"),
        ("environment-files", "/z\n/missing\n/a\n"),
        ("environment /z", "KEY_STORE_DIRECTORY=/second"),
        ("environment /a", "KEY_STORE_DIRECTORY=/\\\nk"),
    ];
    assert_eq!(obstacles(&files), [], "the last file wins, and its line goes on");
    assert_matches!(obstacles(&[("unit-environment", "")])[..], [Obstacle::NotFromUnit { .. }]);
    assert_matches!(obstacles(&[("service", ""), ("control-group", "a.scope")])[..], [Obstacle::NoUnit { .. }]);
    assert_matches!(obstacles(&[("command", "{ argv[]=aztec --sequencer.nodeId a ; }")])[..], [Obstacle::Flag(_)]);
    assert_matches!(obstacles(&[("unit-identity", "7 7 7"), ("identity", "0 0 0")])[..], [Obstacle::UnitHasOtherUser(_)]);
    assert_matches!(obstacles(&[("settings", "A=1")])[..], [Obstacle::UnitSkipsSettings(_)]);
    assert_eq!(obstacles(&[("settings", "A=1"), ("environment-files", "/srv/.env\n/etc/ollin-node/node.env\n")]), []);
}

#[test]
fn no_fuzzed_fact_causes_a_panic_or_a_command_of_several_lines() {
    let reported = recorded(RECORDINGS[0], "former-name-in-script");
    let facts = RawFacts::from_iter(&reported);
    let names = Vec::from_iter(reported.keys());
    let seeds = (0..).zip(reported.values()).map(|(index, text)| [&[index], text.as_bytes()].concat());
    Fuzz::new("node-facts").seeds(seeds).run(|bytes| {
        let Some((index, text)) = bytes.split_first() else { return };
        let mut changed = facts.clone();
        changed.insert(names[usize::from(*index) % names.len()], String::from_utf8_lossy(text).into_owned());
        let setup = NodeSetup::of(&changed);
        let _verdicts = (setup.layout(), setup.presence(), setup.settings_file_use(), setup.obstacles());
        assert!(!setup.commands().unwrap().restart.contains(char::is_control));
    });
}
