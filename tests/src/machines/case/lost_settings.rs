//! The guards around a moved node that had no database, and whose own files get its key again.

use anyhow::{Context, Result, ensure};

use super::single_node::printed_command;
use crate::drop_in::{attester, keystore};
use crate::machines::folder::WORK_REMAINS;
use crate::machines::hosted_node::OWN_KEYS;
use crate::machines::{HostedNode, OperatorSite};

const APPLY: &str = "ollin cluster apply --yes";
const SETTINGS: &str = "/etc/ollin-node/node.env";
/// The exit code of a run that cannot bring a host up to date.
const NOT_UP_TO_DATE: i32 = 1;
/// The exit code of a doctor that has found a failure.
const FAILS: i32 = 2;

/// Sees each guard, and ends with the old key aside and with a second node that has its files and has never run.
pub(super) async fn each_guard(site: &OperatorSite, node: &HostedNode) -> Result<()> {
    node_without_a_key(site, node).await.context("a node without a key")?;
    node_of_an_earlier_release(site, node).await.context("a node whose move has left its key")?;
    node_returns_to_its_key(site, node).await.context("a node with its key")?;
    further_node(site, node).await.context("a further node")
}

/// Takes away the drop-in through which the node's unit reads Ollin's settings. The node is harmless, so no word is needed.
async fn node_without_a_key(site: &OperatorSite, node: &HostedNode) -> Result<()> {
    node.machine.run("rm /etc/systemd/system/aztec.service.d/zz-ollin.conf; systemctl stop aztec").await?;
    let restored = site.folder.run_with_code(APPLY, WORK_REMAINS).await?;
    node.machine.run(printed_command(&restored, "systemctl restart")?).await?;
    node.wait_for_start().await?;
    node.wait_for_signature(&site.attester).await.map(drop)
}

async fn node_of_an_earlier_release(site: &OperatorSite, node: &HostedNode) -> Result<()> {
    bring_key_back(node).await?;
    site.folder.run_with_code("ollin doctor", FAILS).await?.ensure_mentions(&[
        "beside the cluster",
        "sets those keys aside",
        "OLLIN_ALLOW_ETH_SIGN",
    ])?;
    let process = node.machine.process_of("aztec").await?;
    site.folder.run_with_code(APPLY, 0).await?.ensure_mentions(&[&format!("delete none: {OWN_KEYS}/key1.json")])?;
    ensure!(node.machine.process_of("aztec").await? == process, "the node was restarted");
    node.ensure_has_no_own_keystore()
}

async fn node_returns_to_its_key(site: &OperatorSite, node: &HostedNode) -> Result<()> {
    bring_key_back(node).await?;
    node.machine.run(&format!("rm {SETTINGS}")).await?;
    node.restart().await?;
    let diagnosis = site.folder.run_with_code("ollin doctor", FAILS).await?;
    diagnosis.ensure_mentions(&["lacks Ollin's settings"])?;
    ensure!(!diagnosis.text.contains("key1.json"), "the doctor names a file that the node uses now");

    let refusal = site.folder.run_with_code(&format!("{APPLY} --overwrite"), NOT_UP_TO_DATE).await?;
    refusal.ensure_mentions(&["now runs without Ollin's settings", "--accept old-nodes-stopped"])?;
    node.machine.run(printed_command(&refusal, "systemctl disable")?).await?;
    site.folder.run_with_code(APPLY, NOT_UP_TO_DATE).await?;
    ensure!(node.machine.read(SETTINGS).is_err(), "the node has got Ollin's settings without the operator's word");

    let restored = site.folder.run_with_code(&format!("{APPLY} --accept old-nodes-stopped"), WORK_REMAINS).await?;
    node.ensure_has_no_own_keystore()?;
    node.machine.run(printed_command(&restored, "systemctl restart")?).await?;
    node.wait_for_start().await?;
    node.wait_for_signature(&site.attester).await.map(drop)
}

/// Gives the first node a keystore that Ollin must leave in place, because the folder lacks one of its keys.
async fn further_node(site: &OperatorSite, first: &HostedNode) -> Result<()> {
    let unknown = attester(9);
    first.write_keystore("mixed.json", &keystore(&[site.attester.clone(), unknown.clone()]))?;
    let second = HostedNode::install(site.hosts[1].clone(), &site.chain).await?;
    site.folder.run(&format!("ollin cluster extend --node node-2 --node-host {}", second.machine.name)).await?;
    site.folder.set("nodes.node-2.service", "aztec")?;
    hosts_record_decides(site).await?;
    let held = site.folder.run_with_code(&format!("{APPLY} --make-publishers"), WORK_REMAINS).await?;
    held.ensure_mentions(&[&format!("move {OWN_KEYS}/mixed.json"), &unknown.address.to_string(), "--accept old-keys"])?;
    ensure!(second.machine.read(SETTINGS).is_err(), "a further node has got the attester without the operator's word");
    site.folder.apply("--dry-run --accept old-keys").await?.ensure_mentions(&["node-2: update node.env"])?;

    first.machine.run(&format!("mv {OWN_KEYS}/mixed.json /root/")).await?;
    ensure!(!site.folder.apply("").await?.text.contains("beside the cluster"), "a node without its old key gets a warning");
    second.machine.read(SETTINGS).map(drop)
}

/// Tries a copy of the folder that lacks its record, and that cannot examine the first node. The last run has seen its key gone.
async fn hosts_record_decides(site: &OperatorSite) -> Result<()> {
    let copy = site.folder.copy("without-record").await?;
    copy.run("rm .before-move.json; ollin cluster apply --files-only --make-publishers").await?;
    copy.remove("nodes.node-1.ssh")?;
    copy.apply("--dry-run").await?.ensure_mentions(&["to do: start node-2"]).map(drop)
}

async fn bring_key_back(node: &HostedNode) -> Result<()> {
    node.machine.run(&format!("mv {OWN_KEYS}/.ollin-set-aside/key1.json {OWN_KEYS}/")).await.map(drop)
}
