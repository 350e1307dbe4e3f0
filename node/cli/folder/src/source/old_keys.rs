//! Takes the keystores that `ollin cluster init` is given into the folder, and notes which node has which accounts.
//!
//! `proof` and `held_back` deal with the copies of those keys that the nodes still have.

mod held_back;
mod proof;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ollin_keystore::document::KeystoreFolder;
use toml_edit::value;

use super::keys::{missing_file_message, unused_file_warnings};
use super::{SourceFolder, disk};
use crate::arguments::InitArgs;

/// The operator's keystores before the merge.
pub(crate) struct OldKeys {
    path: PathBuf,
    /// The groups of files whose defaults apply to each other.
    folders: Vec<KeystoreFolder>,
    /// The node that each file comes from, as far as its path says so.
    nodes: BTreeMap<PathBuf, String>,
}

impl OldKeys {
    /// Reads a file or a folder. A file or a subfolder in that folder belongs to a node if it is named after the node or its host.
    pub(crate) fn read(path: &Path, arguments: &InitArgs, warnings: &mut Vec<String>) -> Result<Self> {
        let mut keys = Self { path: path.to_owned(), folders: Vec::new(), nodes: BTreeMap::new() };
        if !path.is_dir() {
            keys.folders.push(KeystoreFolder::read(path)?);
            return Ok(keys);
        }
        let (subfolders, files): (Vec<_>, Vec<_>) =
            disk::entry_names(path)?.into_iter().partition(|name| path.join(name).is_dir());
        for (name, node) in subfolders.iter().filter_map(|name| Some((name, node_named_in(name, arguments)?))) {
            let folder = KeystoreFolder::read(&path.join(name))?;
            keys.nodes.extend(folder.documents.keys().map(|file| (file.clone(), node.to_owned())));
            keys.folders.push(folder);
        }
        let has_own_files = files.iter().any(|name| KeystoreFolder::is_keystore_name(name) && !name.starts_with("._"));
        if has_own_files || subfolders.is_empty() {
            keys.add_top_level(KeystoreFolder::read(path)?, arguments);
        }
        ensure!(
            !keys.folders.is_empty(),
            "{} holds no *.json file, and no subfolder named after a node or its host",
            path.display()
        );
        warnings.extend(unused_file_warnings(path, &keys.folders));
        warnings.extend(keys.keep_funding_accounts_idle()?);
        let is_each_named = keys.nodes.len() == keys.folders.iter().map(|folder| folder.documents.len()).sum::<usize>();
        for node in arguments.node_names() {
            if is_each_named && keys.nodes.values().all(|known| known != node) {
                warnings
                    .push(format!("{} has no keystore of {node}: a key that only that node has stops signing", path.display()));
            }
        }
        Ok(keys)
    }

    /// Sees to it that the one file which a node will get starts no funding account. Returns a warning for each such account.
    fn keep_funding_accounts_idle(&mut self) -> Result<BTreeSet<String>> {
        let mut warnings = BTreeSet::new();
        for folder in &mut self.folders {
            let node_of = |file: &PathBuf| self.nodes.get(file);
            for node in BTreeSet::from_iter(folder.documents.keys().map(node_of)) {
                // A file without a node's name is taken to be at every node.
                let files =
                    folder.documents.keys().filter(|file| node_of(file).is_none() || node_of(file) == node).cloned().collect();
                warnings.extend(folder.keep_funding_account_idle(&files)?.map(|address| {
                    format!(
                        "the funding account {address} stays idle, as it is for a node up to 6.2 with several keystores. To start it, \
                         move its `fundingAccount` to the top level of its file in the folder's keys"
                    )
                }));
            }
        }
        Ok(warnings)
    }

    fn add_top_level(&mut self, folder: KeystoreFolder, arguments: &InitArgs) {
        let node_of = |file: &Path| node_named_in(&file.file_stem()?.to_string_lossy(), arguments);
        self.nodes.extend(folder.documents.keys().filter_map(|file| Some((file.clone(), node_of(file)?.to_owned()))));
        let nodes = BTreeSet::from_iter(folder.documents.keys().map(|file| node_of(file)));
        // A file without a node's name may rely on the defaults of any other.
        if nodes.contains(&None) {
            return self.folders.push(folder);
        }
        for node in nodes {
            let mut own = folder.clone();
            own.documents.retain(|file, _| node_of(file) == node);
            self.folders.push(own);
        }
    }
}

impl SourceFolder {
    /// Merges the keystores into a subfolder whose name is still free in `out`. Returns the warnings.
    pub(crate) fn take_keys(&mut self, old: OldKeys, out: &Path) -> Result<Vec<String>> {
        let mut warnings = Vec::new();
        let keys =
            free_name_for_keys(out).context("the folders keys and cluster-keys exist already: name another folder with --out")?;
        if keys != "keys" {
            warnings.push(format!("a folder `keys` exists already, so `ollin cluster apply` reads the keys from `{keys}`"));
            self.edit(|document| document["keys"] = value(keys))?;
        }
        let tables = old.folders.iter().map(KeystoreFolder::table).collect::<Result<Vec<_>, _>>()?;
        self.assign_old_accounts(&tables, &old.nodes);
        let coinbases =
            tables.iter().flat_map(|table| table.attesters()).map(|(key, entry)| (key.address, entry.coinbase_of(key)));
        self.edit_before_move(|record| record.copied_coinbases.extend(coinbases))?;
        let mut merged = KeystoreFolder::join(old.folders, keys);
        if merged.remove_repetitions()? {
            warnings.push(format!(
                "several keystores in {} list the same attesters, so the hosts' copies list each attester once, with the publishers \
                 of all those files",
                old.path.display()
            ));
        }
        if let Some(message) = missing_file_message(&merged, keys) {
            warnings.push(format!("{message}. Until then, each node has `own_keystore` in cluster.toml, and keeps its keys"));
            for node in self.description.nodes.clone().keys() {
                self.set_field(["nodes", node, "own_keystore"], value(true))?;
            }
        }
        self.files.extend(merged.relocate(keys).into_iter().map(|(name, contents)| (format!("{keys}/{name}"), contents)));
        let directory = if old.path.is_dir() { &old.path } else { old.path.parent().unwrap_or(&old.path) };
        for (path, contents) in merged.files() {
            // A replica reads only the files whose names end in `.json`, and none in a subfolder.
            let name = path.strip_prefix(directory)?.with_extension("json").to_string_lossy().replace('/', "-");
            let is_new = self.files.insert(format!("{keys}/{name}"), contents).is_none();
            ensure!(is_new, "two keystores would both become {keys}/{name}: rename {}", path.display());
        }
        Ok(warnings)
    }
}

pub(super) fn free_name_for_keys(root: &Path) -> Option<&'static str> {
    ["keys", "cluster-keys"].into_iter().find(|name| !root.join(name).exists())
}

/// Returns the node whose name or host is `name`, or is followed by a hyphen at the beginning of `name`.
fn node_named_in<'a>(name: &str, arguments: &'a InitArgs) -> Option<&'a str> {
    let nodes = arguments.node_names();
    let hosts = arguments.node_hosts.iter().map(|host| host.name.trim_matches(['[', ']'])).zip(nodes.clone());
    let labels = nodes.into_iter().map(|node| (node, node)).chain(hosts);
    let matching = labels.filter(|(label, _)| format!("{name}-").to_lowercase().starts_with(&format!("{label}-").to_lowercase()));
    matching.min_by_key(|(label, _)| std::cmp::Reverse(label.len())).map(|(_, node)| node)
}
