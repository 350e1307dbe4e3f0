//! Writes the folder of a further official node, and adds its login to the hosts' folders.

use std::fs;

use anyhow::{Context, Result, ensure};
use ollin_drop_in::database_name;

use super::ExtendReport;
use super::cluster_folder::{ClusterFolder, value_of};
use crate::arguments::ClusterUse;
use crate::folders::{FILE_MODE, Node, NodeLayout, copy_into, random_secret, write_file, write_node_files};

const FEE_CEILINGS: [&str; 2] = ["L1_GAS_PRICE_MAX", "L1_BLOB_FEE_PER_GAS_MAX"];

pub(super) fn add(folder: &ClusterFolder, name: &str) -> Result<ExtendReport> {
    ensure!(
        folder.usage() == ClusterUse::Signing,
        "the hosts have no file cluster/secrets: only a cluster of --use signing has nodes"
    );
    folder.require_absent(name)?;
    let node = Node { name, secret: random_secret() };
    for file in folder.host_ids.iter().map(|id| format!("host-{id}/cluster/secrets")) {
        let secrets = folder.read(&file)?;
        let is_new = secrets.lines().all(|line| line.split_whitespace().next() != Some(name));
        ensure!(is_new, "{file} has a login {name} already: give each official node a name of its own");
        write_file(&folder.staged(file), FILE_MODE, format!("{}\n{}", secrets.trim_end(), node.secret_line()))?;
    }
    let host_settings = folder.read(format!("host-{}/.env", folder.host_ids[0]))?;
    let layout = NodeLayout {
        hosts: match folder.nodes.first() {
            Some(other) => folder.companion_hosts(other)?,
            None => folder.host_ids.iter().map(|id| Ok(folder.host(*id)?.name)).collect::<Result<_>>()?,
        },
        database: database_name(&folder.cluster.cluster_id),
        database_port: value_of(&host_settings, "OLLIN_DATABASE_PORT").context("the hosts have no OLLIN_DATABASE_PORT")?,
        signer_port: value_of(&host_settings, "OLLIN_SIGNER_PORT"),
        runtime: folder.runtime(),
    };
    copy_into(&folder.path("certificates/ca.pem"), &folder.staged(name).join("companion"))?;
    write_node_files(&folder.staged(name), &layout, &node)?;
    copy_fee_ceilings(folder, name)?;
    let steps = vec![
        format!(
            "Append the line in {name}/companion/secret to {}/secrets on every host. No restart is needed.",
            folder.remote_cluster_folder()
        ),
        format!("If the replicas have OLLIN_PORTS_LOGIN_KEYS_FILE, give {name} its keys in that file."),
        format!("Copy the files in {name} to the node's host, and run `start-companion` there."),
        "Start the node with the settings in node.env, and with publishers that no other node uses.".to_owned(),
    ];
    Ok(ExtendReport { directory: folder.path(name), warnings: folder.outdated_list_warnings()?, steps })
}

/// Gives the new node the fee ceilings of another one, which fit the replicas' caps.
fn copy_fee_ceilings(folder: &ClusterFolder, name: &str) -> Result<()> {
    let Some(other) = folder.nodes.iter().map(|node| node.join("node.env")).find(|file| folder.path(file).exists()) else {
        return Ok(());
    };
    let (other, path) = (folder.read(other)?, folder.staged(name).join("node.env"));
    let mut settings = fs::read_to_string(&path)?;
    settings.extend(FEE_CEILINGS.iter().filter_map(|variable| Some(format!("{variable}={}\n", value_of(&other, variable)?))));
    Ok(fs::write(path, settings)?)
}
