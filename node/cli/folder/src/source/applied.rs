//! The description of the folder in each replica's record, from which an outdated copy is brought up to date.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use ollin_text::lines;
use serde::{Deserialize, Serialize};

use super::{
    ALL_HOSTS, ApplyHistory, CLUSTER_FILE, DESCRIPTION_FILE, Description, Files, PUBLISHERS_FILE, SECRETS_FILE, SourceFolder,
    disk, sha256,
};

/// The files that reach no host, except in its record.
const RECORDED_FILES: [&str; 2] = [DESCRIPTION_FILE, PUBLISHERS_FILE];

/// The folder as a run has applied it. It is stored as JSON, and later releases must be able to read it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedFolder {
    pub cluster_id: String,
    /// The texts of `cluster.toml` and `publishers.txt`.
    pub texts: BTreeMap<String, String>,
    /// The hashes of all files, by which the others are found on the hosts. The keys count as the replicas get them.
    pub hashes: BTreeMap<String, String>,
    pub history: ApplyHistory,
}

/// The additions to one host's record that only the folder knows, because a fetch writes to no host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchedEdits {
    /// The run that had written the record. The additions end with the next one.
    pub run: String,
    /// The digests that each file may have, with `None` for its absence.
    pub files: BTreeMap<String, BTreeSet<Option<String>>>,
}

impl AppliedFolder {
    /// Returns one hash of all files.
    pub fn digest(&self) -> String {
        sha256(serde_json::json!(self.hashes).to_string())
    }
}

impl SourceFolder {
    /// Describes this folder for the replicas' records.
    pub fn as_applied(&self) -> AppliedFolder {
        let keys = self.keys_for_replicas();
        let files = self.files.iter().filter(|(path, _)| self.is_copied(path)).chain(&keys);
        let text = |path: &str| Some((path.to_owned(), String::from_utf8_lossy(self.files.get(path)?).into_owned()));
        AppliedFolder {
            cluster_id: self.cluster.cluster_id.clone(),
            texts: RECORDED_FILES.into_iter().filter_map(text).collect(),
            hashes: files.map(|(path, file)| (path.clone(), sha256(file))).collect(),
            history: ApplyHistory {
                applied_hashes: BTreeMap::new(),
                fetched: BTreeMap::new(),
                renamed_overrides: BTreeSet::new(),
                renewal: None,
                log_drivers: BTreeMap::new(),
                ..self.history.clone()
            },
        }
    }

    /// Takes the files of a newer copy, except for keys, as far as `on_hosts` has them under their hashes. A file that only this
    /// copy has changed stays. Returns a warning for each change of its own that is discarded.
    ///
    /// # Errors
    /// If the newer description is invalid, or lists a host that the known `cluster.json` lacks.
    pub fn copy_applied(&mut self, newer: &AppliedFolder, mut on_hosts: Files) -> Result<Vec<String>> {
        on_hosts.extend(newer.texts.values().map(|text| (sha256(text), text.clone().into_bytes())));
        let mut warnings = Vec::from_iter(self.copy_file(DESCRIPTION_FILE, newer, &on_hosts));
        self.description =
            Description::parse(self.text(DESCRIPTION_FILE).as_bytes()).context("the hosts' description is invalid")?;
        self.read_unlisted_keys()?;
        let paths = self.files.keys().chain(newer.hashes.keys()).filter(|path| self.is_copied(path));
        for path in BTreeSet::from_iter(paths.cloned()) {
            warnings.extend(self.copy_file(&path, newer, &on_hosts));
        }
        self.cluster = serde_json::from_str(&self.text(CLUSTER_FILE)).context("the hosts' cluster.json is invalid")?;
        for id in self.description.hosts.keys() {
            let is_listed = self.cluster.replicas.iter().any(|replica| replica.id.get() == *id);
            ensure!(
                is_listed,
                "no host that was read has a cluster.json with replica {id}: fetch while all hosts can be reached"
            );
        }
        self.history.retired_logins.extend(newer.history.retired_logins.clone());
        self.history.retired_clusters.extend(newer.history.retired_clusters.clone());
        self.history.is_old_database_closed |= newer.history.is_old_database_closed;
        self.history.is_created |= newer.history.is_created;
        self.history.has_begun_migration |= newer.history.has_begun_migration;
        Ok(warnings)
    }

    /// Returns the files, keys included, that a newer copy has changed, and whose new version this one lacks.
    pub fn outdated_files(&self, newer: &AppliedFolder) -> BTreeSet<String> {
        let own = self.as_applied().hashes;
        let mut hashes = newer.hashes.clone();
        hashes.retain(|path, hash| ![own.get(path), self.history.applied_hashes.get(path)].contains(&Some(hash)));
        hashes.retain(|path, _| self.is_copied(path) || (path.starts_with("keys/") && self.description.keys.is_some()));
        hashes.into_keys().collect()
    }

    /// Returns a warning about replacing the file `path`, unless its `own_hash` is that of the applied version.
    pub fn discard_warning(&self, path: &str, own_hash: Option<&String>) -> Option<String> {
        const KEPT: &str = "repeat what you need from the file in .replaced";
        let applied = &self.history.applied_hashes;
        match own_hash {
            _ if own_hash == applied.get(path) => None,
            None => Some(format!("the fetch brings back {path}, which was deleted in this copy")),
            Some(_) if applied.is_empty() => Some(format!("the fetch discards any changes of {path} that this copy had: {KEPT}")),
            Some(_) => Some(format!("the fetch discards this copy's own changes of {path}: {KEPT}")),
        }
    }

    /// Takes one file of a newer copy. Returns a warning if that discards a change.
    fn copy_file(&mut self, path: &str, newer: &AppliedFolder, on_hosts: &Files) -> Option<String> {
        let own = self.files.get(path).map(sha256);
        let theirs = newer.hashes.get(path);
        let contents = match theirs {
            Some(hash) => Some(on_hosts.get(hash)?),
            None if is_required(path) => return None,
            None => None,
        };
        let applied = &self.history.applied_hashes;
        let is_only_changed_here = !applied.is_empty() && theirs == applied.get(path);
        // A secret that only this copy has may have been applied and revoked by the other one.
        let has_further_secret = path == SECRETS_FILE && {
            let valid = String::from_utf8_lossy(contents.map_or(&[], Vec::as_slice));
            !BTreeSet::from_iter(lines(&self.text(path))).is_subset(&lines(&valid).collect())
        };
        if own.as_ref() == theirs || (is_only_changed_here && !has_further_secret) {
            return None;
        }
        match contents {
            Some(contents) => self.files.insert(path.to_owned(), contents.clone()),
            None => self.files.remove(path),
        };
        self.discard_warning(path, own.as_ref())
    }

    /// Reads a folder of keys that only the newer description names, so that no key in it is overwritten unseen.
    fn read_unlisted_keys(&mut self) -> Result<()> {
        let Some(keys) = self.description.keys.clone().filter(|keys| self.files_in(keys).next().is_none()) else { return Ok(()) };
        let files = disk::read_keys(&self.root, &keys)?;
        self.saved.extend(files.clone());
        self.files.extend(files);
        Ok(())
    }

    /// Checks whether the hosts get the file `path` unchanged. A fetch writes no other path that a host's record names.
    fn is_copied(&self, path: &str) -> bool {
        let (folder, name) = path.rsplit_once('/').unwrap_or_default();
        let is_plain = !["", ".", ".."].contains(&name) && !name.contains(char::is_control);
        // A replica's folder of certificates has copies of these two, which no host gets.
        let is_own_certificate =
            |id| folder == format!("certificates/replica-{id}") && !["ca.pem", "cluster.json"].contains(&name);
        let is_of_host = |id| folder == format!("only-host-{id}") || is_own_certificate(id);
        let is_delivered = is_plain && (folder == ALL_HOSTS || self.hosts_in_use().into_iter().any(is_of_host));
        is_delivered || is_required(path) || path == PUBLISHERS_FILE
    }
}

fn is_required(path: &str) -> bool {
    [DESCRIPTION_FILE, CLUSTER_FILE, "certificates/ca.pem", "admin.key"].contains(&path)
}
