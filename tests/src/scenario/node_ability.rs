//! Cuts one of two official nodes off from L1, and then from its peers. The nodes also pay another `coinbase` than the replicas expect.

use alloy::primitives::Address;
use anyhow::{Result, ensure};
use ollin_protocol::official::Family;
use serde_json::json;

use crate::cluster::TestCluster;
use crate::drop_in::{CompanionProcess, SigningSetup, keystore};
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::official::{OfficialNodeProcess, PeerDiscovery};
use crate::port;
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

const WARNING: &str = "node_cannot_work";

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("node-ability", &[]);
    let facts = site.l1_info();
    let mut cluster = TestCluster::prepare(site, "cluster", &facts.validators).await?;
    let mut keys = keystore(&facts.validators);
    keys["validators"][0]["coinbase"] = json!(Address::repeat_byte(0xc0));
    cluster.write_keystore(&keys)?;
    cluster.start().await?;
    cluster.create(Family::V4, &facts.validators).await?;

    // The healthy node is a network of its own. The other one has a single peer, whose end cuts it off.
    let proxy = L1Proxy::start(facts).await?;
    let (_companion, healthy) = prepare_node(site, &cluster, 0).await?;
    let (_other_companion, faulty) = prepare_node(site, &cluster, 1).await?;
    let _healthy = healthy.start(site, "node-1", PeerDiscovery::None).await?;
    let faulty = faulty.with("ETHEREUM_HOSTS", proxy.url()).start(site, "node-2", PeerDiscovery::Listen).await?;
    let has_rollups =
        |status: &serde_json::Value| (0..2).all(|node| status["official_nodes"]["liveness"][node]["rollups"][0].is_string());
    let status = cluster.wait_for_status(1, "the rollups of both nodes", has_rollups).await?;
    outcome.check("nodes that have never had a peer cause no warning", !status["warnings"].to_string().contains(WARNING));

    proxy.set(L1ProxyMode::Down);
    check_cut(site, &cluster, "node-2 cannot work, because it does not follow L1", &mut outcome).await?;
    check_metric(&cluster, "behind_l1").await?;
    proxy.set(L1ProxyMode::Honest);
    cluster.wait_for_end_of_warning(WARNING).await?;

    let peer = start_peer(site, &cluster, &faulty, "peer-1").await?;
    drop(peer);
    check_cut(site, &cluster, "node-2 cannot work, because it has no peers", &mut outcome).await?;
    check_metric(&cluster, "no_peers").await?;
    let _peer = start_peer(site, &cluster, &faulty, "peer-2").await?;
    cluster.wait_for_end_of_warning(WARNING).await?;
    check_rewards(&cluster, &mut outcome).await?;
    Ok(outcome)
}

/// Starts a companion that asks its node's port, and returns that node's settings.
async fn prepare_node(site: &TestChain, cluster: &TestCluster, index: usize) -> Result<(CompanionProcess, SigningSetup)> {
    let access = cluster.access(["node-1", "node-2"][index], &[1, 2, 3]);
    let directory = site.directory.join(format!("companion-{index}"));
    let port = port::free(1)?[0];
    let mut settings = CompanionProcess::prepare(&access, &directory)?;
    settings.insert("OLLIN_NODE_URL".to_owned(), format!("http://127.0.0.1:{port}"));
    let companion = CompanionProcess::launch(&access, &directory, settings)?;
    companion.wait_for_replicas().await?;
    let facts = site.l1_info();
    let setup = SigningSetup::on_companion(&companion.access, &facts.validators, &facts.publisher_keys[index])?;
    Ok((companion, setup.with("AZTEC_PORT", &port.to_string())))
}

async fn start_peer(
    site: &TestChain,
    cluster: &TestCluster,
    node: &OfficialNodeProcess,
    name: &str,
) -> Result<OfficialNodeProcess> {
    let record: String = node.rpc().call("node_getEncodedEnr", json!([])).await?;
    let peer =
        OfficialNodeProcess::peer(site.l1_info(), &site.directory.join(name), [("BOOTSTRAP_NODES".to_owned(), record)].into())
            .await?;
    cluster.wait_for_status(1, "the report of a peer", |status| status["official_nodes"]["liveness"][1]["peers"] == 1).await?;
    Ok(peer)
}

/// Checks the warning about the node that has just been cut off, and that the other node builds.
async fn check_cut(site: &TestChain, cluster: &TestCluster, expected: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    // The node may have begun the current slot and the next one before the cut.
    let first = site.clock.slot_now() + 2;
    let warning = cluster.wait_for_warning(WARNING).await?;
    outcome.check(format!("every replica warns: {warning}"), warning.contains(expected) && !warning.contains("node-1"));
    let status =
        cluster.wait_for_status(1, "the standby", |status| status["official_nodes"]["standby"][0]["node"] == "node-2").await?;
    outcome.check("the cluster can still sign", status["signing"]["can_sign"] == true);
    let warned = site.clock.slot_now() + 2;
    site.wait_for_checkpoint(warned + 1).await?;
    let landed = site.landed().await?;
    outcome
        .check(format!("the slots {first} to {} land", warned + 1), (first..=warned + 1).all(|slot| landed.contains_key(&slot)));
    let publisher = site.l1_info().publisher_keys[0].address;
    outcome.check("the healthy node builds", landed.range(warned..).all(|(_, checkpoint)| checkpoint.publisher == publisher));
    Ok(())
}

/// Checks the metric from which the alerts take the name of the problem.
async fn check_metric(cluster: &TestCluster, problem: &str) -> Result<()> {
    let series = format!("ollin_official_node_problem{{problem=\"{problem}\"}} 1");
    ensure!(cluster.replica(1).public().text("/metrics").await?.contains(&series), "the metrics lack {series}");
    Ok(())
}

async fn check_rewards(cluster: &TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
    cluster.wait_for_status(2, "the advice on rewards", |status| status["advice"].to_string().contains("wrong_coinbase")).await?;
    let list = cluster.ollin(2, &["attester", "list", "--attention"]).await?.text;
    outcome
        .check(format!("the list shows the key:\n{list}"), list.contains(&format!("instead of {}", Address::repeat_byte(0xc0))));
    let metrics = cluster.replica(2).public().text("/metrics").await?;
    ensure!(metrics.contains("\nollin_attesters_with_wrong_coinbase 1"), "the metric does not count the attester");
    Ok(())
}
