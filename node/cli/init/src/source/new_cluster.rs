//! Writes `cluster.toml` and the other source files for the folders that `ollin cluster init` has just generated.

use std::fs;
use std::path::Path;

use anyhow::Result;
use toml_edit::{Item, value};

use super::{SourceFolder, disk};
use crate::arguments::InitArgs;
use crate::checks::keystore_files;

/// Describes the cluster in `root`, and returns warnings. `unmerged` is the operator's own `--keystore`.
pub(crate) async fn describe(root: &Path, arguments: &InitArgs, unmerged: Option<&Path>) -> Result<Vec<String>> {
    let mut folder = SourceFolder::from_generated(root, &arguments.out)?;
    for (id, host) in (1_u64..).zip(&arguments.hosts) {
        folder.set_field(["hosts", &id.to_string(), "ssh"], value(host.ssh_destination(&arguments.ssh_user)))?;
        if arguments.is_shared(host) {
            folder.set_field(["hosts", &id.to_string(), "shared"], value(true))?;
        }
    }
    for (position, node) in arguments.node_names().into_iter().enumerate() {
        folder.set_field(["nodes", node, "own_keystore"], Item::None)?;
        folder.set_default_node_url(node)?;
        if let Some(host) = arguments.node_hosts.get(position) {
            folder.set_field(["nodes", node, "ssh"], value(host.ssh_destination(&arguments.ssh_user)))?;
        }
    }
    let mut warnings = Vec::new();
    if let Some((keys, unmerged)) = folder.description.keys.clone().zip(unmerged) {
        take_publishers(&mut folder, &keys, arguments, unmerged)?;
    }
    if arguments.make_publishers {
        warnings = folder.make_publishers().await?;
    }
    let rendered = folder.render().await?;
    for (node, _) in rendered.nodes.iter().filter(|(_, node)| node.lacks_publisher) {
        warnings.push(format!("{node} has no publisher of its own: `ollin cluster apply --make-publishers` makes one"));
    }
    if let Some(keys) = folder.description.keys.as_ref().filter(|keys| *keys != "keys") {
        warnings.push(format!("a folder `keys` exists already, so `ollin cluster apply` reads the keys from `{keys}`"));
    }
    warnings.extend(rendered.warnings.clone());
    folder.save()?;
    folder.write_generated(&rendered)?;
    // Nobody has edited the files that were replaced.
    fs::remove_dir_all(root.join(".replaced"))?;
    Ok(warnings)
}

/// Keeps the publishers in the folder even if the replicas do not get them. A file named after a node or its host has that node's.
fn take_publishers(folder: &mut SourceFolder, keys: &str, arguments: &InitArgs, unmerged: &Path) -> Result<()> {
    if !crate::checks::keystores_with_references(unmerged)?.is_empty() {
        return arguments
            .node_names()
            .into_iter()
            .try_for_each(|node| folder.set_field(["nodes", node, "own_keystore"], value(true)));
    }
    if let Some(merged) = arguments.keystore.as_deref().filter(|_| arguments.without_publishers) {
        folder.edit(|document| document["without_publishers"] = value(true))?;
        for file in keystore_files(merged)? {
            let name = file.with_extension("json");
            folder.files.insert(format!("{keys}/{}", name.file_name().unwrap_or_default().display()), disk::read(&file)?);
        }
    }
    for (position, node) in arguments.node_names().into_iter().enumerate() {
        let names = arguments.node_hosts.get(position).map(|host| host.name.as_str()).into_iter().chain([node]);
        for file in names.map(|name| unmerged.join(format!("{name}.json"))).filter(|file| file.is_file()) {
            folder.assign_publishers_in(node, &disk::read(&file)?)?;
        }
    }
    Ok(())
}
