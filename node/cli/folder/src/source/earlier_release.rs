//! Describes a folder from before release 0.6.0, which has only generated files.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use ollin_consensus::{ClusterFile, MemberKind};
use ollin_drop_in::CompanionConfig;
use ollin_keystore::document::KeystoreFolder;
use ollin_text::limit;
use toml_edit::{Item, value};

use super::absorb::CERTIFICATE_FILES;
use super::checks::COMPANION_SETTINGS;
use super::description::first_description;
use super::old_keys::free_name_for_keys;
use super::render::SERVICE_FILES;
use super::{CLUSTER_FILE, FileChanges, Files, SourceFolder, Standing, disk};
use crate::arguments::{ClusterUse, Host, MIN_HOSTS};
use crate::runtime::Runtime;

impl SourceFolder {
    /// Describes, in memory, the cluster whose generated folders are in `root`.
    ///
    /// # Errors
    /// If `root` is not a folder of `ollin cluster init`.
    pub fn from_generated(root: &Path) -> Result<Self> {
        let remedy =
            || format!("{} is not a complete folder of `ollin cluster init`: name that folder with --out", root.display());
        let mut hosts = BTreeMap::new();
        let mut destinations = Vec::new();
        for replica in ClusterFile::load(&root.join(CLUSTER_FILE)).with_context(remedy)?.replicas {
            let id = replica.id.get();
            let files = read_generated(&root.join(format!("host-{id}")))?;
            if replica.kind == MemberKind::Full && files.contains_key(".env") {
                let host = Host::parse(&replica.address)
                    .map_err(|rule| anyhow!("replica {id} has the address {}, {rule}", replica.address))?;
                destinations.push((id, host.ssh_destination("root")));
                hosts.insert(id, FileChanges::from_iter(files.into_iter().map(|(path, contents)| (path, Some(contents)))));
            }
        }
        let (id, first) =
            hosts.first_key_value().with_context(|| format!("no folder host-N has a file .env, so {}", remedy()))?;
        let usage = if first.contains_key("cluster/secrets") { ClusterUse::Signing } else { ClusterUse::Sequencer };
        let runtime = if first.contains_key("docker-compose.yml") { Runtime::Compose } else { Runtime::Systemd };
        let mut folder = Self::with_description(root, first_description(usage, runtime, destinations))?;
        for node in disk::entry_names(root)?.iter().filter(|name| root.join(name).join(COMPANION_SETTINGS).is_file()) {
            folder.set_field(["nodes", node, "own_keystore"], value(true))?;
        }
        // The operator has put any file that a keystore refers to on the hosts by hand, so such keys are left alone.
        let is_complete = |keys: KeystoreFolder| keys.missing_files().is_empty() && keys.referenced_contents().is_empty();
        let has_keys = KeystoreFolder::read(&root.join(format!("host-{id}/keys"))).is_ok_and(is_complete);
        let keys = if has_keys { free_name_for_keys(root) } else { None };
        folder.edit(|document| document["keys"] = keys.map_or(Item::None, value))?;
        folder.absorb(&hosts)?;
        Ok(folder)
    }

    /// Describes such a folder for `ollin cluster extend`, which gives a new host this release's Compose file.
    pub(crate) fn from_generated_for_extension(root: &Path) -> Result<Self> {
        let mut folder = Self::from_generated(root)?;
        folder.files.retain(|path, _| !path.ends_with("/docker-compose.yml"));
        // Only the companions' lists show which hosts an earlier command has replaced.
        let list_of = |node| {
            ollin_text::read(&root.join(node).join("companion").join(CompanionConfig::HOSTS_FILE_NAME), limit::NODE_LIST).ok()
        };
        let lists = Vec::from_iter(folder.description.nodes.keys().filter_map(list_of)).join("\n");
        let is_listed =
            |id: &u64| folder.address(*id).is_ok_and(|host| ollin_text::lines(&lists).any(|line| line.trim() == host.name));
        let (listed, replaced): (Vec<_>, Vec<_>) = folder.hosts_in_use().into_iter().partition(is_listed);
        if listed.len() >= MIN_HOSTS {
            replaced.into_iter().try_for_each(|id| folder.set_standing(id, Standing::Removed))?;
        }
        Ok(folder)
    }

    /// Saves only the certificates. The description is left to the first `ollin cluster apply`, which asks the hosts.
    pub(crate) fn save_certificates(&self) -> Result<()> {
        let mut paths = self.unsaved().into_iter().rev().filter(|path| path.starts_with("certificates/"));
        paths.try_for_each(|path| disk::replace(&self.root.join(&path), self.files.get(&path)))
    }

    /// Refuses a new node's name if it is a login that was added to a generated folder by hand.
    pub(super) fn require_no_generated_login(&self, name: &str) -> Result<()> {
        for id in self.hosts_in_use() {
            let logins = super::logins::secrets(&disk::read_folder(&self.root.join(format!("host-{id}")), "cluster")?);
            ensure!(
                !logins.contains_key(name),
                "host-{id}/cluster/secrets has a login {name} already: give each node a name of its own"
            );
        }
        Ok(())
    }
}

/// Reads a host's generated folder. Its certificates are left out, because a renewal changes only those in `certificates`.
pub(super) fn read_generated(host: &Path) -> Result<Files> {
    let mut files = disk::read_folder(host, "cluster")?;
    files.retain(|path, _| !CERTIFICATE_FILES.contains(&path.trim_start_matches("cluster/")));
    for path in disk::visible_files(&host.join("keys")) {
        files.insert(path.strip_prefix(host)?.display().to_string(), disk::read(&path)?);
    }
    files.extend(disk::read_folder(host, "keys")?);
    for name in SERVICE_FILES.into_iter().chain([".env"]).filter(|name| host.join(name).exists()) {
        files.insert(name.to_owned(), disk::read(&host.join(name))?);
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::Value;

    use super::*;
    use crate::source::logins::secrets;

    #[tokio::test]
    async fn a_recorded_folder_keeps_its_keys_logins_and_coinbases() {
        let (archive, unpacked) =
            (concat!(env!("CARGO_MANIFEST_DIR"), "/../../fixtures/folder-0.5.0.tar.gz"), tempfile::tempdir().unwrap());
        assert!(
            Command::new("tar").args(["--no-same-owner", "-xzf", archive, "-C"]).arg(unpacked.path()).status().unwrap().success()
        );
        let keystores = |files: &Files| -> Vec<Value> {
            let keystores = files.iter().filter(|(path, _)| path.starts_with("keys/"));
            keystores.map(|(_, file)| serde_json::from_slice(file).unwrap()).collect()
        };
        for root in ["signing-compose", "signing-systemd"].map(|name| unpacked.path().join(name)) {
            let rendered = SourceFolder::from_generated(&root).unwrap().render().await.unwrap();
            assert_eq!((rendered.replicas.len(), rendered.nodes.len(), rendered.attesters.len()), (3, 2, 1));
            for (id, files) in &rendered.replicas {
                let recorded = read_generated(&root.join(format!("host-{id}"))).unwrap();
                assert_eq!((secrets(files).len(), keystores(files).len()), (2, 1));
                assert_eq!((secrets(files), keystores(files)), (secrets(&recorded), keystores(&recorded)));
            }
        }
    }
}
