//! Kills and starts an official node whose attester has no duty, so that only its periodic statement shows that it runs.

use anyhow::Result;
use ollin_protocol::official::Family;
use serde_json::Value;

use crate::cluster::TestCluster;
use crate::drop_in::{CompanionProcess, SigningSetup, attester};
use crate::official::PeerDiscovery;
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

const PERIOD_S: u64 = 4;

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let (mut outcome, keys) = (ScenarioOutcome::new("silent-node", &[]), [attester(0)]);
    let mut cluster = TestCluster::prepare(site, "cluster", &keys).await?;
    cluster.start().await?;
    cluster.create(Family::V4, &keys).await?;
    let companion = CompanionProcess::start(&cluster.access("node-1", &[2]), &site.directory.join("companion")).await?;
    let start_node = async || {
        let setup = SigningSetup::on_companion(&companion.access, &keys, &site.l1_info().publisher_keys[0])?;
        let setup = setup.with("VALIDATOR_HA_MAX_STUCK_DUTIES_AGE_MS", &(PERIOD_S * 1_000).to_string());
        setup.start(site, "node-1", PeerDiscovery::None).await
    };

    let node = start_node().await?;
    let heard_at = |status: &Value| status["official_nodes"]["liveness"][0]["heard_at"].as_u64();
    let first = heard_at(&cluster.wait_for_status(1, "the node's start", |status| heard_at(status).is_some()).await?);
    let has_outlasted_the_limit = |status: &Value| heard_at(status) > first.map(|first| first + 3 * PERIOD_S);
    let status = cluster.wait_for_status(1, "the node's periodic statements", has_outlasted_the_limit).await?;
    outcome.check(
        "a replica that the idle node does not use finds it alive",
        !status["warnings"].to_string().contains("node_silent"),
    );

    drop(node);
    cluster.wait_for_warning("node_silent").await?;
    let said = cluster.ollin(3, &["status"]).await?;
    outcome.check("the full status names the dead node", said.code == Some(1) && said.text.contains("node-1"));
    outcome.check("the public status does not", !cluster.replica(3).public().text("/cluster/status").await?.contains("node-1"));
    cluster.restart_gracefully(3).await?;
    outcome.check(
        "the dead node does not hold a rolling restart up",
        cluster.ollin(3, &["status", "--wait"]).await?.code == Some(0),
    );
    outcome.check("a restarted replica warns too", cluster.wait_for_warning("node_silent").await.is_ok());
    outcome.check("and does not say that the cluster can sign", cluster.status(3).await["signing"]["can_sign"] == false);

    cluster.ollin(cluster.leader().await?, &["node", "drain", "node-1"]).await?.ensure_success()?;
    outcome.check("a drain ends the warning", cluster.wait_for_end_of_warning("node_silent").await.is_ok());
    cluster.ollin(cluster.leader().await?, &["node", "drain", "node-1", "--undo"]).await?.ensure_success()?;
    cluster.wait_for_warning("node_silent").await?;

    let _node = start_node().await?;
    outcome.check("the node's start ends the warning", cluster.wait_for_end_of_warning("node_silent").await.is_ok());
    Ok(outcome)
}
