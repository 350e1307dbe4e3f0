//! Takes hosts' files into the folder, which is the reverse of deriving them.

mod kept_keys;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use toml_edit::value;

use super::description::{DEFAULT_IMAGE, write_variables};
use super::env_file::{self, EnvVariables};
use super::{ALL_HOSTS, CLUSTER_FILE, Files, SourceFolder, Standing, logins, text_of};
use crate::runtime::Runtime;

pub(super) const CERTIFICATE_FILES: [&str; 4] = ["cert.pem", "key.pem", "ports-cert.pem", "ports-key.pem"];

/// The new contents of some of a host's files. `None` stands for a removed file.
pub type FileChanges = BTreeMap<String, Option<Vec<u8>>>;

/// Checks whether all hosts must have the same file at `path`. `host` has the files of any of them.
pub fn must_be_equal(path: &str, host: &Files) -> bool {
    path.starts_with("keys/") || logins::login_files(host).contains(path)
}

impl SourceFolder {
    /// Returns the path of every file that this folder gives to some replica's host.
    ///
    /// # Errors
    /// If the settings are invalid.
    pub fn known_paths(&self) -> Result<BTreeSet<String>> {
        let mut paths = BTreeSet::new();
        for id in self.hosts_in_use() {
            paths.extend(self.replica_files(id)?.into_keys());
        }
        Ok(paths)
    }

    /// Returns the files that this folder gives to one replica's host, without validating them.
    ///
    /// # Errors
    /// If the settings are invalid.
    pub fn replica_files(&self, id: u64) -> Result<Files> {
        Ok(self.host_files(id)?.into_iter().chain(self.keys_for_replicas()).collect())
    }

    /// Changes the folder so that it gives these hosts these files.
    ///
    /// # Errors
    /// If a host's `cluster.json` or its settings are invalid, or if the folder would lose publishers' keys.
    pub fn absorb(&mut self, hosts: &BTreeMap<u64, FileChanges>) -> Result<()> {
        let versions =
            |path: &str| BTreeMap::from_iter(hosts.iter().filter_map(|(id, changes)| Some((*id, changes.get(path)?.clone()))));
        for contents in versions("cluster/cluster.json").into_values().flatten() {
            self.absorb_cluster_file(contents)?;
        }
        let settings =
            versions(".env").into_iter().filter_map(|(id, file)| Some((id, env_file::parse(&String::from_utf8_lossy(&file?)))));
        self.absorb_settings(settings.collect())?;
        let model = self.host_files(self.first_host()?)?;
        let with_withheld_keys = self.keystores_with_withheld_keys();
        let delivered_keys = self.keys_for_replicas();
        for path in BTreeSet::from_iter(hosts.values().flat_map(BTreeMap::keys)) {
            let versions = versions(path);
            let delivered = delivered_keys.get(path);
            let is_unchanged = delivered.is_some() && versions.values().all(|version| version.as_ref() == delivered);
            if is_unchanged || with_withheld_keys.contains(path) {
                ensure!(
                    is_unchanged,
                    "only this folder has the publishers' keys of {path}, and a fetch would remove them: repeat the hosts' \
                     changes here, and apply with `--overwrite`"
                );
                continue;
            }
            let is_common = BTreeSet::from_iter(versions.values()).len() == 1
                && (must_be_equal(path, &model) || versions.len() == self.hosts_in_use().len());
            for (id, contents) in versions {
                self.absorb_file(id, path, contents, &if is_common { ALL_HOSTS.to_owned() } else { format!("only-host-{id}") });
            }
        }
        Ok(())
    }

    /// Takes the id that `ollin cluster recover` has given to the cluster `retired` at `survivor`. The others must join anew.
    ///
    /// # Errors
    /// If `cluster_id` is invalid.
    pub fn absorb_recovery(&mut self, survivor: u64, retired: &str, cluster_id: &str) -> Result<()> {
        let listed = std::mem::replace(&mut self.cluster.cluster_id, cluster_id.to_owned());
        self.cluster.cluster_id_bytes()?;
        self.files.insert(CLUSTER_FILE.to_owned(), self.text(CLUSTER_FILE).replace(&listed, cluster_id).into_bytes());
        self.history.retired_clusters.insert(retired.to_owned());
        for id in self.hosts_in_use() {
            if self.description.hosts[&id].standing == Standing::Member {
                self.set_standing(id, Standing::Joining)?;
            }
        }
        self.set_standing(survivor, Standing::Member)
    }

    /// Takes a companion's settings into `cluster.toml`.
    ///
    /// # Errors
    /// If the replicas' settings are incomplete.
    pub fn absorb_companion(&mut self, node: &str, files: &Files) -> Result<()> {
        let mut own = differences(&env_file::parse(&text_of(files, "companion/companion.env")), &self.companion_variables()?);
        own.remove("OLLIN_REPLICA_HOSTS");
        self.edit(|document| write_variables(&mut document["nodes"][node]["companion"], &own))
    }

    /// Takes a `cluster.json` that lists further replicas. Otherwise the folder's own is at least as new.
    fn absorb_cluster_file(&mut self, contents: Vec<u8>) -> Result<()> {
        let cluster: ollin_consensus::ClusterFile =
            serde_json::from_slice(&contents).context("a host's cluster.json is invalid")?;
        if cluster.replicas.len() > self.cluster.replicas.len() {
            self.cluster = cluster;
            self.files.insert(CLUSTER_FILE.to_owned(), contents);
        }
        Ok(())
    }

    /// Stores one of a host's files. `folder` takes those that have no place of their own.
    fn absorb_file(&mut self, id: u64, path: &str, contents: Option<Vec<u8>>, folder: &str) {
        let name = path.rsplit('/').next().unwrap_or(path);
        let place = match (path, &self.description.keys) {
            (".env" | "admin.key" | "cluster/cluster.json" | "cluster/ca.pem", _) => return,
            (_, None) if path.starts_with("keys/") => return,
            (_, Some(keys)) if path.starts_with("keys/") => path.replacen("keys", keys, 1),
            _ if CERTIFICATE_FILES.contains(&name) => format!("certificates/replica-{id}/{name}"),
            _ => {
                self.files.remove(&format!("only-host-{id}/{name}"));
                format!("{folder}/{name}")
            }
        };
        match contents.filter(|contents| self.built_in_files(id).get(path) != Some(contents)) {
            Some(contents) => self.files.insert(place, contents),
            None => self.files.remove(&place),
        };
    }

    /// Writes each host's settings. If all hosts are given, those that they share stand once.
    fn absorb_settings(&mut self, mut hosts: BTreeMap<u64, EnvVariables>) -> Result<()> {
        let runtime = self.description.runtime;
        hosts.values_mut().for_each(|own| own.retain(|name, value| !env_file::is_default(runtime, name, value)));
        if let Some((id, first)) = hosts.first_key_value().filter(|_| hosts.len() == self.hosts_in_use().len()) {
            if runtime == Runtime::Compose {
                self.edit(|document| {
                    document["release"] = value(first.get("OLLIN_IMAGE").map_or(DEFAULT_IMAGE, String::as_str))
                })?;
            }
            let mut common = differences(first, &self.derived_variables(*id)?);
            common.retain(|name, value| hosts.values().all(|own| own.get(name) == Some(value)));
            self.edit(|document| write_variables(&mut document["settings"], &common))?;
        }
        for (id, variables) in hosts {
            let mut inherited = self.derived_variables(id)?;
            inherited.extend(self.description.settings.clone());
            self.edit(|document| {
                write_variables(&mut document["hosts"][id.to_string()]["settings"], &differences(&variables, &inherited))
            })?;
        }
        Ok(())
    }
}

/// Returns the variables that turn `inherited` into `wanted`. An empty value unsets a variable.
fn differences(wanted: &EnvVariables, inherited: &EnvVariables) -> EnvVariables {
    let names = wanted.keys().chain(inherited.keys()).filter(|name| wanted.get(*name) != inherited.get(*name));
    names.map(|name| (name.clone(), wanted.get(name).cloned().unwrap_or_default())).collect()
}
