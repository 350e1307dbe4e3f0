//! The output of the script `apply-host`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ollin_folder::source::Files;
use serde::Deserialize;

use crate::setup::RawFacts;

#[derive(Default)]
pub struct HostReport {
    pub files: Files,
    pub raw: RawFacts,
    facts: BTreeMap<HostFact, String>,
    flags: BTreeSet<HostFlag>,
}

/// A text that the script reports.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostFact {
    Record,
    /// The record of the attesters in the nodes' own files.
    OwnKeys,
    /// A text that tells this machine from all others until it reboots.
    Machine,
    /// The progress of a restart that is not confirmed, and the replica's health before it.
    Pending,
    InstalledRelease,
    InstalledVersion,
    RunningRelease,
    RunningVersion,
    NodeVariables,
    RawKeys,
    /// The free space on the disk of a replica's data, in KiB.
    FreeSpace,
    Log,
    /// The default log driver of the host's Docker.
    LogDriver,
    /// The output of `ollin node probe`.
    Probe,
    /// The companion's answer to `/check`.
    Companion,
    /// The output of `ollin doctor --json`.
    Doctor,
    /// The folders in which a retired service's keys and data remain.
    Kept,
}

/// A condition that the script reports if it holds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostFlag {
    Running,
    /// The replica has a signing log.
    Data,
    /// The probed port answers.
    Answers,
    /// The replica was started with its previous files and release.
    Restored,
    ReleaseRestored,
    NodeOutdated,
    KeysOutdated,
    CompanionOutdated,
    CompanionFailed,
    Drained,
}

impl HostReport {
    /// Parses the script's lines, and skips those that the host's shell has printed at the login.
    pub(super) fn parse(output: &[u8]) -> Result<Self> {
        const DAMAGED: &str = "the host's answer is damaged";
        let mut report = Self::default();
        let decode = |text| BASE64_STANDARD.decode(text).context(DAMAGED);
        let text = String::from_utf8_lossy(output);
        for line in text.lines() {
            match Vec::from_iter(line.splitn(3, ':'))[..] {
                ["file", value, name] => drop(report.files.insert(plain_path(name)?, decode(value)?)),
                ["hash", value, name] => drop(report.files.insert(plain_path(name)?, value.into())),
                ["fact", value, name] => {
                    let fact = serde_json::from_value(name.into()).ok().context(DAMAGED)?;
                    report.facts.insert(fact, String::from_utf8_lossy(&decode(value)?).into_owned());
                }
                ["raw", value, name] => report.raw.insert(name, String::from_utf8_lossy(&decode(value)?).into_owned()),
                ["flag", _, name] => drop(report.flags.insert(serde_json::from_value(name.into()).ok().context(DAMAGED)?)),
                _ => {}
            }
        }
        Ok(report)
    }

    pub fn fact(&self, fact: HostFact) -> Option<&str> {
        self.facts.get(&fact).map(String::as_str)
    }

    pub fn has(&self, flag: HostFlag) -> bool {
        self.flags.contains(&flag)
    }
}

/// Refuses a path that could lead out of the operator's folder, because a fetched file is written there.
fn plain_path(name: &str) -> Result<String> {
    let is_plain = name.split('/').all(|part| !["", ".", ".."].contains(&part)) && !name.contains(char::is_control);
    ensure!(is_plain, "the host has a file with the name {name:?}: rename it");
    Ok(name.to_owned())
}
