//! Parses the merged settings into typed values and collects all errors.

use crate::bracketed_list::{LIST_REMEDY, is_bracketed_list};
use crate::fault::{ConfigFault, ExpectedValue};
use crate::layer::MergedSettings;
use crate::origin::SettingOrigin;
use crate::setting::{Secrecy, SettingSpec, ValueKind};
use crate::{redaction, value_check};

/// A reader that parses settings one at a time. It records each error and continues, so that all errors are reported together.
pub(crate) struct SettingsReader<'a> {
    layers: &'a MergedSettings,
    faults: &'a mut Vec<ConfigFault>,
}

impl<'a> SettingsReader<'a> {
    pub(crate) fn new(layers: &'a MergedSettings, faults: &'a mut Vec<ConfigFault>) -> Self {
        Self { layers, faults }
    }

    /// Parses a setting that must be set or have a default. Records an error and returns `None` if the value is missing or
    /// invalid.
    pub(crate) fn required<T>(&mut self, key: &str, parse: impl Fn(&str) -> Result<T, ExpectedValue>) -> Option<T> {
        if self.layers.get(key).is_none() {
            let names = SettingSpec::find(self.layers.table, key).map(|setting| match setting.flag {
                Some(flag) => format!("{}, --{flag} or {key} in the file", setting.env),
                None => format!("{} or {key} in the file", setting.env),
            });
            let names = names.unwrap_or_else(|| key.to_owned());
            self.faults.push(ConfigFault::plain(format!("{key} is not set, expected a value: set {names}")));
            return None;
        }
        self.optional(key, parse)
    }

    /// Parses a setting that may be absent. An invalid value is recorded as an error and returned as `None`.
    pub(crate) fn optional<T>(&mut self, key: &str, parse: impl Fn(&str) -> Result<T, ExpectedValue>) -> Option<T> {
        let value = self.layers.get(key)?;
        // A list of API keys would parse with its brackets, and wrong keys would be sent.
        let is_list = SettingSpec::find(self.layers.table, key).is_some_and(|setting| setting.form == ValueKind::List);
        if is_list && is_bracketed_list(&value.text) && value.text != "[]" {
            self.refuse(key, ExpectedValue::rule("items separated by commas"));
            return None;
        }
        match value_check::check(&value.text).and_then(|()| parse(&value.text)) {
            Ok(parsed) => Some(parsed),
            Err(expected) => {
                self.refuse(key, expected);
                None
            }
        }
    }

    /// Parses a setting that the replica can do without. An invalid value is returned as `None`, and is not recorded as an error.
    pub(crate) fn if_valid<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, ExpectedValue>) -> Option<T> {
        parse(&self.layers.get(key)?.text).ok()
    }

    /// Checks whether a setting has a value, valid or not. A default counts as a value.
    pub(crate) fn is_set(&self, key: &str) -> bool {
        self.layers.get(key).is_some()
    }

    /// Checks whether the operator has set a value that differs from the setting's default.
    pub(crate) fn is_changed(&self, setting: &SettingSpec) -> bool {
        self.layers
            .get(setting.key)
            .is_some_and(|value| value.origin.is_operator() && Some(value.text.as_str()) != setting.default)
    }

    /// Checks whether the operator has set a value, as opposed to the network or a default.
    pub(crate) fn is_set_by_operator(&self, key: &str) -> bool {
        self.layers.get(key).is_some_and(|value| value.origin.is_operator())
    }

    /// Records an error for a setting, showing its origin and its redacted value. Callers use this for a value that parses but
    /// conflicts with another setting.
    pub(crate) fn refuse(&mut self, key: &str, expected: ExpectedValue) {
        let Some(value) = self.layers.get(key) else {
            self.faults.push(ConfigFault::plain(format!("{key} is not set, expected {expected}")));
            return;
        };
        let setting = SettingSpec::find(self.layers.table, key);
        if is_bracketed_list(&value.text) {
            let expected = match setting.map(|setting| setting.form) {
                _ if value.text == "[]" => expected.remedy("leave an empty list unset"),
                Some(ValueKind::List) => expected.remedy(LIST_REMEDY),
                _ => expected.remedy("write the value without brackets and quotes"),
            };
            self.faults.push(ConfigFault::invalid_value(key, &value.origin, "a JSON list", &expected));
            return;
        }
        let is_number_in_file = matches!(value.origin, SettingOrigin::File(_)) && value.text.parse::<i64>().is_ok();
        let expected = if value.text.starts_with('[') && value.text.ends_with(']') {
            expected.remedy("this is the guide's placeholder, put your own value in its place")
        } else if is_number_in_file && setting.is_some_and(|setting| !setting.takes_number) {
            expected.remedy("put the value in quotes, because without them TOML reads it as a number")
        } else {
            expected
        };
        let secrecy = setting.map_or(Secrecy::Hidden, |setting| setting.secrecy);
        let shown = redaction::show_refused(secrecy, &value.text);
        self.faults.push(ConfigFault::invalid_value(key, &value.origin, &shown, &expected));
    }
}
