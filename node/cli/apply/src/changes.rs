//! Works out what the steps of a run mean, so that the operator is asked about rewards and keys, and not about files.

#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy_primitives::{Address, B256};
use anyhow::Result;
use futures::future::join_all;
use ollin_console::secret::hide_keys;
use ollin_folder::source::logins::secrets;
use ollin_folder::source::{Files, RenderedCluster, env_file, node_variables, text_of};
use ollin_hosts::fleet::Fleet;
use ollin_hosts::observed::{HostName, Installation, Observed, settings_in};
use ollin_hosts::record::is_keystore;
use ollin_hosts::release::LocalRelease;
use ollin_hosts::ssh::last_lines;
use ollin_keystore::document::{KeystoreFolder, KeystoreTable};
use serde::Serialize;

use crate::plan::ApplyStep;
use crate::wanted::{FileScope, files_for};

/// The changes of a run, each with the hosts that get it.
#[derive(Debug, Default)]
pub struct Changes(BTreeMap<Change, BTreeSet<HostName>>);

/// A change that a run of `apply` makes. No variant holds a secret, or a setting's value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "change", rename_all = "snake_case")]
enum Change {
    /// The host's present keystores cannot be read, so it is unknown what their replacement changes.
    UnknownKeys {
        reason: String,
    },
    AttesterRemoved {
        attester: Address,
    },
    AttesterAdded {
        attester: Address,
        coinbase: Address,
    },
    Coinbase {
        attester: Address,
        old: Address,
        new: Address,
    },
    FeeRecipient {
        attester: Address,
        old: B256,
        new: B256,
    },
    /// The attester's key moves to, from or between remote signers. Their URLs may hold secrets.
    Signer {
        attester: Address,
    },
    PublisherRemoved {
        address: Address,
    },
    PublisherAdded {
        address: Address,
    },
    FundingAccountRemoved {
        address: Address,
    },
    FundingAccountAdded {
        address: Address,
    },
    LoginRemoved {
        login: String,
    },
    /// The login is new, or has another secret.
    LoginAdded {
        login: String,
    },
    Setting {
        name: String,
    },
    CompanionSetting {
        name: String,
    },
    /// The host gets another program. A version is `None` if it is unknown, or if the host has no program yet.
    Release {
        old: Option<String>,
        new: Option<String>,
        is_older: bool,
    },
}

/// The inputs of the comparison.
pub(crate) struct Comparison<'a> {
    pub(crate) fleet: &'a Fleet,
    pub(crate) observed: &'a Observed,
    /// The hosts' files with their real keys.
    pub(crate) rendered: &'a RenderedCluster,
    pub(crate) release: Option<&'a LocalRelease>,
}

impl Comparison<'_> {
    /// Compares each host with what it will have after `steps`. Keystores that change are read from the host, into memory only.
    pub(crate) async fn changes(&self, steps: &[ApplyStep]) -> Changes {
        let mut changes = Changes::default();
        let found = join_all(steps.iter().map(|step| self.changes_of(step))).await;
        for (step, found) in steps.iter().zip(found) {
            found.into_iter().for_each(|change| changes.0.entry(change).or_default().extend(step.host()));
        }
        changes
    }

    async fn changes_of(&self, step: &ApplyStep) -> Vec<Change> {
        let Some(name) = step.host() else { return Vec::new() };
        let release = Vec::from_iter(self.release_change(self.observed.host(&name)));
        match step {
            ApplyStep::Deliver { files, scope, .. } => self.file_changes(&name, *scope, files).await,
            ApplyStep::Start { files, .. } | ApplyStep::Restart { files, .. } => {
                [self.file_changes(&name, FileScope::All, files).await, release].concat()
            }
            ApplyStep::SendRelease { .. } | ApplyStep::StartCompanion { .. } | ApplyStep::RestartCompanion { .. } => release,
            ApplyStep::ListFiles { .. }
            | ApplyStep::SetKeysAside { .. }
            | ApplyStep::Confirm { .. }
            | ApplyStep::Renew { .. }
            | ApplyStep::Bind { .. }
            | ApplyStep::EndDrain { .. } => Vec::new(),
        }
    }

    async fn file_changes(&self, name: &HostName, scope: FileScope, paths: &BTreeSet<String>) -> Vec<Change> {
        let old = &self.observed.host(name).files;
        let new = files_for(self.rendered, name, scope);
        let changed_in = |files: &Files| files.clone().into_iter().filter(|(path, _)| paths.contains(path)).collect();
        let mut changes = setting_changes(&changed_in(old), &changed_in(&new));
        if paths.iter().any(|path| is_keystore(path)) {
            let unknown = |error| vec![Change::UnknownKeys { reason: hide_keys(&last_lines(format!("{error:#}").as_bytes())) }];
            let has_keys = old.keys().any(|path| is_keystore(path));
            let present = if has_keys { self.fleet.read_keystores(name).await } else { Ok(Files::new()) };
            changes.extend(present.and_then(|present| key_changes(name, &present, &new)).unwrap_or_else(unknown));
        }
        changes
    }

    fn release_change(&self, host: &Installation) -> Option<Change> {
        let (hash, version) = match self.release {
            Some(release) => (Some(&release.hash), &release.version),
            None => (host.installed_release.as_ref(), &host.installed_version),
        };
        let old = if host.running_release.is_some() { &host.running_version } else { &host.installed_version };
        (hash != host.running_release.as_ref().or(host.installed_release.as_ref()))
            .then(|| release_change(old.clone(), version.clone()))
    }
}

impl Changes {
    pub(crate) fn append(&mut self, later: Self) {
        later.0.into_iter().for_each(|(change, hosts)| self.0.entry(change).or_default().extend(hosts));
    }
}

impl Serialize for Changes {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Row<'a> {
            #[serde(flatten)]
            change: &'a Change,
            hosts: &'a BTreeSet<HostName>,
        }
        serializer.collect_seq(self.0.iter().map(|(change, hosts)| Row { change, hosts }))
    }
}

fn release_change(old: Option<String>, new: Option<String>) -> Change {
    Change::Release {
        is_older: old.as_ref().zip(new.as_ref()).is_some_and(|(old, new)| ollin_schema::release::is_earlier(new, old)),
        old,
        new,
    }
}

/// Compares the settings and the logins in two versions of a host's files.
fn setting_changes(old: &Files, new: &Files) -> Vec<Change> {
    let differing = |read: fn(&Files) -> BTreeMap<String, String>| {
        let [old, new] = [old, new].map(read);
        BTreeSet::from_iter(old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name)).cloned()).into_iter()
    };
    let of_companion = differing(|files| env_file::parse(&text_of(files, "companion/companion.env")));
    // A line with a single word may hold a secret without its login.
    let logins = differing(|files| secrets(files).into_iter().filter(|(_, secret)| !secret.is_empty()).collect());
    let login_change =
        |login| if secrets(new).contains_key(&login) { Change::LoginAdded { login } } else { Change::LoginRemoved { login } };
    let own = differing(settings_in).chain(differing(node_variables)).map(|name| Change::Setting { name });
    own.chain(of_companion.map(|name| Change::CompanionSetting { name })).chain(logins.map(login_change)).collect()
}

/// Compares the keystores in two versions of a host's files.
fn key_changes(host: &HostName, old: &Files, new: &Files) -> Result<Vec<Change>> {
    let tables = [table_of(old)?, table_of(new)?];
    let mut changes = attester_changes(host, &tables);
    let [old, new] = tables.each_ref().map(|table| BTreeSet::from_iter(table.publishers().map(|key| key.address)));
    changes.extend(old.difference(&new).map(|&address| Change::PublisherRemoved { address }));
    changes.extend(new.difference(&old).map(|&address| Change::PublisherAdded { address }));
    let [old, new] = tables.each_ref().map(|table| match host {
        HostName::Replica(_) => BTreeSet::from_iter(table.funders().map(|key| key.address)),
        HostName::Node(_) => BTreeSet::from_iter(table.funder_of_official_node().map(|key| key.address)),
    });
    changes.extend(old.difference(&new).map(|&address| Change::FundingAccountRemoved { address }));
    changes.extend(new.difference(&old).map(|&address| Change::FundingAccountAdded { address }));
    Ok(changes)
}

fn attester_changes(host: &HostName, [before, after]: &[KeystoreTable; 2]) -> Vec<Change> {
    let mut earlier = BTreeMap::from_iter(before.attesters().map(|row| (row.0.address, row)));
    let mut changes = Vec::new();
    for (key, entry) in after.attesters() {
        let attester = key.address;
        let Some((old_key, old_entry)) = earlier.remove(&attester) else {
            changes.push(Change::AttesterAdded { attester, coinbase: entry.coinbase_of(key) });
            continue;
        };
        let [old, new] = [old_entry, entry].map(|entry| entry.coinbase_of(key));
        changes.extend((old != new).then_some(Change::Coinbase { attester, old, new }));
        let [old, new] = [old_entry, entry].map(|entry| entry.fee_recipient.unwrap_or_default());
        changes.extend((old != new).then_some(Change::FeeRecipient { attester, old, new }));
        // A node's signer is always its companion, whose URL changes with the node's login.
        if matches!(host, HostName::Replica(_)) && old_key.account.signer() != key.account.signer() {
            changes.push(Change::Signer { attester });
        }
    }
    changes.extend(earlier.into_keys().map(|attester| Change::AttesterRemoved { attester }));
    changes
}

fn table_of(files: &Files) -> Result<KeystoreTable> {
    let keys = files.iter().filter(|(path, _)| is_keystore(path));
    let keys = keys.filter_map(|(path, contents)| Some((path.split_once('/')?.1.to_owned(), contents.clone())));
    Ok(KeystoreFolder::parse(Path::new("keys of a host"), &keys.collect())?.table()?)
}
