//! Configuration errors. Each names the setting, its value, the rule that it breaks and, where possible, a fix.

use std::fmt;

use crate::origin::SettingOrigin;

/// An error that lists all problems found in a configuration.
#[derive(Debug, thiserror::Error)]
pub struct ConfigError {
    /// The problems, in the order of the settings. The list is never empty.
    pub faults: Vec<ConfigFault>,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.faults.len();
        write!(f, "the configuration has {count} {}", if count == 1 { "fault" } else { "faults" })?;
        self.faults.iter().try_for_each(|fault| write!(f, "\n  - {fault}"))
    }
}

/// One problem in the configuration, as a message for the operator. The message contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub struct ConfigFault(String);

impl ConfigFault {
    /// Creates a problem from a free-form message, hiding anything in it that looks like a key.
    pub(crate) fn plain(message: impl Into<String>) -> Self {
        Self(ollin_console::secret::hide_keys(&message.into()))
    }

    /// Creates a problem for an invalid value, in the form `key (origin) is value, expected rule`.
    pub(crate) fn invalid_value(key: &str, origin: &SettingOrigin, shown: &str, expected: &ExpectedValue) -> Self {
        Self::plain(format!("{key} ({origin}) is {shown}, expected {expected}"))
    }
}

/// The error from parsing a setting's value. It describes what was expected and, optionally, how to fix the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExpectedValue {
    rule: String,
    remedy: Option<String>,
}

impl ExpectedValue {
    pub(crate) fn rule(rule: impl Into<String>) -> Self {
        Self { rule: rule.into(), remedy: None }
    }

    pub(crate) fn remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: Some(remedy.into()), ..self }
    }
}

impl fmt::Display for ExpectedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.rule)?;
        self.remedy.iter().try_for_each(|remedy| write!(f, ": {remedy}"))
    }
}
