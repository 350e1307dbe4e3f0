//! The record on each host of what was last applied. It tells somebody's edit on the host from a change in the folder.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_folder::Runtime;
use ollin_folder::source::{AppliedFolder, ApplyHistory, Files, NODE_KEYS, WayBackRecord, env_file, sha256, text_of};
use serde::{Deserialize, Serialize};

/// The run that the hosts' records name during the way back. An older copy of the folder is then stale.
pub const WAY_BACK_RUN: &str = "way-back";

/// The hosts of the replicas that each node's companion reaches.
pub type ReachedHosts = BTreeMap<String, BTreeSet<String>>;

/// The record, which is stored as JSON. Later releases must be able to read it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedRecord {
    /// The id of the last run that has written to this host.
    pub run: String,
    /// The digests that each file may have, with `None` for its absence. There are several while it is being replaced.
    pub files: BTreeMap<String, BTreeSet<Option<String>>>,
    /// The addresses in the keystore that was delivered.
    pub accounts: BTreeSet<Address>,
    /// The digest of the folder that the last run has applied, or `None` if that was a run of 0.6.0.
    pub folder_digest: Option<String>,
    /// The description of that folder. A node's host does not get it, because it has the replicas' settings.
    pub folder: Option<AppliedFolder>,
    /// The nodes' access before a restart of this replica that is not confirmed yet.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reached_before: ReachedHosts,
    /// The logins that have reached this replica before that restart.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub logins_before: BTreeSet<String>,
    /// The way back of each cluster that this host has been part of, by the cluster's id. It outlasts that cluster.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ways_back: BTreeMap<String, WayBackRecord>,
}

impl AppliedRecord {
    /// Returns the run of `ollin cluster apply` that has written this record, if it was one.
    pub(crate) fn last_apply(&self) -> Option<&String> {
        Some(&self.run).filter(|run| !run.is_empty() && *run != WAY_BACK_RUN)
    }

    /// Checks that no newer copy of the folder has written to this host, either last or before the way back of one of `own_ids`.
    pub fn is_known_to(&self, history: &ApplyHistory, own_ids: &[&str]) -> bool {
        let has_fetched_since = history.runs.contains(WAY_BACK_RUN);
        let mut ways_back = own_ids.iter().filter_map(|id| self.ways_back.get(*id)).peekable();
        let is_of_other_way_back = self.run == WAY_BACK_RUN && ways_back.peek().is_none();
        let knows_way_back =
            has_fetched_since || (!is_of_other_way_back && ways_back.all(|record| history.runs.is_superset(&record.runs)));
        knows_way_back && self.last_apply().is_none_or(|run| history.runs.contains(run))
    }

    /// Checks whether the file at `path` in `files` is one that a run has left there.
    pub fn knows(&self, files: &Files, path: &str) -> bool {
        self.files.get(path).map_or(!files.contains_key(path), |known| known.contains(&digest(files, path)))
    }

    /// Accepts the version in `files` besides the known ones.
    pub fn allow(&mut self, files: &Files, path: &str) {
        self.files.entry(path.to_owned()).or_default().insert(digest(files, path));
    }

    /// Accepts only the version in `files`.
    pub fn expect(&mut self, files: &Files, path: &str) {
        self.files.remove(path);
        if files.contains_key(path) {
            self.allow(files, path);
        }
    }
}

pub fn new_run_id() -> String {
    format!("{:016x}", rand::random::<u64>())
}

pub fn is_keystore(path: &str) -> bool {
    path.starts_with("keys/") || path.starts_with(NODE_KEYS)
}

/// Replaces each keystore with its hash, as a host does before it reports its files.
pub fn with_hashed_keys(files: &Files) -> Files {
    files
        .iter()
        .map(|(path, file)| (path.clone(), if is_keystore(path) { sha256(file).into_bytes() } else { file.clone() }))
        .collect()
}

/// Returns the paths of the files that differ, or that only one side has.
pub fn differing(left: &Files, right: &Files) -> BTreeSet<String> {
    left.keys()
        .chain(right.keys())
        .filter(|path| left.get(*path) != right.get(*path) && digest(left, path) != digest(right, path))
        .cloned()
        .collect()
}

/// Hashes a file. Of a file of variables only the values count, so that a comment causes no restart.
pub fn digest(files: &Files, path: &str) -> Option<String> {
    let contents = files.get(path)?;
    if !path.ends_with(".env") {
        return Some(sha256(contents));
    }
    let mut variables = env_file::parse(&text_of(files, path));
    variables.retain(|name, value| {
        ![Runtime::Compose, Runtime::Systemd].iter().any(|runtime| env_file::is_default(*runtime, name, value))
    });
    // A companion reads its hosts from the file `replica-hosts`, without a restart.
    variables.remove("OLLIN_REPLICA_HOSTS");
    Some(sha256(serde_json::json!(variables).to_string()))
}
