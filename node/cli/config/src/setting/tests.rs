use super::*;
use crate::companion;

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

#[test]
fn the_manual_lists_the_settings_of_a_replica() {
    let (p2p, others): (Vec<_>, Vec<_>) = released_settings().partition(|setting| setting.key.starts_with("p2p."));
    ollin_manual::assert_current("docs/reference.md", "settings", &markdown_table(others));
    ollin_manual::assert_current("docs/reference.md", "p2p settings", &markdown_table(p2p));
}

#[test]
fn the_manual_lists_the_settings_of_a_companion() {
    ollin_manual::assert_current("docs/companion.md", "settings", &markdown_table(companion::SETTINGS));
}

#[test]
fn the_operators_compose_file_passes_on_every_setting() {
    let file = include_str!("../../../../../deploy/compose.operator.yml");
    let lines = file.lines().filter_map(|line| line.split('#').next());
    let substitutions = lines.flat_map(|line| line.split("${").skip(1));
    let passed: Vec<_> = substitutions.filter_map(|rest| rest.split(['-', ':', '}']).next()).collect();
    for SettingSpec { env, .. } in released_settings() {
        assert!(passed.contains(env), "add {env} to the environment in deploy/compose.operator.yml");
    }
}

#[test]
fn the_help_shows_the_first_sentence_and_the_default_and_no_setting_of_test_builds() {
    static TABLE: SettingsTable = &[
        text("a", "A", "The path of [`bb` 4.1.2](install.md). Omitted detail.").flag("a").default("/bb"),
        text("b", "B", "The port.").when_unset("off"),
        text("c", "C", "The host.").when_unset("required"),
        text("d", "D", "Omitted setting.").only_in_test_builds(),
    ];
    let help = SettingFlags::declare(TABLE, Command::new("ollin")).render_help().to_string();
    for line in ["The path of `bb` 4.1.2 [default: /bb] [env: A]\n", "The port [default: off]\n", "The host [required]\n"] {
        assert!(help.contains(line), "{help}");
    }
    assert!(!help.contains("Omitted"), "{help}");
}
