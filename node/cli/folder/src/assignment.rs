//! A setting's value for all hosts or for one, from a flag or from `cluster.toml`.

use anyhow::{Result, bail, ensure};
use ollin_config::SettingNature;
use ollin_keystore::EXTRA_AUTHORITIES;

use crate::arguments::Host;
use crate::runtime::Runtime;
use crate::settings::{self, AUTO_ADMIT, CONTAINER_KEYSTORE};

#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    /// The host's name, or its number in `--hosts`. `None` stands for all hosts.
    pub(crate) host: Option<String>,
    pub(crate) variable: String,
    pub(crate) value: String,
    pub(crate) origin: SettingOrigin,
}

/// The place in which the operator has written a setting, and can correct it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SettingOrigin {
    Flags,
    Description,
}

impl Assignment {
    pub(crate) fn parse_for_all(text: &str) -> Result<Self, &'static str> {
        let is_variable =
            |name: &str| !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'));
        let (variable, value) = text.split_once('=').filter(|(name, _)| is_variable(name)).ok_or("expected VARIABLE=VALUE")?;
        Ok(Self { host: None, variable: variable.to_owned(), value: value.to_owned(), origin: SettingOrigin::Flags })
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

    /// Returns the flag or the table that has this value.
    pub(crate) fn place(&self) -> String {
        match (self.origin, &self.host) {
            (SettingOrigin::Flags, None) => "--set".to_owned(),
            (SettingOrigin::Flags, Some(_)) => "--set-on".to_owned(),
            (SettingOrigin::Description, None) => "[settings] in cluster.toml".to_owned(),
            (SettingOrigin::Description, Some(id)) => format!("[hosts.{id}.settings] in cluster.toml"),
        }
    }

    /// Returns the words that tell the operator how to give each host its own value, which `placeholder` stands for.
    pub(crate) fn remedy(&self, placeholder: &str) -> String {
        self.origin.remedy_for_one_host(&self.variable, placeholder)
    }

    /// Returns the declared nature of the value. Of the variables that only Compose knows, one names a folder.
    pub(crate) fn nature(&self) -> SettingNature {
        if self.variable == EXTRA_AUTHORITIES && !self.value.is_empty() {
            return SettingNature::InputFile;
        }
        let variable = if self.variable == CONTAINER_KEYSTORE { "KEY_STORE_DIRECTORY" } else { &self.variable };
        SettingNature::of(variable, &self.value).unwrap_or(SettingNature::Portable)
    }

    /// Checks that a flag may name the variable.
    pub(crate) fn check(&self, runtime: Runtime) -> Result<()> {
        let (flag, name) = (self.place(), self.variable.as_str());
        if name == AUTO_ADMIT {
            bail!("{flag} names {name}: give --only-signer instead, if nothing else signs with the official nodes' keys");
        }
        ensure!(settings::is_known(name, runtime), "{flag} names {name}, which is not a setting: see docs/reference.md#settings");
        Ok(())
    }
}

impl SettingOrigin {
    pub(crate) fn remedy_for_one_host(self, variable: &str, placeholder: &str) -> String {
        match self {
            Self::Flags => format!("give a host its own with --set-on HOST:{variable}={placeholder}"),
            Self::Description => format!("give a host its own {variable} under [hosts.N.settings]"),
        }
    }

    pub(crate) const fn general_remedy(self) -> &'static str {
        match self {
            Self::Flags => "correct them with a flag or --set",
            Self::Description => "correct cluster.toml or all-hosts",
        }
    }
}
