//! A value that `--set` gives to all hosts, or that `--set-on` gives to one.

use anyhow::{Result, bail, ensure};
use ollin_config::{LIST_REMEDY, SettingNature, is_bracketed_list};

use crate::arguments::Host;
use crate::runtime::Runtime;
use crate::settings::{AUTO_ADMIT, COMPOSE_VARIABLES, CONTAINER_KEYSTORE};

#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    /// The host's name, or its number in `--hosts`. `None` stands for all hosts.
    pub(crate) host: Option<String>,
    pub(crate) variable: String,
    pub(crate) value: String,
}

impl Assignment {
    pub(crate) fn parse_for_all(text: &str) -> Result<Self, &'static str> {
        let is_variable =
            |name: &str| !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'));
        let (variable, value) = text.split_once('=').filter(|(name, _)| is_variable(name)).ok_or("expected VARIABLE=VALUE")?;
        Ok(Self { host: None, variable: variable.to_owned(), value: value.to_owned() })
    }

    pub(crate) fn parse_for_one(text: &str) -> Result<Self, &'static str> {
        let parse = || {
            let (host, _) = text.split_once('=')?.0.rsplit_once(':')?;
            Some(Self { host: Some(host.to_owned()), ..Self::parse_for_all(&text[host.len() + 1..]).ok()? })
        };
        parse().ok_or("expected HOST:VARIABLE=VALUE, where HOST is a name from --hosts or its number")
    }

    /// Checks whether this assignment is for `host` alone, whose number is `id`.
    pub(crate) fn names_host(&self, id: u64, host: &Host) -> bool {
        self.host.as_ref().is_some_and(|text| text.parse() == Ok(id) || Host::parse(text).is_ok_and(|own| own.name == host.name))
    }

    pub(crate) const fn flag(&self) -> &'static str {
        if self.host.is_some() { "--set-on" } else { "--set" }
    }

    /// Returns the words that tell the operator how to give each host its own value, which `placeholder` stands for.
    pub(crate) fn remedy(&self, placeholder: &str) -> String {
        format!("give a host its own with --set-on HOST:{}={placeholder}", self.variable)
    }

    /// Returns the declared nature of the value. Of the variables that only Compose knows, one names a folder.
    pub(crate) fn nature(&self) -> SettingNature {
        let variable = if self.variable == CONTAINER_KEYSTORE { "KEY_STORE_DIRECTORY" } else { &self.variable };
        SettingNature::of(variable, &self.value).unwrap_or(SettingNature::Portable)
    }

    /// Checks that the variable can be set, and that the value is not a list in brackets.
    pub(crate) fn check(&self, runtime: Runtime) -> Result<()> {
        let (flag, name) = (self.flag(), self.variable.as_str());
        if name == AUTO_ADMIT {
            bail!("{flag} names {name}: give --only-signer instead, if nothing else signs with the official nodes' keys");
        }
        let is_known = ollin_config::is_read_by_replica(name) || COMPOSE_VARIABLES.contains(&name) || name == CONTAINER_KEYSTORE;
        let is_for_compose_only = runtime == Runtime::Systemd && COMPOSE_VARIABLES.contains(&name);
        ensure!(is_known && !is_for_compose_only, "{flag} names {name}, which is not a setting: see docs/reference.md#settings");
        // The replica's reader judges a list without quotes and spaces. Any other list cannot be written into `.env`.
        let is_unwritable_list = is_bracketed_list(&self.value) && self.value.contains(['"', '\'', ' ', '\n']);
        ensure!(!is_unwritable_list, "{flag} gives {name} a JSON list: {LIST_REMEDY}");
        Ok(())
    }
}
