//! Arranges the hosts' files as the folders `host-N` and those of the nodes, for operators who copy them by hand or with other tools.

use anyhow::Result;

use super::description::DEFAULT_IMAGE;
use super::render::GENERATED_NOTICE;
use super::{Files, NODE_KEYS, RenderedCluster, RenderedNode, SourceFolder, Standing, env_file};
use crate::runtime::Runtime;
use crate::templates::{
    COMPOSE_START, COMPOSE_START_COMPANION, OLLIN_SCRIPT, START_HOSTS, SYSTEMD_START, SYSTEMD_START_COMPANION,
};

impl SourceFolder {
    /// Returns every generated file of the operator's folder.
    pub(super) fn folder_files(&self, rendered: &RenderedCluster) -> Result<Files> {
        let is_compose = self.description.runtime == Runtime::Compose;
        let mut all = self.monitoring_files()?;
        all.extend(self.start_scripts()?);
        let mut add =
            |folder: &str, files: Files| all.extend(files.into_iter().map(|(path, file)| (format!("{folder}/{path}"), file)));
        for (id, files) in &rendered.replicas {
            let mut files = files.clone();
            files.insert("start".to_owned(), if is_compose { COMPOSE_START } else { SYSTEMD_START }.into());
            files.extend(is_compose.then(|| ("ollin".to_owned(), OLLIN_SCRIPT.into())));
            add(&format!("host-{id}"), files);
        }
        for (name, node) in &rendered.nodes {
            let mut files = node.companion_files.clone();
            files.extend(node.signing_files.clone().into_iter().filter(|(path, _)| path.starts_with(NODE_KEYS)));
            files.insert("node.env".to_owned(), node_settings(node)?.into_bytes());
            files.insert(
                "start-companion".to_owned(),
                if is_compose { COMPOSE_START_COMPANION } else { SYSTEMD_START_COMPANION }.into(),
            );
            add(name, files);
        }
        Ok(all)
    }

    /// Returns the script that starts the members, and one for each joining host. A host's name needs no quotes, because it is a
    /// DNS name or an IP address.
    fn start_scripts(&self) -> Result<Files> {
        let image = if self.description.runtime == Runtime::Compose { DEFAULT_IMAGE } else { "" };
        let mut scripts = Files::new();
        for id in self.hosts_in_use() {
            let is_joining = self.description.hosts[&id].standing == Standing::Joining;
            let name = if is_joining { format!("start-host-{id}") } else { "start-hosts".to_owned() };
            let host = self.address(id)?.ssh_destination("");
            let line = format!("start_replica {host} host-{id} {} {image}", self.description.usage.remote_folder());
            scripts.entry(name).or_insert_with(|| START_HOSTS.into()).extend(format!("{}\n", line.trim_end()).bytes());
        }
        Ok(scripts)
    }
}

/// Returns the file `node.env` for an operator who mounts the node's keystore by hand.
fn node_settings(node: &RenderedNode) -> Result<String> {
    let mut variables = node.environment.clone();
    // Such a node may also name its signer and its accounts in variables, which must then stay.
    variables.retain(|name, value| name != "KEY_STORE_DIRECTORY" && !value.is_empty());
    let warning = "# Give the node these settings only after the import from its old database. See docs/official-nodes.md.\n";
    let signer = node.signer_url.as_ref().map(|url| format!("# In the node's keystore, write \"remoteSigner\": \"{url}\".\n"));
    Ok([GENERATED_NOTICE, warning, &env_file::format(&variables)?, &signer.unwrap_or_default()].concat())
}
