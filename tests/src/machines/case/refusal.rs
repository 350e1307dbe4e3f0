//! The faults for which `ollin cluster migrate` must refuse to lock the table. Each function repairs its fault again.

use alloy::primitives::Address;
use anyhow::Result;
use ollin_protocol::official::Family;
use serde_json::json;

use crate::drop_in::{NodeAccess, SignerClient, attester};
use crate::machines::OperatorSite;
use crate::machines::hosted_node::OWN_KEYS;
use crate::machines::site::{MIGRATE, old_keystore, open_to_machines};

/// The replicas' signer port on hosts that they share with nodes.
const SIGNER_PORT: u16 = 29000;

/// Gives a node a keystore that the folder lacks.
pub(super) async fn further_keystore(site: &OperatorSite) -> Result<()> {
    let node = &site.nodes[1];
    let added = attester(9);
    node.write_keystore("added.json", &old_keystore(&added, 2))?;
    node.restart().await?;
    site.folder.is_refused(MIGRATE, "node_keys").await?.ensure_mentions(&[&added.address.to_string(), "--remove"])?;
    node.machine.run(&format!("rm {OWN_KEYS}/added.json")).await?;
    node.restart().await.map(drop)
}

/// Changes a coinbase on a node, while the move waits for its answer.
pub(super) async fn changed_coinbase(site: &OperatorSite) -> Result<()> {
    let node = &site.nodes[0];
    let coinbase = Address::repeat_byte(0x77);
    let mut changed = old_keystore(&site.attester, 1);
    changed["validators"][0]["coinbase"] = json!(coinbase);
    let refused = site.folder.is_refused_after_question(MIGRATE, async { node.write_keystore("key1.json", &changed) }).await?;
    refused.ensure_mentions(&[&coinbase.to_string(), "--accept coinbases"])?;
    node.write_keystore("key1.json", &old_keystore(&site.attester, 1))
}

/// Lets a node sign alone, under an id that is not its name. The operator's word does not override a fault that was seen.
pub(super) async fn node_signs_alone(site: &OperatorSite) -> Result<()> {
    let node = &site.nodes[1];
    node.set_variable("VALIDATOR_HA_SIGNING_ENABLED", "false")?;
    node.set_variable("VALIDATOR_HA_NODE_ID", "validator-b")?;
    node.restart().await?;
    site.folder.is_refused(&format!("{MIGRATE} --vouch-for node-2"), "node_unsafe").await?.ensure_mentions(&["node-2"])?;
    node.use_database("node-2", &site.database)?;
    node.restart().await.map(drop)
}

/// Lets a node use a promoted standby, which has the identity, the names and the rows of the other node's server.
pub(super) async fn promoted_standby(site: &OperatorSite) -> Result<()> {
    let node = &site.nodes[1];
    let standby = site.postgres.standby(site.postgres.port())?;
    standby.execute("postgres", "SELECT pg_promote()")?;
    let _proxy = open_to_machines(&standby)?;
    node.use_database("node-2", &NodeAccess { database_port: standby.port(), ..site.database.clone() })?;
    node.restart().await?;
    let command = format!("{MIGRATE} --from-postgres {}", site.database.url());
    site.folder.is_refused(&command, "node_unsafe").await?.ensure_mentions(&["node-2"])?;
    node.use_database("node-2", &site.database)?;
    node.restart().await.map(drop)
}

/// Takes the right to lock the table from the nodes' role, which still owns it and signs through it.
pub(super) async fn role_cannot_lock(site: &OperatorSite) -> Result<()> {
    let mut database = SignerClient::new(site.database.clone(), Family::V5, site.chain.rollup)?;
    database.query("REVOKE TRIGGER ON validator_duties FROM aztec", &[]).await?;
    site.folder.is_refused(&format!("{MIGRATE} --dry-run"), "postgres").await?.ensure_mentions(&["GRANT TRIGGER"])?;
    database.query("GRANT TRIGGER ON validator_duties TO aztec", &[]).await.map(drop)
}

/// Leaves out the family, which the replicas then take from the rollup. Only they can tell that it does not fit the table.
pub(super) async fn other_family(site: &OperatorSite) -> Result<()> {
    site.folder.is_refused("ollin cluster migrate --dry-run", "family").await.map(drop)
}

/// Drops the packets for one port of one replica, which the doctor must find too.
pub(super) async fn firewall(site: &OperatorSite) -> Result<()> {
    let host = &site.hosts[2];
    site.network.close_port(host.id, SIGNER_PORT)?;
    site.folder.is_refused(MIGRATE, "node_access").await?.ensure_mentions(&[host.name, "signer"])?;
    site.folder.run_with_code("ollin doctor", 2).await?.ensure_mentions(&[host.name, "firewall"])?;
    site.network.remove_packet_filters()
}
