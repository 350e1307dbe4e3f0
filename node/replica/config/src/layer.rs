//! Merges flags, environment, configuration file and defaults into one value per setting, and records where each value came from.

use std::collections::BTreeMap;
use std::path::Path;

use ollin_text::limit;

use crate::fault::{ConfigError, ConfigFault};
use crate::origin::SettingOrigin;
use crate::request::Environment;
use crate::setting::{SettingFlags, SettingSpec, SettingsTable};

/// The unparsed value of a setting, with its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourcedValue {
    pub(crate) text: String,
    pub(crate) origin: SettingOrigin,
}

/// The effective value of each setting that has a value, after merging all sources by precedence.
#[derive(Debug)]
pub(crate) struct MergedSettings {
    pub(crate) table: SettingsTable,
    values: Values,
}

type Values = BTreeMap<&'static str, SourcedValue>;

impl MergedSettings {
    /// Merges the sources in order of precedence: flags, environment, file, defaults. An empty environment variable counts as
    /// unset, because `NAME=${NAME}` in a Compose file yields an empty value for a missing variable.
    ///
    /// # Errors
    /// If the file cannot be read. No setting can be judged then, because the file may hold any of them.
    pub(crate) fn merge(
        table: SettingsTable,
        (flags, file): (&SettingFlags, Option<&Path>),
        environment: &Environment,
        faults: &mut Vec<ConfigFault>,
    ) -> Result<Self, ConfigError> {
        let named = environment.get("OLLIN_CONFIG").filter(|path| !path.is_empty()).map(Path::new);
        let mut from_file = Values::new();
        if let Some(path) = file.or(named) {
            let content = load(path).map_err(|fault| ConfigError { faults: faults.drain(..).chain([fault]).collect() })?;
            flatten((table, path), "", &content, &mut from_file, faults);
        }
        let strongest = |setting: &'static SettingSpec| {
            let flag = setting.flag.and_then(|flag| {
                let text = ollin_text::unquoted(flags.get(setting.key)?);
                Some(SourcedValue { text, origin: SettingOrigin::Flag(flag) })
            });
            let environment = || {
                let text = environment.get(setting.env).filter(|text| !text.trim().is_empty())?.trim().to_owned();
                Some(SourcedValue { text, origin: SettingOrigin::Environment(setting.env) })
            };
            let default = || Some(SourcedValue { text: setting.default?.to_owned(), origin: SettingOrigin::Default });
            let value = flag.or_else(environment).or_else(|| from_file.get(setting.key).cloned()).or_else(default)?;
            Some((setting.key, value))
        };
        Ok(Self { table, values: table.iter().filter_map(strongest).collect() })
    }

    /// Sets the setting of the environment variable `variable`, if it is unset or has its default. Does nothing if no setting has
    /// that variable.
    pub(crate) fn replace_default(&mut self, variable: &str, text: &str, origin: SettingOrigin) {
        let Some(setting) = self.table.iter().find(|setting| setting.env == variable) else { return };
        if self.get(setting.key).is_none_or(|value| value.origin == SettingOrigin::Default) {
            self.values.insert(setting.key, SourcedValue { text: text.to_owned(), origin });
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&SourcedValue> {
        self.values.get(key)
    }
}

fn load(path: &Path) -> Result<toml::Table, ConfigFault> {
    let text = ollin_text::read(path, limit::SETTINGS).map_err(|error| {
        let advice = ollin_console::sandbox::advice(path, &error);
        ConfigFault::plain(format!("the configuration file {} cannot be read: {error}{advice}", path.display()))
    })?;
    parse(path, &text)
}

fn parse(path: &Path, text: &str) -> Result<toml::Table, ConfigFault> {
    toml::from_str(text).map_err(|error| {
        // Report only the line number and the short message. The parser's full error quotes the line, which may contain a secret.
        let line = error.span().map_or(0, |span| 1 + text[..span.start.min(text.len())].matches('\n').count());
        let is_hexadecimal = error.span().and_then(|span| text.get(span.start..)).is_some_and(|rest| rest.starts_with("0x"));
        let remedy = if is_hexadecimal { ": put an address or a key in quotes" } else { "" };
        ConfigFault::plain(format!(
            "the configuration file {} is not TOML at line {line}: {}{remedy}",
            path.display(),
            error.message()
        ))
    })
}

/// Flattens nested TOML tables into dotted keys and adds them to `values`. An unknown key is reported in `faults`.
fn flatten(
    (settings, path): (SettingsTable, &Path),
    prefix: &str,
    table: &toml::Table,
    values: &mut Values,
    faults: &mut Vec<ConfigFault>,
) {
    for (name, value) in table {
        let key = if prefix.is_empty() { name.clone() } else { format!("{prefix}.{name}") };
        if let (toml::Value::Table(inner), true) = (value, is_section(settings, &key)) {
            flatten((settings, path), &key, inner, values, faults);
            continue;
        }
        let Some(setting) = SettingSpec::find(settings, &key) else {
            faults.push(ConfigFault::plain(format!("{}: {key} is not a setting{}", path.display(), suggestion(settings, &key))));
            continue;
        };
        match as_text(value) {
            Some(text) => {
                values.insert(setting.key, SourcedValue { text, origin: SettingOrigin::File(path.display().to_string()) });
            }
            None => faults.push(ConfigFault::plain(format!(
                "{}: {key} is a {}, expected a string, a whole number, a boolean or an array of strings",
                path.display(),
                value.type_str()
            ))),
        }
    }
}

fn is_section(settings: SettingsTable, key: &str) -> bool {
    settings.iter().any(|setting| setting.key.strip_prefix(key).is_some_and(|rest| rest.starts_with('.')))
}

fn as_text(value: &toml::Value) -> Option<String> {
    match value {
        toml::Value::String(text) => Some(text.trim().to_owned()),
        toml::Value::Integer(number) => Some(number.to_string()),
        toml::Value::Boolean(switch) => Some(switch.to_string()),
        toml::Value::Array(items) => {
            let texts: Option<Vec<_>> = items.iter().map(toml::Value::as_str).collect();
            texts.map(|texts| texts.join(","))
        }
        toml::Value::Float(_) | toml::Value::Datetime(_) | toml::Value::Table(_) => None,
    }
}

/// Returns a hint that names the setting that an unknown key probably meant. It matches a key in the wrong section, or the name
/// of an environment variable used as a key.
fn suggestion(settings: SettingsTable, key: &str) -> String {
    let last = key.rsplit('.').next().unwrap_or(key);
    let near = settings.iter().find(|setting| setting.key.rsplit('.').next() == Some(last) || setting.env == last);
    near.map(|setting| format!(": write {}", setting.key)).unwrap_or_default()
}

#[cfg(test)]
pub(crate) mod fuzz {
    use super::*;

    /// Parses `text` as a configuration file, and returns the values that it sets and its errors.
    pub(crate) fn read_text(text: &str) -> (BTreeMap<&'static str, SourcedValue>, Vec<ConfigFault>) {
        let (path, mut values, mut faults) = (Path::new("ollin.toml"), BTreeMap::new(), Vec::new());
        match parse(path, text) {
            Ok(table) => flatten((crate::setting::SETTINGS, path), "", &table, &mut values, &mut faults),
            Err(fault) => faults.push(fault),
        }
        (values, faults)
    }
}
