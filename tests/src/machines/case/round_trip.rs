//! The case that follows the set-up page and then the way back, while the nodes compete for every block.

use alloy::primitives::Address;
use anyhow::{Context, Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::json;

use super::{node_release, refusal};
use crate::drop_in::{SignerClient, attester};
use crate::machines::folder::{REFUSED, WORK_REMAINS};
use crate::machines::site::{COINBASE, MIGRATE, MIGRATE_BACK, old_keystore, publisher_of};
use crate::machines::{HostedNode, KeySource, OperatorSite};
use crate::wait::until_ok;

/// The coinbase that the operator chooses while the nodes sign through Ollin.
const LATER_COINBASE: Address = Address::repeat_byte(0x22);

/// Moves two nodes with two attesters to Ollin, releases one attester, and takes the other back to PostgreSQL.
pub(super) async fn there_and_back(site: &OperatorSite) -> Result<()> {
    let released = attester(1);
    for (number, node) in (1..).zip(&site.nodes) {
        node.write_keystore("key2.json", &old_keystore(&released, number))?;
    }
    prepare(site).await.context("before the lock")?;
    site.while_competing(async {
        move_to_ollin(site).await.context("the move")?;
        examine(site).await?;
        site.folder.replace_in_keys(COINBASE, LATER_COINBASE).await?;
        ensure!(site.folder.apply("--json").await?.json["warnings"] == json!([]), "a set-up by the manual ends with a warning");
        site.folder.run(&format!("ollin attester release {}", released.address)).await?;
        go_back(site, &released).await.context("the way back")
    })
    .await
}

/// Starts the replicas, and tries the move with one fault after another. None of that may change the nodes.
async fn prepare(site: &OperatorSite) -> Result<()> {
    let before = site.restart_nodes().await?;
    site.init("--read-nodes").await?.ensure_mentions(&["ollin cluster apply"])?;
    site.while_signing(site.folder.apply("")).await?.ensure_mentions(&["ollin cluster migrate"])?;
    site.folder.try_run("ollin status").await?.ensure_mentions(&["ollin cluster migrate"])?;
    refusal::further_keystore(site).await?;
    refusal::changed_coinbase(site).await?;
    refusal::node_signs_alone(site).await?;
    refusal::promoted_standby(site).await?;
    node_release::unknown_duty_stops_the_move(site).await?;
    refusal::firewall(site).await?;
    refusal::role_cannot_lock(site).await?;
    refusal::other_family(site).await?;
    let dry_run = site.folder.run_with_code(&format!("{MIGRATE} --dry-run"), 0).await?;
    ensure!(dry_run.text.trim_end().ends_with(&format!("`{MIGRATE}`")), "the dry run does not end with the next command");
    site.folder.run_at_terminal(MIGRATE, "n", REFUSED).await?.ensure_mentions(&["the database aztec", "Go on?"])?;
    let status = site.folder.try_run("ollin status --json").await?.json;
    ensure!(status["rules"]["version"] == 1 && !site.is_table_locked().await?, "a run without consent has changed something");
    ensure!(site.restart_nodes().await? == before, "a node has got Ollin's keystore before the move");
    Ok(())
}

async fn move_to_ollin(site: &OperatorSite) -> Result<()> {
    site.wait_for_block(site.chain.clock.slot_now()).await?;
    // A replica refuses an import with a word that it does not know, so the command must keep this one to itself.
    let moved = site.folder.run_at_terminal(&format!("{MIGRATE} --accept rehearsal --yes"), "n", WORK_REMAINS).await?;
    let last_line = moved.text.lines().last().unwrap_or_default();
    ensure!(last_line.starts_with("to do: restart node-2"), "the move does not end with what to do");
    ensure!(!moved.text.contains("still runs without"), "the move warns of what its restarts explain");
    let first_slot = site.chain.clock.slot_now() + 2;
    ensure!(site.is_table_locked().await?, "a node can still use the old table");
    site.nodes.iter().try_for_each(HostedNode::ensure_has_no_own_keystore)?;
    restart_is_advised_only_while_the_lock_is_seen(site).await?;
    site.nodes[0].restart().await?;

    site.nodes[1].machine.run("systemctl stop aztec").await?;
    let status = site.folder.try_run("ollin status").await?;
    status.ensure_mentions(&["degraded", "node-2"])?;
    ensure!(status.code != Some(0), "the status reports success, although node-2 has never connected");
    site.folder.run_with_code("ollin cluster apply --yes", WORK_REMAINS).await?.ensure_mentions(&["node-2"])?;
    site.nodes[1].restart().await?;

    for key in attester_keys(site, COINBASE).await? {
        ensure!(matches!(key, KeySource::RemoteSigner { .. }), "a node still holds the key");
    }
    site.wait_for_block(first_slot).await?;
    site.ensure_blocks_are_protected(&site.nodes[1]).await
}

/// Renames the lock's trigger. The table then looks open to `apply`, and still lets none of the competing nodes sign.
async fn restart_is_advised_only_while_the_lock_is_seen(site: &OperatorSite) -> Result<()> {
    const DRY_RUN: &str = "ollin cluster apply --dry-run";
    let mut database = SignerClient::new(site.database.clone(), Family::V5, site.chain.rollup)?;
    database.query("ALTER TRIGGER ollin_has_taken_over ON validator_duties RENAME TO hidden", &[]).await?;
    let output = site.folder.run_with_code(DRY_RUN, 1).await?;
    output.ensure_mentions(&["table that is not locked", "--accept old-nodes-stopped"])?;
    ensure!(!output.text.contains("restart node-"), "a restart is advised although the table may be open");
    database.query("ALTER TRIGGER hidden ON validator_duties RENAME TO ollin_has_taken_over", &[]).await?;
    site.folder.run_with_code(DRY_RUN, WORK_REMAINS).await?.ensure_mentions(&["restart node-1"]).map(drop)
}

/// Runs the commands that show the state of a working cluster.
async fn examine(site: &OperatorSite) -> Result<()> {
    let status = until_ok("a healthy status", async || site.folder.run_with_code("ollin status", 0).await).await?;
    status.ensure_mentions(&["healthy", "2 of 2 alive"])?;
    let table = site.folder.doctor().await?;
    table.ensure_mentions(&["replica 3", "node-1", "node-2"])?;
    for (name, host, service) in [("3", &site.hosts[2], "ollin"), ("node-2", &site.hosts[1], "ollin-companion")] {
        let shown = site.folder.run(&format!("ollin cluster logs {name} --lines 2")).await?.text;
        let log = host.read(&format!("/var/log/{service}.log"))?;
        ensure!(shown.trim().lines().count() == 2 && log.contains(shown.trim()), "these are not two lines of {service}'s log");
    }
    Ok(())
}

async fn go_back(site: &OperatorSite, released: &DevAccount) -> Result<()> {
    let backup = site.folder.copy("backup").await?;
    site.folder.run_with_code("ollin cluster migrate-back --dry-run", 0).await?.ensure_mentions(&[
        &released.address.to_string(),
        "the database aztec",
        &COINBASE.to_string(),
        "signing stops at about",
    ])?;
    site.folder.run_with_code("ollin cluster migrate-back --yes", REFUSED).await?.ensure_mentions(&["--accept release"])?;
    ensure!(site.is_table_locked().await?, "a run without consent has unlocked the table");
    site.wait_for_signatures(&site.attester).await?;

    let left = site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?;
    site.ensure_pause_is_short(site.chain.first_rollup()).await?;
    ensure!(left.text.lines().last().is_some_and(|line| line.contains(" UTC ")), "the last line lacks the end of the signing");
    let settings = site.nodes[1].machine.read("/etc/ollin-node/node.env")?;
    ensure!(settings.starts_with("# This node has left") && !settings.contains("cluster.toml"), "the file's notice is wrong");
    site.nodes[1].restart().await?;
    site.folder.try_run("ollin status").await?.ensure_mentions(&["the way back has given the nodes their files"])?;
    let doctor = site.folder.run_with_code("ollin doctor", 2).await?;
    let says = |node: &str, words: &str| doctor.text.lines().any(|line| line.starts_with(node) && line.contains(words));
    ensure!(
        says("node-1", "does not run with its new files") && says("node-2", "it runs with its new files"),
        "the doctor is wrong"
    );
    site.ensure_blocks_are_protected(&site.nodes[1]).await?;
    backup.is_refused("ollin cluster apply --yes", "moved_back").await?;
    backup.is_refused(MIGRATE, "moved_back").await?;
    site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?.ensure_mentions(&["node-1"])?;

    // The first node keeps asking Ollin for blocks until the second signs through PostgreSQL.
    site.nodes[1].wait_for_signature(&site.attester).await?;
    site.nodes[0].restart().await?;
    site.finish_way_back().await?;
    site.folder.try_run("ollin status").await?.ensure_mentions(&["the way back is finished"])?;
    site.folder.run_with_code("ollin doctor", 0).await?.ensure_mentions(&["the way back is finished"])?;
    for (node, key) in site.nodes.iter().zip(attester_keys(site, LATER_COINBASE).await?) {
        ensure!(key == KeySource::Plain(site.attester.private_key), "the node on {} lacks its key", node.machine.name);
        let lists_released = node.keystore().await?.attesters.contains_key(&released.address);
        ensure!(!lists_released && !node.has_received(released).await?, "the node on {} has a released key", node.machine.name);
    }
    ensure!(!site.nodes[0].has_received(&publisher_of(2)).await?, "node-1 has the key of the other node's publisher");
    site.wait_for_block(site.chain.clock.slot_now() + 1).await?;
    site.wait_for_signatures(&site.attester).await?;
    site.ensure_blocks_are_protected(&site.nodes[0]).await
}

/// Returns each node's key of the first attester. Fails unless the node has this coinbase and its own publisher.
async fn attester_keys(site: &OperatorSite, coinbase: Address) -> Result<Vec<KeySource>> {
    let mut keys = Vec::new();
    for (number, node) in (1..).zip(&site.nodes) {
        let loaded = node.keystore().await?.attesters.remove(&site.attester.address).context("a node lacks the attester")?;
        ensure!(loaded.coinbase == coinbase, "node-{number} has the coinbase {}", loaded.coinbase);
        ensure!(loaded.publishers == [publisher_of(number).address].into(), "node-{number} has other publishers");
        keys.push(loaded.key);
    }
    Ok(keys)
}
