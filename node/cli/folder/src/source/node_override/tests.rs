use ollin_fuzz::Fuzz;

use super::*;

fn examples() -> Vec<NodeOverride> {
    let variables = [("A", "postgresql://a:$b@c/d#e"), ("B", ""), ("C", "true"), ("D", "0x10"), ("KEY_STORE_DIRECTORY", "/keys")];
    let private = |keeps_default| CompanionNetwork::Private { alias: "ollin-companion-2".to_owned(), keeps_default };
    let host = CompanionNetwork::Host { status_port: "18081".to_owned() };
    let networks = [None, Some(CompanionNetwork::Guide), Some(host), Some(private(true)), Some(private(false))];
    Vec::from(networks.map(|network| NodeOverride {
        service: Some("node".to_owned()),
        variables: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        companion: network.map(|network| CompanionService {
            image: "registry.test:5000/ollin:1".to_owned(),
            network,
            log_driver: Some(FileLogDriver::Local),
        }),
    }))
}

#[test]
fn each_kind_of_override_is_read_as_it_was_written() {
    for example in examples() {
        assert_eq!(NodeOverride::parse(&example.to_string()), Some(example));
    }
}

#[test]
fn an_override_that_an_editor_has_indented_and_quoted_anew_has_the_same_variables() {
    let text = "services:\n    ollin-companion: {image: a}\n    node:\n        environment: {URL: 'x$$y', PORT: 1}\n";
    let variables = NodeOverride::parse(text).unwrap().variables;
    assert_eq!(variables, env_file::parse("URL=x$y\nPORT=1"));
}

#[test]
fn the_override_for_a_set_up_by_hand_leaves_the_node_alone() {
    let file = NodeOverride::parse(COMPOSE_COMPANION).unwrap();
    assert_eq!(file.service, None);
    assert_eq!(file.companion.unwrap().network, CompanionNetwork::Guide);
}

#[test]
fn a_fuzzed_override_is_refused_or_can_be_written_again() {
    Fuzz::new("node-override").seeds(examples().iter().map(|example| example.to_string().into_bytes())).run(|bytes| {
        if let Some(file) = NodeOverride::parse(&String::from_utf8_lossy(bytes)) {
            assert!(is_generated_override(file.to_string().as_bytes()));
        }
    });
}

#[test]
fn every_companion_gets_a_larger_share_of_the_processor() {
    for example in examples().iter().filter(|example| example.companion.is_some()) {
        assert_eq!(parse_yaml(&example.to_string()).unwrap()["services"][COMPANION_SERVICE]["cpu_shares"], 32_768);
    }
}

#[test]
fn the_override_that_earlier_releases_delivered_is_recognised_unless_it_is_edited() {
    let is_new = |line: &&str| line.contains("cpu_shares") || line.contains("share of a busy processor");
    let with_limits = with_log_limits(COMPOSE_COMPANION, Some(FileLogDriver::JsonFile), COMPANION_LOG_LIMITS);
    let earlier = String::from_iter(with_limits.split_inclusive('\n').filter(|line| !is_new(line)));
    assert!(is_generated_override(earlier.as_bytes()));
    assert!(!is_generated_override(earlier.replace("256m", "512m").as_bytes()));
}
