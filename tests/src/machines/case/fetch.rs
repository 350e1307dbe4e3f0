//! The cases that bring a copy of the folder up to date from the hosts.

use std::collections::BTreeSet;

use alloy::primitives::Address;
use anyhow::{Result, ensure};

use crate::drop_in::{attester, keystore};
use crate::machines::{HostedNode, OperatorSite};

/// Lets a second administrator add a key to a copy of the folder, after the first has changed a coinbase.
pub(super) async fn outdated_copy(site: &mut OperatorSite) -> Result<()> {
    let [first_coinbase, second_coinbase] = [0x33, 0x44].map(Address::repeat_byte);
    let copy = site.folder.copy("outdated").await?;
    site.folder.replace_in_keys(site.coinbase().await?, first_coinbase).await?;
    site.folder.apply("").await?;
    site.restart_nodes().await?;

    let added = [attester(1)];
    copy.write("keys/added.json", keystore(&added))?;
    copy.apply_is_refused("--accept unheard", "stale_folder").await?;
    copy.apply("--fetch").await?;
    copy.apply("--fetch-keys").await?;
    ensure!(copy.read("keys/added.json").is_ok(), "the fetch has removed a key that no host has");
    site.folder.ensure_applied().await?;

    copy.replace_in_keys(first_coinbase, second_coinbase).await?;
    copy.apply("--accept unheard").await?;
    site.folder = copy;
    site.restart_nodes().await?;
    ensure!(site.coinbase().await? == second_coinbase, "the nodes have not got the coinbase of the fetched copy");
    site.wait_for_signatures(&added[0]).await
}

/// Deletes all keystores of the current folder.
pub(super) async fn deleted_keys(site: &OperatorSite) -> Result<()> {
    let before = site.folder.run("ls keys; rm keys/*.json").await?.text;
    site.folder.apply("--fetch-keys").await?;
    ensure!(site.folder.run("ls keys").await?.text == before, "the keystores have not come back");
    Ok(())
}

/// Adds a third node, and then goes on with a backup of the folder from before.
pub(super) async fn restored_backup(site: &mut OperatorSite) -> Result<()> {
    let backup = site.folder.copy("backup").await?;
    add_third_node(site).await?;
    let before = site.restart_nodes().await?;
    let publishers = Vec::from_iter(before.iter().flat_map(|keystore| keystore.publishers()));
    ensure!(publishers.len() == 3 && BTreeSet::from_iter(&publishers).len() == 3, "the nodes have the publishers {publishers:?}");

    backup.apply_is_refused("", "stale_folder").await?;
    backup.apply("--fetch-keys").await?;
    ensure!(backup.read("cluster.toml")? == site.folder.read("cluster.toml")?, "the backup has another description");
    backup.apply("").await?;
    site.folder = backup;
    ensure!(site.restart_nodes().await? == before, "the backup has changed a node's keystore");
    Ok(())
}

/// Adds a node whose publisher is made by a run that is then refused. The operator must still be asked to fund it.
pub(super) async fn add_third_node(site: &mut OperatorSite) -> Result<()> {
    let node = HostedNode::install(site.hosts[2].clone(), &site.chain).await?;
    site.folder.run(&format!("ollin cluster extend --node node-3 --node-host {}", node.machine.name)).await?;
    // The node has never run, so `apply` cannot find its unit from a process.
    site.folder.set("nodes.node-3.service", "aztec")?;
    let refused = site.folder.try_run("ollin cluster apply --make-publishers").await?;
    ensure!(refused.code == Some(3), "a run without consent is not refused");
    let printed = (refused.text + &site.folder.apply("--make-publishers").await?.text).to_lowercase();
    for publisher in node.restart().await?.publishers() {
        let is_request = |line: &str| line.contains("ether") && line.contains(&format!("{publisher:#x}"));
        ensure!(printed.lines().any(is_request), "no run has asked to fund {publisher}");
    }
    site.nodes.push(node);
    Ok(())
}
