//! The cases in which the way back meets faults of L1, of the replicas and of the database.

use alloy::primitives::Address;
use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ollin_protocol::official::Family;

use super::fetch::add_third_node;
use super::recovery::recover_on_third_host;
use crate::drop_in::{NodeAccess, SignerClient};
use crate::machines::folder::{WORK_REMAINS, steps_in};
use crate::machines::site::{ASK_TO_MIGRATE_BACK, COINBASE, MIGRATE, MIGRATE_BACK};
use crate::machines::{ClusterFolder, OperatorSite};

/// The statements after which every change of a table fails at its commit, and at no trial that is rolled back.
const FAIL_COMMITS: [&str; 4] = [
    "CREATE TABLE parent (id int PRIMARY KEY)",
    "CREATE TABLE orphan (id int REFERENCES parent DEFERRABLE INITIALLY DEFERRED)",
    "CREATE FUNCTION add_orphan() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN INSERT INTO orphan VALUES (1); END'",
    "CREATE EVENT TRIGGER fail_commits ON ddl_command_end EXECUTE FUNCTION add_orphan()",
];

/// Takes three nodes back, of which one was added after the move. Each step meets a fault, and a printed command leads on.
pub(super) async fn through_faults(site: &mut OperatorSite) -> Result<()> {
    if site.nodes.len() < 3 {
        add_third_node(site).await?;
    }
    let backup = site.postgres.copy()?;
    is_refused_after_late_edits(site).await.context("with edits during the question")?;
    is_refused_without_l1(site).await.context("without L1")?;
    site.while_competing(async {
        site.wait_for_block(site.chain.clock.slot_now()).await?;
        stop_after_the_release(site).await.context("with a database that fails")?;
        repair_and_recover(site).await.context("between the release and the delivery")?;
        let resumed = site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?;
        ensure!(!steps_in(&resumed.text).any(|step| step.starts_with("recording")), "a finished step is announced");
        site.restart_in_turn().await
    })
    .await?;
    ensure!(site.nodes[2].has_received(&site.attester).await?, "the added node lacks the key");

    site.postgres.replace_by(backup)?;
    ensure!(site.is_table_locked().await?, "the backup has no lock");
    site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?.ensure_mentions(&["lock", "backup"])?;
    site.while_competing(site.restart_in_turn()).await.context("after the restore")?;
    site.finish_way_back().await
}

/// Edits a node's files while the question is open. The way back would overwrite those edits.
async fn is_refused_after_late_edits(site: &OperatorSite) -> Result<()> {
    const SETTINGS: &str = "/etc/ollin-node/node.env";
    const KEYSTORE: &str = "/etc/ollin-node/ollin-keys/keystore.json";
    let machine = &site.nodes[0].machine;
    let colleague = site.folder.copy("colleague").await?;
    colleague.run("ollin cluster migrate-back --files-only").await?;
    for (path, edited, refusal) in [
        (SETTINGS, machine.read(SETTINGS)? + "LOG_LEVEL=debug\n", "has changed node.env"),
        (KEYSTORE, machine.read(KEYSTORE)? + "\n", "has changed ollin-keys/keystore.json"),
        (SETTINGS, colleague.read("way-back/node-1/node.env")?, "has begun the way back"),
    ] {
        let original = machine.read(path)?;
        let edit = async { machine.write(path, edited) };
        site.folder.is_refused_after_question(ASK_TO_MIGRATE_BACK, edit).await?.ensure_mentions(&[refusal])?;
        machine.write(path, original)?;
    }
    Ok(())
}

/// Restarts the replicas without L1, so that the leader cannot verify the time of a release.
async fn is_refused_without_l1(site: &OperatorSite) -> Result<()> {
    for host in &site.hosts {
        site.network.drop_packets_to_l1(host.id)?;
    }
    try_join_all(site.hosts.iter().map(|host| host.run("systemctl restart ollin"))).await?;
    site.folder.wait_for_leader().await?;
    for command in ["ollin cluster migrate-back --dry-run", MIGRATE_BACK] {
        site.folder.is_refused(command, "way_back").await?.ensure_mentions(&["could not release", "ollin cluster apply"])?;
    }
    site.network.restore_links()?;
    site.wait_for_replicas().await?;
    site.ensure_working().await
}

/// Runs `migrate-back` on a database that fails when the table is unlocked.
pub(super) async fn stop_after_the_release(site: &OperatorSite) -> Result<()> {
    let superuser = NodeAccess { user: "postgres".into(), ..site.database.clone() };
    let mut database = SignerClient::new(superuser, Family::V5, site.chain.rollup)?;
    for statement in FAIL_COMMITS {
        database.query(statement, &[]).await?;
    }
    site.folder.run_with_code(MIGRATE_BACK, 1).await?.ensure_mentions(&["Step: releasing", "run this command again"])?;
    database.query("DROP EVENT TRIGGER fail_commits", &[]).await.map(drop)
}

pub(super) async fn ensure_stage(site: &OperatorSite, stage: &str) -> Result<()> {
    let named = site.folder.try_run("ollin status --json").await?.json["way_back"]["stage"].take();
    ensure!(named == stage, "the status names the stage {named}, expected {stage}");
    Ok(())
}

async fn repair_and_recover(site: &OperatorSite) -> Result<()> {
    ensure_stage(site, "released").await?;
    let before = node_files(site).await?;
    site.folder.set("settings.LOG_LEVEL", "warn")?;
    site.folder.set("nodes.node-1.companion.LOG_LEVEL", "warn")?;
    site.folder
        .run_with_code("ollin cluster apply --yes", WORK_REMAINS)
        .await?
        .ensure_mentions(&["restart it", "migrate-back"])?;
    recover_on_third_host(site).await?;
    site.folder.run_with_code("ollin cluster apply --yes --accept recovered", WORK_REMAINS).await?;
    site.folder.wait_for_leader().await?;
    ensure!(node_files(site).await? == before, "a repair has changed a node's files");
    ensure_stage(site, "recorded").await.context("a release from before the recovery does not count")
}

/// Goes back by hand while two replicas are stopped, retires them when they return, and later moves again with a new coinbase.
pub(super) async fn by_hand(site: &mut OperatorSite) -> Result<()> {
    site.while_competing(async {
        site.wait_for_block(site.chain.clock.slot_now()).await?;
        leave_by_hand(site).await?;
        let before = node_settings(site).await?;
        site.folder.apply_fails("--start-stopped --overwrite").await?.ensure_mentions(&["may have left by hand"])?;
        try_join_all(site.hosts[1..].iter().map(|host| host.run("systemctl start ollin"))).await?;
        site.folder.wait_for_leader().await?;
        site.folder.run_with_code(MIGRATE_BACK, 0).await?.ensure_mentions(&["Step: releasing", "the cluster is retired"])?;
        ensure!(node_settings(site).await? == before, "a node's files have changed");
        site.finish_way_back().await?;
        site.restart_in_turn().await
    })
    .await?;

    let coinbase = Address::repeat_byte(0x33);
    for node in &site.nodes {
        node.machine.run(&format!("sed -i s/{COINBASE}/{coinbase}/gI /etc/ollin-node/ollin-keys/keystore.json")).await?;
    }
    site.restart_nodes().await?;
    site.folder = ClusterFolder::create(site.folder.desk.clone(), "second-cluster").await?;
    site.init("--read-nodes").await?;
    site.folder.apply("").await?;
    site.folder.run_with_code(MIGRATE, WORK_REMAINS).await?;
    site.restart_nodes().await?;
    ensure!(site.coinbase().await? == coinbase, "the second move has changed the coinbase");
    Ok(())
}

/// Follows "Without a quorum" in `docs/go-back.md`, but leaves the replicas their keys.
async fn leave_by_hand(site: &OperatorSite) -> Result<()> {
    try_join_all(site.nodes.iter().map(|node| node.machine.run("systemctl stop aztec"))).await?;
    try_join_all(site.hosts.iter().map(|host| host.run("systemctl stop ollin"))).await?;
    let mistyped = Address::repeat_byte(0x44);
    site.folder.is_refused(&format!("ollin cluster migrate-back --files-only --remove {mistyped}"), "way_back").await?;
    site.folder.run("ollin cluster migrate-back --files-only").await?;
    let (rollup, last) = (site.chain.rollup.address, site.chain.clock.slot_now() + 3);
    let mut database = SignerClient::new(site.database.clone(), Family::V5, site.chain.rollup)?;
    for statement in [
        &format!(
            "ALTER TABLE validator_duties ADD CHECK (lower(rollup_address) <> lower('{rollup}') OR slot > {last}) NOT VALID"
        ),
        "DROP TRIGGER IF EXISTS ollin_has_taken_over ON validator_duties",
        "GRANT SELECT, INSERT, UPDATE, DELETE ON validator_duties TO aztec",
    ] {
        database.query(statement, &[]).await?;
    }
    for (number, node) in (1..).zip(&site.nodes) {
        site.folder.run(&format!("scp -r way-back/node-{number}/* {}:/etc/ollin-node", node.machine.name)).await?;
        node.machine.run("chown -R aztec /etc/ollin-node/ollin-keys").await?;
    }
    site.restart_in_turn().await
}

/// Returns the checksums of the nodes' and the companions' files.
async fn node_files(site: &OperatorSite) -> Result<Vec<String>> {
    let command = "find /etc/ollin-node /etc/ollin/companion -type f -exec sha256sum {} + | sort";
    try_join_all(site.nodes.iter().map(|node| node.machine.run(command))).await
}

async fn node_settings(site: &OperatorSite) -> Result<Vec<String>> {
    try_join_all(site.nodes.iter().map(|node| node.machine.run("cd /etc/ollin-node; sha256sum node.env ollin-keys/*.json"))).await
}
