//! Takes hosts' files into the folder, which is the reverse of deriving them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use toml_edit::{Item, value};

use super::description::{DEFAULT_IMAGE, write_variables};
use super::env_file::{self, EnvVariables};
use super::{ALL_HOSTS, CLUSTER_FILE, Files, SourceFolder, Standing, disk, logins, text_of};
use crate::arguments::ClusterUse;
use crate::checks::keystores_with_references;
use crate::extend::cluster_folder::ClusterFolder;
use crate::runtime::Runtime;

const TEMPLATE: &str = include_str!("../../../../../deploy/init/cluster.toml");
const CERTIFICATE_FILES: [&str; 4] = ["cert.pem", "key.pem", "ports-cert.pem", "ports-key.pem"];

/// The new contents of some of a host's files. `None` stands for a removed file.
pub type FileChanges = BTreeMap<String, Option<Vec<u8>>>;

/// Checks whether all hosts must have the same file at `path`. `host` has the files of any of them.
pub fn must_be_equal(path: &str, host: &Files) -> bool {
    path.starts_with("keys/") || logins::login_files(host).contains(path)
}

impl SourceFolder {
    /// Describes the cluster whose generated folders are in `root`. The keys get a folder whose name is still free in `out`.
    ///
    /// # Errors
    /// If `root` is not a folder of `ollin cluster init`.
    pub fn from_generated(root: &Path, out: &Path) -> Result<Self> {
        let generated = ClusterFolder::open(root)?;
        let mut text = TEMPLATE.to_owned();
        let mut hosts = BTreeMap::new();
        for id in &generated.host_ids {
            text += &format!("\n[hosts.{id}]\nssh = \"root@{}\"\n", generated.host(*id)?.name.trim_matches(['[', ']']));
            hosts.insert(*id, read_generated(&root.join(format!("host-{id}")))?);
        }
        text.extend(
            generated
                .nodes
                .iter()
                .map(|node| format!("\n[nodes.{}]\nown_keystore = true\n", toml_edit::Key::new(node.to_string_lossy()))),
        );
        let keys = generated.path(format!("host-{}/keys", generated.host_ids[0]));
        let has_keys = keys.is_dir() && keys.read_dir()?.next().is_some() && keystores_with_references(&keys)?.is_empty();
        let is_free = |name: &&str| has_keys && !out.join(name).exists() && !root.join(name).exists();
        let mut folder = Self::with_description(root, text.into_bytes())?;
        folder.edit(|document| {
            document["keys"] = ["keys", "cluster-keys"].into_iter().find(is_free).map_or(Item::None, value);
            if generated.usage() == ClusterUse::Sequencer {
                document["use"] = value("sequencer");
            }
            if generated.runtime() == Runtime::Systemd {
                document["runtime"] = value("systemd");
                document["release"] = Item::None;
            }
        })?;
        folder.absorb(&hosts)?;
        Ok(folder)
    }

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
        Ok(self.host_files(id)?.into_iter().chain(self.keys_for_replicas()?).collect())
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
        let delivered_keys = self.keys_for_replicas()?;
        for path in BTreeSet::from_iter(hosts.values().flat_map(BTreeMap::keys)) {
            let versions = versions(path);
            // The two differ only if `without_publishers` has removed keys.
            if let Some(delivered) = delivered_keys.get(path).filter(|delivered| self.keystore_at(path) != Some(delivered)) {
                ensure!(
                    versions.values().all(|version| version.as_ref() == Some(delivered)),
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

    /// Takes a companion's settings into `cluster.toml`.
    ///
    /// # Errors
    /// If the replicas' settings are incomplete.
    pub fn absorb_companion(&mut self, node: &str, files: &Files) -> Result<()> {
        let mut own = differences(&env_file::parse(&text_of(files, "companion/companion.env")), &self.companion_variables()?);
        own.remove("OLLIN_REPLICA_HOSTS");
        self.edit(|document| write_variables(&mut document["nodes"][node]["companion"], &own))
    }

    /// Lists the host whose folder `ollin cluster extend` has just written.
    pub(crate) fn add_host(&mut self, id: u64, ssh: &str, replaces: Option<u64>) -> Result<()> {
        let name = id.to_string();
        self.set_field(["hosts", &name, "ssh"], value(ssh))?;
        self.set_standing(id, Standing::Joining)?;
        self.set_field(["hosts", &name, "replaces"], replaces.map(i64::try_from).transpose()?.map_or(Item::None, value))?;
        // The new folder is a copy of a generated one, which may be outdated. It only adds what the hosts do not have in common.
        let mut variables = env_file::parse(&ollin_text::read(&self.root.join(format!("host-{id}/.env")))?);
        variables.retain(|variable, _| self.description.hosts.values().any(|host| host.settings.contains_key(variable)));
        let mut files = read_generated(&self.root.join(format!("host-{id}")))?;
        let is_own =
            |file: &str| self.description.hosts.keys().any(|other| self.files.contains_key(&format!("only-host-{other}/{file}")));
        files.retain(|path, _| is_own(path.trim_start_matches("cluster/")));
        for (path, contents) in files {
            self.absorb_file(id, &path, contents, &format!("only-host-{id}"));
        }
        variables.retain(|variable, value| self.description.settings.get(variable) != Some(value));
        self.edit(|document| write_variables(&mut document["hosts"][&name]["settings"], &variables))
    }

    /// Returns this folder's keystore that the hosts know by `path`.
    fn keystore_at(&self, path: &str) -> Option<&Vec<u8>> {
        self.files.get(&format!("{}/{}", self.description.keys.as_ref()?, path.strip_prefix("keys/")?))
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

/// Reads a generated folder. Its certificates are left out, because a renewal changes only those in `certificates`.
fn read_generated(host: &Path) -> Result<FileChanges> {
    let mut files = disk::read_folder(host, "cluster")?;
    files.retain(|path, _| !CERTIFICATE_FILES.contains(&path.trim_start_matches("cluster/")));
    files.extend(disk::read_folder(host, "keys")?);
    for name in super::render::SERVICE_FILES.into_iter().chain([".env"]).filter(|name| host.join(name).exists()) {
        files.insert(name.to_owned(), disk::read(&host.join(name))?);
    }
    Ok(files.into_iter().map(|(path, contents)| (path, Some(contents))).collect())
}
