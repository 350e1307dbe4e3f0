//! Finds the official nodes on their hosts and reads their keys, for `ollin cluster init --read-nodes`.

mod keys;
mod running_node;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ollin_console::errln;
use ollin_folder::source::Files;
use ollin_folder::{FoundNodes, InitArgs, Runtime};
use running_node::RunningNode;

use crate::remote::AS_ROOT;
use crate::ssh::SshConnection;

const SCRIPT: &str = concat!(
    include_str!("../../../../deploy/init/host/process"),
    include_str!("../../../../deploy/init/host/node"),
    include_str!("../../../../deploy/init/host/node-compose"),
    include_str!("../../../../deploy/init/host/node-systemd"),
    include_str!("../../../../deploy/init/read-nodes"),
);
const READ_TIMEOUT: Duration = Duration::from_secs(240);

/// A connection that runs the script `read-nodes`. It changes no file, so it needs no lock.
struct NodeReader {
    ssh: SshConnection,
    runtime: Runtime,
}

/// Reads the nodes, if `arguments` ask for that.
///
/// # Errors
/// If the arguments are invalid, or if any node or any of its keys cannot be read.
pub async fn read_nodes(arguments: &InitArgs) -> Result<FoundNodes> {
    let mut found = FoundNodes::default();
    for (destination, names) in arguments.nodes_to_read()? {
        errln!("Reading {destination}.");
        let read = async {
            let ssh = SshConnection::open(&destination).await?;
            NodeReader { ssh, runtime: arguments.runtime() }.add_nodes(arguments, &names, &mut found).await
        };
        read.await.with_context(|| format!("{destination} cannot be read, so nothing was written"))?;
    }
    found.nodes.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(found)
}

impl NodeReader {
    async fn add_nodes(&self, arguments: &InitArgs, names: &[String], found: &mut FoundNodes) -> Result<()> {
        let running = RunningNode::list(&self.call(&["list"], "").await?);
        let assigned = RunningNode::assign(names, running.clone())?;
        for other in running.iter().filter(|other| assigned.iter().all(|(_, node)| node.handle != other.handle)) {
            let place = other.place().escape_default();
            ensure!(
                arguments.names_nodes(),
                "a further node runs there ({place}): list the host once for each node in --node-hosts, or select with --nodes"
            );
            errln!("warning: a further node runs there ({place}), which is neither moved nor checked: it must have other keys");
        }
        for (name, node) in assigned {
            node.require_readable().with_context(|| name.clone())?;
            let files = self.read_keys(&node).await.with_context(|| name.clone())?;
            found.nodes.push(node.describe(name, &files));
            found.keys.extend(files.into_iter().map(|(path, file)| (format!("{name}/{path}"), file)));
        }
        Ok(())
    }

    /// Returns a node's keystores, and the files that they refer to.
    async fn read_keys(&self, node: &RunningNode) -> Result<Files> {
        let Some(path) = node.variables().keystore_path() else { return keys::from_variables(node.variables()) };
        let read = self.read_paths(node, &[path.to_owned()]).await?;
        ensure!(!read.is_empty(), "its KEY_STORE_DIRECTORY {} has no keystore that it can read", path.escape_default());
        let name_of = |name: &str| name.strip_prefix("0/").unwrap_or("keystore.json").to_owned();
        let keystores = Files::from_iter(read.into_iter().map(|(name, file)| (name_of(&name), file)));
        let paths = keys::referenced_paths(&keystores)?;
        keys::with_referenced(keystores, &paths, &self.read_paths(node, &paths).await?)
    }

    async fn read_paths(&self, node: &RunningNode, paths: &[String]) -> Result<Files> {
        ensure!(!paths.concat().contains(char::is_control), "a path of its keys has a control character: rename that file");
        if paths.is_empty() { Ok(Files::new()) } else { self.call(&["files", &node.handle], &(paths.join("\n") + "\n")).await }
    }

    async fn call(&self, words: &[&str], input: &str) -> Result<Files> {
        let runtime = if self.runtime == Runtime::Compose { "compose" } else { "systemd" };
        let command =
            shlex::try_join([&["sh", "-c", AS_ROOT, "sh", "bash", "-c", SCRIPT, "read-nodes", runtime], words].concat())?;
        parse_files(&self.ssh.run(&command, input.as_bytes(), READ_TIMEOUT).await?)
    }
}

/// Parses the script's output. A name has one or two plain parts, because the file is written below the operator's folder.
fn parse_files(output: &[u8]) -> Result<Files> {
    let mut files = Files::new();
    for (value, name) in String::from_utf8_lossy(output).lines().filter_map(|line| line.strip_prefix("file:")?.split_once(':')) {
        let is_plain = |part: &str| !["", ".", ".."].contains(&part) && !part.contains('/') && !part.contains(char::is_control);
        ensure!(name.splitn(2, '/').all(is_plain), "it has a file with the name {}: rename it", name.escape_default());
        files.insert(name.to_owned(), BASE64_STANDARD.decode(value).context("its answer is damaged")?);
    }
    Ok(files)
}
