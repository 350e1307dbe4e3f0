//! The definition of a setting: its flag, environment variable, file key, default and description. The command line, `--help` and
//! the manual's tables are made from these definitions.

mod nature;
mod replica;

use std::collections::BTreeMap;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::markdown::without_links;
pub use nature::SettingNature;
pub(crate) use replica::SETTINGS;

/// The list of settings that one command accepts.
pub(crate) type SettingsTable = &'static [SettingSpec];

#[derive(Debug)]
pub(crate) struct SettingSpec {
    /// The key in the TOML file, in the form `section.name`.
    pub(crate) key: &'static str,
    pub(crate) env: &'static str,
    nature: SettingNature,
    /// The command-line flag, without the leading dashes.
    pub(crate) flag: Option<&'static str>,
    /// The kind of value, which determines how it is written in the TOML file.
    pub(crate) form: ValueKind,
    /// True if a bare number can be a valid value. For any other setting, a number in YAML or TOML is text that lacks its quotes.
    pub(crate) takes_number: bool,
    pub(crate) secrecy: Secrecy,
    /// The default value. `None` if a default would mask a missing setting, or if it depends on another setting.
    pub(crate) default: Option<&'static str>,
    /// A few words on what applies if a setting without a `default` is unset, such as "half of the cores" or "required".
    when_unset: Option<&'static str>,
    /// The description in the manual, in Markdown. `--help` shows its first sentence.
    description: &'static str,
    /// True if only a test build accepts the setting. `--help` and the manual leave such a setting out.
    pub(crate) is_test_only: bool,
}

/// The kind of a setting's value, which determines how it is written in the TOML file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueKind {
    Text,
    Number,
    Switch,
    /// The value is a list: comma-separated in a flag or an environment variable, and an array in the file.
    List,
}

/// The rule for how much of a setting's value may be displayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Secrecy {
    /// The whole value is shown.
    Open,
    /// A valid value is shown in full. In an invalid value, anything is hidden that looks like the secret with which an official
    /// node logs in at the database port or the signer port.
    NoPortSecret,
    /// Each URL is reduced to its scheme, host and port, because API keys are often in the path, query or user info.
    Urls,
    /// A URL is reduced as with `Urls`, and a path is shown in full.
    UrlOrPath,
    /// The value is hidden, and only its length is shown.
    Hidden,
}

pub(crate) const fn text(key: &'static str, env: &'static str, nature: SettingNature, description: &'static str) -> SettingSpec {
    SettingSpec {
        key,
        env,
        nature,
        flag: None,
        form: ValueKind::Text,
        takes_number: false,
        secrecy: Secrecy::Open,
        default: None,
        when_unset: None,
        description,
        is_test_only: false,
    }
}

impl SettingSpec {
    pub(crate) const fn flag(self, flag: &'static str) -> Self {
        Self { flag: Some(flag), ..self }
    }

    pub(crate) const fn default(self, default: &'static str) -> Self {
        Self { default: Some(default), ..self }
    }

    pub(crate) const fn when_unset(self, words: &'static str) -> Self {
        Self { when_unset: Some(words), ..self }
    }

    const fn only_in_test_builds(self) -> Self {
        Self { is_test_only: true, ..self }
    }

    pub(crate) const fn number(self) -> Self {
        Self { form: ValueKind::Number, ..self.or_number() }
    }

    const fn or_number(self) -> Self {
        Self { takes_number: true, ..self }
    }

    pub(crate) const fn switch(self) -> Self {
        Self { form: ValueKind::Switch, ..self.or_number() }
    }

    pub(crate) const fn list(self) -> Self {
        Self { form: ValueKind::List, ..self }
    }

    const fn urls(self) -> Self {
        Self { form: ValueKind::List, secrecy: Secrecy::Urls, ..self }
    }

    const fn url_or_path(self) -> Self {
        Self { secrecy: Secrecy::UrlOrPath, ..self }
    }

    const fn hidden(self) -> Self {
        Self { secrecy: Secrecy::Hidden, ..self }
    }

    pub(crate) const fn hiding_port_secrets(self) -> Self {
        Self { secrecy: Secrecy::NoPortSecret, ..self }
    }

    pub(crate) fn find(table: SettingsTable, key: &str) -> Option<&'static Self> {
        table.iter().find(|setting| setting.key == key)
    }

    /// Returns the text for `--help`: the first sentence of the description, and the default.
    fn help(&self) -> String {
        let description = without_links(self.description);
        let summary = description.split_once(". ").map_or(description.trim_end_matches('.'), |(first, _)| first);
        match (self.default, self.when_unset) {
            (Some(default), _) => format!("{summary} [default: {default}]"),
            (None, Some(words)) if words.starts_with("required") => format!("{summary} [{words}]"),
            (None, Some(words)) => format!("{summary} [default: {words}]"),
            (None, None) => summary.to_owned(),
        }
    }
}

/// The values of the settings that were given as flags, indexed by each setting's key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingFlags(BTreeMap<&'static str, String>);

impl SettingFlags {
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Adds a flag to `command` for each setting in `table` that has a flag, and lists the remaining settings in the help text.
    pub(crate) fn declare(table: SettingsTable, command: Command) -> Command {
        let flagged = table.iter().filter_map(|setting| setting.flag.map(|flag| (setting, flag)));
        flagged.fold(command.after_help(help_for_flagless_settings(table)), |command, (setting, flag)| {
            let arg = Arg::new(setting.key).long(flag).help(format!("{} [env: {}]", setting.help(), setting.env));
            command.arg(match setting.form {
                // `--flag` alone means true, as in the official command line.
                ValueKind::Switch => arg.num_args(0..=1).require_equals(true).default_missing_value("true").value_name("BOOL"),
                ValueKind::Text | ValueKind::Number | ValueKind::List => arg.action(ArgAction::Set).value_name("VALUE"),
            })
        })
    }

    /// Copies the values of the table's flags from the parsed command line.
    pub(crate) fn read_matches(&mut self, table: SettingsTable, matches: &ArgMatches) {
        for setting in table.iter().filter(|setting| setting.flag.is_some()) {
            if let Some(value) = matches.get_one::<String>(setting.key) {
                self.0.insert(setting.key, value.clone());
            }
        }
    }
}

#[cfg(test)]
impl FromIterator<(&'static str, String)> for SettingFlags {
    fn from_iter<I: IntoIterator<Item = (&'static str, String)>>(pairs: I) -> Self {
        Self(pairs.into_iter().collect())
    }
}

/// Returns the `--help` section that lists the settings without a flag, which can be set only in the environment or the file.
fn help_for_flagless_settings(table: SettingsTable) -> String {
    let rest = table.iter().filter(|setting| setting.flag.is_none() && !setting.is_test_only);
    let lines: String = rest.map(|setting| format!("  {:<42} {}\n", setting.env, setting.help())).collect();
    let details = "See docs/reference.md#settings for details, such as the defaults that NETWORK changes on a replica.";
    format!("In the environment or the file (`section.name`):\n{lines}\n{details}")
}

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        Self::declare(SETTINGS, command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.read_matches(SETTINGS, matches);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
