//! Writes the folders `host-N` and those of the nodes, for operators who copy them by hand or with other tools.

use std::fs;

use anyhow::Result;
use ollin_drop_in::CompanionConfig;

use super::render::GENERATED_NOTICE;
use super::{Files, NODE_KEYS, RenderedCluster, RenderedNode, SourceFolder, disk, env_file};
use crate::folders::{COMPOSE_START, COMPOSE_START_COMPANION, OLLIN_SCRIPT, SYSTEMD_START, SYSTEMD_START_COMPANION};
use crate::runtime::Runtime;

impl SourceFolder {
    /// Brings the generated folders up to date. Somebody may have edited them, so each replaced file is kept in `.replaced`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write_generated(&self, rendered: &RenderedCluster) -> Result<()> {
        let has_keys = self.description.keys.is_some();
        let is_compose = self.description.runtime == Runtime::Compose;
        for (id, files) in &rendered.replicas {
            let mut files = files.clone();
            files.insert("start".to_owned(), if is_compose { COMPOSE_START } else { SYSTEMD_START }.into());
            files.extend(is_compose.then(|| ("ollin".to_owned(), OLLIN_SCRIPT.into())));
            self.synchronise(&format!("host-{id}"), &files, if has_keys { &["cluster", "keys"] } else { &["cluster"] })?;
        }
        for (name, node) in &rendered.nodes {
            let mut files = node.companion_files.clone();
            // Without this file, the list in companion.env stays in force when somebody edits it.
            let hosts_file = format!("companion/{}", CompanionConfig::HOSTS_FILE_NAME);
            files.retain(|path, _| *path != hosts_file || self.root.join(name).join(path).exists());
            files.extend(node.signing_files.clone().into_iter().filter(|(path, _)| path.starts_with(NODE_KEYS)));
            files.insert("node.env".to_owned(), node_settings(node)?.into_bytes());
            files.insert(
                "start-companion".to_owned(),
                if is_compose { COMPOSE_START_COMPANION } else { SYSTEMD_START_COMPANION }.into(),
            );
            self.synchronise(name, &files, &[NODE_KEYS])?;
        }
        Ok(())
    }

    /// Adds the settings in `cluster.toml` to the companion's file that `ollin cluster extend` has just written.
    pub(crate) fn write_companion_settings(&self, node: &str) -> Result<()> {
        let path = self.root.join(node).join("companion/companion.env");
        let mut variables = env_file::parse(&fs::read_to_string(&path)?);
        variables.extend(self.description.nodes[node].companion.clone());
        disk::replace(&path, Some(&[GENERATED_NOTICE, &env_file::format(&variables)?].concat().into_bytes()))
    }

    /// Writes `files` into `folder`, and removes all other files from its subfolders `owned`.
    fn synchronise(&self, folder: &str, files: &Files, owned: &[&str]) -> Result<()> {
        let mut paths = Vec::from_iter(files.keys().cloned());
        for subfolder in owned {
            paths.extend(disk::read_folder(&self.root.join(folder), subfolder)?.into_keys());
        }
        for path in paths {
            let name = format!("{folder}/{path}");
            if fs::read(self.root.join(&name)).ok().as_ref() != files.get(&path) {
                disk::keep_copy(&self.root, &name)?;
                disk::replace(&self.root.join(&name), files.get(&path))?;
            }
        }
        Ok(())
    }
}

/// Returns the file `node.env` for an operator who mounts the node's keystore by hand.
fn node_settings(node: &RenderedNode) -> Result<String> {
    let mut variables = node.environment.clone();
    variables.remove("KEY_STORE_DIRECTORY");
    let warning = "# Give the node these settings only after the import from its old database. See docs/official-nodes.md.\n";
    let signer = node.signer_url.as_ref().map(|url| format!("# In the node's keystore, write \"remoteSigner\": \"{url}\".\n"));
    Ok([GENERATED_NOTICE, warning, &env_file::format(&variables)?, &signer.unwrap_or_default()].concat())
}
