//! Enters a further host or node into `cluster.toml`.

use std::fs;

use anyhow::{Context, Result};
use toml_edit::value;

use super::ExtendArgs;
use crate::source::SourceFolder;

/// Describes what `arguments` have just added to the generated folders.
pub(super) fn update(arguments: &ExtendArgs) -> Result<()> {
    let mut folder = SourceFolder::open(&arguments.out)?;
    let model = folder.description().hosts.values().next().and_then(|host| host.ssh.split_once('@'));
    let user = model.map(|(user, _)| user.to_owned()).unwrap_or_default();
    match (&arguments.node, &arguments.host, arguments.moves) {
        (Some(name), ..) => {
            let secret_line = fs::read_to_string(arguments.out.join(name).join("companion/secret"))?;
            folder.add_node(
                name,
                arguments.node_host.as_ref().map(|host| host.ssh_destination(&user)).as_deref(),
                &secret_line,
            )?;
            folder.write_companion_settings(name)?;
        }
        (None, Some(host), Some(id)) => {
            folder.set_field(["hosts", &id.to_string(), "ssh"], value(host.ssh_destination(&user)))?
        }
        (None, Some(host), None) => {
            let id = folder
                .cluster()
                .replicas
                .iter()
                .map(|replica| replica.id.get())
                .max()
                .context("the new replica is not listed")?;
            folder.add_host(id, &host.ssh_destination(&user), arguments.replaces)?;
        }
        (None, None, _) => {}
    }
    let description = folder.description().clone();
    let nodes = Vec::from_iter(description.nodes.values().flat_map(|node| &node.ssh));
    let named = arguments.host.as_ref().or(arguments.node_host.as_ref()).map(|host| host.ssh_destination(&user));
    for (id, _) in description.hosts.iter().filter(|(_, host)| named.as_ref() == Some(&host.ssh) && nodes.contains(&&host.ssh)) {
        folder.set_field(["hosts", &id.to_string(), "shared"], value(true))?;
    }
    folder.save()
}
