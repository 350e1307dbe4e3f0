//! The case of an operator with one node and no database.

use anyhow::{Context, Result, ensure};

use super::lost_settings;
use crate::cluster::CommandOutput;
use crate::machines::folder::WORK_REMAINS;
use crate::machines::site::{MIGRATE, MIGRATE_BACK, old_keystore};
use crate::machines::{HostedNode, OperatorSite};
use crate::wait::until_ok;

/// Moves the node to Ollin with the commands that `migrate` prints, and then back to its own keys.
pub(super) async fn there_and_back(site: &mut OperatorSite) -> Result<()> {
    site.nodes.push(HostedNode::install(site.hosts[0].clone(), &site.chain).await?);
    let node = &site.nodes[0];
    node.use_own_keys(&old_keystore(&site.attester, 1))?;
    node.set_variable("P2P_PREFERRED_PEERS", "enr:-peer")?;
    let before = node.restart().await?;
    site.init("--read-nodes").await?;
    site.folder.apply("").await?.ensure_mentions(&["ollin cluster migrate"])?;
    move_to_ollin(site, node).await.context("the move")?;
    lost_settings::each_guard(site, node).await.context("the loss of Ollin's settings")?;
    go_back(site, node).await.context("the way back")?;
    ensure!(node.keystore().await? == before, "the node has another keystore than before the move");
    Ok(())
}

async fn move_to_ollin(site: &OperatorSite, node: &HostedNode) -> Result<()> {
    let first_run = site.folder.run_with_code(&format!("{MIGRATE} --accept rehearsal"), WORK_REMAINS).await?;
    first_run.ensure_mentions(&["OLLIN_ALLOW_ETH_SIGN"])?;
    let second_command = printed_command(&first_run, "--accept unheard")?;
    ensure!(second_command.contains("--accept rehearsal"), "`{second_command}` lacks a word of the first run");
    let last = node.wait_for_signature(&site.attester).await?;

    // A unit that is still enabled would return with its keys at the next boot.
    node.machine.run("systemctl stop aztec").await?;
    site.folder.is_refused(second_command, "node_unsafe").await?;

    node.machine.run(printed_command(&first_run, "systemctl")?).await?;
    let second_run = site.folder.run_with_code(second_command, WORK_REMAINS).await?;
    node.ensure_has_no_own_keystore()?;
    node.machine.run(printed_command(&second_run, "systemctl")?).await?;
    node.wait_for_start().await?;
    node.machine.run("systemctl is-enabled aztec").await.context("the node would not start at the next boot")?;
    ensure!(!node.has_received(&site.attester).await?, "the node still holds the key");
    node.ensure_cannot_sign(&last.conflicting()).await?;
    site.folder.ensure_applied().await
}

async fn go_back(site: &OperatorSite, node: &HostedNode) -> Result<()> {
    let last = node.wait_for_signature(&site.attester).await?;
    let key_arrives = until_ok("the key's arrival", async || {
        ensure!(node.has_received(&site.attester).await?, "the node lacks the key");
        Ok(site.chain.clock.slot_now())
    });
    let (output, slot) = tokio::try_join!(site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS), key_arrives)?;
    ensure!(slot > last.slot, "the node has got its key in slot {slot}, and Ollin has signed for slot {}", last.slot);
    node.machine.run(printed_command(&output, "systemctl")?).await?;
    node.wait_for_start().await?;
    site.finish_way_back().await?;
    node.wait_for_signature(&site.attester).await.map(drop)
}

/// Returns the first command in backticks that has this text.
pub(super) fn printed_command<'a>(output: &'a CommandOutput, text: &str) -> Result<&'a str> {
    let mut quoted = output.text.split('`').skip(1).step_by(2);
    quoted.find(|command| command.contains(text)).with_context(|| format!("no command has `{text}`"))
}
