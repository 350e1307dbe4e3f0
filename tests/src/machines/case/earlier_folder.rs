//! The cases in which this release takes over a folder and hosts of release 0.6.0.

use anyhow::{Result, ensure};
use futures::future::try_join_all;

use super::release;
use crate::child::{Child, tail};
use crate::drop_in::attester;
use crate::machines::folder::WORK_REMAINS;
use crate::machines::hosted_node::OWN_KEYS;
use crate::machines::site::{MIGRATE_BACK, old_keystore};
use crate::machines::{HostedNode, KeystoreFiles, LoadedKeystore, OperatorSite};
use crate::program::program;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

const NODE_KEYS: &str = "/etc/ollin-node/ollin-keys";

/// Upgrades all hosts with the first run of this release's `apply`, and takes them back with the second. Then lets 0.6.0 change a
/// setting from the same folder.
pub(super) async fn upgrade_and_downgrade(site: &mut OperatorSite) -> Result<()> {
    move_as_earlier_release(site, &["key1.json"]).await?;
    let earlier_package = site.package.clone();
    upgrade_desk(site).await?;
    site.folder.set("release", &site.package)?;
    site.while_signing(site.folder.apply("")).await?.ensure_mentions(&["reload the keystore"])?;
    // Each node's keystore has got another name.
    for node in &site.nodes {
        site.while_signing(node.restart()).await?;
    }
    release::ensure_everywhere(site).await?;

    site.folder.set("release", &earlier_package)?;
    site.while_signing(site.folder.apply("")).await?.ensure_success()?;
    site.folder.desk.run(&format!("dpkg --install {earlier_package}")).await?;
    release::ensure_everywhere(site).await?;
    site.folder.set("settings.LOG_LEVEL", "warn")?;
    site.while_signing(site.folder.apply("")).await?;
    site.restart_nodes().await?;
    site.ensure_working().await
}

/// Moves nodes with three keystores each, and upgrades first the operator's machine and then the hosts.
pub(super) async fn take_over(site: &mut OperatorSite) -> Result<()> {
    move_with_three_keystores(site).await?;
    upgrade_desk(site).await?;

    let processes = site.replica_processes().await?;
    let watchers = try_join_all(site.nodes.iter().map(watch_keystores)).await?;
    site.while_signing(site.folder.apply("")).await?;
    ensure!(site.replica_processes().await? == processes, "a replica was restarted, although no setting has changed");
    for (node, watcher) in site.nodes.iter().zip(watchers) {
        let before = node.keystore().await?;
        ensure!(before.attesters.len() == 3, "the move has lost an attester");
        ensure!(keystore_names(node).await? == ["keystore.json"], "{} has other files than its keystore", node.machine.name);
        ensure!(site.while_signing(node.restart()).await? == before, "the keystore on {} has another meaning", node.machine.name);
        ensure_always_loaded(&watcher, &before)?;
    }
    release::roll_out(site).await?;
    site.wait_for_signatures(&attester(2)).await?;
    site.ensure_working().await
}

/// Takes nodes back to the table that 0.6.0 has locked. That release has recorded neither the database nor the revoked rights.
/// It cannot check a node either, so the hosts need this release first.
pub(super) async fn go_back(site: &mut OperatorSite) -> Result<()> {
    move_with_three_keystores(site).await?;
    upgrade_desk(site).await?;
    let command = format!("{MIGRATE_BACK} --to-postgres {}", site.database.url());
    site.folder.is_refused(&command, "way_back").await?.ensure_mentions(&["release", "apply"])?;
    site.folder.set("release", &site.package)?;
    site.folder.apply("").await?;
    site.while_competing(async {
        site.wait_for_block(site.chain.clock.slot_now()).await?;
        site.folder.is_refused(MIGRATE_BACK, "way_back").await?.ensure_mentions(&["--to-postgres"])?;
        site.folder.run_with_code(&command, WORK_REMAINS).await?;
        site.restart_in_turn().await?;
        site.finish_way_back().await
    })
    .await?;
    for node in &site.nodes {
        let own = KeystoreFiles::read(&node.machine.path(OWN_KEYS))?.load()?;
        ensure!(node.keystore().await? == own, "the node on {} has another keystore than before the move", node.machine.name);
    }
    site.wait_for_signatures(&attester(2)).await
}

/// Installs this release on the operator's machine, and makes it the site's package.
pub(super) async fn upgrade_desk(site: &mut OperatorSite) -> Result<()> {
    site.package = site.shared.package("current", std::fs::read(program("ollin")?)?)?;
    site.folder.desk.run(&format!("dpkg --install {}", site.package)).await.map(drop)
}

async fn move_with_three_keystores(site: &OperatorSite) -> Result<()> {
    for (number, node) in (1..).zip(&site.nodes) {
        node.write_keystore("key2.json", &old_keystore(&attester(1), number))?;
        node.write_keystore("key3.json", &old_keystore(&attester(2), number))?;
    }
    move_as_earlier_release(site, &["key1.json", "key2.json", "key3.json"]).await?;
    ensure!(keystore_names(&site.nodes[0]).await?.len() > 1, "the earlier release has written only one keystore");
    Ok(())
}

/// Follows the set-up of 0.6.0, which takes all nodes' keystores from one folder, and leaves the nodes' units to the operator.
async fn move_as_earlier_release(site: &OperatorSite, keystores: &[&str]) -> Result<()> {
    for node in &site.nodes {
        node.machine.run("install -d -o aztec -g aztec /etc/ollin-node").await?;
        node.machine.run("echo EnvironmentFile=-/etc/ollin-node/node.env >> /etc/systemd/system/aztec.service").await?;
        for name in keystores {
            site.folder
                .write(&format!("old-keys/{}-{name}", node.machine.name), node.machine.read(&format!("{OWN_KEYS}/{name}"))?)?;
        }
    }
    site.restart_nodes().await?;
    site.init("--keystore old-keys").await?;
    site.finish_move().await
}

async fn keystore_names(node: &HostedNode) -> Result<Vec<String>> {
    Ok(node.machine.run(&format!("ls -A {NODE_KEYS}")).await?.lines().map(str::to_owned).collect())
}

/// Starts to record each state of a node's keystores, as the node's user sees it. The high priority keeps a busy machine from
/// hiding a short state.
async fn watch_keystores(node: &HostedNode) -> Result<Child> {
    let as_node = "nice -n -10 setpriv --reuid aztec --regid aztec --clear-groups --pdeathsig KILL";
    let watcher = node.machine.spawn(&format!("{as_node} /mnt/test-node --watch {NODE_KEYS}"))?;
    until("the first state of the keystores", STEP_TIMEOUT, || async { (!watcher.tail(1).is_empty()).then_some(()) }).await?;
    Ok(watcher)
}

fn ensure_always_loaded(watcher: &Child, expected: &LoadedKeystore) -> Result<()> {
    let states = tail(watcher.log(), usize::MAX);
    println!("a node's keystores have had {} states", states.lines().count());
    ensure!(states.lines().count() > 1, "no change of the keystores was seen");
    for state in states.lines() {
        let loaded: Result<LoadedKeystore, String> = serde_json::from_str(state)?;
        ensure!(loaded.as_ref() == Ok(expected), "a node that started during the change would have found {state}");
    }
    Ok(())
}
