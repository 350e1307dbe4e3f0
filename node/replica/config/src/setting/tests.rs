use super::SettingNature::*;
use super::*;
use crate::tests::{guide_environment, request};
use crate::{NodeConfig, companion};

fn markdown_table<'a>(settings: impl IntoIterator<Item = &'a SettingSpec>) -> String {
    let row = |setting: &SettingSpec| {
        let default = match (setting.default, setting.when_unset) {
            (Some(value), None) => format!("`{value}` "),
            (None, Some(words)) => format!("{words} "),
            (None, None) => String::new(),
            (Some(_), Some(_)) => panic!("{} has a default, so it is never unset: remove `when_unset`", setting.env),
        };
        format!("| `{}` | {default}| {} |\n", setting.env, setting.description)
    };
    format!("| Variable | Default | Meaning |\n|---|---|---|\n{}", settings.into_iter().map(row).collect::<String>())
}

fn released_settings() -> impl Iterator<Item = &'static SettingSpec> {
    SETTINGS.iter().filter(|setting| !setting.is_test_only)
}

/// Checks whether the manual lists a setting under native mode.
fn is_native(setting: &SettingSpec) -> bool {
    const PREFIXES: &str =
        "archive. genesis. l1.blob_ l1.consensus_ l1.trace_ pool. proofs. publisher. sequencer. validator. votes.";
    // In drop-in mode, these describe the official nodes.
    const SHARED: [&str; 4] = [
        "SEQ_BLOCK_DURATION_MS",
        "SEQ_BUILD_CHECKPOINT_IF_EMPTY",
        "SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT",
        "SEQ_MIN_TX_PER_BLOCK",
    ];
    PREFIXES.split(' ').any(|prefix| setting.key.starts_with(prefix)) && !SHARED.contains(&setting.env)
}

#[test]
fn the_manual_lists_the_settings_of_a_replica() {
    let (p2p, others): (Vec<_>, Vec<_>) = released_settings().partition(|setting| setting.key.starts_with("p2p."));
    let (native, common): (Vec<_>, Vec<_>) = others.into_iter().partition(|setting| is_native(setting));
    ollin_manual::assert_current("docs/reference.md", "settings", &markdown_table(common));
    for (name, settings) in [("settings", native), ("p2p settings", p2p)] {
        // The links in a description are relative to `docs`.
        let table = markdown_table(settings).replace("](", "](../");
        ollin_manual::assert_current("docs/native/settings.md", name, &table);
    }
}

#[test]
fn the_manual_lists_the_settings_of_a_companion() {
    ollin_manual::assert_current("docs/companion.md", "settings", &markdown_table(companion::SETTINGS));
}

#[test]
fn the_helm_chart_has_the_current_declaration_of_every_setting() {
    let line = |SettingSpec { env, key, nature, form, takes_number, default, .. }: &SettingSpec| {
        let default = default.unwrap_or_default();
        format!(
            "{env}: {{key: {key}, nature: {nature:?}, form: {form:?}, takesNumber: {takes_number}, default: \"{default}\"}}\n"
        )
    };
    let update = "OLLIN_UPDATE_MANUAL=1 cargo test --workspace the_helm_chart_has";
    let lines: String = released_settings().map(line).collect();
    let generated = format!("# Generated from node/replica/config/src/setting/replica.rs by `{update}`.\n{lines}");
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/helm/ollin/settings.yaml");
    if std::env::var_os("OLLIN_UPDATE_MANUAL").is_some_and(|value| value == "1") {
        std::fs::write(path, &generated).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == generated, "the chart's settings.yaml is outdated: run `{update}`");
}

/// Returns the replica's message about one value, which is empty if the value is accepted.
fn refusal(setting: &SettingSpec, value: &str) -> String {
    let mut environment = guide_environment();
    environment.extend([("P2P_ENABLED".to_owned(), "true".to_owned()), (setting.env.to_owned(), value.to_owned())]);
    NodeConfig::load(&request(), &environment).err().map(|error| error.to_string()).unwrap_or_default()
}

#[test]
fn a_setting_that_is_parsed_as_a_path_or_an_address_is_declared_as_one() {
    let messages: Vec<_> = released_settings().map(|setting| (setting, refusal(setting, "~/invalid"))).collect();
    for (rule, natures) in [
        ("expected a path", &[InputFile, IdentityFile, InstalledPath, OutputPath][..]),
        ("http or https URL", &[Endpoints]),
        ("node records", &[Endpoints]),
        ("IPv6 address", &[Identity, ListenAddress, PublishedAddress]),
        ("an address and port", &[ListenAddress]),
    ] {
        let parsed: Vec<_> = messages.iter().filter(|(_, message)| message.contains(rule)).collect();
        assert!(!parsed.is_empty(), "no message says `{rule}`");
        for (setting, message) in parsed {
            assert!(natures.contains(&setting.nature), "{} is declared as {:?}, but {message}", setting.env, setting.nature);
        }
    }
}

#[test]
fn the_operators_compose_file_overrides_every_variable_that_it_uses_for_the_host() {
    let (host, container) = include_str!("../../../../../deploy/compose.operator.yml").split_once("env_file: .env").unwrap();
    for variable in host.split("${").skip(1).filter_map(|rest| rest.split(['-', ':', '}']).next()) {
        assert!(container.contains(&format!(" {variable}: ")), "give {variable} its value for the container");
    }
}

#[test]
fn the_operators_compose_file_publishes_both_http_ports_on_loopback_and_reaches_the_admin_port() {
    let file = include_str!("../../../../../deploy/compose.operator.yml");
    assert!(file.contains("- ${OLLIN_LISTEN_ADDRESS:-127.0.0.1}:${AZTEC_PORT"));
    assert!(file.contains("- 127.0.0.1:${AZTEC_ADMIN_PORT"));
    assert!(file.contains(" OLLIN_ADMIN_LISTEN_ADDRESS: 0.0.0.0\n"), "Docker forwards no port to a container's loopback");
}

#[test]
fn the_help_shows_the_first_sentence_and_the_default_and_no_setting_of_test_builds() {
    static TABLE: SettingsTable = &[
        text("a", "A", Portable, "The path of [`bb` 4.1.2](install.md). Omitted detail.").flag("a").default("/bb"),
        text("b", "B", Portable, "The port.").when_unset("off"),
        text("c", "C", Portable, "The host.").when_unset("required"),
        text("d", "D", Portable, "Omitted setting.").only_in_test_builds(),
    ];
    let help = SettingFlags::declare(TABLE, Command::new("ollin")).render_help().to_string();
    for line in ["The path of `bb` 4.1.2 [default: /bb] [env: A]\n", "The port [default: off]\n", "The host [required]\n"] {
        assert!(help.contains(line), "{help}");
    }
    assert!(!help.contains("Omitted"), "{help}");
}
