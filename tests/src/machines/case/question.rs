//! The cases about what `ollin cluster apply` tells the operator.

use alloy::primitives::Address;
use anyhow::{Result, ensure};

use crate::child::{Child, tail};
use crate::machines::OperatorSite;
use crate::machines::{HostedNode, LoadedKeystore};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// Changes a coinbase, and runs `apply` without a terminal before it agrees.
pub(super) async fn changed_coinbase(site: &OperatorSite) -> Result<()> {
    let old = site.coinbase().await?;
    let new = Address::repeat_byte(0x22);
    site.folder.replace_in_keys(old, new).await?;

    let asked = site.folder.try_run("ollin cluster apply").await?;
    ensure!(asked.code == Some(3), "a run without consent is not refused");
    asked.ensure_mentions(&["coinbase", &old.to_string(), &new.to_string(), &site.attester.address.to_string()])?;
    site.restart_nodes().await?;
    ensure!(site.coinbase().await? == old, "the coinbase has changed without consent");

    let watcher = watch_keystores(&site.nodes[0]).await?;
    let applied = site.folder.apply("--json").await?;
    ensure_always_loaded(&watcher, &site.attester.address)?;
    let changes = applied.json["changes"].to_string();
    ensure!(changes.contains(&old.to_string()) && changes.contains(&new.to_string()), "`changes` lacks a coinbase");
    let key = format!("{:x}", site.attester.private_key);
    ensure!(!asked.text.contains(&key) && !applied.text.contains(&key), "a private key was printed");
    site.restart_nodes().await?;
    ensure!(site.coinbase().await? == new, "the nodes have not got the coinbase");
    Ok(())
}

/// Deletes the tables of a node that keeps running, and then the line of its publisher.
pub(super) async fn unlisted_node(site: &OperatorSite) -> Result<()> {
    let folder = site.folder.copy("without-a-node").await?;
    folder.remove("nodes.node-2")?;
    let planned = folder.try_run("ollin cluster apply --dry-run --json").await?.json;
    ensure!(planned["warnings"].to_string().contains("live node node-2"), "the running node is not named");
    folder.run("sed -i /node-2/d publishers.txt").await?;
    let refused = folder.try_run("ollin cluster apply --dry-run --json").await?.json;
    ensure!(refused["error"]["code"] == "in_use", "its publisher would go to another node");
    Ok(())
}

/// Starts to record each state of a node's keystores, as the node's user sees it. The high priority keeps a busy machine from
/// hiding a short state.
async fn watch_keystores(node: &HostedNode) -> Result<Child> {
    let as_node = "nice -n -10 setpriv --reuid aztec --regid aztec --clear-groups --pdeathsig KILL";
    let watcher = node.machine.spawn(&format!("{as_node} /mnt/test-node --watch /etc/ollin-node/ollin-keys"))?;
    until("the first state of the keystores", STEP_TIMEOUT, || async { (!watcher.tail(1).is_empty()).then_some(()) }).await?;
    Ok(watcher)
}

fn ensure_always_loaded(watcher: &Child, attester: &Address) -> Result<()> {
    let states = tail(watcher.log(), usize::MAX);
    ensure!(states.lines().count() > 1, "no change of the keystores was seen");
    for state in states.lines() {
        let loaded: Result<LoadedKeystore, String> = serde_json::from_str(state)?;
        let has_attester = loaded.is_ok_and(|loaded| loaded.attesters.contains_key(attester));
        ensure!(has_attester, "a node that started during the change would have found {state}");
    }
    Ok(())
}
