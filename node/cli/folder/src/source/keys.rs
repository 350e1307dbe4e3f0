//! Reads and checks the keystores in the operator's folder, and derives the replicas' copies.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use anyhow::{Result, anyhow, ensure};
use ollin_config::is_local_host;
use ollin_console::{errln, secret};
use ollin_guard::limit::MAX_ATTESTERS;
use ollin_keystore::document::{Account, KeystoreFolder, KeystoreTable, REFERENCED_FOLDER, TableAccount};
use ollin_keystore::{AttesterEntry, BareAddresses, Keystore, KeystoreWarningCode};
use ollin_text::{comma_separated, counted, summarise_similar};
use url::Url;

use super::{CHECKED_KEYS_FILE, Files, SourceFolder, disk, sha256};
use crate::arguments::ClusterUse;
use crate::runtime::Runtime;

/// The folder's keystores. All fields are empty if the keys are elsewhere.
#[derive(Default)]
pub(super) struct FolderKeys {
    pub(super) keystores: KeystoreFolder,
    pub(super) table: KeystoreTable,
    pub(super) for_replicas: Files,
    pub(super) attesters: BTreeSet<Address>,
    /// The publishers and funding accounts whose keys the replicas hold.
    pub(super) senders: BTreeSet<Address>,
    pub(super) secret_hashes: BTreeSet<String>,
}

impl SourceFolder {
    /// Reads and checks the keystores, and adds the warnings about them.
    pub(super) fn read_keys(&mut self, warnings: &mut Vec<String>) -> Result<FolderKeys> {
        let Some(name) = self.description.keys.clone() else { return Ok(FolderKeys::default()) };
        let directory = self.root.join(&name);
        let shorten = |message: &str| message.replace(&*directory.to_string_lossy(), &name);
        let (keys, found) = self.read_keys_in(&name).map_err(|error| anyhow!(shorten(&format!("{error:#}"))))?;
        warnings.extend(summarise_similar(&crate::without_repetitions(found)).iter().map(|warning| shorten(warning)));
        Ok(keys)
    }

    /// Returns the keystores as the replicas get them, with the files that they refer to. Invalid keystores are returned unchanged,
    /// so that a fetch can replace them.
    pub(super) fn keys_for_replicas(&self) -> Files {
        self.replica_key_files(&self.keystores().unwrap_or_default(), self.description.runtime.keys_directory())
    }

    /// Returns the replicas' paths of the keystores from which `without_publishers` removes keys.
    pub(super) fn keystores_with_withheld_keys(&self) -> BTreeSet<String> {
        let whole = self.keystores().unwrap_or_default();
        let part = self.part_of_replicas(&whole).documents.into_iter();
        part.filter(|(path, document)| whole.documents[path] != *document)
            .map(|(path, _)| format!("keys/{}", file_name(&path)))
            .collect()
    }

    pub(super) fn keystores(&self) -> Result<KeystoreFolder> {
        let directory = self.root.join(self.description.keys.as_deref().unwrap_or_default());
        Ok(KeystoreFolder::parse(&directory, &self.key_files())?)
    }

    /// Returns a temporary folder whose `keys` a loader can open, or `None` if the keystores refer to no file. The folder's own
    /// keystores may name a key file by the path that it had at a node.
    ///
    /// # Errors
    /// If a keystore is invalid, or the folder cannot be written.
    pub fn loadable_keys(&self) -> Result<Option<tempfile::TempDir>> {
        let mut keystores = self.keystores()?;
        if keystores.referenced_contents().is_empty() {
            return Ok(None);
        }
        let copy = disk::temporary_folder(&std::path::absolute(&self.root)?)?;
        let mut files = Files::from_iter(keystores.relocate(&copy.path().join("keys").to_string_lossy()));
        files.extend(keystores.files().map(|(path, contents)| (file_name(path), contents)));
        let files: Files = files.into_iter().map(|(name, contents)| (format!("keys/{name}"), contents)).collect();
        disk::write_unsynced(copy.path(), &files)?;
        Ok(Some(copy))
    }

    fn key_files(&self) -> Files {
        let files = self.description.keys.iter().flat_map(|folder| self.files_in(folder));
        files.map(|(name, contents)| (name.to_owned(), contents.clone())).collect()
    }

    fn read_keys_in(&mut self, name: &str) -> Result<(FolderKeys, Vec<String>)> {
        let keystores = self.keystores()?;
        ensure!(
            !keystores.documents.is_empty(),
            "the folder {name} has no keystore: put the files back, or get them from the hosts with --fetch-keys. If you keep the \
             keys on the hosts or on the nodes, remove the line `keys` from cluster.toml"
        );
        let table = keystores.table()?;
        let attesters = BTreeSet::from_iter(table.attesters().map(|(attester, _)| attester.address));
        let bare_addresses = BareAddresses::for_module(self.host_variables(self.first_host()?)?.get("OLLIN_PKCS11_MODULE"));
        let held = table.publishers().chain(table.funders()).filter(|key| self.can_replicas_pay_with(key, bare_addresses));
        let keys = FolderKeys {
            for_replicas: self.replica_key_files(&keystores, self.description.runtime.keys_directory()),
            senders: &BTreeSet::from_iter(held.map(|key| key.address)) - &attesters,
            secret_hashes: self
                .part_of_replicas(&keystores)
                .secrets()
                .iter()
                .map(|text| sha256(text.to_lowercase() + "\n"))
                .collect(),
            keystores,
            table,
            attesters,
        };
        let mut warnings = unused_file_warnings(&self.root.join(name), std::slice::from_ref(&keys.keystores));
        warnings.extend(self.load_as_replica(&keys, name, bare_addresses)?);
        warnings.extend(keys.coinbase_warnings());
        warnings.extend(count_warning(keys.attesters.len()));
        if self.description.usage == ClusterUse::Signing {
            warnings.extend(keys.sender_warnings());
        }
        if self.description.runtime == Runtime::Compose {
            warnings.extend(keys.local_signer_warnings());
        }
        Ok((keys, warnings))
    }

    fn can_replicas_pay_with(&self, key: &TableAccount, bare_addresses: BareAddresses) -> bool {
        !self.description.without_publishers
            && match key.account {
                Account::Address(_) => bare_addresses == BareAddresses::InModule,
                Account::Remote { .. } => false,
                Account::PrivateKey(_) | Account::Encrypted { .. } | Account::WithBls { .. } | Account::Mnemonic(_) => true,
            }
    }

    fn part_of_replicas(&self, keystores: &KeystoreFolder) -> KeystoreFolder {
        let mut part = keystores.clone();
        if self.description.without_publishers {
            part.documents.values_mut().for_each(|document| document.remove_senders());
        }
        part
    }

    /// Returns the folder `keys` of a replica that sees it at `directory`.
    fn replica_key_files(&self, keystores: &KeystoreFolder, directory: &str) -> Files {
        let referenced = keystores.referenced_contents();
        let mut files = self.key_files();
        files.retain(|name, contents| KeystoreFolder::is_keystore_name(name) && !referenced.contains(&contents[..]));
        let mut part = self.part_of_replicas(keystores);
        files.extend(part.relocate(directory));
        files.extend(part.files().map(|(path, contents)| (file_name(path), contents)));
        files.into_iter().map(|(name, contents)| (format!("keys/{name}"), contents)).collect()
    }

    /// Opens the keys with a replica's loader, and returns its warnings. A key file can take a second, so keystores with such files
    /// are opened only when they have changed.
    fn load_as_replica(&mut self, keys: &FolderKeys, name: &str, bare_addresses: BareAddresses) -> Result<Vec<String>> {
        let hashes = comma_separated(keys.for_replicas.values().map(sha256));
        let digest = sha256(format!("{hashes} {}", bare_addresses == BareAddresses::InModule));
        let count = keys.keystores.referenced_contents().len();
        if count > 0 {
            if self.text(CHECKED_KEYS_FILE) == digest {
                return Ok(Vec::new());
            }
            errln!("Checking the passwords of {}, which can take a second for each.", counted(count, "file"));
        }
        let copy = disk::temporary_folder(&self.root)?;
        let directory = copy.path().join("keys").display().to_string();
        disk::write_unsynced(copy.path(), &self.replica_key_files(&keys.keystores, &directory))?;
        let loaded = Keystore::load_for(Path::new(&directory), self.description.usage.keystore_purpose(), bare_addresses)
            .map_err(|error| anyhow!(format!("{:#}", anyhow!(error)).replace(&directory, name)))?;
        let opened =
            BTreeSet::from_iter(AttesterEntry::publishers_of(loaded.attesters()).into_iter().chain(loaded.node_senders()));
        let encrypted =
            keys.table.publishers().chain(keys.table.funders()).filter(|key| matches!(key.account, Account::Encrypted { .. }));
        for TableAccount { address, .. } in encrypted.filter(|key| keys.senders.contains(&key.address)) {
            ensure!(opened.contains(address), "the key file of the account {address} cannot be opened: check its `password`");
        }
        if count > 0 {
            self.files.insert(CHECKED_KEYS_FILE.to_owned(), digest.into_bytes());
        }
        // The loader does not know that the nodes use the accounts which a replica does not.
        let replaced = [KeystoreWarningCode::Publisher, KeystoreWarningCode::Unused];
        let warnings = loaded.warnings().iter().filter(|warning| !replaced.contains(&warning.code));
        Ok(warnings.map(|warning| warning.message.replace(&directory, name)).collect())
    }
}

impl FolderKeys {
    /// Checks whether a node or the replicas can sign L1 transactions with a key. An attester must not pay (safety rule R35).
    pub(super) fn can_pay(&self, key: &TableAccount) -> bool {
        let has_signer = self.senders.contains(&key.address) || !matches!(key.account, Account::Address(_));
        has_signer && !self.attesters.contains(&key.address)
    }

    /// Returns a warning for each file with attesters whose rewards go to the default `coinbase` of another file.
    fn coinbase_warnings(&self) -> Vec<String> {
        let (sources, others): (Vec<_>, Vec<_>) =
            self.keystores.documents.iter().partition(|(_, document)| document.defaults.coinbase.is_some());
        let Some(source) = sources.first().map(|(path, _)| file_name(path)) else { return Vec::new() };
        let heirs = others.iter().filter(|(_, document)| document.validators.iter().any(|entry| entry.fields.coinbase.is_none()));
        heirs
            .map(|(path, _)| file_name(path))
            .map(|name| format!("attesters in {name} name no `coinbase`, so their rewards go to that of {source}: give them one"))
            .collect()
    }

    fn sender_warnings(&self) -> Vec<String> {
        let senders = self.table.publishers().chain(self.table.funders());
        let unusable = senders.filter(|key| !self.can_pay(key) && !self.attesters.contains(&key.address));
        let mut warnings = Vec::from_iter(unusable.map(|TableAccount { address, .. }| {
            format!("the keystores have neither a key nor a remote signer for the account {address}, so no node gets it")
        }));
        let has_publisher = self.table.publishers().any(|key| self.can_pay(key)) || !self.keystores.missing_files().is_empty();
        if !has_publisher && let Some(first) = self.attesters.first() {
            let more = if self.attesters.len() > 1 { " and others" } else { "" };
            warnings.push(format!(
                "the keystore has no separate publisher key for {} ({first}{more}). Ollin signs no L1 transaction with an attester's \
                 key, so a node without a publisher loses every checkpoint",
                counted(self.attesters.len(), "attester"),
            ));
        }
        warnings
    }

    fn local_signer_warnings(&self) -> impl Iterator<Item = String> {
        self.table.attesters().filter_map(|(attester, entry)| {
            let url = Url::parse(&attester.account.signer()?.remote_signer_url).ok()?;
            let host = url.host_str().filter(|host| is_local_host(host))?;
            Some(format!(
                "{} names a remote signer at {host}, which in a container is the container itself: name the signer by its address \
                 in your network, or use systemd",
                entry.file.display()
            ))
        })
    }
}

/// Returns a warning for each file below `directory` that is no part of `keystores`, because it may hold a key.
pub(super) fn unused_file_warnings(directory: &Path, keystores: &[KeystoreFolder]) -> Vec<String> {
    let referenced = BTreeSet::from_iter(keystores.iter().flat_map(KeystoreFolder::referenced_contents));
    let is_unused = |path: &&PathBuf| {
        // `ollin sequencer rewards --write` makes these copies.
        let is_backup = path.extension().is_some_and(|extension| extension.to_string_lossy().starts_with("before-"));
        let is_keystore = keystores.iter().any(|folder| folder.documents.contains_key(*path));
        !is_backup && !is_keystore && !disk::read(path).is_ok_and(|contents| referenced.contains(&contents[..]))
    };
    let warning = |path: &PathBuf| {
        format!(
            "{} is not used: if it is a keystore, put it beside the others, under a name that ends in .json. Otherwise move it away",
            path.display()
        )
    };
    summarise_similar(&Vec::from_iter(disk::visible_files(directory).iter().filter(is_unused).map(warning)))
}

fn count_warning(attesters: usize) -> Option<String> {
    (attesters > MAX_ATTESTERS).then(|| {
        format!(
            "the keystores have {attesters} attesters, and a cluster keeps {MAX_ATTESTERS}: give the others to a second cluster"
        )
    })
}

/// Names a file that the keystores in the folder `keys` refer to, and that was not found.
pub(super) fn missing_file_message(keystores: &KeystoreFolder, keys: &str) -> Option<String> {
    let path = keystores.missing_files().pop_first()?;
    Some(format!("a keystore refers to {}, which was not found: copy it into {keys}/{REFERENCED_FOLDER}", secret::hide(&path)))
}

pub(super) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_attesters_than_a_cluster_keeps_cause_a_warning() {
        assert_eq!(count_warning(4_096), None);
        assert!(count_warning(4_097).unwrap().contains("4097 attesters, and a cluster keeps 4096"));
    }
}
