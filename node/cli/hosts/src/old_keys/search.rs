//! Finds the files on a node's host that hold its old keys, and decides which of those Ollin may set aside.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use alloy_primitives::{Address, B256};
use anyhow::{Context, Result, bail, ensure};
use ollin_console::secret::hide_keys;
use ollin_folder::Runtime;
use ollin_folder::source::{FileChanges, Files, sha256};
use ollin_keystore::document::REFERENCED_FOLDER;
use serde_json::{Value, json};

use super::variables::{Assignment, assignments_of, is_fixed};
use super::{KeyPart, OldKeyFile, OldKeys, is_variable};
use crate::observed::{HostName, ObservedNode};
use crate::remote::{HostAction, HostReport};
use crate::session::FolderSession;
use crate::setup::{RawFact, RawFile};

/// The inputs of the decision, which needs no IO.
struct KeySearch<'a> {
    node: &'a ObservedNode,
    runtime: Runtime,
    /// The paths on the host that were read, in the order of their numbers in `report`.
    paths: Vec<String>,
    report: HostReport,
}

impl FolderSession {
    /// Reads the files behind a node's `sources` into memory, and proves that the folder has their keys.
    pub(crate) async fn find_old_keys(&self, name: &str, sources: BTreeMap<String, BTreeSet<Address>>) -> OldKeys {
        let found =
            async { anyhow::Ok(self.read_old_keys(name, &sources).await?.decide(&sources, self.folder.proof_of_keys()?)) };
        found.await.unwrap_or_else(|error| {
            let obstacles = sources.keys().map(|source| (source.clone(), hide_keys(&format!("{error:#}")))).collect();
            OldKeys { sources, obstacles, ..OldKeys::default() }
        })
    }

    async fn read_old_keys(&self, name: &str, sources: &BTreeMap<String, BTreeSet<Address>>) -> Result<KeySearch<'_>> {
        let node = &self.observed.nodes[name];
        let runtime = self.folder.description().runtime;
        let mut search = KeySearch { node, runtime, paths: Vec::new(), report: HostReport::default() };
        let keystores = Vec::from_iter(sources.keys().filter(|source| !is_variable(source)));
        search.paths = keystores.iter().filter_map(|source| search.host_path(source).ok()).collect();
        search.report = self.read_paths(name, &search.paths).await?;
        let named = keystores.iter().filter_map(|source| search.keystore(source).ok()).flat_map(|(_, file)| key_files_in(file));
        let key_files = BTreeSet::from_iter(named.filter_map(|path| search.host_path(&path).ok()));
        if !key_files.is_empty() {
            search.paths.extend(key_files);
            search.report = self.read_paths(name, &search.paths).await?;
        }
        Ok(search)
    }

    async fn read_paths(&self, name: &str, paths: &[String]) -> Result<HostReport> {
        let action = HostAction::ProbeOldKeys { service: self.fleet.service_of(name), name };
        let list = String::from_iter(paths.iter().flat_map(|path| [path.as_str(), "\n"]));
        let facts = [("paths".to_owned(), list.into_bytes())].into();
        self.fleet.host(&HostName::Node(name.to_owned()))?.send(action, &FileChanges::new(), &facts).await
    }
}

impl KeySearch<'_> {
    fn decide(&self, sources: &BTreeMap<String, BTreeSet<Address>>, prove: impl Fn(&Files) -> Result<()>) -> OldKeys {
        let mut keys = OldKeys { sources: sources.clone(), ..OldKeys::default() };
        for (source, attesters) in sources {
            let files = if is_variable(source) {
                self.variable_files(source, attesters, &prove)
            } else {
                self.keystore_file(source, &prove)
            };
            match files {
                Ok(files) => files.into_iter().for_each(|(path, file)| add_file(&mut keys.files, path, file)),
                Err(error) => drop(keys.obstacles.insert(source.clone(), hide_keys(&format!("{error:#}")))),
            }
        }
        keys
    }

    fn keystore_file(&self, source: &str, prove: impl Fn(&Files) -> Result<()>) -> Result<Vec<(String, OldKeyFile)>> {
        ensure!(!self.node.mounts.contains_key(source), "its container mounts that file alone, so remove the mount too");
        let (path, keystore) = self.keystore(source)?;
        self.require_changeable(&path)?;
        let mut files = Files::from([("keystore.json".to_owned(), keystore.to_vec())]);
        for named in key_files_in(keystore) {
            let prefix = self.prefix_of(&self.host_path(&named)?)?;
            let found = self.report.files.iter().filter_map(|(name, file)| Some((name.strip_prefix(&prefix)?, file)));
            let found = Vec::from_iter(found.filter(|(rest, _)| rest.is_empty() || rest.starts_with('/')));
            ensure!(!found.is_empty(), "a key file that it names cannot be read");
            files.extend(found.into_iter().map(|(rest, file)| (place_beside_keystore(&named) + rest, file.clone())));
        }
        prove(&files)?;
        Ok(vec![(path, OldKeyFile { hash: sha256(keystore), part: KeyPart::Keystore })])
    }

    fn variable_files(
        &self,
        variable: &str,
        attesters: &BTreeSet<Address>,
        prove: impl Fn(&Files) -> Result<()>,
    ) -> Result<Vec<(String, OldKeyFile)>> {
        ensure!(
            !is_fixed(variable, attesters, self.report.raw.text(RawFact::FixedSettings)),
            "its Compose file or its unit sets or demands that"
        );
        let mut files = Vec::new();
        for (number, path) in self.report.raw.text(RawFact::VariableFiles).lines().enumerate() {
            let file = self.report.files.get(&format!("variables/{number}")).with_context(|| format!("{path} cannot be read"))?;
            files.push((path, sha256(file), Assignment::all_in(&String::from_utf8_lossy(file))));
        }
        let all = Vec::from_iter(files.iter().flat_map(|(_, _, assignments)| assignments));
        let chosen =
            assignments_of(variable, attesters, &all).context("the node has that from no file of variables that Ollin knows")?;
        for key in BTreeSet::from_iter(chosen.iter().flat_map(|assignment| assignment.private_keys())) {
            let keystore = json!({ "schemaVersion": 1, "validators": [{ "attester": key, "feeRecipient": B256::ZERO }] });
            prove(&[("keystore.json".to_owned(), keystore.to_string().into_bytes())].into())?;
        }
        let mut changes = Vec::new();
        for (path, hash, assignments) in &files {
            let own = assignments.iter().filter(|assignment| chosen.iter().any(|one| std::ptr::eq(*one, *assignment)));
            let lines = BTreeSet::from_iter(own.flat_map(|assignment| assignment.lines.clone()));
            if !lines.is_empty() {
                self.require_changeable(path)?;
                changes.push(((*path).to_owned(), OldKeyFile { hash: hash.clone(), part: KeyPart::Lines(lines) }));
            }
        }
        Ok(changes)
    }

    /// Returns a keystore's path on the host, and its contents.
    fn keystore(&self, source: &str) -> Result<(String, &[u8])> {
        let path = self.host_path(source)?;
        let file = self.report.files.get(&self.prefix_of(&path)?).context("the host has no such file")?;
        Ok((path, file))
    }

    /// Returns the path on the host of a file that the node sees at `path`. In a container, only a mount leads to the host.
    fn host_path(&self, path: &str) -> Result<String> {
        ensure!(!path.contains(char::is_control), "its path has a control character");
        let whole = Path::new(self.report.raw.text(RawFact::Directory)).join(path).display().to_string();
        let is_mounted = self.node.mounts.keys().any(|target| Path::new(&whole).starts_with(target));
        let on_host = self.node.path_on_host(&whole);
        match self.runtime {
            Runtime::Compose if !is_mounted => bail!("it is in the node's image, or in a mount that Ollin does not see"),
            Runtime::Compose | Runtime::Systemd if !on_host.starts_with('/') => bail!("it is in a volume"),
            Runtime::Compose | Runtime::Systemd => Ok(on_host),
        }
    }

    /// Returns the name under which the host has reported the file or the folder at `path`.
    fn prefix_of(&self, path: &str) -> Result<String> {
        Ok(format!("paths/{}", self.paths.iter().position(|known| known == path).context("it was not read")?))
    }

    fn require_changeable(&self, path: &str) -> Result<()> {
        let is_fixed = self.report.raw.texts(RawFile::Fixed).contains_key(path);
        ensure!(!is_fixed, "its folder is read-only, or holds the keys of Ollin itself");
        Ok(())
    }
}

/// Adds a change of a file, in which another variable may have lines already.
fn add_file(files: &mut BTreeMap<String, OldKeyFile>, path: String, mut file: OldKeyFile) {
    if let (Some(OldKeyFile { part: KeyPart::Lines(known), .. }), KeyPart::Lines(lines)) = (files.get(&path), &mut file.part) {
        lines.extend(known);
    }
    files.insert(path, file);
}

/// Returns the paths of the encrypted keys that a keystore names. A BLS key signs no duty, so its file may be offline.
fn key_files_in(keystore: &[u8]) -> Vec<String> {
    fn paths_in(value: &Value) -> Vec<String> {
        match value {
            Value::Object(members) => match members.get("path").and_then(Value::as_str) {
                Some(path) => vec![path.to_owned()],
                None => members.iter().filter(|(name, _)| *name != "bls").flat_map(|(_, member)| paths_in(member)).collect(),
            },
            Value::Array(items) => items.iter().flat_map(paths_in).collect(),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
        }
    }
    let text = keystore.strip_prefix("\u{feff}".as_bytes()).unwrap_or(keystore);
    paths_in(&serde_json::from_slice(text).unwrap_or_default())
}

/// Returns the relative path at which the keystores' reader finds a copy of the key file that a keystore names by `path`.
fn place_beside_keystore(path: &str) -> String {
    let names = Path::new(path).components().filter(|part| matches!(part, Component::Normal(_)));
    let relative = Vec::from_iter(names.map(|name| name.as_os_str().to_string_lossy())).join("/");
    if relative.contains('/') { relative } else { format!("{REFERENCED_FOLDER}/{relative}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the decision on the keystore `/keys/a.json` of a container with one mount.
    fn decide(mount: [&str; 2], prove: fn(&Files) -> Result<()>) -> OldKeys {
        let [target, source] = mount.map(str::to_owned);
        let node = ObservedNode { mounts: [(target, source)].into(), ..ObservedNode::default() };
        let mut search = KeySearch { node: &node, runtime: Runtime::Compose, paths: Vec::new(), report: HostReport::default() };
        search.paths = ["/keys/a.json", "/keys/v3"].iter().filter_map(|path| search.host_path(path).ok()).collect();
        let keystore = json!({ "validators": [{ "attester": { "path": "/keys/v3" } }] }).to_string();
        search.report.files = [("paths/0".to_owned(), keystore.into_bytes()), ("paths/1/b.json".to_owned(), Vec::new())].into();
        search.decide(&[("/keys/a.json".to_owned(), [Address::ZERO].into())].into(), prove)
    }

    #[test]
    fn a_keystore_in_a_mounted_folder_is_set_aside_after_the_proof_of_its_key_files() {
        let keys = decide(["/keys", "/srv/keys"], |files| {
            assert!(files.keys().eq(["keys/v3/b.json", "keystore.json"]));
            Ok(())
        });
        assert_eq!(keys.places(), ["/srv/keys/a.json".to_owned()].into());
        assert!(keys.obstacles.is_empty());
    }

    #[test]
    fn any_other_keystore_is_left_to_the_operator() {
        for (reason, keys) in [
            ("in a volume", decide(["/keys", "the volume keys"], |_| Ok(()))),
            ("in the node's image", decide(["/data", "/srv/data"], |_| Ok(()))),
            ("remove the mount", decide(["/keys/a.json", "/srv/a.json"], |_| Ok(()))),
            ("lacks a key", decide(["/keys", "/srv/keys"], |_| bail!("the folder lacks a key"))),
        ] {
            assert!(keys.files.is_empty() && keys.obstacles["/keys/a.json"].contains(reason), "{reason}");
        }
    }
}
