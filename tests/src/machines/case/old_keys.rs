//! The case of two nodes without a database, each with an attester of its own.

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;

use super::interruption::kill_at;
use super::single_node::printed_command;
use crate::drop_in::attester;
use crate::machines::folder::WORK_REMAINS;
use crate::machines::hosted_node::OWN_KEYS;
use crate::machines::site::{MIGRATE, MIGRATE_BACK, old_keystore};
use crate::machines::{ClusterFolder, HostedNode, OperatorSite};

/// Interrupts a move while it sets the old keys aside, and gives it up. Then finishes another one, and takes that back.
pub(super) async fn aside_and_back(site: &mut OperatorSite) -> Result<()> {
    for index in 0..2 {
        let node = HostedNode::install(site.hosts[index].clone(), &site.chain).await?;
        node.use_own_keys(&old_keystore(&attester(index), index + 1))?;
        node.machine.run(&format!("chown aztec {OWN_KEYS}/key1.json; chmod 400 {OWN_KEYS}/key1.json")).await?;
        site.nodes.push(node);
    }
    give_up(site).await.context("the move that is given up")?;

    site.folder = ClusterFolder::create(site.folder.desk.clone(), "second-cluster").await?;
    finish(site).await.context("the finished move")?;
    take_back(site).await.context("the way back")
}

async fn give_up(site: &OperatorSite) -> Result<()> {
    let keystores = site.restart_nodes().await?;
    let files = own_files(site).await?;
    interrupt(site).await?;
    site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?.ensure_mentions(&["never created", "put back"])?;
    ensure!(own_files(site).await? == files, "a node's own files are not as they were");
    ensure!(site.restart_nodes().await? == keystores, "a node has other keys than before the move");
    site.finish_way_back().await
}

async fn finish(site: &OperatorSite) -> Result<()> {
    let command = interrupt(site).await?;
    site.folder.run_with_code(&command, WORK_REMAINS).await?;
    site.nodes.iter().try_for_each(HostedNode::ensure_has_no_own_keystore)?;
    site.restart_nodes().await?;
    site.nodes[0].wait_for_signature(&attester(1)).await?;

    let misplaced = attester(2);
    site.nodes[0].write_keystore("new.json", &old_keystore(&misplaced, 1))?;
    for command in ["ollin cluster apply --yes", "ollin doctor"] {
        site.folder.try_run(command).await?.ensure_mentions(&[&format!("nothing signs for {}", misplaced.address)])?;
    }
    site.nodes[0].machine.run(&format!("rm {OWN_KEYS}/new.json")).await.map(drop)
}

/// Lets the first node take all keys. The second has its old keystore again, as after a move of release 0.8.0.
async fn take_back(site: &OperatorSite) -> Result<()> {
    site.nodes[1].machine.run(&format!("mv {OWN_KEYS}/.ollin-set-aside/key1.json {OWN_KEYS}/")).await?;
    site.folder.run_with_code(&format!("{MIGRATE_BACK} --to-node node-1"), WORK_REMAINS).await?;
    site.nodes[1].ensure_has_no_own_keystore()?;
    site.nodes[0].restart().await?;
    site.finish_way_back().await?;
    for index in 0..2 {
        site.nodes[0].wait_for_signature(&attester(index)).await?;
    }
    Ok(())
}

/// Follows the set-up, and kills the move once the first node has lost its keys. Returns the command that continues it.
async fn interrupt(site: &OperatorSite) -> Result<String> {
    site.init("--read-nodes").await?;
    site.folder.apply("").await?;
    let first_run = site.folder.run_with_code(MIGRATE, WORK_REMAINS).await?;
    first_run.ensure_mentions(&[&format!("sets the old keys of node-2 aside, and deletes none: {OWN_KEYS}/key1.json")])?;
    try_join_all(site.nodes.iter().map(|node| node.machine.run("systemctl disable --now aztec"))).await?;
    let command = printed_command(&first_run, "--accept unheard")?;
    let output = kill_at(site, command, "Step: setting the old keys of node-2").await?;
    ensure!(output.contains("Step: raising the rules"), "the rules were not raised first");
    site.nodes[0].ensure_has_no_own_keystore()?;
    Ok(command.to_owned())
}

/// Describes everything in each node's own folder of keystores, with its owner, its mode and its contents.
async fn own_files(site: &OperatorSite) -> Result<Vec<String>> {
    let command = format!("find {OWN_KEYS} -printf '%p %u %m\\n' -type f -exec sha256sum {{}} +");
    try_join_all(site.nodes.iter().map(|node| node.machine.run(&command))).await
}
